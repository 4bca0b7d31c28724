package amqpjmstest

import (
	"slices"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/refqueue"
)

// The defaults of Artemis.
const (
	deadLetters   = "DLQ"
	deliveryLimit = 10
)

// A queue is that of a destination or a subscription. The reference queue decides which receiver may
// have which message. This type adds the turns that they take, and the clock.
type queue struct {
	*refqueue.Queue
	broker    *Broker
	receivers []*receiver // the one whose turn is next comes first
	timer     *time.Timer // for the next delay or expiry
	touched   bool        // it is in Broker.changed
}

// queue returns the queue with a name, which it makes on demand.
func (b *Broker) queue(name string) *queue {
	if b.queues[name] == nil {
		b.queues[name] = b.newQueue(origin{name, name, anycast})
	}
	return b.queues[name]
}

func (b *Broker) newQueue(from origin) *queue {
	return b.newQueueWith(from, refqueue.Options{DeliveryLimit: b.deliveryLimit})
}

func (b *Broker) newDeadLetterQueue() *queue {
	return b.newQueueWith(origin{deadLetters, deadLetters, anycast}, refqueue.Options{KeepsExpired: true})
}

func (b *Broker) newQueueWith(from origin, o refqueue.Options) *queue {
	o.Groups.Header, o.Priorities = amqpjms.GroupIDHeader, true
	o.DeadLetter = func(encoded []byte) { b.queues[deadLetters].add(from.letter(encoded)) }
	return &queue{Queue: refqueue.New(o), broker: b}
}

// An origin is what Artemis notes about a queue in that queue's dead letters.
type origin struct {
	address, queue string
	routing        int8
}

const multicast, anycast = 0, 1

// letter returns a message with its origin, and with its delivery count set back, as Artemis does for a dead letter.
func (o origin) letter(encoded []byte) []byte {
	m := parse(encoded)
	m.Header.DeliveryCount = amqpjms.Opt[uint32]{}
	letter, err := amqpjms.Change{Header: amqpjms.Some(m.Header), Annotations: []amqpjms.Entry{
		{Name: "x-opt-ORIG-ADDRESS", Value: o.address}, {Name: "x-opt-ORIG-QUEUE", Value: o.queue}, {Name: "x-opt-ORIG-ROUTING-TYPE", Value: o.routing},
	}}.AppendTo(nil, m)
	if err != nil { // its annotations are malformed
		return append(m.Header.AppendTo(nil), m.Rest...)
	}
	return letter
}

// add adds a message that [sender.read] has passed.
func (q *queue) add(encoded []byte) {
	_ = q.Publish(encoded, time.Now())
	q.touch()
}

// touch has the queue served before the broker's lock is released. By then a change is whole, so a
// rollback or a cut has put all its messages back in order.
func (q *queue) touch() {
	if !q.touched {
		q.touched = true
		q.broker.changed = append(q.broker.changed, q)
	}
}

// serve sends all that the receivers may have now, and sets the timer. A queue without receivers
// needs none, so no timer outlives the connections.
func (q *queue) serve() {
	q.touched = false
	now := time.Now()
	for q.deliverOne(now) {
	}
	if q.timer != nil {
		q.timer.Stop()
	}
	if next := q.Advance(now); !next.IsZero() && len(q.receivers) > 0 {
		q.timer = time.AfterFunc(next.Sub(now), q.wake)
	}
}

// deliverOne sends a message to the first receiver that can take one, whose next turn then comes last.
func (q *queue) deliverOne(now time.Time) bool {
	for i, r := range q.receivers {
		delivered := r.deliver(now)
		if delivered {
			q.receivers = append(slices.Delete(q.receivers, i, i+1), r)
			return true
		}
	}
	return false
}

func (q *queue) wake() {
	q.broker.lock()
	defer q.broker.unlock()
	q.touch()
}

// delete detaches the receivers of a queue that the broker is about to forget.
func (q *queue) delete() {
	for _, r := range q.receivers {
		r.evict()
	}
}
