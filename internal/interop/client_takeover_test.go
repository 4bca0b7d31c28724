//go:build interop

package interop

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Broker-J answers with a subscription's stored filters, under the keys of the client that created it.
func TestResumeSubscriptionOfAnotherClient(t *testing.T) {
	t.Parallel()
	const selector, selectorCode = "n = 1", 0x0000468C00000004
	on(t, func(t *testing.T, s *site) {
		for name, row := range map[string]struct {
			filters          []amqp.LinkFilter
			noLocal, refused bool
		}{
			"go-amqp":  {filters: []amqp.LinkFilter{amqp.NewSelectorFilter(selector)}},
			"proton":   {filters: []amqp.LinkFilter{amqp.NewLinkFilter("selector", selectorCode, selector)}},
			"no-local": {filters: []amqp.LinkFilter{amqp.NewSelectorFilter(selector), amqp.NewLinkFilter("apache.org:no-local-filter:list", 0, []any{})}, noLocal: true},
			"unknown":  {filters: []amqp.LinkFilter{amqp.NewLinkFilter("mine", selectorCode, selector)}, refused: true},
		} {
			t.Run(name, func(t *testing.T) {
				id := s.name + "." + name
				topic := s.topic(t, id)
				plain, err := s.broker.tryConnect(t, s.hostPort, id)
				require.NoError(t, err)
				_, err = plain.session.NewReceiver(patiently(t), must(s.broker.peer.Address(topic.destination)), &amqp.ReceiverOptions{
					Name: "billing", SourceDurability: amqp.DurabilityUnsettledState, SourceExpiryPolicy: amqp.ExpiryPolicyNever, Filters: row.filters,
				})
				require.NoError(t, err)
				require.NoError(t, plain.conn.Close())
				s.publish(t, topic, "a")
				s.service(t).sendTexts(t, topic, "not selected")
				s.publish(t, topic, "b")

				from := amqpjms.Consumer{Destination: topic.destination, Subscription: "billing", Durable: true, Selector: selector, NoLocal: row.noLocal}
				c := s.serviceWith(t, amqpjms.ClientOptions{ClientID: id})
				want := []string{"a", "b", "new"}
				if row.refused {
					require.ErrorContains(t, c.Consume(patiently(t), from, nil, acceptAll), "deletes its backlog")
					from.Selector = ""
				}
				if row.noLocal {
					require.ErrorContains(t, c.Consume(patiently(t), from, nil, acceptAll), "unset NoLocal")
					from.NoLocal = false
				}
				if row.refused || row.noLocal {
					want = []string{"new"}
				}
				in := c.mailbox(t, from)
				s.publish(t, topic, "new")
				in.expect(t, want...)
			})
		}
	}, installedBrokerJ())
}
