// Examples for a broker plugin, which holds encoded bytes: first one message, then delays, and
// then message groups.

package amqpjms_test

import (
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms"
)

// nodeDefault is the mode of messages that do not say whether they are durable.
const nodeDefault = amqpjms.NonPersistent

// A Held is a message that a broker holds as bytes.
type Held struct {
	encoded []byte
	raw     amqpjms.RawMessage // encoded, cut into its sections
	view    amqpjms.View       // of raw
	delay   amqpjms.DelayRequest
}

// Hold takes an encoded message that arrived now. Its body is never decoded.
func Hold(encoded []byte, now time.Time) (*Held, error) {
	h := &Held{encoded: encoded}
	if err := h.raw.Parse(encoded); err != nil {
		return nil, err
	}
	h.view = amqpjms.Consumer{NodeDefault: nodeDefault}.ViewRaw(&h.raw, now)
	var err error
	h.delay, err = h.raw.DelayRequest(now)
	return h, err
}

// Waits reports whether the message must be kept for later.
func (h *Held) Waits(now time.Time) bool { return !h.delay.Due(now) }

// Expired reports whether nobody may get the message any more.
func (h *Held) Expired(now time.Time) bool {
	at, err := h.view.Expiration()
	return err == nil && at != 0 && at <= now.UnixMilli()
}

// Wanted reports whether a consumer with this selector gets the message.
func (h *Held) Wanted(s amqpjms.Selector) bool { return s.Matches(h.view) }

// Failed returns the message for redelivery, with one more failed delivery.
func (h *Held) Failed() ([]byte, error) {
	return amqpjms.Change{Header: amqpjms.Some(h.raw.Header.CountDelivery(nodeDefault))}.AppendTo(nil, &h.raw)
}

// DeadLetter returns the message for a queue of dead letters, with the reason.
func (h *Held) DeadLetter(reason string) ([]byte, error) {
	return amqpjms.Change{Annotations: []amqpjms.Entry{{Name: "x-opt-death-reason", Value: reason}}}.AppendTo(nil, &h.raw)
}

// PassOn returns the message for another broker.
func (h *Held) PassOn(to amqpjms.Peer, now time.Time) ([]byte, error) {
	return amqpjms.Forwarder{To: to, NodeDefault: nodeDefault}.Append(nil, h.encoded, now)
}

// A broker plugin holds messages as bytes: it keeps delayed ones until they are due, finds expired ones,
// obeys selectors, passes on, counts failed deliveries and dead-letters.
func Example_brokerPlugin() {
	now := time.Now()
	h, err := Hold(reminder(now), now)
	if err != nil {
		log.Fatal(err)
	}
	due := now.Add(5 * time.Second)
	fmt.Println("waits:", h.Waits(now), "then", h.Waits(due))
	fmt.Println("expired:", h.Expired(due), "then", h.Expired(now.Add(time.Minute)))
	north, err := amqpjms.ParseSelector("region = 'north' AND JMSPriority > 3")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("wanted:", h.Wanted(north))

	passed, err := h.PassOn(amqpjms.RabbitMQ(), due)
	fmt.Println("passed on:", len(passed) > 0, err)

	// Or the consumer fails, again and again.
	for h.view.DeliveryCount() < 3 {
		again, err := h.Failed()
		if err != nil {
			log.Fatal(err)
		}
		if h, err = Hold(again, due); err != nil {
			log.Fatal(err)
		}
	}
	dead, err := h.DeadLetter("delivered 3 times")
	if err != nil {
		log.Fatal(err)
	}
	if h, err = Hold(dead, due); err != nil {
		log.Fatal(err)
	}
	reason, err := h.raw.Annotation("x-opt-death-reason")
	if err != nil {
		log.Fatal(err)
	}
	text, _ := reason.Text()
	fmt.Println("dead letter:", text)

	// Output:
	// waits: true then false
	// expired: false then true
	// wanted: true
	// passed on: true <nil>
	// dead letter: delivered 3 times
}

