// Package window decides how many messages a consumer holds.
//
// Holding a message has a cost. Its lock can expire, no other replica can get it, and the broker may count the delivery
// although no handler has seen it. So an adaptive window holds one message per handler, and grows for only three
// reasons:
//
//   - A reserve keeps fast handlers busy while more messages are in flight, or finished messages await a commit.
//   - Reading past messages that wait for a retry or their group finds work for an idle handler.
//   - Catching up takes all returned messages from a broker that would otherwise reorder them.
//
// Slow start overrides all three. If a consumer's first messages were already delivered several times, it takes them
// one by one, because one of them may have crashed the previous process. On a broker whose locks expire, a pending
// retry also overrides all three. A window of a fixed size begins with a slow start too, if its messages can return to a queue.
//
// An adaptive window does not bound memory during a burst, because credit counts messages and is issued before their
// size is known. Do not use AMQP's session window as a bound: Artemis and Classic then buffer the messages and run out
// of memory themselves. Issuing less credit would slow fast handlers, and stall handlers that need to read past failing
// messages. Only the user knows the largest message size, and can choose a suitable fixed window.
//
// The package is only arithmetic: it reads no clock and has no lock.
package window

import "time"

const (
	// WidenEvery is how often to call [Window.Widen] while messages wait despite an idle handler, no credit is left,
	// and the window is below its limit.
	WidenEvery = 800 * time.Millisecond

	// SlowStartLimit is how long after the first message to call [Window.EndSlowStart].
	SlowStartLimit = 10 * time.Second

	// QuietStart, plus two round trips, is how long after the attach to call [Window.EndSlowStart] if [Window.AwaitsFirst].
	QuietStart = time.Second

	// Suspect is the delivery count from which a message is suspected of crashing the previous process.
	Suspect = 3

	reserveTime = 100 * time.Millisecond // how much work the reserve holds
	maxBytes    = 64 << 20
	nearLimit   = 16 // a delivery count close to RabbitMQ's default limit of 20
	smoothing   = 8  // the number of samples in a moving average
)

// A Window belongs to one consumer, over all its links.
type Window struct {
	handlers, batch int
	base            int // one batch for each handler
	maxSize         int
	fixed, guarded  bool
	link            Link

	slowStart bool
	grouped   bool    // a message with a group has arrived
	toppedUp  bool    // the last credit was issued while some was unused
	last      Arrival // on this link

	reserve  int
	avgTime  time.Duration // average handler time
	avgBytes int           // average message size

	readPast     int // how many waiting messages may be read past
	sinceSuccess int // arrivals since the last success

	maybeReturned  int // upcoming arrivals that may be unmarked redeliveries
	maybeInherited int // upcoming arrivals that another consumer may have released with their group
	redelivered    int // consecutive redeliveries, counted from the first grouped one
	sizeAtLoss     int // window size when the previous link ended
	untilOrdered   int // new messages needed before the broker's order is trusted again
}

// A Link describes the broker and its latency.
type Link struct {
	RoundTrip time.Duration

	// Reorders is set if the broker requeues a returned message behind messages returned earlier.
	Reorders bool

	// HidesReleases is set if a released message looks new. Any message in a link's first full window may then be a
	// redelivery. The same applies after a new group appears, because the link may have taken that group over from
	// another consumer.
	HidesReleases bool

	// CountsReleases is set if even a graceful shutdown raises each held message's delivery count.
	CountsReleases bool

	// Miscounts is set if two consecutive credit top-ups can make the broker reserve more messages for a link than its
	// credit allows. A top-up is credit issued while some is still unused.
	Miscounts bool

	// Locks is set if the broker redelivers a message that is held too long, raising its delivery count.
	Locks bool
}

// An Arrival describes a received message.
type Arrival struct {
	Bytes    int
	Delivery int // 1 for the first
	Grouped  bool
	NewGroup bool // it may be the first of its group on this link; see [Window.WatchesGroups]
}

// A Load describes what a consumer holds now.
type Load struct {
	Held, Bytes int
	Active      int  // held messages that are not waiting
	Finished    int  // active messages that only await their commit
	Paced       int  // repeatedly redelivered messages, which must not crowd out others
	Idle        bool // a handler is free, so any waiting message awaits a retry or its group
	Retrying    bool // a retry is pending, or nothing has finished since a message last failed for the first time
	Overdue     bool // the Settled callback may be waiting for later messages, so Finished messages take no room
}

// Waiting returns how many held messages wait for a retry or their group. It returns 0 if all handlers are busy.
func (l Load) Waiting() int {
	if !l.Idle {
		return 0
	}
	return l.Held - l.Active - l.Paced
}

// New returns an adaptive window for handlers that each take batch messages. Its size never exceeds most.
func New(handlers, batch, most int) *Window {
	return &Window{handlers: handlers, batch: batch, base: handlers * batch, maxSize: most, slowStart: true}
}

// Fixed returns a window whose size is always n. It ignores its [Link], so it never catches up, sheds credit or limits
// top-ups.
func Fixed(n int) *Window { return &Window{batch: 1, maxSize: n, fixed: true} }

