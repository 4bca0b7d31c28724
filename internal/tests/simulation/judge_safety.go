package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

const (
	// safetyCopyLimit is how long a Client waits at least for the broker to take a safety copy.
	safetyCopyLimit = time.Second

	// redeclareLimit is how long a Client may go without its safety queue after a fault. It waits for the answer
	// to a declaration, and does not declare again at once.
	redeclareLimit = attachLimit + copyLimit
)

// deletesRejected reports whether the broker deletes the message if it is rejected.
func (w *world) deletesRejected(m *message) bool {
	return m.to.safety != nil && (!m.to.keepsRejected || m.transient && w.quirks.auditsRejected)
}

// needsCopy reports whether a consumer must make a safety copy of a message that it gives up on.
func (w *world) needsCopy(p consumerPlan, m *message) bool {
	return !p.noSafetyCopy && !p.from.deadLetter && w.deletesRejected(m)
}

// needsLastCopy reports whether a consumer must make a safety copy of a message in its present or latest delivery.
func (w *world) needsLastCopy(p consumerPlan, m *message) bool {
	return !p.noSafetyCopy && m.lastDelivery != nil && w.deletesRejected(m)
}

// judgeLetter checks a dead letter or a safety copy that a queue takes for good.
func (w *world) judgeLetter(q *queue, e *entry) {
	m, c := e.message, e.arrival.conn.socket.client
	p := c.consumers[slices.IndexFunc(c.consumers, func(p consumerPlan) bool { return p.from == m.to })]
	why, _ := amqpjms.Consumer{}.ViewRaw(&e.raw, w.began).ApplicationProperty("DeadLetterReason").Text() // "" if it is damaged
	isLast, isSafety := strings.Contains(why.Or(""), "last delivery"), q.name != deadLetters
	w.event(m.label, "%s is copied to %s: %s", m.label, q.name, why.Or(""))
	isDue := !p.noSafetyCopy && (isLast && m.lastDelivery != nil || !isLast && !p.from.deadLetter)
	switch {
	case isLast && !isSafety:
		w.fail(copiesAreRight, m, "the copy of the last delivery of %s is in DeadLetter", m.label)
	case isSafety && (q.queuePlan != m.to.safety || !isDue || !w.deletesRejected(m) && !w.allows(lookUpIsRefused, w.queues[m.to.name].lookUpRefused)):
		w.fail(copiesAreRight, m, "%s needs no copy in %s", m.label, q.name)
	case isSafety && w.quirks.hasQuorumQueues && e.raw.Header.Mode != amqpjms.Persistent:
		w.fail(copiesAreRight, m, "the safety copy of %s is not persistent", m.label)
	case isLast && m.hasLastCopy:
		w.fail(copiesAreRight, m, "the last delivery of %s is copied twice", m.label)
	}
	if isLast {
		m.hasLastCopy = true
		return
	}
	m.deadLetters++
	switch {
	case m.deadLetters == 1:
	case m.to.transacted:
		if !w.allows(commitMissesInputs, m.deadLetters <= 1+m.missedDeadLetters) && !w.allows(routerHasNoTransactions, w.quirks.ignoresTransactionalState) {
			w.fail(exactlyOnce, m, "%s is a dead letter for the second time", m.label)
		}
	case w.allows(outcomeCanBeLost, m.deadLetters <= 1+m.returnedDoomed):
	case w.allows(copyIsSentAgain, m.deadLetters <= 1+m.returnedDoomed+e.arrival.conn.closedSenders()+int((e.arrival.at-m.doomedAt)/copyLimit)):
	default:
		w.fail(copiesAreRight, m, "%s has %d dead letters or safety copies, but has returned only %d times", m.label, m.deadLetters, m.returnedDoomed)
	}
}

// judgeKept checks that a message which a job has given up on is still somewhere on the broker. RabbitMQ must also get
// the rejection, because it may have a policy for dead letters.
func (w *world) judgeKept(j *job, m *message, o protocol.Outcome) {
	switch {
	case !w.needsCopy(j.consumerPlan, m):
	case o == protocol.Rejected && m.deadLetters == 0:
		w.fail(copiesAreRight, m, "%s is rejected without a safety copy, and the broker deletes it", m.label)
	case o == protocol.Accepted && w.quirks.hasQuorumQueues && !m.succeeded:
		w.fail(copiesAreRight, m, "%s is accepted after its safety copy", m.label)
	}
}

// judgeLastCopy checks that a message in its last delivery has its copy, when a handler starts or the broker drops it.
func (w *world) judgeLastCopy(m *message) {
	last := m.lastDelivery
	if last == nil || m.hasLastCopy || !w.needsLastCopy(last.job.consumerPlan, m) {
		return
	}
	switch {
	case w.allows(lastCopyIsUnheard, last.unheard):
	case w.allows(lastCopyFails, w.hindersCopy(last, w.queues[m.to.safety.name])):
	default:
		w.fail(copiesAreRight, m, "%s has not copied %s in its last delivery, although nothing has hindered that", last.job.name, m.label)
	}
}

// hindersCopy reports whether something has kept a copy from a safety queue since a delivery. A fault of another
// connection, or one that was over by then, counts only if it can have kept the Client from declaring the queue.
func (w *world) hindersCopy(d *lastDelivery, safety *queue) bool {
	s := d.socket
	if max(w.alarmUntil, safety.blockedUntil, s.disturbedUntil) >= d.at {
		return true
	}
	if w.network.timeFor(s.up.written+s.down.written-d.carried) >= safetyCopyLimit {
		return true
	}
	troubleEnd := max(w.alarmUntil, w.manager.until)
	for _, other := range s.client.sockets[slices.Index(s.client.sockets, s):] {
		troubleEnd = max(troubleEnd, other.disturbedUntil)
	}
	return d.undeclared && troubleEnd > 0 && troubleEnd+redeclareLimit >= d.at
}
