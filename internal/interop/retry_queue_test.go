//go:build interop

package interop

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// In each of these setups, Artemis accepts a delayed copy that is sent to the source, and the consumer then misses that copy
// or a newer message, unless the Client refuses the copy. With a separate retry queue it gets both.
// recipeRetryQueue runs that advice on every broker.
func TestRetryQueueAtArtemis(t *testing.T) {
	t.Parallel()
	server := artemisWith(t, recommended(t, "artemis.md"), lastValueQueues, `<!-- inside <address-settings> -->
		<address-setting match="ring.#"><default-ring-size>1</default-ring-size></address-setting>
		<address-setting match="full.#"><address-full-policy>DROP</address-full-policy><max-size-messages>2</max-size-messages></address-setting>`)
	var running sync.WaitGroup
	for _, setup := range []string{"last", "ring", "full", "diverted", "named"} {
		running.Go(func() {
			t.Run(setup, func(t *testing.T) {
				if setup != "named" { // there the Client refuses that copy; see TestMoveToAQueueOnAnotherAddress
					inSource, _ := server.again(t).retryOlder(t, setup, true)
					require.Len(t, inSource, 1, "after a copy to the source")
				}
				inSource, retried := server.again(t).retryOlder(t, setup, false)
				require.Equal(t, []string{"newer"}, inSource)
				require.Equal(t, []string{"older"}, retried)
			})
		})
	}
	running.Wait()
}

// retryOlder resends the message "older" with a delay, while "newer" waits in the source. It returns what the source and the
// retry queue hold once the delay has passed.
func (c *client) retryOlder(t *testing.T, setup string, toSource bool) (inSource, retried []string) {
	const wait = 500 * time.Millisecond
	name := setup + ".kept"
	if toSource {
		name = setup + ".lost"
	}
	s, admin := c.service(t), administerArtemis(t, c)
	entry, source, retries := c.queue(t, name), c.queue(t, name), c.queue(t, "retry."+name)
	if setup == "named" { // the queue's address has another name
		entry = c.queue(t, "address."+name+"::"+name)
		admin.createQueue(entry.destination.Name, amqpjms.Queue)
	}
	to := retries
	if toSource {
		to = source
	}
	send := func(text string) {
		m := amqpjms.NewText(text)
		m.Properties = []amqpjms.Entry{{Name: "_AMQ_LVQ_NAME", Value: "key"}, {Name: "_AMQ_DUPL_ID", Value: text}}
		s.send(t, entry.producer(), m)
	}
	send("older")
	require.NoError(t, s.Consume(patiently(t), source.consumer(), &amqpjms.ConsumeOptions{Limit: 1}, func(ctx context.Context, v amqpjms.View) error {
		send("newer")
		if setup == "diverted" { // from now on, the source's messages go elsewhere
			const exclusive = true
			admin.call("broker", "createDivert", "divert."+name, "divert."+name, name, "elsewhere."+name, exclusive, nil, nil)
		}
		return s.Resend(ctx, to.destination, v, &amqpjms.ResendOptions{DeliveryDelay: wait})
	}))
	clock := c.queue(t, "clock."+name)
	s.send(t, amqpjms.Producer{Destination: clock.destination, DeliveryDelay: 4 * wait}, amqpjms.NewText("later"))
	s.mailbox(t, clock.consumer()).expect(t, "later")
	return s.textsIn(t, source.destination.Name), s.textsIn(t, retries.destination.Name)
}
