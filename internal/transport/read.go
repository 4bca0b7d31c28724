package transport

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A reader is the state of the incoming direction.
type reader struct {
	from                 *bufio.Reader
	maxFrame, maxMessage int
	offset               int64 // in the stream
	framed               bool  // the last protocol header has been read
	incomplete           map[linkKey]*assembly
	links                map[linkKey]*Link   // by the peer's channel and handle
	sessions             map[uint16]*session // by the peer's channel
	spare                piecePool
	frame                frame
	head, payload        []byte // of the current frame, not yet read
	space                []byte // of head
	err                  error
}

// Read reads frames, with an envelope as the payload of each delivery. Only one goroutine may read.
func (c *Conn) Read(b []byte) (n int, err error) {
	r := &c.in
	for n < len(b) && r.err == nil {
		switch {
		case len(r.head) > 0:
			k := copy(b[n:], r.head)
			r.head, n = r.head[k:], n+k
		case len(r.payload) > 0:
			k := copy(b[n:], r.payload)
			r.payload, n = r.payload[k:], n+k
		case n > 0 && !r.hasFrame():
			return n, nil
		default:
			r.err = c.readFrame()
		}
	}
	if n == 0 && r.err != nil {
		r.incomplete, r.spare = nil, nil // a Client keeps a lost connection until it has the next
		return 0, c.fail(r.err)
	}
	return n, nil
}

// hasFrame reports whether the next frame can be read without waiting.
func (r *reader) hasFrame() bool {
	b, _ := r.from.Peek(r.from.Buffered())
	return len(b) >= headSize && uint64(len(b)) >= uint64(binary.BigEndian.Uint32(b))
}

// readFrame makes the next frame or protocol header the current one.
func (c *Conn) readFrame() error {
	r := &c.in
	b, err := r.from.Peek(headSize)
	if err != nil {
		return err
	}
	switch size := binary.BigEndian.Uint32(b); {
	case !r.framed && isProtocolHeader(b):
		r.head, r.framed = b, b[4] == 0
	case r.offset == 0:
		return fmt.Errorf("got %q, want an AMQP protocol header: check the port, and whether it needs amqps", b)
	case size < headSize || uint64(size) > uint64(r.maxFrame):
		return fmt.Errorf("malformed frame at byte %d: size %d, want %d to %d", r.offset, size, headSize, r.maxFrame)
	default:
		if b, err = r.from.Peek(int(size)); err != nil {
			return err
		}
		f := &r.frame
		f.parse(b)
		r.space = r.space[:0]
		var space [Overhead]byte
		prefix := c.incoming(f, space[:0])
		if f.err != nil {
			return fmt.Errorf("malformed frame at byte %d: %w", r.offset, f.err)
		}
		r.space = f.appendHead(r.space, prefix)
		r.head, r.payload = r.space, f.payload
	}
	r.offset += int64(len(b))
	_, err = r.from.Discard(len(b)) // b stays valid until the next frame is read
	return err
}

// incoming adapts a frame for go-amqp, and appends what goes before its payload to prefix.
func (c *Conn) incoming(f *frame, prefix []byte) []byte {
	switch f.code {
	case performTransfer:
		c.moved.Add(uint64(len(f.payload)))
		dropState(f)
		return c.envelop(f, prefix)
	case performDisposition:
		c.plainOutcome(f)
		c.in.splitAtLastID(f)
	case performBegin, performAttach, performFlow, performDetach, performEnd:
		c.follow(f)
	case performClose:
		c.peerClosed.Store(true)
		c.markOver()
	case performOpen, performSASLOutcome:
		c.watch(f)
	}
	return prefix
}

// follow notes what the peer says about a session or link.
func (c *Conn) follow(f *frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch f.code {
	case performBegin:
		c.begun(f)
	case performAttach:
		c.attached(f)
		c.fromCoordinator(f)
	case performFlow:
		c.incomingFlow(f)
	case performDetach:
		c.detached(f)
	case performEnd:
		c.ended(f.channel)
	}
}

// watch notes what the peer says in the handshake.
func (c *Conn) watch(f *frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.code == performSASLOutcome {
		const auth = 1 // [amqp 5.3.3.6]
		c.peer.Unauthorized = f.number(outcomeCode, 0) == auth
		return
	}
	c.peer.Sessions = int(uint16(f.number(openChannelMax, math.MaxUint16))) + 1
	if c.peer.MaxFrame = cmp.Or(f.number(openMaxFrame, 0), math.MaxUint32); c.peer.MaxFrame < MinFrame { // Broker-J sends 0 before it refuses a connection
		f.err = fmt.Errorf("max-frame-size %d, want at least %d", c.peer.MaxFrame, MinFrame)
	}
	if limit := uint32(max(c.in.maxFrame, maxSentFrame)); c.peer.MaxFrame > limit {
		f.setNumber(openMaxFrame, limit)
	}
	if f.has(openOffered) {
		r := wire.NewReader(f.fields[openOffered])
		c.peer.Capabilities = r.Symbols()
		f.check(&r)
	}
}
