package simulation

import (
	"slices"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// A sender is the broker's end of a link on which a Client sends.
type sender struct {
	conn  *connection
	link  *protocol.Link
	queue *queue
}

// An arrival is a transfer, until it is answered.
type arrival struct {
	*sender
	delivery    uint32
	transaction string
	entry       *entry
	at          time.Duration
}

func (q *queue) addSender(c *connection, l *protocol.Link) *sender {
	s := &sender{c, l, q}
	q.senders = append(q.senders, s)
	return s
}

// leave ends the link. Its transfers that wait for room go on waiting, unless the connection has ended.
func (s *sender) leave() {
	q := s.queue
	q.senders = slices.DeleteFunc(q.senders, func(other *sender) bool { return other == s })
	q.held = slices.DeleteFunc(q.held, func(a *arrival) bool { return !a.conn.isOpen() })
}

// isFull reports whether the queue has no room, without the uncommitted messages of a Client, which may be nil.
func (q *queue) isFull(without *client) bool {
	return q.kind == full || q.blocked || q.limit > 0 && q.taken(without) >= q.limit
}

// block stops the senders of the queue for a time.
func (q *queue) block(lasts time.Duration) {
	q.blocked, q.blockedUntil = true, q.now()+lasts
	q.regulate()
	q.after(lasts, func() {
		q.event("", "%s takes messages again", q.name)
		q.blocked = false
		q.serve()
	})
}

// whenFull returns how the queue stops its senders. A blocked queue makes them wait on every product.
func (q *queue) whenFull() whenFull {
	if q.blocked && q.quirks.whenFull == rejects {
		return withholdsCredit
	}
	return q.quirks.whenFull
}

// taken returns the bytes that take room in the queue; see isFull.
func (q *queue) taken(without *client) int {
	bytes := q.bytes
	for c, n := range q.uncommitted {
		if c != without && q.quirks.countsUncommitted {
			bytes += n
		}
	}
	return bytes
}

// regulate stops or resumes the senders of the queue.
func (q *queue) regulate() {
	for len(q.held) > 0 && !q.isFull(nil) {
		a := q.held[0]
		q.held = q.held[1:]
		if a.isTransacted() {
			a.entry.bounced = true
			a.link.Settle(a.delivery, protocol.State{Outcome: protocol.Rejected, Condition: "failed", Description: "Send transaction completed while waiting for space"}.Encode())
			q.event(a.entry.label, "the broker rejects %s, as it has waited for room", a.entry.label)
		} else {
			a.admit()
		}
	}
	if q.kind == small {
		q.noteCrowding(q)
	}
	for _, s := range q.senders {
		stops := q.isFull(nil) && (q.whenFull() == withholdsCredit || q.whenFull() == takesBackCredit)
		switch credit := s.link.Credit(); {
		case !stops && credit <= q.credit/2:
			s.link.Grant(q.credit)
		case stops && credit > 0 && q.whenFull() == takesBackCredit:
			s.link.Grant(0)
		}
	}
}

func (s *sender) take(t protocol.Transfer) {
	q := s.queue
	e, err := q.newEntry(t.Message)
	if err != nil || t.Torn {
		q.fail(verdictsAreTrue, nil, "%s has sent a damaged message to %s (frames in different transactions: %t): %v", s.conn.socket.name, q.name, t.Torn, err)
		return
	}
	a := &arrival{s, t.Delivery, t.Transaction, e, q.now()}
	e.arrival, e.seen = a, true
	q.event(e.label, "%s transfers %s to %s%s", s.conn.socket.name, e.label, q.name, within(t.Transaction))
	q.judgeName(s.conn.socket, q, e.message)
	switch {
	case q.deleted && q.quirks.releasesUnroutable, q.kind == direct && len(q.receivers) == 0:
		a.answer(protocol.State{Outcome: protocol.Released})
	case q.kind == unroutable:
		a.answer(protocol.State{Outcome: protocol.Released})
		s.link.Detach(true, protocol.Failure("amqp:not-found", nil))
		s.leave()
	case q.deleted:
		a.refuse("amqp:not-found")
		q.regulate() // Classic gives more credit after a rejection too (AmqpReceiver)
	case q.kind == crowded:
		q.store(e)
		a.refuse("amqp:resource-limit-exceeded")
	case q.kind == unstorable && !a.isTransacted():
		a.refuse("amqp:internal-error")
	case q.isFull(nil) && q.whenFull() == rejects:
		a.refuse("amqp:resource-limit-exceeded")
	case (q.isFull(nil) || len(q.held) > 0) && q.whenFull() == holdsTransfers:
		q.event(e.label, "%s waits for room in %s", e.label, q.name)
		q.held = append(q.held, a)
	default:
		a.admit()
	}
}

func (a *arrival) isTransacted() bool {
	return a.transaction != "" && !a.queue.quirks.ignoresTransactionalState
}

// admit puts the message in its queue or its transaction.
func (a *arrival) admit() {
	switch t := a.conn.transactions[a.transaction]; {
	case !a.isTransacted():
		a.queue.store(a.entry)
		if a.queue.kind == direct {
			return // its consumer answers
		}
	case t == nil:
		a.answer(protocol.State{Outcome: protocol.Rejected, Condition: "amqp:transaction:unknown-id"})
		return
	default:
		t.post(a)
	}
	a.answer(protocol.State{Outcome: protocol.Accepted})
}

// refuse rejects the message for a reason of its own.
func (a *arrival) refuse(condition string) {
	a.entry.refused = true
	a.answer(protocol.State{Outcome: protocol.Rejected, Condition: condition})
}

func (a *arrival) answer(s protocol.State) {
	if a.isTransacted() {
		s.Transaction = a.transaction
	}
	if s.Outcome != protocol.Accepted {
		a.queue.event(a.entry.label, "the broker answers %s with %v %s", a.entry.label, s.Outcome, s.Condition)
	}
	if !a.link.Detached() {
		a.link.Settle(a.delivery, s.Encode())
	}
}
