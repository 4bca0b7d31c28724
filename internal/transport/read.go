package transport

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// A Delivery says how much of a message an envelope holds. Any other than Whole travels as an
// amqp-value beside the data sections, where no sender can put anything.
type Delivery uint8

const (
	Whole    Delivery = iota
	TooLarge          // only the start of the message
	Aborted           // nothing of use: the peer took it back, and it is settled
)

// Open returns the encoded message in an envelope that go-amqp received over a [Conn].
func Open(envelope *amqp.Message) ([]byte, Delivery) {
	if len(envelope.Data) != 1 {
		envelope.Data = [][]byte{bytes.Join(envelope.Data, nil)}
	}
	d, _ := envelope.Value.(uint8)
	return envelope.Data[0], Delivery(d)
}

// maxIncomplete is the number of deliveries that a peer may interleave.
const maxIncomplete = 1 << 16

// A reader is the state of the incoming direction.
type reader struct {
	from                 *bufio.Reader
	maxFrame, maxMessage int
	offset               int64             // in the stream
	framed               bool              // the last protocol header has been read
	sizes                map[linkKey]int64 // of incomplete deliveries
	frame                frame
	head, payload        []byte // of the current frame, not yet read
	space                []byte // of head
	err                  error
}

// Read reads frames, with the payload of each transfer in a data section. Only one goroutine may read.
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
		var space [Overhead]byte
		prefix := c.incoming(f, space[:0])
		if f.err != nil {
			return fmt.Errorf("malformed frame at byte %d: %w", r.offset, f.err)
		}
		r.space = f.appendHead(r.space[:0], prefix)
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
		return c.in.envelop(f, prefix)
	case performDetach:
		delete(c.in.sizes, f.link(detachHandle))
		f.setFlag(detachClosed, true) // after any other, the link hangs in go-amqp
	case performEnd:
		deleteChannel(c.in.sizes, f.channel)
	case performClose:
		c.markOver()
	case performOpen, performSASLOutcome:
		c.watch(f)
	}
	return prefix
}

// envelop appends the start of the data section for a transfer to prefix.
func (r *reader) envelop(f *frame, prefix []byte) []byte {
	link := f.link(transferHandle)
	before, most := r.sizes[link], int64(r.maxMessage)
	size := before + int64(len(f.payload))
	delivery := Whole
	switch {
	case f.flag(transferAborted): // go-amqp would not count it, and so lose a credit
		delivery, f.payload = Aborted, nil
		f.count = transferSettled
		f.setFlag(transferSettled, true)
	case size > most:
		delivery, f.payload = TooLarge, f.payload[:max(most-before, 0)]
	}
	if f.flag(transferMore) {
		if r.sizes[link] = size; len(r.sizes) > maxIncomplete {
			f.err = fmt.Errorf("more than %d incomplete deliveries", maxIncomplete)
		}
	} else if delete(r.sizes, link); delivery != Whole {
		prefix = wire.AppendUbyte(wire.AppendDescriptor(prefix, sectionValue), uint8(delivery))
	}
	if len(f.payload) == 0 { // so that empty frames cannot pile up
		return prefix
	}
	return wire.AppendSize(wire.AppendDescriptor(prefix, sectionData), wire.Binary, len(f.payload))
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
	if f.has(openOffered) {
		r := wire.NewReader(f.fields[openOffered])
		c.peer.Capabilities = r.Symbols()
		f.check(&r)
	}
}
