//go:build interop && unix

package interop

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The rows of BenchmarkClientCourier, after the name of their broker.
const (
	rowReply      = ", reply"
	rowDeadLetter = ", dead letter"
)

// BenchmarkClientCourier prints a table with the time of one call at a time for a Courier and for the Client, on each broker
// as installed. Run it with make bench-client TABLE=Courier.
//
// Requests and replies are non-persistent. The Client has no call for a dead letter, so in that row each side consumes a
// queue with one handler that gives up on every message, and the time is that of one message.
func BenchmarkClientCourier(b *testing.B) {
	optimizeJVMs(b)
	t := newTimeTable(speedSettings(b), "Courier", "Client")
	for _, on := range latencyBrokers() {
		selected := func(row string) bool { return t.Rows.MatchString(on.name + row) }
		if slices.ContainsFunc([]string{rowReply, rowRequest, rowDeadLetter}, selected) {
			b.Run(on.broker.name, func(b *testing.B) { t.compareCourier(b, on.name, on.broker) })
		}
	}
	t.print()
}

func (t *speedTable) compareCourier(b *testing.B, name string, on broker) {
	admin := on.dial(b, on.own(b).hostPort)
	queue := func(name string) amqpjms.Destination {
		if on.declared {
			require.NoError(b, admin.management.declareQueue(patiently(b), name, "quorum"))
		}
		return amqpjms.Queue.Named(on.queuePrefix + name)
	}
	conn, err := amqp.Dial(b.Context(), "amqp://"+admin.hostPort, &amqp.ConnOptions{SASLType: on.sasl()})
	require.NoError(b, err)
	defer conn.Close()
	quiet, url := slog.New(slog.DiscardHandler), on.urlAt("amqp", admin.hostPort)
	client, err := amqpjms.Dial(b.Context(), url, &amqpjms.ClientOptions{Logger: quiet})
	require.NoError(b, err)
	defer client.Close(b.Context())
	courier, other := amqpjms.NewCourier(conn), dialSide(b, url)
	k := track{b, other}

	const calls = 20 // in a lap
	ours := func(n int64, body []byte) *amqp.Message {
		return &amqp.Message{Header: &amqp.MessageHeader{Priority: amqpjms.DefaultPriority}, Data: [][]byte{body},
			ApplicationProperties: map[string]any{"region": "north", "n": n, "urgent": true}}
	}
	calling := func(call func(n int64, body []byte) error) lap {
		return func(b *testing.B, w traffic) cost { return w.inTurn(b, call) }
	}

	replies := traffic{queue("replies"), calls, 256, 1}
	m := ours(0, nil)
	require.NoError(b, admin.writer().SetReplyTo(m, replies.queue))
	request := amqpjms.Consumer{Peer: on.peer}.View(amqpjms.ForJMS(nil, m), time.Now())
	t.compareRepeated(name+rowReply, k.sending(replies,
		calling(func(n int64, body []byte) error { return courier.Reply(b.Context(), request, ours(n, body)) }),
		calling(func(n int64, body []byte) error { return client.Reply(b.Context(), request, other.message(n, body)) }))...)

	requests := traffic{queue("requests"), calls, 256, 1}
	go other.Consume(b.Context(), amqpjms.Consumer{Destination: requests.queue}, nil, func(ctx context.Context, v amqpjms.View) error {
		return other.Reply(ctx, v, amqpjms.NewText("done"))
	})
	sender, _ := plainSide{conn, on.peer}.sender(b, requests)
	ask := calling(func(n int64, body []byte) error {
		_, err := courier.Request(b.Context(), sender, ours(n, body))
		return err
	})
	t.compareRepeated(name+rowRequest, func() cost { return ask(b, requests) }, func() cost { return clientSide{client}.request(b, requests) })

	orders, dead := traffic{queue("orders"), 5 * calls, 256, 1}, queue("dead")
	from := amqpjms.Consumer{Peer: on.peer, Destination: orders.queue}
	// The time runs from the first call of the handler to the last, so it omits attaching and leaving.
	parking := func(consume func(context.Context, func(context.Context, amqpjms.View) error)) func() cost {
		return func() (total cost) {
			other.sendAll(b, orders)
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			var stop func() cost
			handled := 0
			consume(ctx, func(ctx context.Context, v amqpjms.View) error {
				handled++
				if handled == 1 {
					stop = stopwatch(b, orders.count-1)
				}
				if handled < orders.count {
					return refuseAll(ctx, v)
				}
				total = stop()
				cancel()
				return nil
			})
			other.consumeBatches(b, traffic{dead, orders.count - 1, orders.size, 1})
			return total
		}
	}
	t.compareRepeated(name+rowDeadLetter, parking(func(ctx context.Context, handle func(context.Context, amqpjms.View) error) {
		workers := amqpjms.Workers{Consumer: from, Handlers: 1, Held: orders.count, DeadLetter: dead, Courier: courier, Logger: quiet}
		link := must(from.Open(ctx, conn, 1, -1))
		assert.ErrorIs(b, workers.Run(ctx, link.Receiver, func(ctx context.Context, v amqpjms.View) (amqpjms.Outcome, error) {
			return amqpjms.Accepted, handle(ctx, v)
		}), context.Canceled)
		assert.NoError(b, link.Leave(b.Context()))
	}), parking(func(ctx context.Context, handle func(context.Context, amqpjms.View) error) {
		assert.NoError(b, client.Consume(ctx, from, &amqpjms.ConsumeOptions{Handlers: 1, Held: orders.count, DeadLetter: dead}, handle))
	}))
}
