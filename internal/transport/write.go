package transport

import (
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"time"
)

// gatherLimit is the number of waiting bytes from which Write blocks.
const gatherLimit = 256 << 10

// Write queues one whole frame or protocol header, as go-amqp writes them. A message must be a single
// data section, whose content is sent. If sending fails, Read and the next Write return the error.
func (c *Conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.out) >= gatherLimit && c.err == nil {
		c.drained.Wait()
	}
	switch {
	case c.err != nil:
		return 0, c.err
	case c.closing:
		return 0, net.ErrClosed
	case len(b) == headSize: // a protocol header or a heartbeat
		c.out = append(c.out, b...)
	case len(b) < headSize || uint64(binary.BigEndian.Uint32(b)) != uint64(len(b)):
		return 0, fmt.Errorf("write of %d bytes: not one whole frame", len(b))
	default:
		var f frame
		f.parse(b)
		send := f.err == nil && c.outgoing(&f)
		if f.err != nil {
			return 0, fmt.Errorf("outgoing frame: %w", f.err)
		}
		if send {
			c.out = append(f.appendHead(c.out, nil), f.payload...)
		}
	}
	c.filled.Signal()
	return len(b), nil
}

// flush sends what Write has queued, until the connection ends.
func (c *Conn) flush() {
	defer close(c.flushed)
	var batch []byte
	for c.awaitFrames() {
		runtime.Gosched() // let goroutines that are ready add their frames
		c.mu.Lock()
		batch, c.out = c.out, batch[:0]
		var deadline time.Time
		if c.timeout > 0 {
			deadline = time.Now().Add(c.timeout)
		}
		c.mu.Unlock()
		c.drained.Broadcast()
		_ = c.Conn.SetWriteDeadline(deadline) // a tunnel may have no deadlines
		if _, err := c.Conn.Write(batch); err != nil {
			_ = c.fail(err)
		}
	}
}

// awaitFrames waits for frames to send, and returns false if there will be none.
func (c *Conn) awaitFrames() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.out) == 0 && !c.closing && c.err == nil {
		c.filled.Wait()
	}
	return len(c.out) > 0 && c.err == nil
}
