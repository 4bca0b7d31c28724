//go:build interop

// This file sends to a Classic whose destinations have a small memoryLimit.

package interop

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const reorderWarning = "has probably reordered"

func tunedClassic(t *testing.T, blocks ...string) configured {
	const connector = `<!-- inside <transportConnectors> --><transportConnector uri="amqp://0.0.0.0:5672"/>`
	return activeMQ().withXML(t, "ConfiguredActiveMQ", "tuned-classic.xml", append(blocks, connector))
}

// With a memoryLimit, which is often 1mb, a backlog of a few megabytes reorders a SendAll. One large failing message can
// then silently stop every replica, and a full DeadLetter queue blocks copies.
//
// Once Classic's store reaches storeUsage, groups stay blocked even after a reconnect, while Status.Err can be nil.
// Consuming with a second Client helps only until that Client gives up on a message, which blocks its connection too.
//
// These are Classic's symptoms. "Receiver forcably closed" means that it has deleted a slow subscriber's backlog. It logs
// "cursor blocked" or "Usage Manager" if a queue has a memoryLimit, or if backlogs fill its memory, and consumers then get
// nothing. A full store, or a handler's message above a lowered size limit, shows as a repeated "connection lost". With a
// redeliveryPlugin, "message given up" repeats.
//
// With abortConnection="true" on its abortSlowConsumerStrategy or abortSlowAckConsumerStrategy, Classic drops a slow
// consumer's connection, instead of deleting its durable subscription.
func TestTunedClassic(t *testing.T) {
	t.Parallel()
	c := tunedClassic(t)
	t.Run("a reordered outbox is logged", func(t *testing.T) {
		relay := c.service(t)
		require.True(t, c.relayReorders(t, relay, c.queue(t, "outbox")), "Classic has kept the order")
		require.True(t, relay.log.contains(reorderWarning), "the log lacks the warning")
	})
	t.Run("without the limit, an outbox keeps its order", func(t *testing.T) {
		relay := c.service(t)
		require.False(t, c.relayReorders(t, relay, c.queue(t, "unlimited.outbox")))
		require.False(t, relay.log.contains(reorderWarning))
	})
	t.Run("healthy sends are not logged", func(t *testing.T) {
		s, queue, topic := c.service(t), c.queue(t, "unlimited.healthy"), c.topic(t, "unlimited.healthy")
		s.mailbox(t, queue.consumer())
		s.mailbox(t, topic.consumer())
		// The first delay tests the scheduler, which could time out behind the other sends.
		s.send(t, amqpjms.Producer{Destination: queue.destination, DeliveryDelay: time.Second}, amqpjms.NewText("healthy"))
		ms := slices.Repeat([]*amqpjms.Message{amqpjms.NewText("healthy")}, 300)
		var senders sync.WaitGroup
		for _, to := range []node{queue, topic} {
			for _, p := range []amqpjms.Producer{{}, {}, {Mode: amqpjms.NonPersistent}, {DeliveryDelay: time.Second}} {
				p.Destination = to.destination
				senders.Go(func() {
					_, err := s.SendAll(limitedTo(t, 12*patience), p, ms)
					assert.NoError(t, err)
				})
			}
		}
		senders.Wait()
		require.False(t, s.log.contains(reorderWarning))
	})
	t.Run("a shutdown is not logged as a stall", func(t *testing.T) {
		s, q := c.service(t), c.queue(t, "unlimited.backlog")
		s.sendRound(t, q, "group", 1000, 1)
		in := s.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
			time.Sleep(100 * time.Millisecond)
			return nil
		})
		in.next(t)
		in.stop()
		require.False(t, s.log.contains("stalled"))
	})
}

