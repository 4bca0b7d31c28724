//go:build interop

package interop

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file runs the usual case of docs/services.md#wildcards: a subscriber that reads each message's topic.

// scoped makes a name of the manual unique to the site, so that its wildcards match no other test's destinations. It
// also turns # into the broker's word for the rest of a name.
func (s *site) scoped(name string) string {
	if s.broker.product == activeMQ().product {
		name = strings.ReplaceAll(name, "#", ">")
	}
	return strings.ReplaceAll(name, "orders", s.name)
}

func (s *site) scopedQueue(t *testing.T, name string) node { return s.queue(t, s.scoped(name)) }
func (s *site) scopedTopic(t *testing.T, name string) node { return s.topic(t, s.scoped(name)) }

// subscriberOf returns a consumer of the topics that match a pattern.
func (s *site) subscriberOf(t *testing.T, pattern string) amqpjms.Consumer {
	if s.broker.product != rabbit {
		return s.scopedTopic(t, pattern).consumer()
	}
	q := s.node(t, "bound")
	s.management.request(t, "POST", "/bindings", map[string]any{
		"source": "amq.topic", "destination_queue": q.destination.Name, "binding_key": s.scoped(pattern), "arguments": map[string]any{},
	})
	return q.consumer()
}

// startTx is like start, for ConsumeTx.
func (s service) startTx(t *testing.T, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(context.Context, *amqpjms.Tx, amqpjms.View) error) *mailbox {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	in := &mailbox{views: make(chan amqpjms.View, 10_000), stop: func() { cancel(); running.Wait() }}
	o.Attached = func() { in.attaches.Add(1) }
	running.Go(func() {
		assert.NoError(t, s.ConsumeTx(ctx, from, &o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			defer func() { in.views <- v }()
			return handle(ctx, tx, v)
		}))
	})
	t.Cleanup(in.stop)
	return in
}

func originalDestination(letter amqpjms.View) amqpjms.Opt[string] {
	return must(letter.Property("DeadLetterOriginalDestination").Text())
}

// If a non-JMS sender omits the to field, View.Destination returns the name that you consume. RabbitMQ still gives the topic
// in the annotation x-routing-key. Behind a virtual topic of Classic, View.Destination also often returns the consumer's
// queue instead of the topic.
func TestWildcardMessageWithoutTo(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		c, from := s.service(t), s.subscriberOf(t, "orders.#")
		topic, dead := s.scopedTopic(t, "orders.eu"), s.scopedQueue(t, "dead.orders")
		in := c.start(t, from, amqpjms.ConsumeOptions{DeadLetter: dead.destination}, refuseAll).attached(t, 1)
		require.NoError(t, s.senderTo(t, topic, false).Send(patiently(t), &amqp.Message{Value: "poison"}, nil))
		original := in.next(t)
		letter := c.mailbox(t, dead.consumer()).next(t)
		assert.Equal(t, from.Destination.Name, must(original.Destination()).Name)
		var known amqpjms.Opt[string]
		if s.broker.product == rabbit {
			known = amqpjms.Some(topic.destination.Name)
		}
		assert.Equal(t, known, must(original.Annotation("x-routing-key").Text()))
		assert.Equal(t, known, originalDestination(letter))
	}, polyglotArtemis(), installedActiveMQ(), installedBrokerJ(), installedRabbitMQ())
}

// A poisonRoute leads from a sender through a broker to a consumer that gives up on every message.
type poisonRoute struct {
	broker     broker
	app        *app // nil if a Client sends
	transacted bool
}

func TestWildcardLetterNamesItsTopic(t *testing.T) {
	t.Parallel()
	a := startApp(t, polyglotArtemis().site(t).url())
	for _, row := range []struct {
		broker  broker
		senders string
	}{
		{polyglotArtemis(), "Go qpid core openwire"},
		{installedActiveMQ(), "Go qpid openwire"},
		{activeMQ(), "Go qpid openwire"}, // with the jms transformer
		{installedBrokerJ(), "Go qpid"},
		{installedRabbitMQ(), "Go qpid"},
	} {
		for sender := range strings.FieldsSeq(row.senders) {
			t.Run(row.broker.name+"/"+sender, func(t *testing.T) {
				r := poisonRoute{broker: row.broker}
				if sender != "Go" {
					r.app = a
					a.connect(t, r.urlFor(t, sender))
				}
				t.Run("Consume", r.run)
				if r.broker.product != rabbit {
					r.transacted = true
					t.Run("ConsumeTx", r.run)
				}
			})
		}
	}
}

func (r poisonRoute) urlFor(t *testing.T, javaClient string) string {
	switch {
	case javaClient == "qpid":
		return r.broker.site(t).url()
	case r.broker.product == activeMQ().product:
		return javaClient + "://" + r.broker.shared(t).openWire
	}
	return javaClient + "://" + r.broker.start(t)
}

func (r poisonRoute) run(t *testing.T) {
	for pattern, name := range map[string]string{"orders.#": "orders.eu.new", "orders.*": "orders.eu"} {
		t.Run(pattern, func(t *testing.T) {
			s := r.broker.site(t)
			topic := s.scopedTopic(t, name)
			original, letter := r.poison(t, s, topic, s.subscriberOf(t, pattern))
			assert.Equal(t, topic.destination.Name, must(original.Destination()).Name)
			assert.Equal(t, amqpjms.Some(topic.destination.Name), originalDestination(letter))
		})
	}
	t.Run("plain queue", func(t *testing.T) {
		s := r.broker.site(t)
		q := s.scopedQueue(t, "orders.eu")
		_, letter := r.poison(t, s, q, q.consumer())
		assert.Zero(t, originalDestination(letter))
	})
	if r.broker.product == rabbit { // its subscribers consume a queue, whose name is not the topic's
		return
	}
	t.Run("plain topic", func(t *testing.T) {
		s := r.broker.site(t)
		topic := s.scopedTopic(t, "orders.eu")
		_, letter := r.poison(t, s, topic, topic.consumer())
		assert.Zero(t, originalDestination(letter))
	})
}

// poison sends a message, and returns it as the handler saw it, and its dead letter.
func (r poisonRoute) poison(t *testing.T, s *site, to node, from amqpjms.Consumer) (original, letter amqpjms.View) {
	c, dead := s.service(t), s.scopedQueue(t, "dead.orders")
	options := amqpjms.ConsumeOptions{DeadLetter: dead.destination}
	var in *mailbox
	if r.transacted {
		in = c.startTx(t, from, options, func(ctx context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return refuseAll(ctx, v) })
	} else {
		in = c.start(t, from, options, refuseAll)
	}
	in.attached(t, 1)
	if r.app != nil {
		r.app.send(t, to.jms, message{Body: new(jms("poison"))})
	} else {
		c.sendTexts(t, to, "poison")
	}
	original = in.next(t)
	letter = c.mailbox(t, dead.consumer()).next(t)
	assert.Equal(t, "poison", textIn(letter))
	assert.Equal(t, amqpjms.Some(from.Destination.Name), must(letter.Property("DeadLetterSource").Text()))
	return original, letter
}
