//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestClientRetriesInOrder(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		c := s.service(t)
		for _, text := range []string{"1", "2"} {
			m := amqpjms.NewText(text)
			m.GroupID = amqpjms.Some("g")
			c.send(t, q.producer(), m)
		}
		var calls atomic.Int32
		c.start(t, q.consumer(), amqpjms.ConsumeOptions{Handlers: 4}, func(context.Context, amqpjms.View) error {
			switch calls.Add(1) {
			case 1:
				return errors.New("the database is down")
			case 2:
				panic("a bug")
			}
			return nil
		}).expect(t, "1", "1", "1", "2").stop()
		c.sendTexts(t, q, "3")
		c.mailbox(t, q.consumer()).expect(t, "3")
	})
}

func TestClientBrowses(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.node(t, "queue")
		c.sendTexts(t, q, "1", "2")
		browser := amqpjms.Consumer{Destination: q.destination, Browse: true}
		if !s.broker.peer.Browses {
			require.ErrorIs(t, c.Consume(patiently(t), browser, nil, acceptAll), amqpjms.ErrUnsupported)
		} else {
			c.mailbox(t, browser).expect(t, "1", "2").stop()
			c.start(t, browser, amqpjms.ConsumeOptions{}, refuseAll).expect(t, "1", "2").stop()
		}
		c.mailbox(t, q.consumer()).expect(t, "1", "2")
	}, installed()...)
}

func TestClientReturnsRefusals(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name}), s.node(t, "queue")
		in := c.mailbox(t, q.consumer())
		topic, durable := s.durable(t)
		for _, from := range []amqpjms.Consumer{q.consumer(), topic.consumer(), durable} {
			from.Selector, from.AnySelector = "a = = 1", true
			assert.Error(t, c.Consume(limitedTo(t, patience), from, nil, acceptAll), "%+v", from)
		}
		if s.broker.product != activeMQ().product { // which creates every queue
			missing := amqpjms.Consumer{Destination: amqpjms.Queue.Named("missing." + s.name)}
			assert.ErrorContains(t, c.Consume(limitedTo(t, patience), missing, nil, acceptAll), "not-found")
		}
		c.sendTexts(t, q, "after")
		assert.EqualValues(t, 1, in.expect(t, "after").attaches.Load())
	}, installed()...)
}

func TestClientAtSessionLimit(t *testing.T) {
	s := installedRabbitMQ().site(t)
	c, idle, q := s.service(t), s.node(t, "idle"), s.node(t, "queue")
	in := c.mailbox(t, q.consumer())
	for range 61 { // of 64 sessions, two remain for sending
		c.mailbox(t, idle.consumer())
	}
	require.ErrorContains(t, c.Consume(patiently(t), idle.consumer(), nil, acceptAll), "dial another Client")
	for i := range 20 {
		c.sendTexts(t, s.topic(t, s.name+strconv.Itoa(i)), "")
	}
	c.sendTexts(t, q, "after")
	assert.EqualValues(t, 1, in.expect(t, "after").attaches.Load())
}

// A service that changes its client id must attach the new subscription before it unsubscribes the old one. Otherwise the
// messages that are published in between are lost.
func TestClientKeepsSubscriptionUntilUnsubscribe(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		topic, from := s.durable(t)
		c := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name})
		require.NoError(t, c.Unsubscribe(patiently(t), from), "before it exists")
		c.mailbox(t, from).stop()
		c.sendTexts(t, topic, "after a stop")
		c.mailbox(t, from).expect(t, "after a stop")
		require.ErrorContains(t, c.Consume(patiently(t), from, nil, acceptAll), "in use")
		require.ErrorContains(t, c.Unsubscribe(patiently(t), from), "in use")
		c.close(t)

		c = s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name})
		c.sendTexts(t, topic, "after Close")
		for limit := range 20 {
			require.NoError(t, c.Consume(limitedTo(t, time.Duration(limit)*200*time.Microsecond), from, nil, func(context.Context, amqpjms.View) error {
				return errors.New("not yet")
			}))
		}
		c.mailbox(t, from).expect(t, "after Close").stop()

		c.sendTexts(t, topic, "deleted")
		require.NoError(t, c.Unsubscribe(patiently(t), from))
		in := c.mailbox(t, from)
		c.sendTexts(t, topic, "new")
		in.expect(t, "new")
	}, javaBrokers()...)
}

func TestClientKeepsSubscriptionAfterInvalidSelector(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		topic, from := s.durable(t)
		c := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name})
		c.mailbox(t, from).stop()
		c.sendTexts(t, topic, "kept")
		invalid := from
		invalid.Selector, invalid.AnySelector = "a = = 1", true
		require.Error(t, c.Consume(limitedTo(t, patience), invalid, nil, acceptAll))
		c.mailbox(t, from).expect(t, "kept")
	}, javaBrokers()...)
}

func TestClientLeavesLargeMessage(t *testing.T) {
	test := func(t *testing.T, s *site, to node, from amqpjms.Consumer) {
		c := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name, MaxMessageSize: 100_000})
		c.mailbox(t, from).stop()
		c.sendTexts(t, to, strings.Repeat("x", 300_000), "behind")
		require.ErrorContains(t, c.Consume(patiently(t), from, nil, acceptAll), "MaxMessageSize")
		c.close(t)
		in := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name}).mailbox(t, from)
		assert.Equal(t, 300_000, len(textIn(in.next(t))))
		in.expect(t, "behind")
	}
	onSources(t, test)
}

