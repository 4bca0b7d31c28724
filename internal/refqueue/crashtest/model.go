// Package crashtest checks that a stored queue survives a crash. [Run] plays a seeded workload on a broker and on a
// naive model, which knows nothing of the queue's events. [Model.Verify] compares a recovered broker with the model.
package crashtest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/refqueue"
)

// The names of the two queues. What Work rejects goes to Dead, as it was sent and with its first time of arrival.
const Work, Dead = "work", "dead"

const (
	deliveryLimit = 4
	longestDelay  = 300 // in milliseconds, like all times of the model
)

// Options returns the options of a queue, with one of the two strategies.
func Options(queue string, shared bool) refqueue.Options {
	if queue == Dead {
		return refqueue.Options{KeepsExpired: true}
	}
	return refqueue.Options{Groups: amqpjms.GroupArguments{Header: amqpjms.GroupIDHeader, Shared: shared}, Ungrouped: true,
		Priorities: true, LastValueKey: "article", DeliveryLimit: deliveryLimit,
		RejectsUndeliverable: true, DeadLetter: func([]byte) {}} // the store moves the dead letters
}

// A Broker has the two queues on a store. Commit and Flush each write one batch, and sent messages and dead letters
// join their queues after that.
type Broker interface {
	Attach(queue string, link amqpjms.Link) (Consumer, error)
	Begin() Transaction
	Advance(now time.Time) (next time.Time) // calls [refqueue.Queue.Advance] for Work
	Flush() error
}

// A Consumer delivers whole messages.
type Consumer interface {
	Next(now time.Time) (refqueue.Delivery, bool)
	Settle(amqpjms.Ref, amqpjms.Outcome) bool
	Close()
}

// A Transaction sends to Work, and accepts from either queue.
type Transaction interface {
	Send(encoded []byte, now time.Time) error
	Accept(Consumer, amqpjms.Ref) bool
	Commit() error
	Rollback()
}

// A Model is the content of the queues, oldest first. It can be passed to another process as JSON.
type Model struct {
	Now        int64
	Sent       int // the number of the last message
	Work, Dead []*Message
}

// A Message describes a message. go-amqp encodes and decodes it, independently of the queue.
type Message struct {
	Number                int
	Durable               bool
	Priority              uint8
	Group, Article, Color string
	Arrived, Delay, TTL   int64
	Relative              bool // the form of the delay, which then counts from the arrival alone
	Failures              uint32
}

func at(ms int64) time.Time { return time.UnixMilli(1_800_000_000_000 + ms) }

func (m *Message) body() string {
	if m.Number%11 == 0 { // a store may keep large bodies in another way
		return strings.Repeat(fmt.Sprint(m.Number, " "), 10_000)
	}
	return strings.Repeat(fmt.Sprint(m.Number, " "), 1+m.Number%7*m.Number%500)
}

func (m *Message) encode() ([]byte, error) {
	a := amqp.Message{
		Header:                &amqp.MessageHeader{Durable: m.Durable, Priority: m.Priority, TTL: time.Duration(m.TTL) * time.Millisecond},
		Properties:            &amqp.MessageProperties{MessageID: uint64(m.Number)},
		ApplicationProperties: map[string]any{"color": m.Color},
		Value:                 m.body(),
	}
	if m.Group != "" {
		a.Properties.GroupID = &m.Group
	}
	if m.Article != "" {
		a.ApplicationProperties["article"] = m.Article
	}
	if m.Delay > 0 && m.Relative {
		a.Annotations = amqp.Annotations{"x-opt-delivery-delay": m.Delay}
	} else if m.Delay > 0 {
		a.Annotations = amqp.Annotations{"x-opt-delivery-time": at(m.Arrived + m.Delay).UnixMilli()}
	}
	return a.MarshalBinary()
}

// A sight is what a consumer sees of a message.
type sight struct {
	number   int
	durable  bool
	failures uint32
	ttl      int64
	body     string
}

func (s sight) String() string {
	return fmt.Sprintf("%d(durable %v, failures %d, ttl %d, %d bytes)", s.number, s.durable, s.failures, s.ttl, len(s.body))
}

