//go:build interop

package interop

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func refuseAll(context.Context, amqpjms.View) error {
	return amqpjms.Permanent(errors.New("no such account"))
}

// order returns a message that Artemis drops if an address gets it twice.
func (s *site) order() *amqpjms.Message {
	m := amqpjms.NewText(s.name)
	m.Properties = []amqpjms.Entry{{Name: "_AMQ_DUPL_ID", Value: s.name}, {Name: "site", Value: s.name}}
	return m
}

func TestClientMovesDeadLetters(t *testing.T) {
	test := func(t *testing.T, s *site, p amqpjms.Producer, from amqpjms.Consumer) {
		c, dead := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name}), s.node(t, "dead")
		in := c.start(t, from, amqpjms.ConsumeOptions{DeadLetter: dead.destination}, refuseAll).attached(t, 1)
		letters := c.mailbox(t, dead.consumer())
		p.TimeToLive = time.Hour
		stamp := c.send(t, p, s.order())
		for range 2 { // the second time, it was sent back
			v := letters.next(t)
			assert.Equal(t, s.name, textIn(v))
			assert.Equal(t, stamp.MessageID, must(v.MessageID()))
			assert.Equal(t, dead.destination, must(v.Destination()))
			assert.Equal(t, amqpjms.Persistent, v.DeliveryMode())
			assert.Zero(t, must(v.Expiration()))
			assert.NotContains(t, string(v.Encoded()), "x-opt-delivery-")
			assert.Equal(t, amqpjms.Some("no such account"), must(v.Property("DeadLetterReason").Text()))
			source := must(v.Property("DeadLetterSource").Text()).Or("")
			require.NoError(t, c.Forward(patiently(t), from.Destination.Kind.Named(source), v))
		}
		in.expect(t, s.name, s.name, s.name)
	}
	onSources(t, func(t *testing.T, s *site, to node, from amqpjms.Consumer) { test(t, s, to.producer(), from) })
	t.Run("delayed", func(t *testing.T) {
		on(t, func(t *testing.T, s *site) {
			q := s.node(t, "queue")
			test(t, s, amqpjms.Producer{Destination: q.destination, DeliveryDelay: nativeDelay}, q.consumer())
		}, activeMQ(), installedArtemis())
	})
}

func TestClientKeepsMessageWithoutDeadLetterQueue(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.node(t, "queue")
		c.sendTexts(t, q, "kept")
		in := c.start(t, q.consumer(), amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("missing." + s.name)}, refuseAll)
		c.awaitLog(t, "cannot move")
		in.stop()
		c.mailbox(t, q.consumer()).expect(t, "kept")
	}, installedBrokerJ(), installedArtemis(), installedRabbitMQ())
}

// Artemis deletes a rejected message if no queue is bound to its dead-letter-address, whereas artemis create binds one.
// Service Bus (untested) takes the DeadLetterReason from the rejection's info. Workers, like the Client, leaves a message in
// a Broker-J queue after 15 deliveries.
func TestClientRejectsToBrokersDeadLetters(t *testing.T) {
	test := func(t *testing.T, s *site, queueType string) {
		q, dead := s.withDeadLetters(t, s.name, queueType)
		c, letters := s.service(t), dead.consumer()
		if s.broker.peer.Selects { // all tests share the queue
			letters.Selector = "site = '" + s.name + "'"
		}
		in := c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, refuseAll)
		c.send(t, amqpjms.Producer{Destination: q.destination, TimeToLive: time.Hour}, s.order())
		v := c.mailbox(t, letters).next(t)
		in.stop()
		assert.EqualValues(t, 1, in.attaches.Load())
		require.NoError(t, c.Forward(patiently(t), q.destination, v))
		c.mailbox(t, q.consumer()).expect(t, s.name)
	}
	on(t, func(t *testing.T, s *site) { test(t, s, "classic") }, installed()...)
	t.Run("quorum", func(t *testing.T) { test(t, installedRabbitMQ().site(t), "quorum") })
}

// Broker-J returns a rejected message at once, unless its queue limits the attempts.
func TestClientPacesRejections(t *testing.T) {
	s := installedBrokerJ().site(t)
	c, q := s.service(t), s.node(t, "queue")
	c.sendTexts(t, q, "again")
	assertWaits(t, func() {
		c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, refuseAll).expect(t, slices.Repeat([]string{"again"}, 9)...)
	})
}
