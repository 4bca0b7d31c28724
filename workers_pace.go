package amqpjms

import (
	"math"
	"time"
)

// A commitPace holds the measurements by which a commitQueue keeps a stop within Grace, although one goroutine calls
// the listener for all committed messages. They decide how large a commit may be, and when handlers must wait.
type commitPace struct {
	failures int64         // how often the commit of a message has failed
	calls    int64         // committed messages that the listener has been told of
	callTime time.Duration // what that has taken
	perCall  time.Duration // what the next call is expected to take, or 0 before the first
	commits  int64         // how many commits have included a message
	quickest time.Duration // the time of the shortest, or 0 before the first
	overdue  bool          // see isOverdue
	ranAhead bool          // calls have been overdue
}

// firstCallPatience is how long the listener's calls for the first commit may hold up the handlers, for each message in
// it. The calls for a later commit may do so for Grace. By then, holding the handlers back no longer helps a stop.
const firstCallPatience = time.Second

// commitSize returns how many of the waiting tasks may share the next commit, so that it and the listener's
// calls are likely to end within Grace. Only during a stop can that be none. Before the first call it can only guess: it
// allows one task, and one more for each failure, or each task would wait alone for a full destination.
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
	budget := left - left/4 // the rest is for calls that take longer
	if q.ranAhead {
		budget = left / 4 // so much may be waiting that a low estimate would be costly
	}
	return min(waiting, max(int(min(budget/q.perCall, math.MaxInt32)), least))
}

// commitTime returns how much of Grace to keep for the next commit itself. Before a stop, it leaves at least a
// quarter for the calls.
func (q *commitQueue) commitTime() time.Duration {
	grace, stopping := q.run.Grace, !q.run.stopped.IsZero()
	switch {
	case q.quickest >= grace && !stopping: // a smaller commit would not fit either
		return 0
	case q.commits == 1: // that one may have been blocked
		return min(q.quickest, grace/4)
	case stopping:
		return q.quickest
	}
	return min(q.quickest, grace-grace/4)
}

// notify calls the listener for the messages of a commit, and notes how long that takes. The estimate rises at once,
// but falls only to the average of the run, as a listener may be slow only now and then.
func (q *commitQueue) notify(done []*work) {
	r, since, earlier := q.run, time.Now(), q.calls
	patience := r.Grace
	if earlier == 0 {
		patience = min(patience, time.Duration(len(done))*firstCallPatience)
	}
	timer := r.after(patience, func() {
		if q.calls == earlier { // or the calls have returned just now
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

// isOverdue reports whether the listener's calls have taken so long that they may be waiting for later handlers.
func (q *commitQueue) isOverdue() bool { return q != nil && q.overdue }

// listenerLags reports whether handlers must wait, because the listener has too many calls due. A stop then
// seldom has to release finished work. The estimate is trusted only for about as many calls as it has seen.
func (q *commitQueue) listenerLags() bool {
	if q == nil || q.run.listener == nil || q.overdue {
		return false
	}
	due := int64(len(q.tasks))
	return due > q.calls+1 || time.Duration(due-1)*q.perCall > q.run.Grace/4
}
