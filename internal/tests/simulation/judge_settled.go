package simulation

import "github.com/amqpjms/amqpjms/internal/amqptest/protocol"

// A result is what became of a delivery, by the broker's books or by ConsumeOptions.Settled.
type result struct {
	*message
	kind resultKind
}

type resultKind string

const (
	wasHandled    resultKind = "handled"
	wasGivenUp    resultKind = "given up"
	wasHandedBack resultKind = "handed back"
)

// missed returns how many commits with this result have gone ahead without the message.
func (r result) missed() int {
	if r.kind == wasGivenUp {
		return r.missedDeadLetters
	}
	return r.missedCommits - r.missedDeadLetters
}

// noteResult counts an outcome of a job that takes effect at the broker. A release is no result.
func (j *job) noteResult(m *message, s protocol.State) {
	hasOldCopy := m.missedDeadLetters > 0 && s.Transaction != m.deadLetterIn // of a commit that went ahead without it
	atomic := j.from.transacted && j.client.quirks.keepsTransactions() && !hasOldCopy
	switch {
	case s.Outcome == protocol.Rejected, s.UndeliverableHere:
		j.unreported[result{m, wasGivenUp}]++
	case s.Outcome == protocol.Modified && s.Failed:
		j.unreported[result{m, wasHandedBack}]++
	case s.Outcome == protocol.Accepted && m.deadLetters > 0 && (atomic || !j.lastSucceeded[m]): // else the copy is from an earlier link
		j.unreported[result{m, wasGivenUp}]++
	case s.Outcome == protocol.Accepted:
		j.unreported[result{m, wasHandled}]++
	}
}

// judgeSettled checks a call of Settled.
func (w *world) judgeSettled(j *job, r result) {
	w.event(r.label, "Settled of %s says that %s is %s", j.name, r.label, r.kind)
	j.unreported[r]--
	switch {
	case j.returned && !w.allows(overrunLeavesCalls, j.overran):
		w.fail(verdictsAreTrue, r.message, "Settled is called for %s after %s has returned", r.label, j.name)
	case r.kind == wasHandled && !r.succeeded:
		w.fail(verdictsAreTrue, r.message, "Settled says that %s is handled, but no handler has succeeded", r.label)
	case r.kind == wasHandled && j.from.transacted && !r.left && !w.allows(commitMissesInputs, r.missed() > 0):
		w.fail(verdictsAreTrue, r.message, "Settled says that %s is handled before that is committed", r.label)
	case r.kind == wasGivenUp && !j.from.transacted && j.busy >= j.handlers && !w.allows(returnFreesHandler, r.requeued):
		w.fail(verdictsAreTrue, r.message, "Settled is called for %s while all %d handlers of %s are running", r.label, j.handlers, j.name)
	}
}

// judgeReports checks at the end that a job has reported each result once.
func (w *world) judgeReports(j *job) {
	for r, n := range j.unreported {
		committed := j.from.transacted && (r.kind == wasHandled || r.kind == wasGivenUp && (j.from.deadLetter || w.needsCopy(j.consumerPlan, r.message)))
		switch {
		case n == 0, !j.listens:
		case w.allows(outcomeCanBeLost, n < 0 && !committed && -n <= j.lost[r.message]):
		case w.allows(commitMissesInputs, n < 0 && committed && -n <= r.missed()):
		case w.allows(commitMayBeUnknown, n > 0 && committed && (n <= j.unanswered[r.message] || j.overran)):
		default:
			w.fail(verdictsAreTrue, r.message, "%s is %s by %s %+d times more than Settled has said", r.label, r.kind, j.name, n)
		}
	}
}
