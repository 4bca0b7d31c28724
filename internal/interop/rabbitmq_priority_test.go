//go:build interop

package interop

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// This proves default-priority in docs/brokers/rabbitmq.md. Each case sends its message to a queue that has two others, with
// the priorities 1 and 6. It then resends the message to a second such queue, which Qpid JMS reads.
//
// A classic queue with x-max-priority treats a missing priority as 0, whereas JMS and View.Priority report 4. So the Client
// and Editor.Append write the 4, as do Resend and Forward for a message from another product. go-amqp and Qpid JMS never
// write a 4, so the Client's default messages overtake theirs.
//
// If x-max-priority is 4 or less, the default is already the queue's highest priority, so ordinary messages for such a queue
// need a Producer.Priority of 0.
func TestDefaultPriorityAtRabbitMQ(t *testing.T) {
	t.Parallel()
	s := installedRabbitMQ().site(t)
	client, app := s.service(t), startApp(t, s.url())
	ours := amqpjms.NewText("ours")
	fromArtemis := amqpjms.Consumer{Peer: amqpjms.Artemis()}.View(text("ours"), time.Now())
	prepared := func(priority uint8) func(*testing.T, node) {
		return func(t *testing.T, q node) {
			p := s.producer(q)
			p.Priority = amqpjms.Some(priority)
			s.client.send(t, p, &amqp.Message{Value: "ours"})
		}
	}
	last, between := []string{"6", "1", "ours"}, []string{"6", "ours", "1"}
	for _, test := range []struct {
		name     string
		send     func(*testing.T, node)
		priority int
		want     []string
	}{
		{"Send writes the default", func(t *testing.T, q node) { client.send(t, q.producer(), ours) }, 4, between},
		{"Send writes a Priority of 4", func(t *testing.T, q node) {
			client.send(t, amqpjms.Producer{Destination: q.destination, Priority: amqpjms.Some[uint8](4)}, ours)
		}, 4, between},
		{"Append writes the default", func(t *testing.T, q node) {
			s.transmitEncoded(t, q, must(s.writer().Append(nil, must(s.producer(q).Stamp(time.Now(), amqpjms.NewID())), ours)))
		}, 4, between},
		{"Resend from another product writes the default", func(t *testing.T, q node) {
			require.NoError(t, client.Resend(patiently(t), q.destination, fromArtemis, nil))
		}, 4, between},
		{"Forward from another product writes the default", func(t *testing.T, q node) {
			require.NoError(t, client.Forward(patiently(t), q.destination, fromArtemis))
		}, 4, between},
		{"Qpid JMS leaves a 4 out", func(t *testing.T, q node) { app.send(t, q.jms, message{Body: new(jms("ours"))}) }, 4, last},
		{"go-amqp leaves a 4 out", prepared(4), 4, last},
		{"go-amqp writes another number", prepared(5), 5, between},
	} {
		t.Run(test.name, func(t *testing.T) {
			newQueue := func() node {
				q := s.broker.node(t, "queue", amqpjms.Queue.Named(rand.Text()))
				require.NoError(t, s.management.declare(patiently(t), q.destination.Name, map[string]any{"x-queue-type": "classic", "x-max-priority": int32(9)}))
				for text, priority := range map[string]uint8{"1": 1, "6": 6} {
					client.send(t, amqpjms.Producer{Destination: q.destination, Priority: amqpjms.Some(priority)}, amqpjms.NewText(text))
				}
				return q
			}
			first, second := newQueue(), newQueue()
			test.send(t, first)

			in := client.mailbox(t, first.consumer())
			for _, want := range test.want {
				v := in.next(t)
				require.Equal(t, want, textIn(v))
				if want == "ours" {
					require.Equal(t, test.priority, v.Priority())
					require.NoError(t, client.Resend(patiently(t), second.destination, v, nil))
				}
			}
			app.must(t, command{Op: "subscribe", Consumer: test.name, Destination: &second.jms})
			for _, want := range test.want {
				got := app.must(t, command{Op: "receive", Consumer: test.name}).Message
				require.NotNil(t, got)
				require.Equal(t, want, javaBody(got.Body))
			}
		})
	}
}
