package amqpjms

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// This file judges the health of a Client's run, by this rule:
//
//  1. A consumer is stalled if messages keep failing and none has finished for stallLimit.
//  2. A lone failing message is excused while another is being handled, and once a later one has finished, unless it
//     holds up its group or the window.
//  3. A dead-letter or safety copy that has failed for stallLimit is a stall, whatever else finishes.
//  4. Giving up counts as finishing, but a consumer that does nothing else for five minutes is unhealthy too.
//  5. A message that waits as RetryAfter has asked is not failing, until new messages have had no chance for stallLimit.
//
// A lone failing message is excused because it is probably a poison message. A failing copy is never excused, because the
// next poison message will be stuck too.
//
// A failureLog remembers the facts across redeliveries and links.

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
	starves := r.starvesNewMessages()
	for _, f := range all {
		if !starves {
			f.since, f.count = f.since.Add(f.waited), f.count-f.waits
		}
		switch {
		case f.hasLasted(f.copySince) && !f.isHandledAfresh():
			copies = append(copies, f)
		case f.isWaitRequested && !starves:
		case r.keepsFailing(f, finished), len(all) > 1 && f.held == nil && finished.lastBack.Sub(finished.firstBack) >= stallLimit:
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

// starvesNewMessages reports whether retries have filled the window or taken all handlers for stallLimit. r.mu is held.
func (r *workRun) starvesNewMessages() bool {
	for t := range r.running {
		if t.isFirstAttempt() {
			return false
		}
	}
	return !r.closedSince.IsZero() && time.Since(r.closedSince) >= stallLimit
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
// does not show that, and nor does one that follows the end of an outage. A long pause after a single failure counts only
// if other messages have to wait too. r.mu is held.
func (r *workRun) keepsFailing(f failureRecord, finished finishes) bool {
	failsAgain := f.count > 1 && f.finishesBefore == finished.count && f.hasLasted(f.since)
	waitsLong := f.held != nil && f.held.state == statePaused && f.hasLasted(f.last)
	return failsAgain || waitsLong && (f.count > 1 || r.holdsUpOthers(f.held))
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
	return !r.holdsUpOthers(m)
}

// holdsUpOthers reports whether a message's group waits behind it, or the window is full. r.mu is held.
func (r *workRun) holdsUpOthers(m *heldMessage) bool {
	if m.hasGroup() {
		for range r.queue.groups.Waiting(m.key) {
			return true
		}
	}
	return r.isFull()
}

// lastText returns the text of the latest failure.
func lastText(records []failureRecord) string {
	return slices.MaxFunc(records, func(a, b failureRecord) int { return cmp.Compare(a.serial, b.serial) }).text
}

// A giveUpStreak notices that a consumer gives up on everything. It counts at most one message in each streakStep, so that a
// burst of bad messages counts as few.
type giveUpStreak struct {
	steps int
	last  time.Time // of the last step
}

const (
	streakStep  = 10 * time.Second
	streakLimit = 5 * time.Minute

	errGivesUpOnAll = reason("the consumer has given up on every message for about five minutes or more; the log has the reasons")
)

// add notes a message that was handled, which ends the streak, or given up. mayReturn says that the broker can deliver it again.
func (s *giveUpStreak) add(m *heldMessage, mayReturn bool) {
	switch {
	case m.err == nil:
		*s = giveUpStreak{}
	case time.Since(s.last) < streakStep:
	case mayReturn && m.deliveryCount > 1: // on Broker-J, one bad message would otherwise make a streak
	case m.view.isLetter(): // a consumer that sorts dead letters is meant to give up on many
	default:
		*s = giveUpStreak{s.steps + 1, time.Now()}
	}
}

// noteFinished adds a message that was handled or given up to the streak.
func (l *failureLog) noteFinished(m *heldMessage, mayReturn bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streak.add(m, mayReturn)
}

// checkStreak returns an error while the streak is long and recent.
func (l *failureLog) checkStreak() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Duration(l.streak.steps)*streakStep < streakLimit || time.Since(l.streak.last) > streakLimit {
		return nil
	}
	return errGivesUpOnAll
}

// A stuckError says why a message waits for the user to change something. Status reports it at once.
type stuckError string

func (e stuckError) Error() string { return string(e) }

// beingRetried returns the held messages that have paused for a retry, oldest first. A batch's first message stands for
// the batch. r.mu is held.
func (r *workRun) beingRetried() (messages []*heldMessage) {
	for _, t := range slices.Concat(slices.Collect(maps.Keys(r.running)), slices.Collect(maps.Keys(r.paused)), r.queue.resumable()) {
		if m := t.messages[0]; m.retryPauses > 0 && m.state.isHeld() {
			messages = append(messages, m)
		}
	}
	slices.SortFunc(messages, func(a, b *heldMessage) int { return cmp.Compare(a.serial, b.serial) })
	return messages
}

// A failureLog remembers which messages of a consumer are failing, and what has finished, so that a run can detect a
// stall. It outlasts a run, because a message that is handed back, or whose commit is refused, fails once in each
// delivery.
//
// A nil failureLog ignores everything. Its lock may be taken while a run's lock is held.
type failureLog struct {
	mu                 sync.Mutex
	arrivals, failures uint64 // so far
	finished           finishes
	streak             giveUpStreak
	held               map[*heldMessage]failureRecord
	away               map[uint64][]failureRecord // messages that have returned to the broker, by fingerprint
	sweptAt            time.Time                  // when expired records were last removed from away
}

// maxAway limits failureLog.away. The records that fit are enough to show a stall.
const maxAway = 1024

// finishes sums up the messages that a consumer has handled, given up on or skipped.
type finishes struct {
	count         uint64
	at            time.Time // of the last
	latestArrival uint64    // the highest heldMessage.arrival

	// These span the hand-backs since the last finish, back to a gap of stallLimit. With a long backlog, or many replicas,
	// no single message may come here twice.
	firstBack, lastBack time.Time
}

// A failureRecord is the history of a message that has failed and is not finished.
type failureRecord struct {
	held    *heldMessage // or nil
	leftAt  time.Time    // when it returned to the broker; zero while it is held
	arrival uint64       // of its first delivery that failed

	count     int
	since     time.Time // when its first failed attempt began
	copySince time.Time // when its first failed copy began, or zero

	// These describe its last failure.
	last           time.Time
	serial         uint64
	finishesBefore uint64
	text           string

	isWaitRequested bool          // by RetryAfter, in its last failure
	waits           int           // the requested waits that are over
	waited          time.Duration // in those waits
}

// hasExpired reports whether the message has stayed away for so long that it is no longer this consumer's concern.
func (f failureRecord) hasExpired() bool { return f.held == nil && time.Since(f.leftAt) >= stallLimit }

func newFailureLog() *failureLog {
	return &failureLog{held: map[*heldMessage]failureRecord{}, away: map[uint64][]failureRecord{}}
}

// noteArrival numbers a message, and gives it the record of its earlier delivery, if there is one.
func (l *failureLog) noteArrival(m *heldMessage) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.arrivals++
	m.arrival = l.arrivals
	alike := slices.DeleteFunc(l.away[m.fingerprint], failureRecord.hasExpired)
	if len(alike) > 0 {
		f := alike[0]
		f.held, f.leftAt = m, time.Time{}
		l.held[m] = f
		alike = alike[1:]
	}
	l.setAway(m.fingerprint, alike)
}

// noteFailure records that the messages have failed in an attempt that began at the given time. For a message that the
// run has given up on, it is the copy that has failed. noteFailure calls err's methods, so the run's lock must not be
// held if err is the user's.
func (l *failureLog) noteFailure(messages []*heldMessage, began time.Time, err error) {
	if l == nil {
		return
	}
	text := escapeControls(summary(err)) // a handler's error can quote the sender
	isWaitRequested := messages[0].hasRequestedWait()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures++
	for _, m := range messages {
		f, known := l.held[m]
		if !known {
			f = failureRecord{held: m, arrival: m.arrival, since: began}
		}
		if f.isWaitRequested {
			f.waited += began.Sub(f.last)
			f.waits++
		}
		if m.err != nil && f.copySince.IsZero() {
			f.copySince = began
		}
		f.count++
		f.last, f.serial, f.finishesBefore, f.text = time.Now(), l.failures, l.finished.count, text
		f.isWaitRequested = isWaitRequested
		l.held[m] = f
	}
}

// noteReturning records that a message is about to be handed back. Its redelivery can arrive before noteSettled is called,
// and would then count as a second failing message.
func (l *failureLog) noteReturning(m *heldMessage) {
	if l == nil || m.decision != handBack() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leave(m)
}

// noteSettled records that messages are finished, unless they are meant to come again.
func (l *failureLog) noteSettled(messages []*heldMessage) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range messages {
		if m.decision == handBack() {
			if time.Since(l.finished.lastBack) >= stallLimit {
				l.finished.firstBack = time.Now()
			}
			l.finished.lastBack = time.Now()
			l.leave(m)
			continue
		}
		delete(l.held, m)
		l.finished = finishes{count: l.finished.count + 1, at: time.Now(), latestArrival: max(l.finished.latestArrival, m.arrival)}
	}
}

