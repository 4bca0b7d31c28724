package clienttest

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Classic needs quadratic time for a stop's releases. A broker that is only said to be Classic still gets them.
func TestStopReleasesNothingOnClassic(t *testing.T) {
	type row struct {
		product  string
		released int
	}
	withRigs(t, map[string]row{
		"Classic":    {"ActiveMQ", 0},
		"no product": {"", 3},
		"a router":   {"skupper-router", 3},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, "6.2.0")
		g.options.Peer = amqpjms.ActiveMQ()
		g.dial()
		address := must(g.Peer().Address(amqpjms.Queue.Named("q")))
		g.publish(address, "a/1", "no group", "a/2")
		require.NoError(t, g.Consume(g.canceledAfter(1234*time.Millisecond), fromQueue("q"), &amqpjms.ConsumeOptions{Held: 3}, failAlways))
		require.Equal(t, row.released, g.outcomes(""))
		require.Equal(t, []string{"a/1", "no group", "a/2"}, g.queued(address))
	})
}
