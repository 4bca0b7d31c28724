//go:build interop

package interop

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestClientSendsAndConsumes(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		c := s.service(t)
		assert.Equal(t, s.broker.clientPeer(), c.Peer())
		in := c.mailbox(t, q.consumer())
		for _, size := range []int{0, 300, 70_000, 1 << 20} {
			text := strings.Repeat("x", size)
			stamp := c.send(t, q.producer(), amqpjms.NewText(text))
			v := in.next(t)
			assert.True(t, text == textIn(v), "text of %d bytes", size)
			assert.Equal(t, stamp.MessageID, must(v.MessageID()))
			assert.Equal(t, amqpjms.Persistent, v.DeliveryMode())
		}
		c.sendTexts(t, s.topic(t, s.name), "a topic needs no subscribers")
	})
}

func TestClientSendsToManyDestinations(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.node(t, "queue")
		in := c.mailbox(t, q.consumer())
		var senders sync.WaitGroup
		for i := range 300 { // more than the sessions of RabbitMQ and Broker-J
			p := s.topic(t, s.name+strconv.Itoa(i)).producer()
			senders.Go(func() {
				_, err := c.Send(limitedTo(t, time.Minute), p, amqpjms.NewText(""))
				assert.NoError(t, err)
			})
		}
		senders.Wait()
		c.sendTexts(t, q, "after")
		assert.EqualValues(t, 1, in.expect(t, "after").attaches.Load())
	}, installed()...)
}

// One destination refuses or blocks, and another still works.
func TestClientIsolatesDestinations(t *testing.T) {
	for _, tt := range []struct {
		prefix  string
		want    error
		brokers []broker
	}{
		{"block.", context.DeadlineExceeded, javaBrokers()},
		{"fail.", amqpjms.ErrNotSent, []broker{installedArtemis(), installedRabbitMQ()}},
		{"missing.", amqpjms.ErrNotSent, []broker{installedBrokerJ(), installedArtemis(), installedRabbitMQ()}},
	} {
		t.Run(tt.prefix, func(t *testing.T) {
			on(t, func(t *testing.T, s *site) {
				c, other, name := s.service(t), s.node(t, "other"), tt.prefix+s.name
				p := amqpjms.Producer{Destination: amqpjms.Queue.Named(name)}
				switch {
				case tt.prefix == "block.":
					p = s.queue(t, name).producer()
				case tt.prefix == "fail." && s.broker.declared:
					require.NoError(t, s.management.declare(patiently(t), name, map[string]any{"x-max-length": int64(3), "x-overflow": "reject-publish"}))
				}
				limit := patience
				if tt.want == context.DeadlineExceeded {
					limit = time.Second
				}
				in := c.mailbox(t, other.consumer())
				var err error
				for n := 0; err == nil; n++ {
					require.Less(t, n, 5000, "the destination takes every message")
					_, err = c.Send(limitedTo(t, limit), p, amqpjms.NewText(strings.Repeat("x", 10_000)))
				}
				require.ErrorIs(t, err, tt.want)
				c.sendTexts(t, other, "passes")
				assert.EqualValues(t, 1, in.expect(t, "passes").attaches.Load())
			}, tt.brokers...)
		})
	}
}

// delayedSends returns the ways to send a message with a delay.
func (s service) delayedSends(t *testing.T, to node, delay time.Duration) map[string]func() error {
	p := amqpjms.Producer{Peer: amqpjms.Artemis(), Destination: to.destination, DeliveryDelay: delay}
	return map[string]func() error{
		"Send": func() error {
			_, err := s.Send(patiently(t), p, amqpjms.NewText("Send"))
			return err
		},
		"Forward": func() error {
			m := text("Forward")
			prepare(t, p, m)
			return s.Forward(patiently(t), to.destination, amqpjms.Consumer{Peer: p.Peer}.ViewRaw(encode(t, m), time.Now()))
		},
	}
}

// On Classic, one long delay can keep all later delayed messages on disk, even after they are consumed. If tens of thousands
// are due together, some can be tens of seconds late, or minutes on an overloaded broker. To cancel a delayed message, one
// needs its scheduledJobId, which only the jms transformer exposes. In a last-value queue on Broker-J, a delayed message can
// survive a newer value, and arrive after it.
func TestClientServesDelay(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.node(t, "queue")
		in := c.mailbox(t, q.consumer())
		for name, send := range c.delayedSends(t, q, nativeDelay) {
			assertWaits(t, func() {
				require.NoError(t, send(), name)
				in.expect(t, name)
			})
		}
	}, activeMQ(), installedArtemis())
}

func TestClientRefusesIgnoredDelay(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.node(t, "queue")
		for name, send := range c.delayedSends(t, q, time.Hour) {
			err := send()
			assert.ErrorIs(t, err, amqpjms.ErrNotSent, name)
			if s.broker.product == activeMQ().product {
				assert.ErrorContains(t, err, "schedulerSupport", name)
			}
		}
		c.sendTexts(t, q, "first")
		c.mailbox(t, q.consumer()).expect(t, "first")
	}, installedActiveMQ(), installedBrokerJ(), installedRabbitMQ())
}

// RabbitMQ refuses another user's id, and accepts a null annotation that it then cannot deliver.
func TestClientForwardsFromAnotherBroker(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		c, m := s.service(t), text("bridged")
		m.Properties = &amqp.MessageProperties{UserID: []byte("another")}
		m.Annotations = amqp.Annotations{"x-opt-null": nil, "x-opt-kept": "v", amqpjms.AnnotationDestination: nil}
		require.NoError(t, c.Forward(patiently(t), q.destination, amqpjms.Consumer{}.ViewRaw(encode(t, m), time.Now())))
		got := s.client.receive(t, q)
		assert.Equal(t, "bridged", got.Value)
		assert.Subset(t, got.Annotations, amqp.Annotations{"x-opt-kept": "v", amqpjms.AnnotationDestination: int8(0)})
	})
}
