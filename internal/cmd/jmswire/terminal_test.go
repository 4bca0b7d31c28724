package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestControlCharactersAreEscaped(t *testing.T) {
	const controls = "\x1b\a\x7f\u009b\u202e"
	message := fmt.Sprintf("005377a1%02x%x", len(controls), controls)
	for _, args := range []string{"%", "inspect", "inspect -json", "inspect %", "link -%", "groups %", "select a='%'", "select a%"} {
		_, out, errs := jmswire(message, strings.Fields(strings.ReplaceAll(args, "%", controls))...)
		require.False(t, strings.ContainsAny(out+errs, controls), "%s: %q", args, out+errs)
	}
	require.Contains(t, succeeds(t, message, "inspect", "-json"), `"\u001b\u0007\u007f\u009b\u202e"`)
}

func TestSelectorAboutPasswordsGetsItsWholeError(t *testing.T) {
	for _, text := range []string{"resetPassword = TRUE AN b", "password='x' AN b", "a = 1 OR SharedAccessKey = 2 AN b", "u = 'http://h' OR password = 1 AN b"} {
		_, err := amqpjms.ParseSelector(text)
		_, _, errs := jmswire("", "select", text)
		require.Equal(t, "jmswire: "+reason(err)+"\n", errs)
	}
}

func TestPasswordIsNotPrinted(t *testing.T) {
	for _, args := range []string{"%", "inspect %", "browse q %", "browse % %", "browse -idle % q", "send %/path q", "send -mode % q", "select %", "select a='%'+"} {
		for _, url := range []string{
			"amqp://u:secret@127.0.0.1:0", "//u:secret@127.0.0.1:0", "amqp://u:secretpassword=@127.0.0.1:0",
			"failover:(amqp://127.0.0.1:0)?jms.username=u&jms.password=a@secret",
			"Endpoint=sb://127.0.0.1:0/;SharedAccessKeyName=u;SharedAccessKey=secret",
			"SharedAccessKey=secret;Endpoint=sb://127.0.0.1:0/", "amqp://127.0.0.1:0/password=secret", "jms.password=secret+",
			"amqp://127.0.0.1:0?transport.keyStorePassword=secret", "amqp://u:" + strings.Repeat("secret", 30) + "@127.0.0.1:0",
		} {
			code, out, errs := jmswire("", strings.Fields(strings.ReplaceAll(args, "%", url))...)
			require.NotZero(t, code, args)
			require.NotContains(t, out+errs, "secret", args)
		}
	}
}
