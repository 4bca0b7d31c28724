package clienttest

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// forwardCalls returns each way to move one message from a queue with Forward.
func forwardCalls() map[string]func(g *rig, from string, to amqpjms.Destination) error {
	one := &amqpjms.ConsumeOptions{Limit: 1}
	return map[string]func(*rig, string, amqpjms.Destination) error{
		"Client": func(g *rig, from string, to amqpjms.Destination) error {
			return g.Consume(g.within(time.Minute), fromQueue(from), one, func(ctx context.Context, v amqpjms.View) error { return g.Forward(ctx, to, v) })
		},
		"Tx": func(g *rig, from string, to amqpjms.Destination) error {
			return g.ConsumeTx(g.within(time.Minute), fromQueue(from), one, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error { return tx.Forward(to, v) })
		},
	}
}

func movedFrom(address, queue string) *amqp.Message {
	return &amqp.Message{Value: "a", Annotations: amqp.Annotations{"x-opt-ORIG-ADDRESS": address, "x-opt-ORIG-QUEUE": queue, "x-opt-ORIG-ROUTING-TYPE": int8(1)}}
}

func coreLetter(replyTo *string) *amqp.Message {
	return &amqp.Message{Value: "a", Properties: &amqp.MessageProperties{ReplyTo: replyTo},
		ApplicationProperties: map[string]any{"_AMQ_ORIG_ADDRESS": "orders", "_AMQ_ORIG_QUEUE": "orders", "_AMQ_ORIG_ROUTING_TYPE": int8(1)}}
}

func TestForwardKeepsTheOriginOfALetterOnArtemis(t *testing.T) {
	type row struct {
		from            string
		m               *amqp.Message
		origin, caution string
	}
	withOlderNotes := func(m *amqp.Message) *amqp.Message {
		m.ApplicationProperties = maps.Clone(letterFrom("billing", "queue", "").ApplicationProperties)
		return m
	}
	for name, forward := range forwardCalls() {
		t.Run(name, func(t *testing.T) {
			withRigs(t, map[string]row{
				"from DLQ":                    {from: "DLQ", m: movedFrom("orders", "orders"), origin: "orders"},
				"of another address":          {from: "DLQ", m: movedFrom("shop", "orders"), origin: "shop::orders"},
				"from ExpiryQueue":            {from: "ExpiryQueue", m: movedFrom("shop", "orders"), origin: "shop::orders"},
				"from another queue":          {from: "letters", m: movedFrom("orders", "orders"), origin: "orders"},
				"from a core sender":          {from: "DLQ", m: coreLetter(nil), origin: "orders"},
				"a core request":              {from: "DLQ", m: coreLetter(new("replies")), origin: "orders", caution: "core client's request"},
				"with older notes":            {from: "DLQ", m: withOlderNotes(movedFrom("orders", "orders")), caution: "moved it from another queue"},
				"older notes, another queue":  {from: "letters", m: withOlderNotes(movedFrom("shop", "orders")), caution: "moved it from another queue"},
				"a diverted message has none": {from: "in", m: movedFrom("orders", "a-divert"), caution: "name the queue"},
			}, func(t *testing.T, g *rig, row row) {
				g.dial()
				g.store(row.from, row.m)
				require.NoError(t, forward(g, row.from, deadQueue()))
				require.NotContains(t, g.stored("dead")[0].ApplicationProperties, "_AMQ_ORIG_ADDRESS")
				l := must(g.list())[0]
				require.Equal(t, row.origin, l.Origin.Name)
				require.Contains(t, l.Caution, row.caution)
				require.Equal(t, row.caution == "", l.Caution == "", l.Caution)
			})
		})
	}
}

// Otherwise a later service that parks the message would name the first one's queue.
func TestParkedLetterLosesItsOriginWhenItReturns(t *testing.T) {
	orders := amqpjms.Queue.Named("orders")
	withRigs(t, map[string]func(*rig) error{
		"by Forward": func(g *rig) error { return forwardCalls()["Client"](g, "dead", orders) },
		"by Replay":  func(g *rig) error { return onlyError(g.replay(nil)) },
	}, func(t *testing.T, g *rig, bringBack func(*rig) error) {
		g.dial()
		g.store("DLQ", coreLetter(nil))
		require.NoError(t, forwardCalls()["Client"](g, "DLQ", deadQueue()))
		require.NoError(t, bringBack(g))
		for name := range g.stored("orders")[0].Annotations {
			require.Regexp(t, "^x-opt-jms-", name)
		}
	})
}
