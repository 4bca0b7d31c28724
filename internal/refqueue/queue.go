// Package refqueue is a broker's queue, for the author of a broker or plugin to copy. It uses only
// the public API of amqpjms, keeps messages as bytes in memory, and never decodes a body.
//
// The caller owns the sockets, the credit and the clock, and makes all calls under one lock. After
// each change, and at the time that [Queue.Advance] returns, it calls [Consumer.Next] for the
// consumers that have credit.
package refqueue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms"
)

// Options describes a queue. The zero Options is a FIFO queue without groups.
type Options struct {
	// Groups needs a Header, such as [amqpjms.GroupIDHeader]. Shared alone gives no groups.
	Groups amqpjms.GroupArguments

	// Ungrouped lets messages without a group go to any consumer. Otherwise shared groups treat
	// them as one group, which one consumer holds at a time.
	Ungrouped bool

	Priorities   bool                 // a higher JMSPriority goes first
	LastValueKey string               // a message replaces the one with the same value of this property
	NodeDefault  amqpjms.DeliveryMode // of messages that do not say whether they are durable
	KeepsExpired bool                 // no message expires, as in a queue of dead letters

	// DeliveryLimit, unless it is 0, rejects a message when so many of its deliveries have failed.
	DeliveryLimit int32

	// DeadLetter, if not nil, gets the messages that are rejected. They keep their original ttl
	// and delay, which an [amqpjms.Change] can remove.
	DeadLetter func(encoded []byte)
}

// A Queue holds messages until they are consumed, replaced or expired.
type Queue struct {
	options  Options
	groups   *amqpjms.Groups[entry]                 // messages that are due
	timers   timers                                 // messages that are delayed or can expire
	latest   map[amqpjms.GroupKey]*message          // by last value
	members  map[*amqpjms.GroupConsumer[entry]]bool // the open consumers, without browsers
	arrivals uint64
	raw      amqpjms.RawMessage // the message parsed last; too large to keep for each
}

// never is the expiration of a message that has none.
const never = math.MaxInt64

// A message is a delayed, waiting or held message. Times are in milliseconds since 1970.
type message struct {
	place     uint64 // by priority in the top four bits, then by arrival
	acquired  bool   // a consumer has had it
	pending   bool   // accepted in an open transaction
	timer     int32  // index in Queue.timers, or -1
	wake      int64  // when its timer ends
	arrived   int64
	expires   int64
	encoded   []byte
	ref       amqpjms.Ref // zero while it is delayed
	group     amqpjms.GroupKey
	lastValue amqpjms.GroupKey
}

// An entry is a message in Groups. It repeats the place, so that comparing follows no pointer.
type entry struct {
	place uint64
	*message
}

func inQueueOrder(a, b entry) int { return cmp.Compare(a.place, b.place) }

// New returns an empty queue.
func New(o Options) *Queue {
	q := &Queue{options: o, latest: map[amqpjms.GroupKey]*message{}, members: map[*amqpjms.GroupConsumer[entry]]bool{}}
	order := amqpjms.GroupOptions[entry]{Compare: inQueueOrder, DefaultGroup: o.Groups.DefaultGroup, Ungrouped: o.Ungrouped}
	if o.Groups.Shared && o.Groups.Header != "" {
		q.groups = amqpjms.NewShared(order)
	} else {
		q.groups = amqpjms.NewAssigned(order)
	}
	return q
}

// SetDeliveryLimit changes [Options.DeliveryLimit] for the deliveries that fail from now on.
func (q *Queue) SetDeliveryLimit(n int32) { q.options.DeliveryLimit = n }

// Publish adds a message that arrives now, and keeps encoded. After an error the queue is
// unchanged, and the broker rejects the message.
func (q *Queue) Publish(encoded []byte, now time.Time) error {
	m := &message{encoded: encoded, arrived: now.UnixMilli(), expires: never, timer: -1}
	var delay amqpjms.DelayRequest
	if err := q.read(m, &delay, now); err != nil {
		return err
	}
	q.arrivals++
	m.place = q.arrivals // a delayed message keeps the place of its arrival
	if q.options.Priorities {
		m.place |= uint64(9-q.raw.Header.JMSPriority()) << 60
	}

	if !m.lastValue.IsZero() { // on arrival, or a delayed message would replace a newer one
		if old := q.latest[m.lastValue]; old != nil {
			q.remove(old)
		}
		q.latest[m.lastValue] = m
	}
	if delay.Due(now) {
		q.admit(m)
	} else {
		q.timers.start(m, min(delay.Time, m.expires))
	}
	return nil
}

// Check returns the error that Publish would, for a message whose transaction is still open.
func (q *Queue) Check(encoded []byte, now time.Time) error {
	return q.read(&message{encoded: encoded}, new(amqpjms.DelayRequest), now)
}

