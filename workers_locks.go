package amqpjms

import "time"

const (
	// checkShedEvery is how often a run checks whether the broker has answered the drain that takes back the
	// credit.
	checkShedEvery = 50 * time.Millisecond

	// lockSlack is how long a broker may take to offer a message again after the message's lock has ended.
	lockSlack = 15 * time.Second
)

// A lockWatch is the part of a Client's run for Azure Service Bus, which locks messages for a fixed time.
// The run's lock guards the watch. The watch never reads the peer's timestamps, since the peer's clock may
// differ.
//
// A message that waits for longer than its lock comes again as soon as the link has credit, and loses one of
// its deliveries each time. So while messages are retried, the window has no room to spare, and the run sheds
// the credit that it issued before. If a message still comes again, the new delivery replaces the earlier
// delivery.
//
// A failing message still loses a delivery at the end of each lock if the window has room for more messages than the
// queue has. Otherwise it loses one every 10 minutes, when the service closes the idle link.
//
// The service's SDK waits for it to confirm each outcome (receiver settle mode second). Consumer.Open does not.
type lockWatch struct {
	run      *workRun
	held     map[int64]*work // by sequence number
	newest   identity        // the message whose lock ends last
	newestAt time.Time       // when it arrived
	shedding bool            // a drain is on its way, so no credit may be issued
}

func (l *lockWatch) sheds() bool { return l != nil && l.shedding }

func sequenceNumber(w *work) (n int64, ok bool) {
	value, _ := w.view.raw.Annotation(annotationSequenceNumber) // a malformed annotation counts as absent
	return value.Int()
}

// arrived notes a received message, and returns the work that stands for it. That is w, unless the run holds an
// earlier delivery of the message that no goroutine is using. The earlier delivery then gets the new lock, and
// the lock that has ended gets no outcome, as Microsoft asks.
func (l *lockWatch) arrived(w *work) *work {
	if l == nil || w.view.raw == nil || l.run.Consumer.Browse || l.run.policy.preSettled() {
		return w
	}
	l.newest, l.newestAt = identify(w), w.arrived
	n, ok := sequenceNumber(w)
	if !ok {
		return w
	}
	old := l.held[n]
	if old == nil || old.sum != w.sum || old.state == stateHandling || old.state == stateCommitting {
		l.held[n] = w
		return w
	}
	old.delivery, old.view, old.count = w.delivery, w.view, w.count
	return old
}

// settled notes a message that is no longer held.
func (l *lockWatch) settled(w *work) {
	if l == nil || w.view.raw == nil {
		return
	}
	if n, _ := sequenceNumber(w); l.held[n] == w {
		delete(l.held, n)
	}
	if w.decision.outcome != Accepted && identify(w) == l.newest { // it may return before the other locks end
		l.newest = identity{}
	}
}

// shed takes back the link's unused credit.
func (l *lockWatch) shed() {
	l.shedding = l.run.transport.Drain(l.run.taken, true)
	if l.shedding {
		l.run.after(checkShedEvery, l.checkShed)
	}
}

// checkShed waits for the end of shed's drain. If messages have come first, the link keeps the rest of its
// credit, and issueCredit tries again.
func (l *lockWatch) checkShed() {
	answered, _ := l.run.transport.Drained()
	l.shedding = !answered && l.run.credit() > 0
	if l.shedding {
		l.run.after(checkShedEvery, l.checkShed)
	}
}

// ended changes what is expected of a link that has ended, since its locks outlast it. Locks end in the order
// in which they started, so only the return of the newest message shows that all messages are back.
func (l *lockWatch) ended(lost *lostLink) {
	if l == nil {
		return
	}
	r := l.run
	lost.locked = r.lost || len(r.running) > 0 // otherwise the run gives each message an outcome
	lost.held, lost.lastSettled = nil, identity{}
	if r.credit() > 0 && !lost.link.LetGo() { // the peer may lock messages that never arrive
		lost.until = lost.until.Add(longestLock)
		return
	}
	lost.until = l.newestAt.Add(longestLock + lockSlack)
	if r.lost { // otherwise the run may release the newest message
		lost.held = map[identity]bool{l.newest: true}
	}
}
