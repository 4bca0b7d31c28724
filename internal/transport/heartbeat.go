package transport

import "time"

// AcknowledgeReads is for a peer that uses Nagle's algorithm. Such a peer holds back a small write until TCP has
// acknowledged its last one, and TCP waits 40 ms or more for data to send with that acknowledgment. So the Conn sends a
// heartbeat when it has read whole frames and waits for more, unless another frame is about to leave. Unlike
// TCP_QUICKACK, that works on every system and through proxies.
//
// Inside a message, it does so only for a moment after the first large read. ActiveMQ Classic reads nothing while it writes
// a message, so on a slow network a heartbeat for each part would fill the sockets, and hold up other frames.
//
// A heartbeat of the peer gets no answer, so that two sides cannot answer each other for ever.
func (c *Conn) AcknowledgeReads() { c.acknowledges.Store(true) }

const (
	largeRead   = 4 << 10               // bytes; a slow network brings only one or two segments at a time
	fastMessage = 40 * time.Millisecond // if a message takes longer, the wait for TCP no longer matters much
)

// An acknowledger decides which reads get a heartbeat. Only the reader uses it.
type acknowledger struct {
	lastRead int       // bytes
	owed     bool      // a frame other than a heartbeat has come since a read last ended between messages
	more     bool      // the last such frame was a transfer that did not end its message
	until    time.Time // when the parts of the current message stop getting heartbeats; zero before its first large read
}

// noteFrame notes a whole frame of the peer.
func (a *acknowledger) noteFrame(f *frame) {
	if len(f.performative) > 0 {
		a.owed, a.more = true, f.code == performTransfer && f.flag(transferMore)
	}
	if !a.more {
		a.until = time.Time{}
	}
}

// endRead reports whether the last read gets a heartbeat. inFrame says that the read has ended inside a frame.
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

// acknowledge has the flusher write once more, if [Conn.AcknowledgeReads] asks for that. The reader calls it
// before it waits for the socket.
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

// nudge sends a few heartbeats, at growing intervals. Artemis holds back its answer to an end for up to
// two seconds, unless another frame arrives.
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

// queueHeartbeat queues a heartbeat, and returns false if it is too late for one. c.mu is held.
func (c *Conn) queueHeartbeat() bool {
	if c.sentClose || c.closing || c.err != nil {
		return false
	}
	c.out = append(c.out, heartbeat...)
	c.filled.Signal()
	return true
}