func (m *Message) sight(now int64) sight {
	s := sight{m.Number, m.Durable, m.Failures, 0, m.body()}
	if m.TTL > 0 {
		s.ttl = max(1, m.Arrived+m.TTL-now)
	}
	return s
}

func sightOf(d refqueue.Delivery) (sight, error) {
	var a amqp.Message
	if err := a.UnmarshalBinary(d.Encoded); err != nil {
		return sight{}, err
	}
	number, _ := a.Properties.MessageID.(uint64)
	body, _ := a.Value.(string)
	return sight{int(number), a.Header.Durable, a.Header.DeliveryCount, a.Header.TTL.Milliseconds(), body}, nil
}

// stored returns a copy of the model as a restart leaves it.
func (m Model) stored() Model {
	durable := func(messages []*Message) (copies []*Message) {
		for _, message := range messages {
			if message.Durable {
				own := *message
				copies = append(copies, &own)
			}
		}
		return copies
	}
	m.Work, m.Dead = durable(m.Work), durable(m.Dead)
	return m
}

func (m *Model) add(sent *Message) {
	m.Work = slices.DeleteFunc(m.Work, func(old *Message) bool { return sent.Article != "" && old.Article == sent.Article })
	m.Work = append(m.Work, sent)
}

// remove reports whether Work still had the message.
func (m *Model) remove(message *Message) bool {
	had := len(m.Work)
	m.Work = slices.DeleteFunc(m.Work, func(other *Message) bool { return other == message })
	return len(m.Work) < had
}

func (m *Model) advance(ms int64) {
	m.Now += ms
	m.Work = slices.DeleteFunc(m.Work, func(old *Message) bool { return old.TTL > 0 && old.Arrived+old.TTL <= m.Now })
}

// due returns the messages of Work whose delay is over, in the order of the queue.
func (m *Model) due() []*Message {
	due := slices.DeleteFunc(slices.Clone(m.Work), func(message *Message) bool { return message.Arrived+message.Delay > m.Now })
	slices.SortStableFunc(due, func(a, b *Message) int { return int(b.Priority) - int(a.Priority) })
	return due
}

// Verify returns an error unless a broker that has just recovered has the model's messages. It moves the broker's
// clock to the end of every delay and every ttl, so that broker is of no further use.
func (m Model) Verify(b Broker) error {
	m = m.stored()
	allDue := m.Now + longestDelay
	for times := []int64{m.Now}; len(times) > 0; times = m.comingTimes(b, allDue) {
		m.advance(slices.Min(times) - m.Now)
		for queue, want := range map[string][]*Message{Work: m.due(), Dead: m.Dead} {
			if err := m.compare(b, queue, amqpjms.Link{Distribution: "copy"}, want); err != nil {
				return err
			}
		}
	}
	return nil
}

// comingTimes returns the later times at which the broker and the model could differ. The broker's next timer is one
// of them, or a delayed message that the model lacks could become due and expire unseen.
func (m *Model) comingTimes(b Broker, allDue int64) []int64 {
	times := []int64{allDue}
	next := b.Advance(at(m.Now))
	if !next.IsZero() {
		times = append(times, next.Sub(at(0)).Milliseconds())
	}
	for _, message := range m.Work {
		due := message.Arrived + message.Delay
		times = append(times, due-1, due, message.Arrived+message.TTL)
	}
	return slices.DeleteFunc(times, func(t int64) bool { return t <= m.Now })
}

// compare returns an error unless a new link gets exactly these messages.
func (m *Model) compare(b Broker, queue string, link amqpjms.Link, messages []*Message) error {
	c, err := b.Attach(queue, link)
	if err != nil {
		return err
	}
	defer c.Close()
	var got, want []sight
	for {
		d, ok := c.Next(at(m.Now))
		if !ok {
			break
		}
		s, err := sightOf(d)
		if err != nil {
			return err
		}
		got = append(got, s)
	}
	for _, message := range messages {
		want = append(want, message.sight(m.Now))
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("at %d ms, %s has\n%v, want\n%v", m.Now, queue, got, want)
	}
	return nil
}