// reminder returns a message that a JMS application sends now, to be delivered in 5 seconds.
func reminder(now time.Time) []byte {
	p := amqpjms.Producer{Peer: amqpjms.Artemis(), DeliveryDelay: 5 * time.Second, TimeToLive: time.Minute}
	s, err := p.Stamp(now, amqpjms.NewID())
	if err != nil {
		log.Fatal(err)
	}
	encoded, err := amqpjms.Editor{}.Append(nil, s, &amqpjms.Message{Properties: []amqpjms.Entry{{Name: "region", Value: "north"}}})
	if err != nil {
		log.Fatal(err)
	}
	return encoded
}

// A gateway marks an encoded message and takes its delay off. Everything else stays byte for byte.
func ExampleChange_AppendTo() {
	encoded := []byte("\x00\x53\x72\xc1\x1f\x02\xa3\x13x-opt-delivery-time\x81\x00\x00\x01\xa2\x2d\x1b\x91\x75" + "\x00\x53\x77\xa1\x05hello")
	var m amqpjms.RawMessage
	if err := m.Parse(encoded); err != nil {
		log.Fatal(err)
	}
	out, err := amqpjms.Change{Annotations: []amqpjms.Entry{
		{Name: amqpjms.AnnotationDeliveryTime}, // without a value: removed
		{Name: "x-opt-via", Value: "gateway"},
	}}.AppendTo(nil, &m)
	fmt.Printf("%q %v\n", out, err)
	// Output: "\x00Sr\xc1\x15\x02\xa3\tx-opt-via\xa1\agateway\x00Sw\xa1\x05hello" <nil>
}

// A broker without a scheduler rejects a message that asks to be delivered later.
func ExampleDelayRequest() {
	encoded := []byte("\x00\x53\x72\xc1\x1f\x02\xa3\x13x-opt-delivery-time\x81\x00\x00\x01\xa2\x2d\x1b\x91\x75" + "\x00\x53\x77\xa1\x05hello")
	var m amqpjms.RawMessage
	if err := m.Parse(encoded); err != nil {
		log.Fatal(err)
	}
	now := time.UnixMilli(1796053106157) // time.Now()
	delay, err := m.DelayRequest(now)
	if err != nil {
		log.Fatal(err)
	}
	if !delay.Due(now) {
		condition, description := delay.RejectError()
		fmt.Println(condition + ": " + description)
	}
	// Output: amqp:not-implemented: delayed delivery is not supported; the message requests it by x-opt-delivery-time
}

// A broker plugin overrides or ignores the producer's delay, by a policy for each destination (AMQ-8320).
func Example_delayPolicy() {
	policies := map[string]time.Duration{"alerts": 0, "retries": time.Minute}
	applyPolicy := func(queue string, m *amqpjms.RawMessage, now time.Time) ([]byte, error) {
		var change amqpjms.Change
		if delay, ok := policies[queue]; ok {
			change.Annotations = []amqpjms.Entry{
				{Name: amqpjms.AnnotationDeliveryTime, Value: now.Add(delay).UnixMilli()},
				{Name: amqpjms.AnnotationDeliveryDelay}, // an entry without a value removes the name
				{Name: amqpjms.AnnotationEnqueueTime},
			}
			change.ApplicationProperties = []amqpjms.Entry{{Name: "AMQ_SCHEDULED_DELAY"}}
		}
		return change.AppendTo(nil, m)
	}

	now := time.Now().Truncate(time.Millisecond)
	var sent, stored amqpjms.RawMessage
	// This message has an x-opt-delivery-delay of 5,000 ms.
	if err := sent.Parse([]byte("\x00\x53\x72\xc1\x1c\x02\xa3\x14x-opt-delivery-delay\x71\x00\x00\x13\x88")); err != nil {
		log.Fatal(err)
	}
	for _, queue := range []string{"alerts", "retries", "orders"} {
		encoded, err := applyPolicy(queue, &sent, now)
		if err != nil {
			log.Fatal(err)
		}
		if err := stored.Parse(encoded); err != nil {
			log.Fatal(err)
		}
		delay, err := stored.DelayRequest(now)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(queue, time.UnixMilli(delay.Time).Sub(now))
	}
	// Output:
	// alerts 0s
	// retries 1m0s
	// orders 5s
}

