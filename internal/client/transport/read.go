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
	offset               int64               // in the stream
	framed               bool                // the last protocol header has been read
	links                map[linkKey]*Link   // by the peer's channel and handle
	sessions             map[uint16]*session // by the peer's channel
	acknowledger         acknowledger
	spare                piecePool
	frame                frame
	head                 []byte // the current frame's bytes that go-amqp has yet to read
	space                []byte // head's backing array
	err                  error
}

// Read returns the frames meant for go-amqp, and handles the rest itself. Only one goroutine may read.
func (c *Conn) Read(b []byte) (n int, err error) {
	r := &c.in
	for n < len(b) && r.err == nil {
		switch {
		case len(r.head) > 0:
			k := copy(b[n:], r.head)
			r.head, n = r.head[k:], n+k
		case n > 0 && !r.hasFrame():
			return n, nil
		default:
			r.err = c.readFrame()
			if r.err == nil && n == 0 && len(r.head) == 0 && !r.hasFrame() { // the next step waits for the socket
				c.renewReadDeadline()
			}
		}
	}
	if n == 0 && r.err != nil {
		c.dropBuffers()
		return 0, c.fail(r.err)
	}
	return n, nil
}

// dropBuffers frees incomplete messages, because a Client keeps a lost connection until it has reconnected.
func (c *Conn) dropBuffers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.in.links {
		l.dropPartial()
	}
	c.in.spare = nil
}

// hasFrame reports whether the next frame can be read without waiting.
func (r *reader) hasFrame() bool {
	b, _ := r.from.Peek(r.from.Buffered())
	return len(b) >= headSize && uint64(len(b)) >= uint64(binary.BigEndian.Uint32(b))
}

// lacksBytes reports whether the next frame is incomplete. It returns false for an oversized frame, so that readFrame
// rejects the frame without waiting.
func (r *reader) lacksBytes() bool {
	b, _ := r.from.Peek(r.from.Buffered())
	return len(b) < headSize || !r.hasFrame() && uint64(binary.BigEndian.Uint32(b)) <= uint64(r.maxFrame)
}

// readFrame advances to the next frame or protocol header. After login, if the frame is incomplete, readFrame reads the
// socket once and returns, so that any byte restarts the idle timeout.
func (c *Conn) readFrame() error {
	r := &c.in
	if r.framed && r.lacksBytes() {
		c.acknowledge()
		c.noteIncompleteFrame()
		before := r.from.Buffered()
		_, err := r.from.Peek(before + 1)
		r.acknowledger.lastRead = r.from.Buffered() - before
		return err
	}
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
		b, err = r.from.Peek(int(size))
		if err != nil {
			return err
		}
		f := &r.frame
		f.parse(b)
		r.acknowledger.noteFrame(f)
		pass := f.err == nil && c.incoming(f)
		if f.err != nil {
			return fmt.Errorf("malformed frame at byte %d: %w", r.offset, f.err)
		}
		if pass {
			r.space = f.appendHead(r.space[:0]) // with the fields that incoming has changed
			f.performative = respell(r.space[headSize:], compositeLevels)
			r.space = append(f.appendHead(r.space[:0]), f.payload...)
			if err := screen(r.space[headSize:]); err != nil {
				return fmt.Errorf("malformed frame at byte %d: performative %#x: %w", r.offset, f.code, err)
			}
			r.head = r.space
		}
	}
	r.offset += int64(len(b))
	_, err = r.from.Discard(len(b)) // b stays valid until the next frame is read
	return err
}

// incoming handles and adapts a frame from the peer, and reports whether to pass it to go-amqp.
func (c *Conn) incoming(f *frame) (pass bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch s := c.in.sessions[f.channel]; {
	case c.answers > maxAnswers:
		f.fail("the peer keeps asking for flows, but does not read them")
	case len(f.performative) == 0 && c.in.framed: // a heartbeat; see renewReadDeadline
		return false
	case f.code == performOpen, f.code == performSASLOutcome:
		c.watch(f)
	case f.code == performClose:
		c.peerClosed.Store(true)
		c.sealAll()
		c.markOver()
	case f.code == performBegin:
		c.begun(f)
	case s == nil && f.code == performDisposition && c.in.framed: // Broker-J can send this after ending a session
		return false
	case s == nil: // go-amqp ends the connection, unless the frame is part of the login
	case f.code == performTransfer:
		return c.readTransfer(f, s)
	case f.code == performDisposition:
		c.readDisposition(f, s)
		return false
	case f.code == performFlow:
		return c.readFlow(f, s)
	case f.code == performAttach:
		c.attached(f, s)
		s.fromCoordinator(f)
	case f.code == performDetach:
		c.detached(f)
	case f.code == performEnd:
		c.ended(f.channel, s)
	}
	return true
}

// watch records the peer's handshake. c.mu is held.
func (c *Conn) watch(f *frame) {
	if f.code == performSASLOutcome {
		const auth = 1 // [amqp 5.3.3.6]
		c.peer.Unauthorized = f.number(outcomeCode, 0) == auth
		return
	}
	c.peer.Sessions = int(uint16(f.number(openChannelMax, math.MaxUint16))) + 1
	c.peer.MaxFrame = cmp.Or(f.number(openMaxFrame, 0), math.MaxUint32) // Broker-J sends 0 before it refuses a connection
	if c.peer.MaxFrame < MinFrame {
		f.err = fmt.Errorf("max-frame-size %d, want at least %d", c.peer.MaxFrame, MinFrame)
		return
	}
	c.sentFrame = int(min(c.peer.MaxFrame, uint32(max(c.in.maxFrame, maxSentFrame))))
	if f.has(openOffered) {
		r := wire.NewReader(f.fields[openOffered])
		c.peer.Capabilities = r.Symbols()
		f.check(&r)
	}
}