// read parses a message that arrives now, and sets its expiration, its keys and its delay.
func (q *Queue) read(m *message, delay *amqpjms.DelayRequest, now time.Time) error {
	if err := q.raw.Parse(m.encoded); err != nil {
		return err
	}
	expires, err := amqpjms.Consumer{}.ViewRaw(&q.raw, now).Expiration() // only on arrival, or a ttl would start again
	if err != nil {
		return err
	}
	if expires != 0 && !q.options.KeepsExpired {
		m.expires = expires
	}
	if *delay, err = q.raw.DelayRequest(now); err != nil {
		return err
	}
	if m.group, err = q.groups.Key(&q.raw, q.options.Groups.Header); err != nil {
		return err
	}
	m.lastValue, err = q.raw.GroupKey(q.options.LastValueKey)
	return err
}

// Messages returns copies of the delayed, waiting and held messages, in the order of the queue.
func (q *Queue) Messages(now time.Time) [][]byte {
	q.Advance(now)
	var all []entry
	for _, m := range q.timers {
		if m.ref == (amqpjms.Ref{}) {
			all = append(all, entry{m.place, m})
		}
	}
	for _, e := range q.groups.Messages() {
		all = append(all, e)
	}
	for member := range q.members {
		for _, e := range member.Held() {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, inQueueOrder)
	copies := make([][]byte, len(all))
	for i, e := range all {
		copies[i] = q.outgoing(e.message, now)
	}
	return copies
}

// Advance admits the messages that are due and removes those that have expired. It returns when it
// has more to do, or the zero Time.
func (q *Queue) Advance(now time.Time) (next time.Time) {
	for len(q.timers) > 0 {
		switch m := q.timers[0]; {
		case m.wake > now.UnixMilli():
			return time.UnixMilli(m.wake)
		case m.wake == m.expires:
			q.remove(m)
		default:
			q.timers.stop(m)
			q.admit(m)
		}
	}
	return time.Time{}
}

// admit lets consumers have a message.
func (q *Queue) admit(m *message) {
	m.ref, _ = q.groups.Add(entry{m.place, m}, m.group)
	if m.expires != never {
		q.timers.start(m, m.expires)
	}
}

// remove takes a message out of the queue for good. A consumer that holds it can still settle it.
func (q *Queue) remove(m *message) {
	q.groups.Remove(m.ref)
	q.timers.stop(m)
	if q.latest[m.lastValue] == m {
		delete(q.latest, m.lastValue)
	}
}

// consume ends the last delivery of a held message.
func (q *Queue) consume(m *message) {
	q.groups.Settle(m.ref)
	q.remove(m)
}

// reject ends the last delivery of a held message, and makes it a dead letter.
func (q *Queue) reject(m *message) {
	q.consume(m)
	if q.options.DeadLetter != nil {
		q.options.DeadLetter(q.outgoing(m, time.UnixMilli(m.arrived)))
	}
}

// fail notes that the delivery of a held message has failed. At the delivery limit it rejects the
// message, and returning that then does nothing.
func (q *Queue) fail(m *message) {
	if limit := q.options.DeliveryLimit; limit > 0 && q.parse(m).Header.JMSXDeliveryCount() >= limit {
		q.reject(m)
	} else {
		q.countFailure(m)
	}
}

// countFailure counts a failed delivery of a held message. Call it before the message returns.
func (q *Queue) countFailure(m *message) {
	raw := q.parse(m)
	m.encoded = withHeader(raw, raw.Header.CountDelivery(q.options.NodeDefault))
	q.groups.Recheck(m.ref) // selectors can read JMSXDeliveryCount
}

// outgoing returns a message as it is sent now: with an explicit durable, and the ttl that is left.
func (q *Queue) outgoing(m *message, now time.Time) []byte {
	raw := q.parse(m)
	header, _ := raw.Header.LowerTTL(now.Sub(time.UnixMilli(m.arrived)), q.options.NodeDefault)
	if m.acquired {
		header.FirstAcquirer = amqpjms.Opt[bool]{}
	}
	return withHeader(raw, header)
}

// parse returns the sections of a message. They are valid until the next call.
func (q *Queue) parse(m *message) *amqpjms.RawMessage {
	_ = q.raw.Parse(m.encoded) // Publish has checked it
	return &q.raw
}

// withHeader returns a copy of a message with another header, and without the delivery annotations,
// which were meant for this broker [amqp 3.2.2].
func withHeader(raw *amqpjms.RawMessage, h amqpjms.Header) []byte {
	const longestHeader = 20
	rest := raw.Rest[len(raw.DeliveryAnnotations):]
	return append(h.AppendTo(make([]byte, 0, longestHeader+len(rest))), rest...)
}