// A delayed message reaches only the subscriptions that existed when it was sent [jms 7.9].
func Example_delayedTopic() {
	now := time.Now()
	var m amqpjms.RawMessage
	// This message has an x-opt-delivery-delay of 5,000 ms.
	if err := m.Parse([]byte("\x00\x53\x72\xc1\x1c\x02\xa3\x14x-opt-delivery-delay\x71\x00\x00\x13\x88")); err != nil {
		log.Fatal(err)
	}
	subscriptions := []string{"early"}

	delay, err := m.DelayRequest(now)
	if err != nil {
		log.Fatal(err)
	}
	recipients := slices.Clone(subscriptions) // chosen on arrival, and stored with the message

	subscriptions = append(subscriptions, "late")
	for _, wait := range []time.Duration{time.Second, 5 * time.Second} {
		if delay.Due(now.Add(wait)) {
			fmt.Println("after", wait, "it goes to", recipients, "of", subscriptions)
		}
	}
	// Output: after 5s it goes to [early] of [early late]
}

// link is a broker's view of a consumer.
type link struct {
	name     string
	credit   int
	consumer *amqpjms.GroupConsumer[*stored]
}

// stored is a message in a broker's queue.
type stored struct {
	name string
	raw  amqpjms.RawMessage // of its bytes, which stay as they came
	view amqpjms.View       // of raw, for selectors
	ref  amqpjms.Ref
}

// queue is a broker's queue. A real broker calls its methods under a lock.
type queue struct {
	groups    *amqpjms.Groups[*stored]
	header    string
	links     []*link
	delivered map[string]*stored
}

// attach adds a consumer, by its link as ParseAttach reads it. A malformed selector is an error that the broker answers with
// amqp:invalid-field.
func (q *queue) attach(incoming amqpjms.Link, credit int) (*link, error) {
	selector, err := amqpjms.ParseSelector(incoming.Selector)
	if err != nil {
		return nil, err
	}
	l := &link{name: incoming.Name, credit: credit, consumer: q.groups.Open(func(m *stored) bool { return selector.Matches(m.view) })}
	q.links = append(q.links, l)
	return l, nil
}

// publish puts an encoded message into the queue. It reads only the group of the message.
func (q *queue) publish(name string, encoded []byte) error {
	m := &stored{name: name}
	if err := m.raw.Parse(encoded); err != nil {
		return err
	}
	key, err := q.groups.Key(&m.raw, q.header)
	if err != nil {
		return err // reject it: a list cannot be a group
	}
	m.view = amqpjms.Consumer{NodeDefault: amqpjms.NonPersistent}.ViewRaw(&m.raw, time.Now())
	var owner *amqpjms.GroupConsumer[*stored]
	m.ref, owner = q.groups.Add(m, key)
	q.dispatch(owner)
	return nil
}

// dispatch delivers to a consumer, or to all if it is nil, what it may have and has credit for.
func (q *queue) dispatch(to *amqpjms.GroupConsumer[*stored]) {
	for _, l := range q.links {
		if to != nil && to != l.consumer {
			continue
		}
		for l.credit > 0 {
			m, _, ok := l.consumer.Next()
			if !ok {
				break
			}
			l.credit--
			q.delivered[m.name] = m
			fmt.Printf("%s gets %s\n", l.name, m.name)
		}
	}
}

