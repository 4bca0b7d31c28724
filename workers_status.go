package amqpjms

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file judges the health of a Client's run, by this rule:
//
//  1. A consumer is stalled if messages keep failing and none has finished for stallLimit.
//  2. A lone failing message is excused while another is being handled, and once a later one has finished, unless it
//     holds up its group or the window.
//  3. A dead-letter or safety copy that has failed for stallLimit is a stall, whatever else finishes.
//
// A lone failing message is excused because it is probably a poison message. A failing copy is never excused, because the
// next poison message will be stuck too.
//
// A failureLog (workers_failurelog.go) remembers the facts across redeliveries and links.

const stallLimit = 30 * time.Second

// A runStatus is a snapshot of a run.
type runStatus struct {
	held    int
	busy    time.Duration // see ConsumerStatus.Busy
	longest userCall      // of the calls that are running
	err     error         // why the run is stalled, or has lost its link
}

// A userCall is a running call of the user's code. The zero userCall stands for none.
type userCall struct {
	name string
	took time.Duration
}

// keepLongest replaces c with the call that began at start, if that has run for longer.
func (c *userCall) keepLongest(name string, start time.Time) {
	if took := time.Since(start); took > c.took {
		*c = userCall{name, took}
	}
}

func (r *workRun) status() runStatus {
	r.mu.Lock()
	defer r.mu.Unlock() // not r.unlock, which may log
	s := runStatus{held: r.held}
	for t := range r.running {
		if !t.hasHandler() {
			continue
		}
		s.busy = max(s.busy, time.Since(t.startedAt))
		if t.messages[0].state == stateHandling { // otherwise the handler has returned
			s.longest.keepLongest("a handler", t.startedAt)
		}
	}
	for _, start := range r.callbackStarts {
		s.longest.keepLongest("ConsumeOptions.Settled", start)
	}
	if m := r.keyRunningFor.Load(); m != nil {
		s.longest.keepLongest("ConsumeOptions.Key", m.arrivedAt)
	}
	s.busy = max(s.busy, s.longest.took)

	retried := r.beingRetried()
	stuck := slices.IndexFunc(retried, func(m *heldMessage) bool { return m.stuck != "" })
	switch {
	case r.linkLost:
		s.err = r.endReason
	case r.recalls.blocksConsumer(retried):
		s.err = errRecalled
	case stuck >= 0:
		s.err = retried[stuck].stuck
	case !r.isRetired:
		s.err = r.stall()
	}
	return s
}

// retire hands the failure log on to the next run. A late call of status must then leave it alone, because r.mu does not
// guard that run's messages.
func (r *workRun) retire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isRetired = true
	r.failures.noteEnd()
}

// stall returns an error if the run is stalled by the rule at the top of this file. r.mu is held.
func (r *workRun) stall() error {
	all, finished := r.failures.snapshot()
	var copies, failing []failureRecord
	for _, f := range all {
		switch {
		case f.hasLasted(f.copySince) && !f.isHandledAfresh():
			copies = append(copies, f)
		case f.keepsFailing(finished), len(all) > 1 && f.held == nil && finished.lastBack.Sub(finished.firstBack) >= stallLimit:
			failing = append(failing, f)
		}
	}
	switch {
	case len(copies) > 0:
		return fmt.Errorf("stalled: messages that were given up cannot be copied (%d); the last failure: %s", len(copies), lastText(copies))
	case len(failing) == 0, time.Since(finished.at) < stallLimit:
		return nil
	case len(failing) == 1 && r.excuses(failing[0], finished):
		return nil
	}
	return fmt.Errorf("stalled: no message has finished for at least %v, while messages keep failing (%d); the last failure: %s",
		stallLimit, len(failing), lastText(failing))
}

// hasLasted reports whether trouble that began at since has lasted for stallLimit. The time after a message has left
// does not count, because another consumer may have finished it.
func (f failureRecord) hasLasted(since time.Time) bool {
	return !since.IsZero() && cmp.Or(f.leftAt, time.Now()).Sub(since) >= stallLimit
}

// isHandledAfresh reports whether a redelivery of the message is in its first attempt, so that no copy of it is due. The
// run's lock is held.
func (f failureRecord) isHandledAfresh() bool {
	return f.held != nil && f.held.state == stateHandling && f.held.retryPauses == 0
}

// keepsFailing reports whether a message has been failing for stallLimit. A slow attempt that follows a single failure
// does not show that, and nor does one that follows the end of an outage. The run's lock is held.
func (f failureRecord) keepsFailing(finished finishes) bool {
	failsAgain := f.count > 1 && f.finishesBefore == finished.count && f.hasLasted(f.since)
	waitsLong := f.held != nil && f.held.state == statePaused && f.hasLasted(f.last)
	return failsAgain || waitsLong
}

// excuses reports whether the only message that keeps failing looks like a poison message beside healthy ones. r.mu is held.
func (r *workRun) excuses(f failureRecord, finished finishes) bool {
	m := f.held
	others := r.inState[stateCommitting]
	if m != nil && m.state == stateCommitting {
		others--
	}
	for t := range r.running { // not r.inState, which also counts a message that is returning after its delay
		if first := t.messages[0]; first.state == stateHandling && (first != m || len(t.messages) > 1) {
			others++
		}
	}
	switch {
	case others > 0: // they may just be slow
		return true
	case finished.latestArrival < f.arrival:
		return false
	case m == nil, m.retryPauses == 0: // a message that returns to the broker lets the others pass
		return true
	}
	if m.hasGroup() {
		for range r.queue.groups.Waiting(m.key) {
			return false
		}
	}
	return r.held < min(r.window.Limit(r.load()), r.tally.remaining())
}

// lastText returns the text of the latest failure.
func lastText(records []failureRecord) string {
	return slices.MaxFunc(records, func(a, b failureRecord) int { return cmp.Compare(a.serial, b.serial) }).text
}

// A stuckError says why a message waits for the user to change something. Status reports it at once.
type stuckError string

func (e stuckError) Error() string { return string(e) }

// beingRetried returns the held messages that have paused for a retry, oldest first. A batch's first message stands for
// the batch. r.mu is held.
func (r *workRun) beingRetried() (messages []*heldMessage) {
	for _, t := range slices.Concat(slices.Collect(maps.Keys(r.running)), slices.Collect(maps.Keys(r.paused)), r.queue.resumed) {
		if m := t.messages[0]; m.retryPauses > 0 && m.state.isHeld() {
			messages = append(messages, m)
		}
	}
	slices.SortFunc(messages, func(a, b *heldMessage) int { return cmp.Compare(a.serial, b.serial) })
	return messages
}
