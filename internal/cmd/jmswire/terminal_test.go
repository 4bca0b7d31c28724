package main

import (
	"fmt"
	"strings"
	"testing"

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

func TestPasswordIsNotPrinted(t *testing.T) {
	for _, args := range []string{"%", "inspect %", "browse q %", "browse % %", "browse -idle % q", "send %/path q", "send -mode % q"} {
		for _, url := range []string{
			"amqp://u:secret@127.0.0.1:0", "//u:secret@127.0.0.1:0", "amqp://u:secretpassword=@127.0.0.1:0",
			"failover:(amqp://127.0.0.1:0)?jms.username=u&jms.password=a@secret",
			"Endpoint=sb://127.0.0.1:0/;SharedAccessKeyName=u;SharedAccessKey=secret",
		} {
			code, out, errs := jmswire("", strings.Fields(strings.ReplaceAll(args, "%", url))...)
			require.NotZero(t, code, args)
			require.NotContains(t, out+errs, "secret", args)
		}
	}
}