// onSources runs a test for each queue of onQueues, and for durable subscriptions.
func onSources(t *testing.T, test func(t *testing.T, s *site, to node, from amqpjms.Consumer)) {
	t.Run("queue", func(t *testing.T) {
		onQueues(t, func(t *testing.T, s *site, q node) { test(t, s, q, q.consumer()) })
	})
	t.Run("subscription", func(t *testing.T) {
		on(t, func(t *testing.T, s *site) {
			topic, from := s.durable(t)
			test(t, s, topic, from)
		}, javaBrokers()...)
	})
}

// By default, a Qpid JMS consumer prefetches up to 1,000 messages, even if it never calls receive. A Go service that shares
// its queue or subscription gets those messages only once that idle consumer is closed.
func TestClientSharesSubscription(t *testing.T) {
	for _, durable := range []bool{false, true} {
		t.Run(fmt.Sprint("durable=", durable), func(t *testing.T) {
			on(t, func(t *testing.T, s *site) {
				topic, from := s.durable(t)
				from.Durable, from.Shared = durable, true
				one, other := s.service(t), s.service(t)
				// Each consumer keeps its message until all have one.
				taken, release := make(chan amqpjms.View, 9), make(chan bool)
				var mailboxes []*mailbox
				for _, c := range []service{one, one, other} {
					mailboxes = append(mailboxes, c.start(t, from, amqpjms.ConsumeOptions{Held: 1, Grace: time.Second}, func(_ context.Context, v amqpjms.View) error {
						taken <- v
						<-release
						return nil
					}).attached(t, 1))
				}
				p := topic.producer()
				for _, text := range []string{"1", "2", "3"} {
					one.send(t, p, amqpjms.NewText(text))
					assert.Equal(t, text, textIn(arrival(t, taken)))
				}
				close(release)
				for _, in := range mailboxes {
					in.stop()
				}
				if durable {
					one.sendTexts(t, topic, "kept")
					other.mailbox(t, from).expect(t, "kept").stop()
					require.NoError(t, other.Unsubscribe(patiently(t), from))
				}
				one.sendTexts(t, topic, "unheard")
				in := one.mailbox(t, from)
				one.sendTexts(t, topic, "new")
				in.expect(t, "new")
			}, installedBrokerJ(), installedArtemis())
		})
	}
}

// Artemis deletes the queue of a volatile subscription some time after its last consumer has left.
//
// On Artemis, a consumer that joins a non-durable shared subscription just as the last one leaves gets no messages, unless
// both use one Client. A durable subscription does not have that problem.
func TestClientReopensVolatileSubscription(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		topic, from := s.durable(t)
		from.Durable, from.Shared = false, true
		c := s.service(t)
		for i := range 40 {
			in := c.mailbox(t, from)
			c.sendTexts(t, topic, strconv.Itoa(i))
			in.expect(t, strconv.Itoa(i)).stop()
		}
	}, slices.Repeat([]broker{installedArtemis()}, 4)...) // it takes a busy broker
}

func TestClientConsumesNamedTemporaryQueue(t *testing.T) {
	t.Run("named by the user", func(t *testing.T) {
		on(t, func(t *testing.T, s *site) {
			c, q := s.service(t), node{destination: amqpjms.TemporaryQueue.Named(s.name)}
			if s.broker.product == brokerJ().product || s.broker.product == rabbit {
				require.Error(t, c.Consume(patiently(t), q.consumer(), nil, acceptAll))
				return
			}
			in := c.mailbox(t, q.consumer())
			c.sendTexts(t, q, "1")
			in.expect(t, "1")
		}, installed()...)
	})
	t.Run("sent to first", func(t *testing.T) {
		s := installedArtemis().site(t)
		c, q := s.service(t), node{destination: amqpjms.TemporaryQueue.Named(s.name)}
		c.sendTexts(t, q, "1")
		c.mailbox(t, q.consumer()).expect(t, "1")
	})
	t.Run("named by the broker", func(t *testing.T) {
		s := installedArtemis().site(t)
		owner, err := amqpjms.Consumer{Peer: s.broker.peer, Destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue}}.Open(patiently(t), s.conn, 1, -1)
		require.NoError(t, err)
		c, q := s.service(t), node{destination: owner.Destination}
		c.sendTexts(t, q, "1")
		c.mailbox(t, q.consumer()).expect(t, "1")
	})
}

func TestClientStatusShowsDeletedQueue(t *testing.T) {
	for _, queueType := range []string{"classic", "quorum"} {
		t.Run(queueType, func(t *testing.T) {
			s := installedRabbitMQ().site(t)
			c, q := s.service(t), s.typed(t, "queue", queueType)
			in := c.mailbox(t, q.consumer())
			c.sendTexts(t, q, "before")
			in.expect(t, "before")
			require.NoError(t, c.Status().Err)

			s.management.deleteQueue(t, q.destination.Name)
			c.awaitLog(t, "not-found")
			require.ErrorContains(t, c.Status().Err, "not-found")
			require.True(t, c.Connected())

			require.NoError(t, s.management.declareQueue(patiently(t), q.destination.Name, queueType))
			in.attached(t, 2)
			require.NoError(t, c.Status().Err)
			c.sendTexts(t, q, "after")
			in.expect(t, "after")
		})
	}
}

func (m *management) deleteQueue(t *testing.T, name string) {
	t.Helper()
	verb, to, replyTo := "DELETE", "/queues/"+name, "$me"
	request := &amqp.Message{Properties: &amqp.MessageProperties{MessageID: name, To: &to, Subject: &verb, ReplyTo: &replyTo}, Value: amqp.Null{}}
	require.NoError(t, m.requests.Send(patiently(t), request, nil))
	answer, err := m.answers.Receive(patiently(t), nil)
	require.NoError(t, err)
	require.Equal(t, "200", *answer.Properties.Subject)
}
