package amqpjmstest

import (
	"strconv"
	"strings"

	"github.com/amqpjms/amqpjms"
)

// A topic is the set of its subscriptions.
type topic map[*subscription]bool

// A subscription is a queue that gets copies of a topic's messages.
type subscription struct {
	key      subscriptionKey
	terms    terms
	selector amqpjms.Selector
	queue    *queue
}

// A subscriptionKey identifies a subscription that has a name [jms 8.3]. Without a client id, all
// connections share it.
type subscriptionKey struct {
	clientID, name string
	durable        bool
}

// terms are what all consumers of a subscription must agree on.
type terms struct {
	topic           amqpjms.Destination
	selector        string
	shared, noLocal bool
}

// subscribe returns the subscription of a consumer. One with other terms is replaced, unless it is in
// use [jms 8.3.3].
func (b *Broker) subscribe(c amqpjms.Consumer) (*subscription, error) {
	selector, err := amqpjms.ParseSelector(c.Selector)
	if err != nil {
		return nil, err
	}
	key, wanted := subscriptionKey{c.ClientID, c.Subscription, c.Durable}, terms{c.Destination, c.Selector, c.Shared, c.NoLocal}
	if s := b.subscriptions[key]; s != nil {
		switch inUse := len(s.queue.receivers) > 0; {
		case s.terms == wanted && (c.Shared || !inUse):
			return s, nil
		case inUse:
			return nil, refusal{"amqp:resource-locked", "subscription " + strconv.Quote(key.name) + " is in use"}
		}
		b.unsubscribe(s)
	}
	s := &subscription{key: key, terms: wanted, selector: selector, queue: b.newQueue()}
	if key.name != "" {
		b.subscriptions[key] = s
	}
	if b.topics[c.Destination.Name] == nil {
		b.topics[c.Destination.Name] = topic{}
	}
	b.topics[c.Destination.Name][s] = true
	return s, nil
}

// unsubscribe deletes a subscription with its messages.
func (b *Broker) unsubscribe(s *subscription) {
	s.queue.delete()
	delete(b.subscriptions, s.key)
	d := s.terms.topic
	if delete(b.topics[d.Name], s); len(b.topics[d.Name]) == 0 && !d.Kind.IsTemporary() {
		delete(b.topics, d.Name)
	}
}

func (t topic) publish(l letter) {
	for s := range t {
		if s.selects(l) {
			s.queue.add(l.encoded)
		}
	}
}

func (s *subscription) selects(l letter) bool {
	switch {
	case s.terms.noLocal && l.from == s.key.clientID:
		return false
	case s.terms.selector == "":
		return true
	}
	v := viewOf(l.encoded, l.to)
	if strings.Contains(s.terms.selector, "AMQ") {
		v = withArtemisNames(v)
	}
	return s.selector.Matches(v)
}

// withArtemisNames adds the names by which Artemis's subscriptions select on header fields, as properties.
// [amqpjms.Consumer.Check] insists on those.
func withArtemisNames(v amqpjms.View) amqpjms.View {
	durable := "NON_DURABLE"
	if v.DeliveryMode() == amqpjms.Persistent {
		durable = "DURABLE"
	}
	id, _ := v.MessageID() // a field that is malformed counts as unset
	timestamp, _ := v.Timestamp()
	expiration, _ := v.Expiration()
	add := amqpjms.Change{ApplicationProperties: []amqpjms.Entry{
		{Name: "AMQDurable", Value: durable},
		{Name: "AMQExpiration", Value: expiration},
		{Name: "AMQPriority", Value: int32(v.Priority())},
		{Name: "AMQTimestamp", Value: timestamp},
		{Name: "AMQUserID", Value: id.JMSMessageID()},
	}}
	encoded, err := add.AppendTo(nil, parse(v.Encoded()))
	if err != nil { // its properties are malformed
		return v
	}
	return viewOf(encoded, amqpjms.Destination{})
}
