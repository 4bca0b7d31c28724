//go:build interop

package interop

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// This proves default-priority in docs/rabbitmq.md. Each case sends its message to a queue that has two others, with
// the priorities 1 and 6, and then resends it to a second such queue.
func TestDefaultPriorityAtRabbitMQ(t *testing.T) {
	t.Parallel()
	last, between := []string{"6", "1", "ours"}, []string{"6", "ours", "1"}
	for _, test := range []struct {
		name     string
		priority amqpjms.Opt[uint8]
		goAMQP   bool
		want     []string
	}{
		{"the default ranks as 0", amqpjms.Opt[uint8]{}, false, last},
		{"the Client writes a Priority of 4", amqpjms.Some[uint8](4), false, between},
		{"go-amqp leaves a 4 out", amqpjms.Some[uint8](4), true, last},
		{"go-amqp writes another number", amqpjms.Some[uint8](5), true, between},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := installedRabbitMQ().site(t)
			client := s.service(t)
			newQueue := func(name string) node {
				q := s.broker.node(t, "queue", amqpjms.Queue.Named(s.name+name))
				require.NoError(t, s.management.declare(patiently(t), q.destination.Name, map[string]any{"x-queue-type": "classic", "x-max-priority": int32(9)}))
				for text, priority := range map[string]uint8{"1": 1, "6": 6} {
					client.send(t, amqpjms.Producer{Destination: q.destination, Priority: amqpjms.Some(priority)}, amqpjms.NewText(text))
				}
				return q
			}
			first, second := newQueue("first"), newQueue("second")
			if test.goAMQP {
				s.client.send(t, amqpjms.Producer{Peer: s.broker.peer, Destination: first.destination, Priority: test.priority}, &amqp.Message{Value: "ours"})
			} else {
				client.send(t, amqpjms.Producer{Destination: first.destination, Priority: test.priority}, amqpjms.NewText("ours"))
			}

			in := client.mailbox(t, first.consumer())
			for _, want := range test.want {
				v := in.next(t)
				require.Equal(t, want, textIn(v))
				if want == "ours" {
					require.EqualValues(t, test.priority.Or(4), v.Priority())
					require.NoError(t, client.Resend(patiently(t), second.destination, v, nil))
				}
			}
			client.mailbox(t, second.consumer()).expect(t, test.want...)
		})
	}
}
