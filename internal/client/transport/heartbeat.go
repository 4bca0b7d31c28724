package transport

import "time"

// AcknowledgeReads avoids delays with a peer that uses Nagle's algorithm. Such a peer holds back a small write until
// its previous write is acknowledged, and TCP delays that ACK by 40 ms or more if it has no data to send. So after
// reading whole frames, the Conn sends a heartbeat before it waits for more, unless another frame is about to be sent.
// Unlike TCP_QUICKACK, this works on every system and through proxies.
//
// While a message is still arriving, the Conn sends these heartbeats only for a short time, starting at the first large
// read. ActiveMQ Classic reads nothing while it writes a message, so on a slow network a heartbeat per read would fill
// the socket buffers and delay other frames.
//
// The peer's heartbeats are not acknowledged, or the two sides could answer each other forever.
func (c *Conn) AcknowledgeReads() { c.acknowledges.Store(true) }

const (
	largeRead   = 4 << 10               // bytes; more than the one or two TCP segments per read on a slow network
	fastMessage = 40 * time.Millisecond // if a message takes longer, a delayed ACK hardly matters
)

// An acknowledger decides which reads get a heartbeat. Only the reader uses it.
type acknowledger struct {
	lastRead int       // bytes
	owed     bool      // a non-heartbeat frame awaits acknowledgment; reset when a read ends between messages
	more     bool      // the last non-heartbeat frame was a transfer with the more flag set
	until    time.Time // when heartbeats stop for the current message; zero before its first large read
}

func (a *acknowledger) noteFrame(f *frame) {
	if len(f.performative) > 0 {
		a.owed, a.more = true, f.code == performTransfer && f.flag(transferMore)
	}
	if !a.more {
		a.until = time.Time{}
	}
}

// endRead reports whether to acknowledge the last read. inFrame means that the read ended mid-frame.
func (a *acknowledger) endRead(inFrame bool) (due bool) {
	if !inFrame && !a.more {
		due, a.owed = a.owed, false
		return due
	}
	if a.until.IsZero() && a.lastRead >= largeRead {
		a.until = time.Now().Add(fastMessage)
	}
	return time.Now().Before(a.until)
}

// acknowledge asks the flusher for a write if [Conn.AcknowledgeReads] requires one. The reader calls it before blocking
// on the socket.
func (c *Conn) acknowledge() {
	due := c.in.acknowledger.endRead(c.in.from.Buffered() > 0)
	if !due || !c.acknowledges.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owesWrite = true
	c.filled.Signal()
}

// nudge sends a few heartbeats at growing intervals. Artemis delays its answer to an end frame for up to two seconds,
// unless another frame arrives.
func (c *Conn) nudge(after time.Duration) {
	time.AfterFunc(after, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		queued := c.queueHeartbeat()
		if queued && after < 100*time.Millisecond {
			c.nudge(10 * after)
		}
	})
}

// queueHeartbeat queues a heartbeat, or returns false if the connection is ending. c.mu is held.
func (c *Conn) queueHeartbeat() bool {
	if c.sentClose || c.closing || c.err != nil {
		return false
	}
	c.out = append(c.out, heartbeat...)
	c.filled.Signal()
	return true
}
