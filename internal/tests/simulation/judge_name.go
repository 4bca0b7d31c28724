package simulation

import (
	"cmp"
	"strings"
	"time"
)

// A nameRecord is what a Client has learned about the misnamed queue. A time is 0 until its event has happened.
type nameRecord struct {
	lastRefusalAt time.Duration // when the service's last refusal reached it
	knownSince    time.Duration // when it first reported a refusal, in an error or in its log
	lastFailureAt time.Duration // of a question
}

// isRefusal reports whether the text of an error says that a name reaches no queue.
func isRefusal(text string) bool { return strings.Contains(text, "Artemis would drop") }

// noteError notes an error that a Client has returned or logged. The broker cannot tell whether its refusal came in time, so
// the judge takes the Client's word for that.
func (c *client) noteError(text string) {
	if isRefusal(text) {
		c.knownSince = cmp.Or(c.knownSince, c.now())
	}
}

// judgeFailedQuestion notes a question whose failure a Client has logged, and checks that it had a reason to fail.
func (c *client) judgeFailedQuestion(why string) {
	c.lastFailureAt, c.socket.firstFailureAt = c.now(), cmp.Or(c.socket.firstFailureAt, c.now())
	q := c.queues[serviceAddress]
	switch {
	case q == nil || q.kind != service:
	case c.lateness.delay >= time.Second && c.now() >= c.lateness.from:
	case c.stopping, c.disturbedUntil > 0, c.congestedAt() > 0:
	default:
		c.fail(namesAreChecked, nil, "a question of %s fails without a fault: %s", c.name, why)
	}
}

// judgeName checks a message that a connection has transferred to a queue. Only a failed question on that connection lets
// a message go to a misnamed queue. If the Client knows of a refusal, the message and the failure must both be older than
// that, because a message can wait for a long time between its check and its transfer.
func (w *world) judgeName(s *socket, q *queue, m *message) {
	known, failed := s.client.knownSince, s.firstFailureAt
	began := m.calledAt
	if q.kind == letters {
		began = m.firstDeliveredAt
	} else if m.input != nil {
		began = m.input.firstDeliveredAt
	}
	switch {
	case !w.isMisnamed(q.queuePlan):
	case w.allows(failedQuestionLoses, failed > 0 && (known == 0 || max(failed, began) <= known)):
	case known > 0:
		w.fail(namesAreChecked, m, "%s sends %s to %s, although the service has refused that name", s.name, m.label, q.name)
	default:
		w.fail(namesAreChecked, m, "%s sends %s to the wrong name %s, although no question has failed", s.name, m.label, q.name)
	}
}

// mayRefuse reports whether a Client has had a reason, since a time, to refuse the name of a message's queue.
func (c *client) mayRefuse(m *message, since time.Duration) bool {
	if m.to != c.misnamed || c.lastRefusalAt == 0 {
		return false
	}
	return c.lastRefusalAt >= since || c.allows(refusalOutlastsFailure, c.lastFailureAt >= c.lastRefusalAt)
}
