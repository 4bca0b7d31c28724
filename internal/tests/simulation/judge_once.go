package simulation

import (
	"slices"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// judgeArrival checks a message that a queue takes for good.
func (w *world) judgeArrival(q *queue, m *message) {
	m.arrivals++
	if m.group != "" && q.kind == input {
		m.previous, q.lastOf[m.group] = q.lastOf[m.group], m
	}
	switch in := m.input; {
	case m.arrivals == 1:
	case in == nil:
		w.fail(exactlyOnce, m, "%s has arrived twice", m.label)
	case w.allows(handlerSendsAgain, !in.to.transacted && m.arrivals <= in.runs):
	case w.allows(commitMissesInputs, m.arrivals <= 1+in.missedCommits):
	case w.allows(routerHasNoTransactions, w.quirks.ignoresTransactionalState && m.arrivals <= in.runs):
	case w.allows(scheduleRepeatsOutputs, hasSchedule(in.outputs) && len(in.splitFor) > 0 && !in.isSplitTwice()):
	default:
		w.fail(exactlyOnce, m, "the output %s has arrived twice", m.label)
	}
	w.judgeNotSent(m)
}

// isSplitTwice reports whether a job has committed an input again on the connection on which the
// scheduler had rejected that. If the broker closes the input's link in between, the job's rejection
// can be lost, and so can the scheduler's if it is slow.
func (m *message) isSplitTwice() bool {
	n := len(m.splitFor) - 1
	last := m.splitFor[n]
	return slices.ContainsFunc(m.splitFor[min(m.lostSplits, n):n], func(r *receiver) bool { return r.job == last.job && r.conn == last.conn })
}

// judgeOutcome checks an input that leaves its queue. Its outputs have arrived by then.
func (w *world) judgeOutcome(j *job, m *message, o protocol.Outcome) {
	m.left, m.outcome = true, o
	j.settled++
	delete(j.unaccepted, m)
	w.judgeKept(j, m, o)
	givenUp := o == protocol.Rejected || m.deadLetters > 0
	switch {
	case !givenUp && !m.succeeded:
		w.fail(exactlyOnce, m, "%s is accepted, but no handler has succeeded", m.label)
	case o == protocol.Rejected && m.to.deadLetter:
		w.fail(exactlyOnce, m, "%s is rejected, although it has a DeadLetter queue", m.label)
	case givenUp:
		w.judgeGivenUp(j, m)
	case m.to.transacted:
		w.judgeOrder(j, m)
	}
}

// judgeAcceptances checks at the end that a job has accepted each message whose handler has succeeded, so that the
// message does not come again. That needs a connection without a fault, and a stop within Grace. In a transaction, the
// acceptance belongs to the commit, so judgeArrival and judgeOutputs notice if it is missing.
func (w *world) judgeAcceptances(j *job) {
	if j.overran || j.client.killed {
		return
	}
	for m, r := range j.unaccepted {
		if !r.conn.socket.wasStruck {
			w.fail(exactlyOnce, m, "%s has not accepted %s, although its handler has succeeded", j.name, m.label)
		}
	}
}

// judgeReturn checks an input that stays in its queue, although the job may have given it up.
func (w *world) judgeReturn(j *job, m *message, s protocol.State) {
	if m.doomed {
		m.returnedDoomed++
	}
	if s.Outcome != protocol.Rejected && !s.UndeliverableHere {
		return
	}
	m.requeued = true
	j.requeued++
	if s.UndeliverableHere {
		m.setAside = true
		j.setAside++
	}
	if m.to.deadLetter {
		w.fail(exactlyOnce, m, "%s is left in its queue, although it has a DeadLetter queue", m.label)
	}
	w.judgeGivenUp(j, m)
}

// judgeOutputs checks at the end that an input has its outputs if it was handled, and otherwise none.
func (w *world) judgeOutputs(m *message) {
	handled := m.outcome == protocol.Accepted && m.deadLetters <= m.missedDeadLetters // those did not end its time in the queue
	i := slices.IndexFunc(m.outputs, func(o *message) bool { return o.hasArrived() != handled })
	switch {
	case i < 0:
	case w.allows(commitMissesInputs, !handled && m.missedCommits > m.missedDeadLetters):
	case w.allows(routerHasNoTransactions, !handled && w.quirks.ignoresTransactionalState):
	case w.allows(scheduleSplitsCommit, !handled && hasSchedule(m.outputs) && len(m.splitFor) > 0):
	default:
		w.fail(exactlyOnce, m, "%s has left as %v with %d dead letters, but its output %s has arrived %d times", m.label, m.outcome, m.deadLetters, m.outputs[i].label, m.outputs[i].arrivals)
	}
}
