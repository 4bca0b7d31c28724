package amqpjms

import (
	"slices"
	"sync"
	"time"
)

// A failureLog remembers which messages of a consumer are failing, and what has finished, for workers_status.go. It
// outlasts a run, because a message that is handed back, or whose commit is refused, fails once in each delivery.
//
// A nil failureLog ignores everything. Its lock may be taken while a run's lock is held.
type failureLog struct {
	mu                 sync.Mutex
	arrivals, failures uint64 // so far
	finished           finishes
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
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures++
	for _, m := range messages {
		f, known := l.held[m]
		if !known {
			f = failureRecord{held: m, arrival: m.arrival, since: began}
		}
		if m.err != nil && f.copySince.IsZero() {
			f.copySince = began
		}
		f.count++
		f.last, f.serial, f.finishesBefore, f.text = time.Now(), l.failures, l.finished.count, text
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
