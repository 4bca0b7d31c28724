// Package window decides how many messages a consumer holds.
//
// A held message is not free. Its lock runs, no other replica gets it, and a broker may count the
// delivery against it although no handler has seen it. So a window has a message for each handler, and
// more only for one of three reasons:
//
//   - The reserve keeps fast handlers busy while further messages are on their way, or finished ones await a commit.
//   - Reading past messages that wait for a retry or their group finds work for an idle handler.
//   - Catching up takes all returned messages from a broker that would reorder them otherwise.
//
// A slow start overrides these. A consumer that starts with messages which were delivered several times takes
// them one by one, since one of them may be what ended the last process. At a broker whose locks
// end by themselves, a retry overrides them too.
//
// A window that adapts does not bound the memory of a burst: credit counts messages, and is issued before their size is known.
// Do not bound the burst by AMQP's session window. Artemis and Classic then buffer the messages, and run out of
// memory themselves. Nor is less credit a cure, as it slows quick handlers, and stalls those that need to read past
// failing messages. Only the user knows the largest message, and can fix the window to suit it.
//
// The package is only arithmetic: it reads no clock and has no lock.
package window

import "time"

const (
	// WidenEvery is how often to call [Window.Widen] while a handler is idle and the window is full.
	WidenEvery = 800 * time.Millisecond

	// SlowStartLimit is how long after the first message to call [Window.EndSlowStart].
	SlowStartLimit = 10 * time.Second

	// Suspect is the delivery from which a message may be what ended the last process.
	Suspect = 3

	horizon   = 100 * time.Millisecond // of work in the reserve
	maxBytes  = 64 << 20
	nearLimit = 16 // the delivery from which it is close to RabbitMQ's default limit of 20
	smoothing = 8  // the number of samples in a moving average
)

// A Window belongs to one consumer, over all its links.
type Window struct {
	handlers, batch int
	base, most      int
	fixed           bool
	link            Link

	slowStart bool
	grouped   bool    // a message with a group has arrived
	toppedUp  bool    // the last credit was issued while some was unused
	last      Arrival // on this link

	reserve int
	took    time.Duration // by a handler, on average
	size    int           // of a message, on average

	past         int // how many waiting messages may be read past
	sinceSuccess int // arrivals since the last success

	doubtful  int // arrivals to come that may have been delivered before without showing it
	inherited int // arrivals to come that another consumer may have released with their group
	returned  int // arrivals in a row that were delivered before, from the first with a group
	carried   int // the size at the end of the last link
	shuffled  int // new messages to come until the broker's order is trusted again
}

// A Link describes the way to the broker.
type Link struct {
	RoundTrip time.Duration

	// Reorders is set if the broker puts a returned message behind those that returned before.
	Reorders bool

	// HidesReleases is set if a released message looks like a new one. Any message of a link's first
	// full window may then be a returned one, and so may those that follow the start of a group, which
	// the link may have taken over from another consumer.
	HidesReleases bool

	// CountsReleases is set if even a clean stop uses up a delivery of each held message.
	CountsReleases bool

	// Miscounts is set if the broker may reserve more messages for a link than its credit, when it gets
	// more twice in a row before the rest is used up.
	Miscounts bool

	// Locks is set if the broker delivers a message again that is held for too long, which uses up its deliveries.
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
	Active      int  // of the held messages, those that do not wait
	Finished    int  // of the active ones, those that only await their commit
	Paced       int  // those that keep coming back from the broker, which must not take the place of others
	Idle        bool // a handler is free, so the others wait for a retry or their group
	Retrying    bool // a message waits for a retry, or one has failed and none was finished since
	Overdue     bool // the finished ones may be waiting for later messages, and so take no room
}

// Waiting returns the number of messages that an idle handler cannot take.
func (l Load) Waiting() int {
	if !l.Idle {
		return 0
	}
	return l.Held - l.Active - l.Paced
}

// New returns a window for handlers that each take a batch of messages at once. It never exceeds most.
func New(handlers, batch, most int) *Window {
	return &Window{handlers: handlers, batch: batch, base: handlers * batch, most: most, slowStart: true}
}

// Fixed returns a window whose size is always n.
func Fixed(n int) *Window { return &Window{batch: 1, most: n, fixed: true} }

// Size returns how many messages the consumer should hold or have asked for. A load in which
// nothing waits ends the reading past.
func (w *Window) Size(l Load) int {
	if w.fixed {
		return w.most
	}
	if l.Idle && l.Waiting() == 0 {
		w.past = 0
	}
	past := 0
	if l.Waiting() > 0 {
		past = min(1+w.past, l.Waiting()+w.sinceSuccess)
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
	case w.last.Delivery == 0:
		size = max(size, w.carried)
	case w.returned > 0 && w.link.HidesReleases:
		size = w.most
	case w.returned > 0: // in growing steps, as the last one takes new messages too
		size = max(size, l.Held+(w.returned+1)/2)
	}
	return min(size+l.Paced, w.Limit(l))
}

// Limit returns the largest size that the count and the bytes of messages allow, and the broker's locks.
// Whatever the bytes, each handler can have one message or batch.
func (w *Window) Limit(l Load) int {
	if w.fixed {
		return w.most
	}
	if w.Sheds(l) {
		return min(w.base+l.Paced, w.most)
	}
	return min(max(l.Held+(maxBytes-l.Bytes)/max(w.size, 1), w.base), w.most)
}

