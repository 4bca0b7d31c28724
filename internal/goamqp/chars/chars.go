// Package chars rewrites the values in a stream of AMQP frames that go-amqp cannot decode. It is the code of
// amqpjms.CharRewriter, whose tests cover most of it.
package chars

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Counts counts the values that were rewritten, and what was passed on unchanged instead.
type Counts struct{ Values, Malformed, Unfollowed, Unframed atomic.Uint64 }

// Rewrite returns a connection that turns each received char, and optionally each decimal, into a
// type of the same size that go-amqp can decode. It buffers nothing, as it does not know the
// connection's limit for frames.
func Rewrite(c net.Conn, counts *Counts, decimals bool) net.Conn {
	return &charConn{Conn: c, counts: counts, decimals: decimals}
}

const (
	maxFollowed   = 128  // incomplete deliveries that are rewritten
	maxUnfinished = 1024 // incomplete deliveries that are tracked
)

// A charConn changes format codes in the reader's buffer. Between reads it keeps only its position
// in the frame, and in the payload of each delivery.
type charConn struct {
	net.Conn
	counts   *Counts
	decimals bool

	mu      sync.Mutex // held during Read
	layer   layer
	head    [8]byte // frame header or protocol header
	headLen int
	left    uint32 // bytes left in the frame
	part    part
	skip    uint32 // bytes left in the extended header or a field
	perform performative

	// Incomplete deliveries. If a state is nil, the rest passes unchanged. There are few, at most
	// maxUnfinished, so a search over all keys is cheap.
	keys     []uint64 // channel and handle
	states   []*payload
	followed int
	free     []*payload
	lost     bool // there were more than maxUnfinished; deliveries not in keys may have started before

	single  payload  // for a delivery in one frame
	current *payload // for this frame; nil passes it unchanged
	index   int      // of this frame's delivery in keys, or -1
	last    bool     // the frame completes its delivery
}

type layer uint8 // what the connection is in

const (
	layerNone layer = iota // before the first protocol header
	layerSASL
	layerAMQP
	layerUnknown // everything passes unchanged
)

type part uint8 // of a frame

const (
	partHead part = iota
	partExtended
	partPerformative
	partPayload
	partRest // passes unchanged
)

func (c *charConn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.rewrite(b[:n])
	}
	return n, err
}

// rewrite processes the next bytes of the stream.
func (c *charConn) rewrite(b []byte) {
	for len(b) > 0 && c.layer != layerUnknown {
		if c.part == partHead {
			n := copy(c.head[c.headLen:], b)
			b, c.headLen = b[n:], c.headLen+n
			if c.headLen == len(c.head) {
				c.headLen = 0
				c.begin()
			}
			continue
		}
		n := len(b)
		if uint64(n) > uint64(c.left) {
			n = int(c.left)
		}
		c.left -= uint32(n)
		c.body(b[:n])
		b = b[n:]
		if c.left == 0 && c.layer != layerUnknown {
			c.end()
		}
	}
}

// begin processes a protocol header [amqp 2.2] or frame header [amqp 2.3.1].
func (c *charConn) begin() {
	if c.layer != layerAMQP && string(c.head[:4]) == "AMQP" {
		switch string(c.head[4:]) {
		case "\x00\x01\x00\x00":
			c.layer = layerAMQP
		case "\x03\x01\x00\x00":
			c.layer = layerSASL
		default: // TLS follows, or the peer rejects the version
			c.unframe()
		}
		return
	}
	size, start := binary.BigEndian.Uint32(c.head[:]), 4*uint32(c.head[4])
	if c.layer == layerNone || start < 8 || size < start {
		c.unframe()
		return
	}
	c.left, c.skip = size-8, start-8
	switch {
	case c.left == 0: // heartbeat
	case c.layer != layerAMQP || c.head[5] != 0 || size == start:
		c.part = partRest
	default:
		c.part = partExtended
	}
}

// unframe passes the rest of the connection unchanged.
func (c *charConn) unframe() {
	c.counts.Unframed.Add(1)
	c.layer = layerUnknown
	c.keys, c.states, c.free, c.current = nil, nil, nil, nil
}

