//go:build interop

package interop

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Broker-J would give the second link the queue of the first.
func TestOneLinkNameForTwoQueues(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		c, a, b := s.service(t), s.node(t, "a"), s.node(t, "b")
		o := amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) { o.Name = "mine" }}
		first := c.start(t, a.consumer(), o, acceptAll).attached(t, 1)
		c.sendTexts(t, b, "for b")
		require.ErrorContains(t, c.Consume(limitedTo(t, patience), b.consumer(), &o, acceptAll), `link name "mine"`)
		c.sendTexts(t, a, "for a")
		first.expect(t, "for a").stop()

		c.sendTexts(t, a, "stays in a")
		c.start(t, b.consumer(), o, acceptAll).expect(t, "for b").stop()
		require.Equal(t, []string{"stays in a"}, c.takeTexts(t, a))
	}, installedBrokerJ())
}
