//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests show what two settings of Classic's shipped activemq.xml do to a Client, and the remedies in the manual.

// The subscriber handles nothing until the whole burst is at the broker, which drops the oldest messages of a backlog.
//
// Without the pendingMessageLimitStrategy, a slow subscriber's backlog takes up broker memory and disk, and blocks the
// topic's senders once tempUsage is full.
func TestShippedClassicDropsSubscribersBurst(t *testing.T) {
	t.Parallel()
	const burst = 3000
	for name, row := range map[string]struct {
		durable bool
		held    int
		loses   bool
	}{
		"default":              {loses: true},
		"durable":              {durable: true},
		"held above the burst": {held: burst + 100},
	} {
		t.Run(name, func(t *testing.T) {
			s := installedActiveMQ().site(t)
			topic, from := s.durable(t)
			if !row.durable {
				from = topic.consumer()
			}
			sent := make(chan struct{})
			subscriber := s.serviceWith(t, amqpjms.ClientOptions{ClientID: rand.Text()})
			in := subscriber.start(t, from, amqpjms.ConsumeOptions{Held: row.held}, func(ctx context.Context, _ amqpjms.View) error {
				select {
				case <-sent:
				case <-ctx.Done():
				}
				return nil
			}).attached(t, 1)

			p, publisher := topic.producer(), s.service(t)
			p.Mode = amqpjms.NonPersistent
			for range burst {
				publisher.send(t, p, amqpjms.NewText("news"))
			}
			publisher.send(t, p, amqpjms.NewText("end"))
			close(sent)

			got := 0
			for textIn(in.next(t)) != "end" {
				got++
			}
			if row.loses {
				assert.Less(t, got, burst/2)
			} else {
				assert.Equal(t, burst, got)
			}
			assert.NoError(t, subscriber.Status().Err)
		})
	}
}

// shippedLimit is wireFormat.maxFrameSize, which limits whole messages.
const shippedLimit = 10 << 20

func textOfSize(n int) *amqpjms.Message { return amqpjms.NewText(strings.Repeat("x", n)) }

// Classic's default wireFormat.maxFrameSize is 10 MiB since 5.19.9 and 6.2.8, and 100 MiB before. It includes headers and
// properties. The broker does not announce it, so the first larger Send returns ErrOutcomeUnknown with amqp:decode-error. If
// only the AMQP connector has a higher limit, one large message can block an OpenWire consumer.
//
// After it reconnects, the Client refuses messages of that size or more with ErrUnsendable, so that a handler's retry does
// not drop the connection again. It forgets the size when the new connection ends, because the broker may have restarted
// with a higher limit. It learns only sizes above 10 MiB. With a lower limit, a handler must check the size itself, or its
// input is redelivered endlessly.
//
// On Classic, amqp:decode-error can also mean that a message has nested values. With the jms transformer, the broker
// disconnects the sender of a map whose nested list or map holds a time or bytes.
func TestShippedClassicEndsConnectionForLargeMessage(t *testing.T) {
	t.Parallel()
	type send func(ctx context.Context, c service, p amqpjms.Producer, m *amqpjms.Message) error
	for name, send := range map[string]send{
		"Send": func(ctx context.Context, c service, p amqpjms.Producer, m *amqpjms.Message) error {
			_, err := c.Send(ctx, p, m)
			return err
		},
		"SendAll": func(ctx context.Context, c service, p amqpjms.Producer, m *amqpjms.Message) error {
			_, err := c.SendAll(ctx, p, []*amqpjms.Message{m})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := installedActiveMQ().site(t)
			q, c := s.node(t, "queue"), s.service(t)
			require.NoError(t, send(patiently(t), c, q.producer(), textOfSize(shippedLimit-1000)))

			err := send(patiently(t), c, q.producer(), textOfSize(11_000_000))
			require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
			assert.Regexp(t, `amqp:decode-error.* 11000\d{3} bytes.*wireFormat\.maxFrameSize`, err.Error())

			c.awaitLog(t, "connected again")
			require.ErrorIs(t, send(patiently(t), c, q.producer(), textOfSize(12_000_000)), amqpjms.ErrUnsendable)
			require.NoError(t, send(patiently(t), c, q.producer(), textOfSize(shippedLimit-1000)))
		})
	}
}

// A lost connection does not count as an attempt, so the Client must not lose it again.
func TestShippedClassicLargeOutputBecomesDeadLetter(t *testing.T) {
	t.Parallel()
	for _, transacts := range []bool{false, true} {
		t.Run(fmt.Sprint("transacts=", transacts), func(t *testing.T) {
			s := installedActiveMQ().site(t)
			q, outputs, dead := s.queue(t, s.name), s.queue(t, s.name+".out"), s.queue(t, s.name+".dead")
			c, observer := s.service(t), s.service(t)
			observer.sendTexts(t, q, "large", "small")
			sizes := map[string]int{"large": 17 << 20, "small": 1}
			o := &amqpjms.ConsumeOptions{Limit: 2, Attempts: 1, DeadLetter: dead.destination}
			if transacts {
				require.NoError(t, c.ConsumeTx(limitedTo(t, 2*patience), q.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
					_, err := tx.Send(outputs.producer(), textOfSize(sizes[textIn(v)]))
					return err
				}))
			} else {
				require.NoError(t, c.Consume(limitedTo(t, 2*patience), q.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
					_, err := c.Send(ctx, outputs.producer(), textOfSize(sizes[textIn(v)]))
					return err
				}))
			}
			observer.mailbox(t, dead.consumer()).expect(t, "large")
			observer.mailbox(t, outputs.consumer()).expect(t, "x")
			assert.EqualValues(t, 1, c.Status().Reconnects)
		})
	}
}