// Guarded is like [Fixed], but the window begins with a slow start. That leaves returned messages at the broker, so the
// window also catches up.
func Guarded(n int) *Window {
	return &Window{batch: 1, maxSize: n, fixed: true, guarded: true, slowStart: true}
}

// IsFixed reports whether the window is [Fixed] or [Guarded].
func (w *Window) IsFixed() bool { return w.fixed }

// AwaitsFirst reports whether a [Guarded] window is in its slow start, and its link has had no message. If that lasts, the
// queue is probably empty. The window must then open, because users set its size to be ready for a burst.
func (w *Window) AwaitsFirst() bool { return w.guarded && w.slowStart && w.last.Delivery == 0 }

// Size returns the target for held messages plus unused credit. If a handler is idle and no message is waiting, Size
// also undoes the effect of [Window.Widen].
func (w *Window) Size(l Load) int {
	switch {
	case w.fixed && w.slowStart && l.Active > 0:
		return 1
	case w.fixed && w.slowStart: // every held message waits for a retry or its group
		return min(l.Held+1, w.maxSize)
	case w.fixed:
		return w.maxSize
	}
	if l.Idle && l.Waiting() == 0 {
		w.readPast = 0
	}
	past := 0 // room for reading past the waiting messages
	if l.Waiting() > 0 {
		// The next messages may be far larger than the waiting ones, so request only one more for each handler at a time.
		past = min(1+w.readPast, l.Waiting()+min(w.sinceSuccess, w.handlers))
	}
	finished := l.Finished
	if !l.Overdue {
		finished = min(finished, w.base)
	}
	size := w.base + max(w.reserve, finished) + past
	switch {
	case w.OneByOne() && l.Active > 0:
		size = 1
	case w.OneByOne():
		size = 1 + past
	case w.last.Delivery == 0: // nothing has arrived on this link yet; see Lost
		size = max(size, w.sizeAtLoss)
	case w.redelivered > 0 && w.link.HidesReleases:
		size = w.maxSize
	case w.redelivered > 0: // grow gradually, because the last step also fetches new messages
		size = max(size, l.Held+(w.redelivered+1)/2)
	}
	return min(size+l.Paced, w.Limit(l))
}

// Limit returns the largest size allowed by the message limit, the byte limit and the broker's locks. Each handler can
// always have one message, however large, or one batch; see [Window.Batch].
func (w *Window) Limit(l Load) int {
	if w.fixed {
		return w.maxSize
	}
	least := w.handlers * w.Batch(w.batch)
	if w.Sheds(l) {
		return min(least+l.Paced, w.maxSize)
	}
	moreThatFit := (maxBytes - l.Bytes) / max(w.avgBytes, 1)
	return min(max(l.Held+moreThatFit, least), w.maxSize)
}

// Batch returns how many messages make a full batch: most, or fewer if so many recent messages would exceed the byte
// limit. That limit applies to each handler's batch, so that the handlers still run concurrently. A fixed window has
// no byte limit.
func (w *Window) Batch(most int) int {
	if w.fixed {
		return most
	}
	return min(max(maxBytes/max(w.avgBytes, 1), 1), most)
}

// Sheds reports whether the window is limited to one message per handler, as it is during retries on a broker whose
// locks expire. The consumer should then revoke any further credit, which during an outage would only fetch the same
// messages repeatedly.
func (w *Window) Sheds(l Load) bool { return w.link.Locks && l.Retrying }

// TopsUp reports whether the consumer may issue credit while some is still unused. The answer is always yes for a fixed
// window, and until a grouped message has arrived.
//
// If the broker miscounts top-ups, a link can return more messages than the next link takes, which can reorder a group.
// Such a broker counts the first top-up correctly, so TopsUp allows that one, but only when no message is waiting.
func (w *Window) TopsUp(l Load) bool {
	if !w.link.Miscounts || !w.grouped {
		return true
	}
	return !w.toppedUp && l.Held <= l.Active
}

// Issued records a credit grant. unused is the credit left before the grant.
func (w *Window) Issued(unused int) { w.toppedUp = unused > 0 }

// OneByOne reports whether messages are taken one by one: during slow start, or near the delivery limit of a broker
// that counts releases. Slow start ends when a message's delivery count is below Suspect, or after SlowStartLimit.
func (w *Window) OneByOne() bool { return w.slowStart || w.nearLimit() }

func (w *Window) nearLimit() bool { return w.link.CountsReleases && w.last.Delivery >= nearLimit }

// EndSlowStart ends the slow start.
func (w *Window) EndSlowStart() { w.slowStart = false }

// CatchUp opens the window for messages that may have been returned to the broker. These include the messages of a new
// group, which another consumer may have released. If a new group opened the window on arrival instead, a consumer that
// keeps seeing new groups would always hold the maximum.
func (w *Window) CatchUp() {
	w.EndSlowStart()
	if w.maybeInherited > 0 {
		w.maybeReturned, w.redelivered = max(w.maybeReturned, w.maybeInherited), max(w.redelivered, 1)
	}
}

