package simulation

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
)

// A queue is a destination at the broker. A topic is the queue of its subscriber.
type queue struct {
	*world
	*queuePlan

	ready       []*entry // in the order of their places
	entries     map[*entry]bool
	places      int
	bytes       int             // of the entries
	uncommitted map[*client]int // bytes
	filledAt    time.Duration   // when bytes last reached the limit
	deleted     bool
	blocked     bool // a fault makes it act as a full queue

	senders   []*sender
	held      []*arrival // transfers that wait for room
	receivers []*receiver
	owners    map[string]*receiver // of the groups
	lastOf    map[string]*message  // of the groups
	answers   []answer             // of Artemis's management service

	crowdedSince map[*client]time.Duration
	queueRecord
}

// An entry is a message in a queue, until it is accepted or rejected.
type entry struct {
	*message
	raw     amqpjms.RawMessage
	bytes   int
	place   int
	returns int      // that count as deliveries
	turn    int      // of its first delivery to the receiver that has it
	arrival *arrival // nil for a message of the backlog

	undeliverableTo []*receiver
}

func (w *world) addQueue(plan *queuePlan) {
	q := &queue{world: w, queuePlan: plan, entries: map[*entry]bool{}, uncommitted: map[*client]int{},
		owners: map[string]*receiver{}, lastOf: map[string]*message{}, crowdedSince: map[*client]time.Duration{}}
	w.queues[plan.name], q.crowdedAt = q, map[*client]time.Duration{}
	for _, m := range plan.backlog {
		stamp, err := m.producer().Stamp(time.Now(), amqpjms.NewID())
		encoded, encodeErr := amqpjms.Editor{}.Append(nil, stamp, m.build())
		e, parseErr := w.newEntry(encoded)
		if err != nil || encodeErr != nil || parseErr != nil {
			panic("simulation: cannot encode " + m.label)
		}
		e.returns = m.returnedBefore
		q.store(e)
	}
}

// store adds a message that has arrived for good.
func (q *queue) store(e *entry) {
	if q.kind == letters {
		q.judgeLetter(q, e)
	} else {
		q.judgeArrival(q, e.message)
		q.judgeTrace(e)
	}
	q.places++
	e.place, q.ready = q.places, append(q.ready, e)
	if q.bytes < q.limit && q.bytes+e.bytes >= q.limit {
		q.filledAt = q.now()
	}
	q.entries[e], q.bytes = true, q.bytes+e.bytes
	if q.kind == small && len(q.ready) == 1 {
		q.after(q.pace, q.consumeAtBroker)
	}
}

func (q *queue) consumeAtBroker() {
	q.remove(q.ready[0])
	q.ready = q.ready[1:]
	if len(q.ready) > 0 {
		q.after(q.pace, q.consumeAtBroker)
	}
	q.serve()
}

func (q *queue) remove(e *entry) {
	delete(q.entries, e)
	q.bytes -= e.bytes
}

// takeBack makes a message that was delivered ready again, unless that was its last delivery.
func (q *queue) takeBack(e *entry) {
	if q.kind == input && q.deliveryLimit > 0 && e.returns >= q.deliveryLimit {
		q.noteDropped(e.message)
		q.remove(e)
		return
	}
	if q.quirks.returnsBehind {
		q.places++
		e.place = math.MinInt/2 + q.places
	}
	i, _ := slices.BinarySearchFunc(q.ready, e, func(a, b *entry) int { return a.place - b.place })
	q.ready = slices.Insert(q.ready, i, e)
}

// dispatch gives the ready messages in turn to the receivers that have credit.
func (q *queue) dispatch() {
	for _, r := range q.receivers {
		for ; len(r.kept) > 0 && r.hasCredit(); r.kept = r.kept[1:] {
			r.deliver(r.kept[0])
		}
	}
	for i := 0; i < len(q.ready) && slices.ContainsFunc(q.receivers, (*receiver).hasCredit); {
		e := q.ready[i]
		k := slices.IndexFunc(q.receivers, func(r *receiver) bool { return r.hasCredit() && q.mayGive(r, e) })
		if k < 0 {
			i++
			continue
		}
		r := q.receivers[k]
		q.receivers, q.ready = append(slices.Delete(q.receivers, k, k+1), r), slices.Delete(q.ready, i, i+1)
		if e.group != "" && q.quirks.assignsGroups {
			q.owners[e.group] = r
		}
		e.turn = q.number()
		r.deliver(e)
	}
}

// mayGive knows only the selector of a Request, whose correlation id is its label.
func (q *queue) mayGive(r *receiver, e *entry) bool {
	if r.link.Selector != "" {
		return strings.Contains(r.link.Selector, "'"+e.input.label+"'")
	}
	owner := q.owners[e.group]
	return (owner == nil || owner == r) && !slices.Contains(e.undeliverableTo, r)
}
