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

// Forward keeps the origin of Artemis's letter, but not the like notes of a divert. Neither may misroute a later dead letter.
func TestParkedLetterAtArtemis(t *testing.T) {
	t.Parallel()
	b := polyglotArtemis()
	hostPort := b.start(t)
	for sender, url := range map[string]string{"Go": "", "Qpid JMS": "amqp://" + hostPort, "core": "core://" + hostPort, "OpenWire": "openwire://" + hostPort} {
		t.Run(sender, func(t *testing.T) {
			s := &site{client: b.dial(t, hostPort), name: rand.Text()}
			c, admin := s.service(t), administerArtemis(t, s.client)
			send := func(to amqpjms.Destination) { c.send(t, amqpjms.Producer{Destination: to}, amqpjms.NewText("order")) }
			if url != "" {
				app := startApp(t, url)
				send = func(to amqpjms.Destination) {
					app.send(t, destination("queue", to.Name), message{Body: new(jms("order"))})
				}
			}
			queue := func(name string) amqpjms.Destination {
				name = s.name + "." + name
				admin.createQueue(name+"::"+name, amqpjms.Queue)
				return amqpjms.Queue.Named(name)
			}
			take := func(from amqpjms.Destination, handle func(context.Context, amqpjms.View) error) {
				t.Helper()
				o := &amqpjms.ConsumeOptions{Limit: 1}
				require.NoError(t, c.Consume(limitedTo(t, patience), amqpjms.Consumer{Destination: from}, o, func(ctx context.Context, v amqpjms.View) error {
					assert.Equal(t, "order", textIn(v))
					return handle(ctx, v)
				}))
			}
			reject := func(context.Context, amqpjms.View) error { return amqpjms.Permanent(errOutOfStock) }
			park := func(from, to amqpjms.Destination) amqpjms.Letter {
				take(from, func(ctx context.Context, v amqpjms.View) error { return c.Forward(ctx, to, v) })
				return c.awaitLetters(t, node{destination: to}, 1)[0]
			}
			// Each of these addresses gets a dead-letter queue whose filter reads _AMQ_ORIG_ADDRESS.
			later := s.name + "-later"
			admin.configure(amqpjms.Queue.Named(s.name+".parked.#"), fmt.Sprintf(`{"deadLetterAddress": %q, "autoCreateDeadLetterResources": true}`, later))
			requireLaterLetter := func(from amqpjms.Destination) {
				take(from, reject)
				take(amqpjms.Topic.Named(later+"::DLQ."+from.Name), acceptAll)
			}

			orders, dead, parked := queue("orders"), queue("dead"), queue("parked.letters")
			admin.configure(orders, fmt.Sprintf(`{"deadLetterAddress": %q}`, dead.Name))
			send(orders)
			take(orders, reject)
			require.Equal(t, orders, park(dead, parked).Origin)
			require.Equal(t, 1, must(c.Replay(patiently(t), parked, nil)))
			take(orders, acceptAll)

			send(orders)
			take(orders, reject)
			park(dead, parked)
			requireLaterLetter(parked)

			front, in, parked := queue("front"), queue("in"), queue("parked.diverted")
			const exclusive = true
			admin.call("broker", "createDivert", s.name, s.name, front.Name, in.Name, exclusive, nil, nil, "ANYCAST")
			send(front)
			require.Zero(t, park(in, parked).Origin)
			requireLaterLetter(parked)
		})
	}
}
