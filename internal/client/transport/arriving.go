package transport

import "time"

// An arrivalClock runs while only part of a link's message has arrived. Conn.mu guards it.
type arrivalClock struct {
	since time.Time // zero while the clock is stopped
	total time.Duration
}

// set starts or stops the clock. It reads the time only if that changes anything.
func (a *arrivalClock) set(running bool) {
	switch {
	case running && a.since.IsZero():
		a.since = time.Now()
	case !running && !a.since.IsZero():
		a.total += time.Since(a.since)
		a.since = time.Time{}
	}
}

// noteIncompleteFrame starts a link's clock if the reader is about to wait for the rest of one of its transfers. On a
// slow network, even a single frame takes long to arrive.
func (c *Conn) noteIncompleteFrame() {
	b, _ := c.in.from.Peek(c.in.from.Buffered())
	if len(b) < MinFrame { // the performative may be incomplete, and a small message is not worth parsing twice
		return
	}
	f := &c.in.frame
	f.parse(b)
	if f.code != performTransfer || !f.has(transferHandle) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.in.links[f.link(transferHandle)]; l != nil {
		l.arrival.set(true)
	}
}

// Arriving reports whether a message has begun to arrive that the caller has not yet taken. taken is how many messages
// the caller has taken from the link. spent is how long the link's complete messages took in all, each from its first
// bytes to its last.
func (l *Link) Arriving(taken int64) (arriving bool, spent time.Duration) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return !l.arrival.since.IsZero() || l.received > taken, l.arrival.total
}