// WatchesGroups reports whether [Arrival.NewGroup] matters. A fixed window has credit for a new group's messages anyway.
func (w *Window) WatchesGroups() bool { return !w.fixed && w.link.Reorders && w.link.HidesReleases }

// Attached notes a new link. A [Fixed] window ignores the call, and a [Guarded] one notes only what it needs to catch up.
func (w *Window) Attached(l Link) {
	switch {
	case w.guarded:
		l = Link{RoundTrip: l.RoundTrip, Reorders: l.Reorders, HidesReleases: l.HidesReleases}
	case w.fixed:
		return
	}
	w.link, w.last = l, Arrival{}
	w.redelivered, w.maybeReturned, w.maybeInherited = 0, 0, 0
	if l.HidesReleases {
		w.maybeReturned = w.maxSize
	}
}

// RoundTrip returns the link's round-trip time.
func (w *Window) RoundTrip() time.Duration { return w.link.RoundTrip }

// Lost records that the link was lost with n messages held or requested. The next link starts with a window of at least
// n, so that it takes them all back. If the lost link was [Window.Behind] and held only some of the returned messages,
// Lost also ends the slow start and makes the window [Window.Shuffled]. A shuffled window starts each link at its maximum.
func (w *Window) Lost(n int) {
	heldOnlySome := w.maybeInherited > 0
	if w.redelivered > 0 {
		heldOnlySome = n <= w.maxSize/2
	}
	if w.fixed {
		heldOnlySome = w.slowStart && w.redelivered > 0
	}
	w.sizeAtLoss = n
	if heldOnlySome && w.Behind() {
		w.slowStart, w.untilOrdered = false, w.maxSize
	}
	if w.Shuffled() {
		w.sizeAtLoss = w.maxSize
	}
}

// Behind reports whether the consumer should catch up before it releases messages, because the broker may still hold
// messages that were returned earlier. It is false if taking those messages could exhaust their delivery limit.
func (w *Window) Behind() bool {
	if !w.link.Reorders || w.nearLimit() {
		return false
	}
	nothingArrived := w.last.Delivery == 0
	return nothingArrived || w.redelivered > 0 || w.maybeInherited > 0
}

// Shuffled reports whether a link was lost while the consumer was [Window.Behind]. That link's messages then arrive
// after later messages, but their higher delivery counts identify them.
func (w *Window) Shuffled() bool { return w.untilOrdered > 0 }

// Arrived notes a received message.
func (w *Window) Arrived(a Arrival) {
	w.last = a
	w.avgBytes = average(w.avgBytes, a.Bytes)
	w.grouped = w.grouped || a.Grouped
	w.sinceSuccess = min(w.sinceSuccess+1, w.maxSize)
	if a.Delivery < Suspect {
		w.slowStart = false
	}
	w.countReturned(a)
}

// countReturned tracks whether the broker is redelivering returned messages. Only a message that is certainly new shows
// that the redeliveries are over.
func (w *Window) countReturned(a Arrival) {
	if a.NewGroup {
		w.maybeInherited = w.maxSize
	}
	w.maybeInherited = max(w.maybeInherited-1, 0)
	w.maybeReturned = max(w.maybeReturned-1, 0)
	isNew := a.Delivery == 1 && w.maybeReturned == 0
	switch {
	case isNew:
		w.redelivered = 0
		w.untilOrdered = max(w.untilOrdered-1, 0)
	case w.link.Reorders && (a.Grouped || w.redelivered > 0):
		w.redelivered = min(w.redelivered+1, 2*w.maxSize)
	}
}

// Succeeded records a successful handler call. The reserve starts empty and grows by one message or batch per success.
// Its target is the number of messages that the handlers finish in 100 ms plus a round trip. The reserve holds only
// whole batches, because a partial batch would start as soon as a handler is free.
func (w *Window) Succeeded(took time.Duration) {
	w.avgTime, w.sinceSuccess = average(w.avgTime, max(took, 1)), 0
	enough := time.Duration(w.handlers) * (reserveTime + w.link.RoundTrip) / w.avgTime
	if w.link.RoundTrip > w.avgTime/10 { // with no reserve, handlers would spend a tenth of their time waiting
		enough = max(enough, 1)
	}
	batches := int(min(enough, time.Duration(w.maxSize/w.batch)))
	w.reserve = min(w.reserve+w.batch, batches*w.batch)
}

// Widen raises how many waiting messages the consumer may read past while a handler is idle. It doubles that number and
// adds a message or batch for each handler, up to the window's maximum. The consumer calls Widen every WidenEvery, and
// after a failed attempt, once for each WidenEvery that the attempt took. It also calls Widen as soon as a message found by
// reading past succeeds, or a handler requests a wait.
func (w *Window) Widen() { w.readPast = min(2*w.readPast+w.base, w.maxSize) }

// average adds a sample to a moving average. An old value of 0 means no samples yet.
func average[T int | time.Duration](old, sample T) T {
	if old == 0 {
		return sample
	}
	return old + (sample-old)/smoothing
}