// Sheds reports whether the window has only a message for each handler, and the consumer should take back
// the credit beyond that. In an outage, further credit would only fetch the same messages again and again.
func (w *Window) Sheds(l Load) bool { return w.link.Locks && l.Retrying }

// TopsUp reports whether the consumer may issue credit while some is unused. If the broker miscounts
// that, more messages return from a link than the next one takes, which can reorder a group. It counts
// the first top-up right, so that one is kept until no message waits.
func (w *Window) TopsUp(l Load) bool {
	return !w.link.Miscounts || !w.grouped || !w.toppedUp && l.Held <= l.Active
}

// Issued notes that the consumer issues credit while it has so much unused.
func (w *Window) Issued(unused int) { w.toppedUp = unused > 0 }

// OneByOne reports whether messages are taken one by one. The slow start ends when a
// message has a lower delivery count than Suspect, or after SlowStartLimit.
func (w *Window) OneByOne() bool { return w.slowStart || w.nearLimit() }

func (w *Window) nearLimit() bool { return w.link.CountsReleases && w.last.Delivery >= nearLimit }

// EndSlowStart ends the slow start.
func (w *Window) EndSlowStart() { w.slowStart = false }

// CatchUp opens the window for the messages that may have returned. Inherited ones open it only now, or a
// consumer that keeps meeting new groups would always hold all that it can.
func (w *Window) CatchUp() {
	w.EndSlowStart()
	if w.inherited > 0 {
		w.doubtful, w.returned = max(w.doubtful, w.inherited), max(w.returned, 1)
	}
}

// WatchesGroups reports whether [Arrival.NewGroup] matters.
func (w *Window) WatchesGroups() bool { return w.link.Reorders && w.link.HidesReleases }

// Attached notes a new link.
func (w *Window) Attached(l Link) {
	if w.fixed {
		return
	}
	w.link, w.last, w.returned, w.doubtful, w.inherited = l, Arrival{}, 0, 0, 0
	if l.HidesReleases {
		w.doubtful = w.most
	}
}

// RoundTrip returns that of the link.
func (w *Window) RoundTrip() time.Duration { return w.link.RoundTrip }

// Lost notes that the link was lost while n messages were held or asked for.
func (w *Window) Lost(n int) {
	hadSome := w.returned > 0 && n <= w.most/2 || w.returned == 0 && w.inherited > 0 // of the returned messages
	w.carried = n
	if hadSome && w.Behind() {
		w.slowStart, w.shuffled = false, w.most
	}
	if w.Shuffled() {
		w.carried = w.most
	}
}

// Behind reports whether the broker may have returned messages that the consumer should take before it
// returns any. It is false if that could cost them their last delivery.
func (w *Window) Behind() bool {
	return w.link.Reorders && (w.returned > 0 || w.inherited > 0 || w.last.Delivery == 0) && !w.nearLimit()
}

// Shuffled reports whether a link was lost while the consumer was behind. The messages that it held
// then come after later ones, but can be told by their higher delivery counts.
func (w *Window) Shuffled() bool { return w.shuffled > 0 }

// Arrived notes a received message.
func (w *Window) Arrived(a Arrival) {
	w.last = a
	w.size = average(w.size, a.Bytes)
	w.grouped = w.grouped || a.Grouped
	w.sinceSuccess = min(w.sinceSuccess+1, w.most)
	if a.Delivery < Suspect {
		w.slowStart = false
	}
	w.countReturned(a)
}

// countReturned follows whether the broker is delivering messages that have returned to it. Only a first
// delivery that is beyond doubt shows that those are used up.
func (w *Window) countReturned(a Arrival) {
	if a.NewGroup {
		w.inherited = w.most
	}
	w.inherited = max(w.inherited-1, 0)
	w.doubtful = max(w.doubtful-1, 0)
	isNew := a.Delivery == 1 && w.doubtful == 0
	switch {
	case isNew:
		w.returned = 0
		w.shuffled = max(w.shuffled-1, 0)
	case w.link.Reorders && (a.Grouped || w.returned > 0):
		w.returned = min(w.returned+1, 2*w.most)
	}
}

// Succeeded notes that a call of a handler has succeeded. The reserve aims at as many messages as the
// handlers finish in 100 ms and a round trip. It starts empty, and grows by one message or batch with each
// successful call. The reserve has whole batches, or the rest of a batch would start by itself as soon as a
// handler is free.
func (w *Window) Succeeded(took time.Duration) {
	w.took, w.sinceSuccess = average(w.took, max(took, 1)), 0
	enough := time.Duration(w.handlers) * (horizon + w.link.RoundTrip) / w.took
	if w.link.RoundTrip > w.took/10 { // or handlers would spend a tenth of their time waiting
		enough = max(enough, 1)
	}
	w.reserve = min(w.reserve+w.batch, int(min(enough, time.Duration(w.most/w.batch)))*w.batch)
}

// Widen doubles how far the consumer may read while a handler is idle. The consumer calls it every
// WidenEvery, and at once when reading past has found work that succeeds.
func (w *Window) Widen() { w.past = min(2*w.past+w.base, w.most) }

// average adds a sample to a moving average, which is 0 before the first.
func average[T int | time.Duration](old, sample T) T {
	if old == 0 {
		return sample
	}
	return old + (sample-old)/smoothing
}
