package simulation

import (
	"errors"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms"
)

// A delivery is what the handlers of a job have seen of one delivery of a message.
type delivery struct {
	*message
	attempt  int           // View.Attempt of its last call
	batch    []*message    // of that call
	failed   int           // calls with that batch that count toward Attempts
	due      time.Duration // when the wait that a handler has requested is over
	finished bool          // the result of its last call rules out another
}

// deliveryKey identifies the delivery that a View shows. Each delivery has its own bytes, and their address is never
// used again, because the programs keep each View.
func deliveryKey(v amqpjms.View) *byte { return &v.Encoded()[0] }

// deliveryOf returns the record of the delivery that a View shows.
func (j *job) deliveryOf(m *message, v amqpjms.View) *delivery {
	key := deliveryKey(v)
	if j.deliveries[key] == nil {
		j.deliveries[key] = &delivery{message: m}
	}
	return j.deliveries[key]
}

// judgeAttempt checks a delivery with which a handler is called.
func (w *world) judgeAttempt(j *job, d *delivery, attempt int, batch []*message) {
	delete(j.waiting, d.message)
	if !slices.Equal(batch, d.batch) { // Attempts applies to each half anew
		d.batch, d.failed = batch, 0
	}
	switch {
	case !j.mayHaveCounted(d, attempt-1):
		w.fail(retriesAreRight, d.message, "%s is given %s with Attempt %d, want %d", j.name, d.label, attempt, d.attempt+1)
	case d.finished:
		w.fail(retriesAreRight, d.message, "%s handles a delivery of %s again, although its last result was final", j.name, d.label)
	case w.now() < d.due:
		w.fail(retriesAreRight, d.message, "%s retries %s %v before its wait is over", j.name, d.label, d.due-w.now())
	case j.from.attempts > 0 && d.failed >= j.from.attempts:
		w.fail(retriesAreRight, d.message, "%s retries %s after %d failures, although Attempts is %d", j.name, d.label, d.failed, j.from.attempts)
	}
	d.attempt = attempt
	j.calls[d.message]++
}

// mayHaveCounted reports whether n is a right count of the calls so far. A refused commit ends the link, but a new
// delivery can keep the count.
func (j *job) mayHaveCounted(d *delivery, n int) bool {
	return n == d.attempt || d.attempt == 0 && j.hadRefusal && n > 0 && n <= j.calls[d.message]
}

// noteAttempt notes what a handler has returned for a delivery, and the wait that it has requested with that. If
// the handler has outlasted its link or Grace, no retry will come, so its message does not count as waiting.
func (w *world) noteAttempt(j *job, d *delivery, err error, wait time.Duration, isAbandoned bool) {
	switch {
	case err == nil:
		d.finished = !j.from.transacted // a commit can still fail
	case handsBack(err):
		d.finished = true
	case errors.Is(err, amqpjms.ErrPermanent):
		d.finished = len(d.batch) == 1 // a larger batch is split
	default:
		if !j.client.stopping {
			d.failed++
		}
		if wait >= time.Millisecond { // Backoff replaces a shorter one
			d.due, j.waiting[d.message] = w.now()+wait, j.waiting[d.message] || !isAbandoned
			w.upset(d.due)
		}
	}
}

// noteLeave notes a waiting message that a Client leaves unsettled when it closes a link. A broker can count that as a failed
// delivery. Messages with a group are no such case, because a release can reorder them. Nor are any on Classic, where a
// released message stays with its link anyway, and a detach never counts.
func (r *receiver) noteLeave() {
	for _, e := range r.unsettled {
		if r.job.waiting[e.message] && e.group == "" && !(r.quirks.keepsReturned && r.quirks.countsOnlyLosses) {
			r.job.forgotten = e.message
		}
	}
}

// judgeForgotten checks at the end that a job has released the messages that were waiting when it stopped. After an
// overrun, a handler or its dead letter may still have had the message.
func (w *world) judgeForgotten(j *job) {
	if m := j.forgotten; m != nil && !j.overran {
		w.fail(retriesAreRight, m, "%s has closed its link without releasing %s, which was waiting for a retry", j.name, m.label)
	}
}
