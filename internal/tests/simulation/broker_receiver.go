package simulation

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// A receiver is the broker's end of a link on which a Client consumes.
type receiver struct {
	*world
	conn       *connection
	link       *protocol.Link
	queue      *queue
	job        *job // nil for the replies to a Request
	unsettled  map[uint32]*entry
	mostHeld   int               // of them
	kept       []*entry          // those that have returned, and wait for its credit
	takenBack  map[uint32]*entry // those that were unsettled when the broker closed the link
	nearLimit  bool              // its latest message was near the default limit of deliveries
	sawRefusal bool              // of a commit with some of its messages

	// firstGroupAt is when its first grouped message reached the Client, or the first after an idle catchUpSilence. It is
	// 0 if none was sent, and MaxInt64 until one arrives.
	firstGroupAt, lastGroupAt time.Duration
}

func (q *queue) addReceiver(c *connection, l *protocol.Link) *receiver {
	r := &receiver{world: q.world, conn: c, link: l, queue: q, job: c.socket.client.jobs[l.Properties[jobProperty]], unsettled: map[uint32]*entry{}}
	q.receivers = append(q.receivers, r)
	if r.job != nil {
		q.event("", "%s attaches to %s on %s", r.job.name, q.name, c.socket.name)
		if last := r.job.lastLink; last != nil && (last.wasLost() || last.conn.socket.failed) {
			r.job.hasLostLink = true
		}
		r.job.lastLink = r
		q.wasShared = q.wasShared || len(q.receivers) > 1
	}
	return r
}

func (r *receiver) hasCredit() bool { return r.link.Credit() > 0 }

// hasSetAside reports whether the queue has a message that is undeliverable to the receiver.
func (r *receiver) hasSetAside() bool {
	return slices.ContainsFunc(r.queue.ready, func(e *entry) bool { return slices.Contains(e.undeliverableTo, r) })
}

// wasLost reports whether the link has ended without the Client's doing.
func (r *receiver) wasLost() bool { return !r.conn.isOpen() || r.conn.closed[r.link] }

func (r *receiver) deliver(e *entry) {
	header := e.raw.Header
	header.DeliveryCount = amqpjms.Some(uint32(e.returns))
	if r.quirks.countsReleases {
		header.FirstAcquirer = amqpjms.Some(e.returns == 0)
	}
	d := protocol.Delivery{Message: append(header.AppendTo(nil), e.raw.Rest...)}
	if r.quirks.hasQuorumQueues && e.returns > 0 {
		d.Message = withDeliveryCount(d.Message, e.returns)
	}
	if r.quirks.passesTransactionalState && e.arrival == nil {
		d.State.Transaction = "tx0" // in which the backlog was sent
	}
	r.unsettled[r.link.Deliver(d)] = e
	r.event(e.label, "%s is delivered to %s", e.label, r.conn.socket.name)
	r.noteDelivery(r, e)
}

// drain sends what there is for the receiver, and uses up the rest of its credit.
func (r *receiver) drain() {
	asked := r.hasCredit()
	r.queue.dispatch()
	if asked && !r.hasCredit() {
		return
	}
	if asked && r.job != nil {
		r.noteEmpty(r)
	}
	r.link.UseUpCredit(true)
}

func (r *receiver) settle(delivery uint32, s protocol.State) {
	e := cmp.Or(r.unsettled[delivery], r.takenBack[delivery])
	if e == nil {
		return
	}
	r.event(e.label, "%s settles %s as %v%s", r.conn.socket.name, e.label, s.Outcome, within(s.Transaction))
	if s.Transaction == "" {
		r.obey(delivery, s)
	} else if t := r.conn.transactions[s.Transaction]; t != nil {
		t.retired = append(t.retired, retirement{r, delivery, s})
	}
}

// obey is conclude for an outcome that the Client has chosen.
func (r *receiver) obey(delivery uint32, s protocol.State) {
	if e := r.unsettled[delivery]; e != nil && r.job != nil {
		r.job.noteResult(e.message, s)
	}
	r.conclude(delivery, s, true)
}

// conclude gives an outcome its effect, unless the link has given the message back. chosen says
// that the outcome is the Client's.
func (r *receiver) conclude(delivery uint32, s protocol.State, chosen bool) {
	e, q := r.unsettled[delivery], r.queue
	if e == nil {
		return
	}
	delete(r.unsettled, delivery)
	final := s.Outcome == protocol.Accepted || s.Outcome == protocol.Rejected && !r.quirks.requeuesRejected
	if final && r.job != nil {
		r.judgeOutcome(r.job, e.message, s.Outcome)
	}
	if !final && r.job != nil {
		r.judgeReturn(r.job, e.message, s)
	}
	if s.UndeliverableHere {
		e.undeliverableTo = append(e.undeliverableTo, r)
	}
	switch {
	case q.kind == direct:
		q.passOn(e, s)
	case final:
		q.remove(e)
	default:
		if s.Failed || s.Outcome == protocol.Rejected || r.quirks.countsReleases {
			r.noteCharge(r, e, s, chosen)
			e.returns++
		}
		if r.quirks.keepsReturned {
			r.kept = append(r.kept, e)
		} else {
			r.giveBack(e)
		}
	}
}

func (r *receiver) giveBack(e *entry) {
	r.noteReturn(r, e)
	r.queue.takeBack(e)
}

// passOn gives the sender of a direct message an outcome.
func (q *queue) passOn(e *entry, s protocol.State) {
	q.remove(e)
	e.left, e.refused = true, s.Outcome == protocol.Rejected
	e.arrival.answer(s)
}

// leave ends the link, and gives its messages back in the order of their delivery.
func (r *receiver) leave() {
	q := r.queue
	q.receivers = slices.DeleteFunc(q.receivers, func(other *receiver) bool { return other == r })
	maps.DeleteFunc(q.owners, func(_ string, owner *receiver) bool { return owner == r })
	if r.job != nil {
		r.event("", "%s has left %s, with %d messages unsettled", r.job.name, r.conn.socket.name, len(r.unsettled))
	}
	if r.job != nil && r.wasLost() {
		for _, e := range r.unsettled {
			r.job.lost[e.message]++
		}
	}
	if r.job != nil && !r.wasLost() {
		r.noteLeave()
	}
	counts := !r.quirks.countsSomeLosses || r.chance.oneIn(2) && r.wasLost()
	if r.quirks.countsOnlyLosses {
		counts = r.wasLost()
	}
	for _, e := range r.kept {
		if counts {
			r.noteCharge(r, e, protocol.State{}, false)
			e.returns++
		}
	}
	for _, delivery := range slices.Sorted(maps.Keys(r.unsettled)) {
		r.conclude(delivery, protocol.State{Outcome: protocol.Modified, Failed: counts}, false)
	}
	slices.SortFunc(r.kept, func(a, b *entry) int { return a.turn - b.turn })
	for _, e := range r.kept {
		r.giveBack(e)
	}
	r.kept = nil
	switch {
	case q.kind == temporary:
		q.deleted = true
		delete(r.queues, q.name)
	case q.kind == direct && len(q.receivers) == 0:
		for _, e := range q.ready {
			q.passOn(e, protocol.State{Outcome: protocol.Released})
		}
		q.ready = nil
	}
}
