package transport

import (
	"bytes"
	"time"
)

// AcknowledgeReads is for a peer that uses Nagle's algorithm. Such a peer holds back a small write until TCP has
// acknowledged its last one, and TCP waits 40 ms or more for data to send with that acknowledgment. So the Conn sends a
// heartbeat whenever it has read something and waits for more, unless another frame is about to leave. Unlike
// TCP_QUICKACK, that works on every system and through proxies.
//
// A heartbeat of the peer gets no answer, so that two sides cannot answer each other for ever.
func (c *Conn) AcknowledgeReads() { c.acknowledges.Store(true) }

// acknowledge has the flusher write once more, if [Conn.AcknowledgeReads] asks for that. The reader calls it
// before it waits for the socket.
func (c *Conn) acknowledge() {
	r := &c.in
	partial, _ := r.from.Peek(r.from.Buffered())
	due := r.unacknowledged || !bytes.HasPrefix([]byte(heartbeat), partial) // a part of a frame counts, unless it may be a heartbeat
	r.unacknowledged = false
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
