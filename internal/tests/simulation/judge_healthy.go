package simulation

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
)

// judgeGivenUp checks that a message was rejected or became a dead letter by a fault of its own.
func (w *world) judgeGivenUp(j *job, m *message) {
	wasCrowded := func(o *message) bool { return w.wasCrowded(o, j.client, m.firstDeliveredAt) }
	isMisnamed := func(o *message) bool { return j.client.mayRefuse(o, m.firstDeliveredAt) }
	switch {
	case m.doomed:
	case w.allows(scheduleIsGivenUp, hasSchedule(m.outputs) && (len(m.splitFor) > 0 || m.missedCommits > m.missedDeadLetters)):
	case m.to.attempts > 0 && slices.ContainsFunc(m.outputs, (*message).isUnwanted):
	case m.to.attempts > 0 && slices.ContainsFunc(m.outputs, isMisnamed):
	case w.allows(othersTakeRoom, m.to.attempts > 0 && slices.ContainsFunc(m.outputs, wasCrowded)):
	default:
		w.fail(healthyIsKept, m, "%s is given up after %d failures of its handler, and the broker has refused none of its outputs", m.label, m.failed)
	}
}

// isUnwanted reports whether the broker has refused a message, or would.
func (m *message) isUnwanted() bool { return m.refused || m.to.kind.takesNothing() }

// attachLimit is how long a Client waits for a session to begin.
const attachLimit = 15 * time.Second

// judgeFailedCall checks that a call had a reason to fail.
func (w *world) judgeFailedCall(k *call) {
	c := k.client
	hasCause := func(m *message) bool { return m.isUnwanted() || m.scheduled || m.bounced || m.to.kind == direct }
	lackedRoom := func(m *message) bool { return w.wasBlocked(m, k) || w.wasCrowded(m, c, k.began) }
	isMisnamed := func(m *message) bool { return c.mayRefuse(m, k.began) }
	bytes, unseen := map[*queuePlan]int{}, true // by destination
	for _, m := range k.messages {
		bytes[m.to], unseen = bytes[m.to]+m.size+overhead, unseen && !m.seen
	}
	overfills := slices.ContainsFunc(k.messages, func(m *message) bool { return m.to.limit > 0 && bytes[m.to] >= m.to.limit })
	switch {
	case k.expired, c.stopping, c.disturbedUntil >= k.began, c.socket.far.awaitsDetach():
	case slices.ContainsFunc(k.messages, hasCause):
	case isRefusal(k.err.Error()) && slices.ContainsFunc(k.messages, isMisnamed):
	case k.method == transact && !w.quirks.keepsTransactions():
	case w.allows(transactionFillsQueue, k.method == transact && w.quirks.countsUncommitted && overfills):
	case w.allows(fullQueueFailsTransact, k.method == transact && slices.ContainsFunc(k.messages, lackedRoom)):
	case w.allows(transactionNeedsSessions, k.method == transact && errors.Is(k.err, amqpjms.ErrUnsupported) && len(bytes)+1 > c.sessionsForSending()):
	case w.allows(repliesNeedSession, unseen && k.lacksReplySession()):
	case w.allows(attachTimesOut, unseen && w.now() > k.began && c.congestedAt() > max(0, k.began-attachLimit) && strings.Contains(k.err.Error(), "did not answer")): // an earlier call may have begun the wait
	default:
		w.fail(healthyIsKept, k.messages[0], "%s fails without a fault: %v", k.method, k.err)
	}
}

// lacksReplySession reports whether a Request says that its temporary queue got no session, and all are indeed in use.
func (k *call) lacksReplySession() bool {
	if k.method != request || !strings.Contains(k.err.Error(), "waiting for a session") {
		return false
	}
	return k.client.socket.far.openSessions == k.client.sessionLimit()
}

// sessionLimit returns how many sessions a connection of the Client may have.
func (c *client) sessionLimit() int {
	if c.maxSessions > 0 {
		return min(c.sessions, int(c.maxSessions))
	}
	return c.sessions
}

// sessionsForSending returns the sessions that consumers and a temporary queue leave.
func (c *client) sessionsForSending() int { return c.sessionLimit() - len(c.consumers) - 1 }
