package amqpjms

import (
	"math"
	"time"
)

// A commitTiming measures how long commits and listener calls take. One goroutine calls the listener for all committed
// messages, so a slow listener could make a stop exceed Grace. To prevent that, the commitQueue limits the size of each
// commit and makes handlers wait.
type commitTiming struct {
	failures int64         // failed commits, counted per message
	calls    int64         // listener calls so far
	callTime time.Duration // total duration of the listener calls
	perCall  time.Duration // expected duration of the next call, or 0 if unknown
	commits  int64         // commits that included a message
	quickest time.Duration // duration of the fastest commit, or 0 if unknown
	overdue  bool          // see isOverdue
	ranAhead bool          // overdue has ever been true
}

// firstCallPatience is how long, per message, the listener may block the handlers after the first commit. After later
// commits the limit is Grace, because blocking the handlers any longer would not help a stop.
const firstCallPatience = time.Second

// commitSize returns how many waiting tasks may join the next commit, so that the commit and its listener calls are
// likely to finish within Grace. It allows at least one task, except during a stop.
//
// Until the listener has been timed, commitSize allows one task, plus one for each failed commit. If a destination is
// full, that increase lets the tasks wait for it together, not one after another.
func (q *commitQueue) commitSize(waiting int) int {
	r := q.run
	switch {
	case r.listener != nil && q.calls == 0:
		return int(min(int64(waiting), 1+q.failures))
	case q.perCall == 0, r.policy.preSettled():
		return waiting
	}
	left, least := r.Grace-q.commitTime(), 1
	if !r.stopped.IsZero() {
		left, least = left-time.Since(r.stopped), 0
	}
	budget := left - left/4 // keep a margin for slower calls
	if q.ranAhead {
		budget = left / 4 // the backlog may be large, so an underestimate would be costly
	}
	return min(waiting, max(int(min(budget/q.perCall, math.MaxInt32)), least))
}

// commitTime returns how much of Grace to reserve for the next commit itself. Until a stop begins, at least a quarter
// of Grace is left for the listener.
func (q *commitQueue) commitTime() time.Duration {
	grace, stopping := q.run.Grace, !q.run.stopped.IsZero()
	switch {
	case q.quickest >= grace && !stopping: // a smaller commit would not fit either
		return 0
	case q.commits == 1: // the only measured commit may have been blocked
		return min(q.quickest, grace/4)
	case stopping:
		return q.quickest
	}
	return min(q.quickest, grace-grace/4)
}

// notify calls the listener for the messages of a commit. It then sets perCall to the greater of this commit's time per
// call and the run's average. The average matters because a listener may be slow only occasionally.
func (q *commitQueue) notify(done []*work) {
	r, since, earlier := q.run, time.Now(), q.calls
	patience := r.Grace
	if earlier == 0 {
		patience = min(patience, time.Duration(len(done))*firstCallPatience)
	}
	timer := r.after(patience, func() {
		if q.calls == earlier { // otherwise the calls have just returned
			q.overdue, q.ranAhead = true, true
		}
	})
	r.notifyInTurn(done)
	timer.Stop()
	took := time.Since(since)
	q.overdue = false
	q.calls += int64(len(done))
	q.callTime += took
	q.perCall = max(took/time.Duration(len(done)), q.callTime/time.Duration(q.calls))
}

// isOverdue reports whether the listener is taking so long that it may be waiting for a later message to be handled.
func (q *commitQueue) isOverdue() bool { return q != nil && q.overdue }

// listenerLags reports whether handlers must wait because too many listener calls are pending. With this backpressure,
// a stop rarely has to release finished work. perCall may be wrong, so the backlog is also capped at about the number
// of calls measured so far.
func (q *commitQueue) listenerLags() bool {
	if q == nil || q.run.listener == nil || q.overdue {
		return false
	}
	due := int64(len(q.tasks))
	return due > q.calls+1 || time.Duration(due-1)*q.perCall > q.run.Grace/4
}