// body processes bytes of a frame, already subtracted from c.left.
func (c *charConn) body(b []byte) {
	if c.part == partExtended {
		n := min(uint64(len(b)), uint64(c.skip))
		b, c.skip = b[n:], c.skip-uint32(n)
		if c.skip > 0 || len(b) == 0 {
			return
		}
		c.part, c.perform = partPerformative, performative{}
	}
	if c.part == partPerformative {
		n, done, ok := c.perform.read(b, c.left)
		if !ok {
			c.unframe()
			return
		}
		if !done {
			return
		}
		b = b[n:]
		c.performed()
	}
	if c.part == partPayload && c.current != nil && len(b) > 0 {
		changed, ok := c.current.rewrite(b, c.decimals)
		if changed > 0 {
			c.counts.Values.Add(changed)
		}
		if !ok {
			c.counts.Malformed.Add(1)
			c.abandon()
		}
	}
}

// performed handles a complete performative.
func (c *charConn) performed() {
	c.part = partRest
	p, channel := &c.perform, uint64(binary.BigEndian.Uint16(c.head[6:]))<<32
	key := channel | uint64(p.handle)
	switch p.code {
	case performEnd:
		for i, v := range slices.Backward(c.keys) {
			if v&^0xffffffff == channel {
				c.remove(i)
			}
		}
	case performDetach:
		if i := c.find(key); i >= 0 {
			c.remove(i)
		}
	case performTransfer:
		c.part = partPayload
		c.transfer(key)
	}
}

// transfer finds the state of the frame's delivery, or starts a new one [amqp 2.7.5].
func (c *charConn) transfer(key uint64) {
	p := &c.perform
	c.current, c.last = nil, p.aborted || !p.more
	c.index = c.find(key)
	switch {
	case c.index >= 0:
		if !p.aborted { // the payload of an aborted delivery is ignored
			c.current = c.states[c.index]
		}
	case p.aborted:
	case c.lost || p.resume: // a resumed delivery can start within a value [amqp 2.6.13]
		c.counts.Unfollowed.Add(1)
		c.remember(key, nil)
	case c.last:
		c.single.reset()
		c.current = &c.single
	case c.followed == maxFollowed || len(c.keys) == maxUnfinished:
		c.counts.Unfollowed.Add(1)
		c.remember(key, nil)
	default:
		c.current = c.take()
		c.remember(key, c.current)
	}
}

// remember keeps the state of a new delivery that continues in another frame.
func (c *charConn) remember(key uint64, state *payload) {
	if c.last {
		return
	}
	if len(c.keys) == maxUnfinished {
		c.lost = true
		return
	}
	c.index = len(c.keys)
	c.keys, c.states = append(c.keys, key), append(c.states, state)
}

// end ends a frame.
func (c *charConn) end() {
	switch c.part {
	case partPerformative, partExtended: // the frame ends within a performative
		c.unframe()
		return
	case partPayload:
		if c.last {
			if c.current != nil && !c.current.complete() {
				c.counts.Malformed.Add(1)
			}
			if c.index >= 0 {
				c.remove(c.index)
			}
		}
		c.current = nil
	}
	c.part = partHead
}

func (c *charConn) find(key uint64) int { return slices.Index(c.keys, key) }

// take returns a state for a new delivery.
func (c *charConn) take() *payload {
	c.followed++
	if n := len(c.free); n > 0 {
		p := c.free[n-1]
		c.free = c.free[:n-1]
		p.reset()
		return p
	}
	return new(payload)
}

// abandon passes the rest of this frame's delivery unchanged.
func (c *charConn) abandon() {
	c.current = nil
	if c.index >= 0 {
		c.release(c.index)
	}
}

func (c *charConn) release(i int) {
	if p := c.states[i]; p != nil {
		c.free = append(c.free, p)
		c.followed--
		c.states[i] = nil
	}
}

func (c *charConn) remove(i int) {
	c.release(i)
	n := len(c.keys) - 1
	c.keys[i], c.states[i] = c.keys[n], c.states[n]
	c.keys, c.states = c.keys[:n], c.states[:n]
}