// noteEnd records that the messages of a run have returned to the broker.
func (l *failureLog) noteEnd() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for m := range l.held {
		l.leave(m)
	}
}

// leave keeps m's record, if it has one, for its next delivery. l.mu is held.
func (l *failureLog) leave(m *heldMessage) {
	f, known := l.held[m]
	if !known {
		return
	}
	delete(l.held, m)
	if time.Since(l.sweptAt) >= stallLimit {
		l.sweptAt = time.Now()
		for fingerprint, alike := range l.away {
			l.setAway(fingerprint, slices.DeleteFunc(alike, failureRecord.hasExpired))
		}
	}
	for other := range l.away { // a new record replaces any other, which may be about to expire
		if len(l.away) < maxAway {
			break
		}
		delete(l.away, other)
	}
	f.held, f.leftAt = nil, time.Now()
	l.away[m.fingerprint] = append(l.away[m.fingerprint], f)
}

// setAway replaces the records of a fingerprint. l.mu is held.
func (l *failureLog) setAway(fingerprint uint64, alike []failureRecord) {
	if len(alike) == 0 {
		delete(l.away, fingerprint)
	} else {
		l.away[fingerprint] = alike
	}
}

// snapshot returns the records that have not expired, and what has finished.
func (l *failureLog) snapshot() (records []failureRecord, _ finishes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.held {
		records = append(records, f)
	}
	for _, alike := range l.away {
		records = append(records, alike...)
	}
	return slices.DeleteFunc(records, failureRecord.hasExpired), l.finished
}