// A broker plugin asks which message each consumer may have next. The queue was declared with shared groups.
func ExampleGroups() {
	arguments, on, err := amqpjms.GroupArgumentsFrom(map[string]any{
		"qpid.group_header_key": "JMSXGroupID",
		"qpid.shared_msg_group": 1,
	})
	if err != nil || !on {
		log.Fatal(err)
	}
	q := &queue{
		groups:    amqpjms.NewShared(amqpjms.GroupOptions[*stored]{DefaultGroup: arguments.DefaultGroup}),
		header:    arguments.Header,
		delivered: map[string]*stored{},
	}
	first, err := q.attach(amqpjms.Link{Name: "first", Receiver: true}, 2)
	if err != nil {
		log.Fatal(err)
	}
	_, err = q.attach(amqpjms.Link{Name: "second", Receiver: true, Selector: "total LIKE 100"}, 2)
	fmt.Println(err)
	second, err := q.attach(amqpjms.Link{Name: "second", Receiver: true, Selector: "total >= 100"}, 2)
	if err != nil {
		log.Fatal(err)
	}

	for _, m := range []struct {
		name, group string
		total       int32
	}{{"order 1 paid", "order 1", 500}, {"order 1 packed", "order 1", 500}, {"order 3 paid", "order 3", 20}, {"order 2 paid", "order 2", 100}, {"order 1 sent", "order 1", 500}} {
		if err := q.publish(m.name, encode(m.group, m.total)); err != nil {
			log.Fatal(err)
		}
	}

	fmt.Println("first goes away; what it did not settle goes to others")
	q.groups.Settle(q.delivered["order 1 paid"].ref) // its disposition: accepted
	q.links = q.links[1:]
	first.consumer.Close()
	q.dispatch(nil)
	fmt.Println("second settles, and has credit again")
	q.groups.Settle(q.delivered["order 2 paid"].ref)
	q.groups.Settle(q.delivered["order 1 packed"].ref)
	second.credit += 2
	q.dispatch(nil)
	if _, err := q.attach(amqpjms.Link{Name: "third", Receiver: true}, 2); err != nil {
		log.Fatal(err)
	}
	q.dispatch(nil)

	// Output:
	// amqpjms: selector "total LIKE 100" at byte 11: unexpected number 100
	// first gets order 1 paid
	// first gets order 1 packed
	// second gets order 2 paid
	// first goes away; what it did not settle goes to others
	// second gets order 1 packed
	// second settles, and has credit again
	// second gets order 1 sent
	// third gets order 3 paid
}

// encode returns an encoded message, without a group if group is "".
func encode(group string, total int32) []byte {
	m := amqpjms.Message{Properties: []amqpjms.Entry{{Name: "total", Value: total}}}
	if group != "" {
		m.GroupID = amqpjms.Some(group)
	}
	b, err := amqpjms.Editor{}.Append(nil, amqpjms.Stamp{}, &m)
	if err != nil {
		log.Fatal(err)
	}
	return b
}

// The strategies differ once a consumer has settled all that it holds of a group.
func ExampleGroups_strategies() {
	order, err := amqpjms.GroupKeyFrom("order 1")
	if err != nil {
		log.Fatal(err)
	}
	var options amqpjms.GroupOptions[string] // string stands for your message type
	for _, queue := range []*amqpjms.Groups[string]{amqpjms.NewAssigned(options), amqpjms.NewShared(options)} {
		first, second := queue.Open(nil), queue.Open(nil)
		queue.Add("paid", order)
		queue.Add("packed", order)

		_, paid, _ := first.Next() // first now owns the group
		queue.Settle(paid)

		_, _, ok := second.Next()
		fmt.Println("second gets a message:", ok)
	}
	// Output:
	// second gets a message: false
	// second gets a message: true
}

// A conflation queue keeps only the last price of each article. Here the prices are grouped by market (QPID-3720).
func ExampleGroups_conflation() {
	queue := amqpjms.NewShared(amqpjms.GroupOptions[string]{})
	latest := map[string]amqpjms.Ref{}
	publish := func(article, message string, group amqpjms.GroupKey) {
		queue.Remove(latest[article]) // does nothing if that message has left the queue
		latest[article], _ = queue.Add(message, group)
	}

	market, err := amqpjms.GroupKeyFrom("north")
	if err != nil {
		log.Fatal(err)
	}
	first, second := queue.Open(nil), queue.Open(nil)
	publish("apples", "apples cost 1", market)
	m, held, _ := first.Next()
	fmt.Println("first:", m)

	publish("apples", "apples cost 2", market)
	publish("apples", "apples cost 3", market)
	fmt.Println("second must wait:", !second.Ready())

	queue.Release(held) // it was replaced, so it does not return
	m, _, _ = second.Next()
	fmt.Println("second:", m)
	// Output:
	// first: apples cost 1
	// second must wait: true
	// second: apples cost 3
}
