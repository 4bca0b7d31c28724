package amqpjms

import (
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestURLSetsIdleTimeout(t *testing.T) {
	const url = "failover:(amqp://a,amqp://b)?amqp.idleTimeout=120000"
	for _, own := range []time.Duration{0, 2 * time.Minute} {
		var d dialer
		require.NoError(t, d.configure(url, ClientOptions{Conn: amqp.ConnOptions{IdleTimeout: own}}))
		require.Equal(t, 2*time.Minute, d.options.Conn.IdleTimeout)
	}
	err := new(dialer).configure(url, ClientOptions{Conn: amqp.ConnOptions{IdleTimeout: time.Second}})
	require.ErrorContains(t, err, "amqp.idleTimeout differs")
}

func TestEmptyUserIsAnonymous(t *testing.T) {
	for _, url := range []string{
		"amqp://h?jms.username=&jms.password=", "amqp://h?jms.username=", "amqp://h?jms.password=", "amqp://:@h",
		"amqp://u:p@a,amqp://b?jms.username=&jms.password=", "amqp://:@a,amqp://b",
	} {
		var d dialer
		require.NoError(t, d.configure(url, ClientOptions{}), url)
		require.Nil(t, d.endpoints[len(d.endpoints)-1].User(), url)
	}
}
