package transport

import (
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"slices"
	"time"
)

const (
	gatherLimit = 256 << 10 // waiting bytes from which Write blocks
	maxPiece    = 128 << 10 // bytes in one write to the socket
)

// Write queues frames and protocol headers, however they are split into calls. A message must be a single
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
	}
	defer c.filled.Signal()
	frames := b
	if len(c.partial) > 0 {
		c.partial = append(c.partial, b...)
		frames = c.partial
	}
	rest, err := c.queueFrames(frames)
	if err != nil {
		return 0, fmt.Errorf("outgoing frame: %w", err)
	}
	c.partial = append(c.partial[:0], rest...)
	return len(b), nil
}

// queueFrames queues the whole frames at the start of b, and returns the rest. c.mu is held.
func (c *Conn) queueFrames(b []byte) (rest []byte, _ error) {
	for len(b) >= headSize {
		switch size := binary.BigEndian.Uint32(b); {
		case size == headSize || isProtocolHeader(b): // a heartbeat has no body
			c.out, b = append(c.out, b[:headSize]...), b[headSize:]
		case size < headSize:
			return nil, fmt.Errorf("size %d, want at least %d", size, headSize)
		case uint64(size) > uint64(len(b)):
			return b, nil
		default:
			var f frame
			f.parse(b[:size])
			send := f.err == nil && c.outgoing(&f)
			if f.err != nil {
				return nil, f.err
			}
			if size >= gatherLimit/8 && cap(c.out) < gatherLimit { // in one step, as more will follow
				c.out = slices.Grow(c.out, gatherLimit+int(size))
			}
			if b = b[size:]; send {
				c.out = append(f.appendHead(c.out, nil), f.payload...)
			}
		}
	}
	return b, nil
}

// flush sends what Write has queued, until the connection ends.
func (c *Conn) flush() {
	defer close(c.flushed)
	var batch []byte
	for c.awaitFrames() {
		runtime.Gosched() // let goroutines that are ready add their frames
		c.mu.Lock()
		batch, c.out = c.out, batch[:0]
		c.gathered += uint64(len(batch))
		timeout := c.timeout
		c.mu.Unlock()
		c.drained.Broadcast()
		if err := c.writeBatch(batch, timeout); err != nil {
			_ = c.fail(err)
		}
		if cap(batch) > 4*max(gatherLimit, c.in.maxFrame) { // by held frames, which ignore gatherLimit
			batch = nil
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	c.wrote.Broadcast()
}

// writeBatch writes to the socket. Each piece has the whole timeout, so a slow network is no error.
func (c *Conn) writeBatch(batch []byte, timeout time.Duration) error {
	for piece := range slices.Chunk(batch, maxPiece) {
		var deadline time.Time
		if timeout > 0 {
			deadline = time.Now().Add(timeout)
		}
		_ = c.Conn.SetWriteDeadline(deadline) // a tunnel may have no deadlines
		n, err := c.Conn.Write(piece)
		c.mu.Lock()
		c.written += uint64(n)
		c.mu.Unlock()
		if c.wrote.Broadcast(); err != nil {
			return err
		}
	}
	return nil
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
