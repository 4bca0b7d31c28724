package simulation

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
)

// judgeCall checks the result of a call that has sent messages.
func (w *world) judgeCall(k *call) {
	first := k.messages[0]
	for i, m := range k.messages {
		err := k.errs[i]
		notSent, unknown := errors.Is(err, amqpjms.ErrNotSent), errors.Is(err, amqpjms.ErrOutcomeUnknown)
		switch {
		case err == nil && !m.hasArrived():
			w.fail(verdictsAreTrue, m, "%s returns nil, but %s has not arrived", k.method, m.label)
		case err != nil && notSent == unknown:
			w.fail(verdictsAreTrue, m, "the error of %s must match either ErrNotSent or ErrOutcomeUnknown: %v", k.method, err)
		case k.err == nil && err != nil, errors.Is(k.err, amqpjms.ErrNotSent) && !notSent:
			w.fail(verdictsAreTrue, m, "%s returns %v, but for %s %v", k.method, k.err, m.label, err)
		case notSent:
			m.notSentBy = k
			w.judgeNotSent(m)
		}
	}
	if k.err == nil && k.reply != first.reply {
		w.fail(verdictsAreTrue, first, "%s returns a damaged message, or another than the reply to %s", k.method, first.label)
	}
	if k.err == nil && k.method == transact && !w.quirks.keepsTransactions() {
		w.fail(verdictsAreTrue, first, "Transact returns nil, but the peer has taken %s outside the transaction", first.label)
	}
	if k.err != nil && strings.Contains(k.err.Error(), "refused the commit") && !slices.ContainsFunc(k.messages, (*message).isUnwanted) && !hasSchedule(k.messages) {
		w.fail(verdictsAreTrue, first, "%s tells of a refusal that the broker has not given: %v", k.method, k.err)
	}
	if k.err != nil {
		k.client.noteError(k.err.Error())
		w.judgeFailedCall(k)
	}
}

// hasArrived reports whether a message is or was in its queue. A router's consumer must have taken it.
func (m *message) hasArrived() bool {
	if m.to.kind == direct {
		return m.succeeded || m.deadLetters > 0
	}
	return m.arrivals > 0
}

// judgeNotSent is called with the verdict, and again whenever the message makes progress.
func (w *world) judgeNotSent(m *message) {
	switch k := m.notSentBy; {
	case k == nil:
	case m.to.kind == direct && (m.runs == 0 || m.refused): // no consumer has acted on it, or one has refused it
	case m.arrivals > 0:
		w.fail(verdictsAreTrue, m, "%s has said ErrNotSent, but %s has arrived at the %s destination %s (runs of a handler: %d): %v", k.method, m.label, m.to.kind, m.to.name, m.runs, k.err)
	}
}

// judgeWhole checks at the end that a transaction has arrived whole or not at all.
func (w *world) judgeWhole(k callPlan) {
	if k.method != transact || !slices.ContainsFunc(k.messages, (*message).hasArrived) {
		return
	}
	for _, m := range k.messages {
		if !m.hasArrived() && !w.allows(routerHasNoTransactions, w.quirks.ignoresTransactionalState) && !w.allows(scheduleSplitsCommit, m.scheduled) {
			w.fail(verdictsAreTrue, m, "a transaction has arrived without %s", m.label)
		}
	}
}

// takeBackLimit is how long UntilEmpty waits for the messages of a lost link.
const takeBackLimit = 75 * time.Second

// judgeDone checks a job that has returned nil by itself.
func (w *world) judgeDone(j *job) {
	if j.limit > 0 && !j.untilEmpty {
		j.fulfilled = true
	}
	if !j.untilEmpty || j.limit > 0 && j.finished >= j.limit {
		return
	}
	if j.lastLink.hasSetAside() {
		w.fail(verdictsAreTrue, nil, "%s with UntilEmpty returns nil, but has left messages in the queue", j.name)
	}
	if !j.confirmed {
		w.fail(verdictsAreTrue, nil, "%s with UntilEmpty returns nil, but the broker has not confirmed that", j.name)
	}
	for _, e := range j.withheld {
		if !e.left && !w.allows(emptyAfterLongWait, e.by.failed && w.now()-e.by.failedAt >= takeBackLimit) {
			w.fail(verdictsAreTrue, e.message, "%s with UntilEmpty returns nil, but its lost link on %s has kept %s", j.name, e.by.name, e.label)
			return
		}
	}
}

// judgeLimit checks at the end that a job has taken as many messages as its Limit. A message that comes
// again after it was given up need not count again.
func (w *world) judgeLimit(j *job) {
	extra, lacking := j.settled-j.limit, j.limit-j.settled-j.requeued
	switch {
	case !j.fulfilled, extra <= 0 && lacking <= 0:
	case w.allows(limitCountsFewer, lacking > 0 && lacking <= total(j.lost)):
	case w.allows(limitCountsMore, extra > 0 && extra <= total(j.unanswered)):
	default:
		w.fail(verdictsAreTrue, nil, "%s with a Limit of %d has returned nil after %d messages", j.name, j.limit, j.settled)
	}
}

func total(counts map[*message]int) (sum int) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// judgeViews checks that each View still shows the message that it showed when a program was given it.
func (w *world) judgeViews() {
	for _, m := range w.messages {
		for _, v := range m.views {
			if now, err := w.recognize(v); now != m {
				w.fail(verdictsAreTrue, m, "a View of %s has changed while a program kept it: %v", m.label, err)
			}
		}
	}
}
