//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Artemis notes in a message where it has moved it from. A copy that kept such a note would be taken for the original.
func TestCopyOfMovedMessageAtArtemis(t *testing.T) {
	t.Parallel()
	b := artemis()
	hostPort := b.start(t)
	core := startApp(t, "core://"+hostPort)
	s := &site{client: b.dial(t, hostPort), name: rand.Text()}
	c, admin := s.service(t), administerArtemis(t, s.client)
	queue := func(name string) amqpjms.Destination {
		name = s.name + "." + name
		admin.createQueue(name+"::"+name, amqpjms.Queue)
		return amqpjms.Queue.Named(name)
	}
	take := func(t *testing.T, from amqpjms.Destination, result error) (got amqpjms.View) {
		options := &amqpjms.ConsumeOptions{Limit: 1}
		require.NoError(t, c.Consume(limitedTo(t, patience), amqpjms.Consumer{Destination: from}, options, func(_ context.Context, v amqpjms.View) error {
			got = v
			return result
		}))
		require.Equal(t, "order", textIn(got), "a message in %v", from)
		return got
	}
	awaitLetter := func(t *testing.T, queue string) {
		soon(t, func() error {
			if n := admin.call("queue."+queue, "countMessages"); n != "[1]" {
				return fmt.Errorf("%s has %s letters", queue, n)
			}
			return nil
		})
	}

	// Each address gets a dead-letter queue whose filter reads _AMQ_ORIG_ADDRESS, and prefers the message's own property.
	t.Run("the dead letter of a diverted core message's copy is kept", func(t *testing.T) {
		dead := s.name + "-letters"
		admin.configure(amqpjms.Queue.Named(s.name+".copy.#"), fmt.Sprintf(`{"deadLetterAddress": %q, "autoCreateDeadLetterResources": true}`, dead))
		front, in := queue("front"), queue("in")
		const exclusive = true
		admin.call("broker", "createDivert", s.name, s.name, front.Name, in.Name, exclusive, nil, nil, "ANYCAST")
		core.send(t, destination("queue", front.Name), message{Body: new(jms("order"))})
		v := take(t, in, nil)
		require.True(t, v.Property("_AMQ_ORIG_ADDRESS").Exists())
		for way, send := range map[string]func(amqpjms.Destination) error{
			"resent":    func(to amqpjms.Destination) error { return c.Resend(patiently(t), to, v, nil) },
			"forwarded": func(to amqpjms.Destination) error { return c.Forward(patiently(t), to, v) },
			"new": func(to amqpjms.Destination) error {
				_, m, err := v.Parts()
				require.NoError(t, err)
				_, err = c.Send(patiently(t), amqpjms.Producer{Destination: to}, &m)
				return err
			},
		} {
			t.Run(way, func(t *testing.T) {
				to := queue("copy." + way)
				require.NoError(t, send(to))
				take(t, to, amqpjms.Permanent(errOutOfStock))
				take(t, amqpjms.Topic.Named(dead+"::DLQ."+to.Name), nil)
			})
		}
	})

	for _, sender := range []string{"amqp", "core"} {
		t.Run("an expired letter that is replayed and rejected has not expired/"+sender, func(t *testing.T) {
			in, dead := queue("short."+sender), queue("dead."+sender)
			admin.configure(in, fmt.Sprintf(`{"deadLetterAddress": %[1]q, "expiryAddress": %[1]q}`, dead.Name))
			if sender == "core" {
				core.send(t, destination("queue", in.Name), message{Body: new(jms("order"))})
			} else {
				c.send(t, amqpjms.Producer{Destination: in}, amqpjms.NewText("order"))
			}
			admin.call("queue."+in.Name, "expireMessages", "")
			replay := func() (reason string) {
				awaitLetter(t, dead.Name)
				require.Equal(t, 1, must(c.Replay(patiently(t), dead, func(l amqpjms.Letter) amqpjms.Destination {
					reason = l.Reason
					return in
				})))
				return reason
			}
			require.Equal(t, "expired", replay())
			take(t, in, amqpjms.Permanent(errOutOfStock))
			assert.Empty(t, replay())
		})
	}
}