// relayReorders sends 40 MB of grouped rows as an outbox relay does, in batches, to a slow consumer. It requires that
// every row arrives, and reports whether any group was out of order.
//
// These rows fill the queue's memory only when Classic reads a backlog from disk. The first batch creates that backlog
// before the consumer starts, because on a slow disk the relay cannot outrun the consumer. The second batch exceeds the
// 1,000 messages that SendAll keeps in flight, so new rows arrive while others wait for room.
func (c *client) relayReorders(t *testing.T, relay service, q node) bool {
	const rows, backlog, groups = 2000, 500, 10
	body := amqpjms.NewText(strings.Repeat("x", 20_000)).Body
	outbox := make([]*amqpjms.Message, rows)
	for i := range outbox {
		outbox[i] = inGroup(fmt.Sprint(i%groups), int32(i/groups+1))
		outbox[i].Body = body
	}
	send := func(batch []*amqpjms.Message) {
		_, err := relay.SendAll(limitedTo(t, 12*patience), q.producer(), batch)
		require.NoError(t, err)
	}
	l := newGroupLog(func(string, int32) bool {
		time.Sleep(20 * time.Millisecond) // so that the queue is still full when the second batch arrives
		return false
	})
	send(outbox[:backlog])
	l.replica(t, c.service(t), q, amqpjms.ConsumeOptions{})
	send(outbox[backlog:])
	return l.reordered(t, rows) > 0
}

func TestTunedClassicRefusesWhenFull(t *testing.T) {
	t.Parallel()
	c := tunedClassic(t, `<!-- inside <broker> --><systemUsage><systemUsage sendFailIfNoSpace="true"/></systemUsage>`)
	large := amqpjms.NewText(strings.Repeat("x", 600_000))
	// fill sends until the broker refuses a message, and returns how many it has accepted. It has its own Client,
	// because Classic 5.17 can let a connection that also consumes send past the limit; see strictActiveMQ.
	fill := func(t *testing.T, to amqpjms.Destination, want error) (accepted int) {
		s := c.service(t)
		for ; accepted < 50; accepted++ {
			if _, err := s.Send(patiently(t), amqpjms.Producer{Destination: to}, large); err != nil {
				require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
				require.ErrorIs(t, err, want)
				return accepted
			}
		}
		t.Fatal("the broker has refused nothing")
		return 0
	}
	// hold attaches a consumer that accepts nothing, so that its messages stay in the broker's memory.
	hold := func(t *testing.T, s service, from node) {
		s.start(t, from.consumer(), amqpjms.ConsumeOptions{Held: 2}, func(context.Context, amqpjms.View) error {
			<-t.Context().Done()
			return nil
		}).attached(t, 1)
	}

	// Classic chooses the order of the parts, so the part with room has the refused message in only some of these.
	arrived := 0
	for _, test := range []struct {
		name               string
		to, full, withRoom node
	}{
		{"composite queue", c.queue(t, "composite"), c.queue(t, "limited.part"), c.queue(t, "unlimited.part")},
		{"list", c.queue(t, "unlimited.listed,listed"), c.queue(t, "listed"), c.queue(t, "unlimited.listed")},
		{"virtual topic", c.topic(t, "VirtualTopic.news"), c.queue(t, "Consumer.a.VirtualTopic.news"), c.queue(t, "Consumer.unlimited.VirtualTopic.news")},
		{"subscriber of a virtual topic", c.topic(t, "VirtualTopic.own"), c.topic(t, "VirtualTopic.own"), c.queue(t, "Consumer.unlimited.VirtualTopic.own")},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := c.service(t)
			hold(t, s, test.full)
			s.requireEmpty(t, test.withRoom) // which creates the queue
			accepted := fill(t, test.to.destination, amqpjms.ErrOutcomeUnknown)
			arrived += len(s.takeTexts(t, test.withRoom)) - accepted
		})
	}
	require.GreaterOrEqual(t, arrived, 2, "refused messages that arrived")

	for name, to := range map[string]node{"queue": c.queue(t, "plain"), "queue with options": c.queue(t, "options?a=b"), "topic": c.topic(t, "plain")} {
		t.Run(name, func(t *testing.T) {
			hold(t, c.service(t), to)
			fill(t, to.destination, amqpjms.ErrNotSent)
		})
	}
	t.Run("temporary queue", func(t *testing.T) {
		open := must(amqpjms.Consumer{Peer: c.broker.peer, Destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue}}.Open(patiently(t), c.conn, 1, 50))
		fill(t, open.Destination, amqpjms.ErrNotSent)
	})
}
