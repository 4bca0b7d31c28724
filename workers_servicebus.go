package amqpjms

import "time"

const (
	// checkShedEvery is how often checkShed polls for the answer to shed's drain.
	checkShedEvery = 50 * time.Millisecond

	// lockSlack is how long a broker may take to redeliver a message after its lock expires.
	lockSlack = 15 * time.Second
)

// A lockWatch adapts a run to Azure Service Bus, which locks messages for a fixed time. It ignores the peer's
// timestamps because of possible clock skew. The run's mutex guards it.
//
// When a held message's lock expires, the service raises its delivery count and redelivers it as soon as the link has
// credit. So during retries an adaptive window shrinks to its minimum, and the run sheds (revokes) its unused credit. A
// fixed window never shrinks or sheds. If a held message is redelivered, the new delivery replaces the old one.
//
// The run sheds only while held messages plus credit exceed the window, so on a nearly empty queue the link can keep
// some credit. A failing message's delivery count then rises whenever its lock expires. Without credit, the count still
// rises every 10 minutes, when the service closes the idle link.
//
// Microsoft's SDK waits for the service to confirm each outcome (receiver settle mode second). Consumer.Open does not.
type lockWatch struct {
	run      *workRun
	held     map[int64]*work // by sequence number
	newest   identity        // the message whose lock ends last
	newestAt time.Time       // when newest arrived
	shedding bool            // a drain is in flight, so no credit may be issued
}

func (l *lockWatch) sheds() bool { return l != nil && l.shedding }

func sequenceNumber(w *work) (n int64, ok bool) {
	value, _ := w.view.raw.Annotation(annotationSequenceNumber) // a malformed annotation counts as absent
	return value.Int()
}

// arrived records a received message and normally returns w. If the run holds an earlier delivery of the message that
// no goroutine is using, arrived gives that work the new lock and returns it instead. The expired delivery is never
// settled, as Microsoft advises.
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

// checkShed polls until shed's drain has ended. If messages arrived before the answer, the link keeps its remaining
// credit, and issueCredit tries to shed it again.
func (l *lockWatch) checkShed() {
	answered, _ := l.run.transport.Drained()
	l.shedding = !answered && l.run.credit() > 0
	if l.shedding {
		l.run.after(checkShedEvery, l.checkShed)
	}
}

// ended updates the lostLink, because message locks outlast their link. Locks expire in the order they were taken, so
// only the newest message's redelivery shows that all messages are back.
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
