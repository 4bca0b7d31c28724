package refqueue_test

import (
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/refqueue"
)

// newQueue returns a queue with shared or assigned groups, which keeps its dead letters in a second queue.
func newQueue(name string, shared bool) (queue, dead *refqueue.Queue) {
	dead = refqueue.New(refqueue.Options{KeepsExpired: true})
	source := amqpjms.Consumer{Destination: amqpjms.Queue.Named(name)}
	queue = refqueue.New(refqueue.Options{
		Groups:               amqpjms.GroupArguments{Header: amqpjms.GroupIDHeader, Shared: shared},
		Ungrouped:            true, // messages without a group go to any consumer
		DeliveryLimit:        10,   // failed deliveries before a message becomes a dead letter
		RejectsUndeliverable: true, // a refused message does not block its group
		DeadLetter: func(encoded []byte) {
			now := time.Now()
			letter, err := source.AppendDeadLetter(nil, encoded, amqpjms.Queue.Named("DLQ"), errors.New("rejected"), now)
			if err != nil { // only for an invalid name
				letter = encoded
			}
			_ = dead.Publish(letter, now) // cannot fail, because queue has accepted the message
		},
	})
	return queue, dead
}

// A group goes on after a consumer has refused one of its messages.
func Example() {
	orders, dead := newQueue("orders", false)
	for _, text := range []string{"poison", "3 apples"} {
		m := amqpjms.NewText(text)
		m.GroupID = amqpjms.Some("customer-7")
		encoded, err := amqpjms.Editor{}.Append(nil, amqpjms.Stamp{}, m)
		if err := errors.Join(err, orders.Publish(encoded, time.Now())); err != nil {
			log.Fatal(err)
		}
	}
	consumer, err := orders.Attach(amqpjms.Link{})
	if err != nil {
		log.Fatal(err)
	}
	poison, _ := consumer.Next(time.Now())
	consumer.Settle(poison.Ref, amqpjms.ModifiedUndeliverableHere)
	next, _ := consumer.Next(time.Now())

	for _, encoded := range [][]byte{next.Encoded, dead.Messages(time.Now())[0]} {
		var raw amqpjms.RawMessage
		errParse := raw.Parse(encoded)
		v := amqpjms.Consumer{}.ViewRaw(&raw, time.Now())
		text, errText := v.Text()
		fmt.Println(text, v.Property("DeadLetterSource").Exists(), errors.Join(errParse, errText))
	}
	// Output:
	// 3 apples false <nil>
	// poison true <nil>
}

// A link is a plugin's state for one consumer.
type link struct {
	consumer  *refqueue.Consumer
	credit    int                             // how many more messages the consumer wants
	send      func(id uint64, encoded []byte) // must not block, or call the queue
	lastID    uint64
	unsettled map[uint64]amqpjms.Ref // by delivery id
}

func (l *link) deliver(now time.Time) bool {
	if l.credit == 0 {
		return false
	}
	d, ok := l.consumer.Next(now)
	if ok {
		l.credit--
		l.lastID++
		if d.Ref != (amqpjms.Ref{}) { // zero if the consumer sends no outcomes
			l.unsettled[l.lastID] = d.Ref
		}
		l.send(l.lastID, d.Encoded)
	}
	return ok
}

func (l *link) settle(id uint64, outcome amqpjms.Outcome) {
	if ref, ok := l.unsettled[id]; ok {
		delete(l.unsettled, id) // so that a repeated outcome cannot settle a later delivery
		l.consumer.Settle(ref, outcome)
	}
}

// dispatch delivers all that it can. It returns when to call it again, or the zero Time.
func dispatch(queue *refqueue.Queue, links []*link, now time.Time) time.Time {
	for {
		i := slices.IndexFunc(links, func(l *link) bool { return l.deliver(now) })
		if i < 0 {
			return queue.Advance(now)
		}
		served := links[i] // goes to the back, so that consumers take turns
		copy(links[i:], links[i+1:])
		links[len(links)-1] = served
	}
}

// A plugin serves two consumers with each strategy. One message is delayed, one fails, and one consumer leaves.
func Example_dispatch() {
	for _, shared := range []bool{false, true} {
		fmt.Println("shared:", shared)
		now := time.UnixMilli(1_000_000) // time.Now()
		queue, _ := newQueue("orders", shared)
		first, second := attach(queue, "first"), attach(queue, "second")
		links := []*link{first, second}

		publish(queue, "reminder", time.Minute, now)
		publish(queue, "paid", 0, now)
		dispatch(queue, links, now)
		first.settle(1, amqpjms.ModifiedFailed)
		dispatch(queue, links, now)
		first.settle(1, amqpjms.Accepted) // too late: that delivery has ended

		first.consumer.Close()
		links = []*link{second}
		due := dispatch(queue, links, now)
		fmt.Println("next call in", due.Sub(now))
		dispatch(queue, links, due)
	}
	// Output:
	// shared: false
	// first gets paid, delivery 1
	// first gets paid, delivery 2
	// second gets paid, delivery 3
	// next call in 1m0s
	// second gets reminder, delivery 1
	// shared: true
	// first gets paid, delivery 1
	// second gets paid, delivery 2
	// next call in 1m0s
	// second gets reminder, delivery 1
}

// attach returns a link that prints its deliveries.
func attach(queue *refqueue.Queue, name string) *link {
	consumer, err := queue.Attach(amqpjms.Link{})
	if err != nil {
		log.Fatal(err)
	}
	send := func(_ uint64, encoded []byte) {
		var raw amqpjms.RawMessage
		errParse := raw.Parse(encoded)
		v := amqpjms.Consumer{}.ViewRaw(&raw, time.Now())
		text, errText := v.Text()
		if err := errors.Join(errParse, errText); err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s gets %s, delivery %d\n", name, text, v.DeliveryCount())
	}
	return &link{consumer: consumer, credit: 10, send: send, unsettled: map[uint64]amqpjms.Ref{}}
}

// publish adds a text to one group of a queue.
func publish(queue *refqueue.Queue, text string, delay time.Duration, now time.Time) {
	m := amqpjms.NewText(text)
	m.GroupID = amqpjms.Some("customer-7")
	producer := amqpjms.Producer{Peer: amqpjms.Peer{Delay: amqpjms.DelayAbsolute}, DeliveryDelay: delay}
	stamp, errStamp := producer.Stamp(now, amqpjms.NewID())
	encoded, errAppend := amqpjms.Editor{}.Append(nil, stamp, m)
	if err := errors.Join(errStamp, errAppend, queue.Publish(encoded, now)); err != nil {
		log.Fatal(err)
	}
}
