package transport

import (
	"bytes"
	"context"

	"github.com/Azure/go-amqp"
)

// An Extent says how much of a message has arrived.
type Extent uint8

const (
	Whole    Extent = iota
	TooLarge        // only its start
	Aborted         // nothing, as the peer took it back
)

// A Delivery is a received message.
type Delivery struct {
	Encoded []byte
	Extent  Extent

	// Conn.mu guards these.
	settled bool   // already has an outcome, or needs none
	id      uint32 // the delivery-id
	end     uint64 // the outgoing stream offset where its outcome ends
}

// receiving is the state of a receiver. Conn.mu guards it, except for recalls, taken and next.
type receiving struct {
	crediting
	settling
	recalls recalls

	refused bool // a transfer was malformed or far exceeded the credit, so later transfers are dropped
	partial *assembly
	arrival arrivalClock
	inbox   []Delivery

	taken []Delivery // an earlier inbox, which belongs to the caller of Poll
	next  int        // in taken

	watcher func(*amqp.Message, amqp.DeliveryState)
	watched map[uint32]*amqp.Message // messages without an outcome, by delivery-id; used only with a watcher
	notices []func()                 // pending watcher calls
}

// Poll returns the next message, if one has arrived. It also runs pending [Link.Watch] callbacks. Only one goroutine at
// a time may call Poll or Receive.
func (l *Link) Poll() (d Delivery, ok bool) {
	if l.next == len(l.taken) {
		l.conn.mu.Lock()
		notices := l.notices
		l.taken, l.next, l.inbox, l.notices = l.inbox, 0, l.taken[:0], nil
		l.conn.mu.Unlock()
		for _, notice := range notices {
			notice()
		}
	}
	ok = l.next < len(l.taken)
	if ok {
		d, l.taken[l.next] = l.taken[l.next], Delivery{}
		l.next++
	}
	return d, ok
}

// Receive is like Poll, but waits for a message. After the link ends, Receive returns the buffered messages before
// failing.
func (l *Link) Receive(ctx context.Context) (Delivery, error) {
	for {
		if d, ok := l.Poll(); ok {
			return d, nil
		}
		l.conn.mu.Lock()
		err := l.await(ctx, func() bool { return len(l.inbox) > 0 || len(l.notices) > 0 })
		l.conn.mu.Unlock()
		if err != nil {
			return Delivery{}, err
		}
	}
}

// Watch registers f to run when the peer changes the state of a message that has no outcome, like go-amqp's
// OnDeliveryStateChanged. Call Watch before issuing any credit.
func (l *Link) Watch(f func(*amqp.Message, amqp.DeliveryState)) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.watcher, l.watched = f, map[uint32]*amqp.Message{}
}

// PreSettles reports whether the peer has sent a pre-settled message, which it will never redeliver. The flag is set
// before Poll returns that message.
func (l *Link) PreSettles() bool { return l.preSettles.Load() }

// readTransfer handles an incoming transfer, and reports whether to pass it to go-amqp. Only invalid transfers are
// passed, so that go-amqp ends the link or session with the right error. c.mu is held.
func (c *Conn) readTransfer(f *frame, s *session) (pass bool) {
	c.moved.Add(uint64(len(f.payload)))
	s.nextIncoming++
	s.sinceFlow++
	if s.sinceFlow >= s.ownWindow/2 {
		c.answerFlow(s, nil)
	}
	switch l := c.in.links[f.link(transferHandle)]; {
	case l == nil || !l.receives || !f.has(transferHandle):
	case l.refused:
		return false
	case l.partial == nil && !(f.has(transferID) && f.has(transferTag) && f.has(transferFormat)):
		l.refused = true
	case l.partial != nil && !l.partial.isContinuedBy(f):
		l.refused, f.count = true, transferID // go-amqp sees a first frame without a delivery-id
	default:
		l.take(f)
		l.arrival.set(l.partial != nil)
		if !l.excess.isTooMuch() {
			return false
		}
		l.refuseExcess()
		f.count = transferID // so go-amqp detaches
	}
	f.count, f.performative, f.payload = min(f.count, transferSettled), nil, nil
	return true
}

// take adds a frame to the message that is arriving. Conn.mu is held.
func (l *Link) take(f *frame) {
	in, a := &l.conn.in, l.partial
	d := Delivery{id: f.number(transferID, 0), settled: f.flag(transferSettled)}
	more, aborted := f.flag(transferMore), f.flag(transferAborted)
	tag, format := f.binary(transferTag), f.number(transferFormat, 0)
	if f.err != nil {
		return
	}
	if a == nil {
		l.recalls.noteTransfer(d.id)
	}
	if a == nil && l.watcher != nil {
		l.watched[d.id] = &amqp.Message{DeliveryTag: bytes.Clone(tag), Format: format}
	}
	if a == nil && !more && !aborted && len(f.payload) <= in.maxMessage {
		d.Encoded = bytes.Clone(f.payload)
		l.arrive(d)
		return
	}
	if a == nil {
		a = &assembly{Delivery: d, tag: bytes.Clone(tag), format: format}
		l.partial = a
	}
	if a.Extent == TooLarge { // it is in the inbox already
		if aborted || !more {
			l.dropPartial()
			l.wake()
		}
		return
	}
	a.settled = a.settled || d.settled
	a.add(f.payload, in.maxMessage, &in.spare)
	switch {
	case aborted:
		a.Extent, a.settled = Aborted, true
	case more && a.Extent == Whole:
		return
	default:
		l.conn.mu.Unlock() // the join may be slow, and only the reader changes the assembly
		a.Encoded = a.join()
		l.conn.mu.Lock()
	}
	l.dropPartial()
	l.arrive(a.Delivery)
	if more && !aborted { // the rest is skipped, and may never end
		a.Encoded, a.pieces = nil, nil
		l.partial = a
	}
}

// isArriving reports whether d is an oversized message whose frames are still arriving. Conn.mu is held.
func (l *Link) isArriving(d *Delivery) bool {
	return l.partial != nil && l.partial.id == d.id && d.Extent == TooLarge
}

// arrive adds a complete, oversized or aborted delivery to the inbox. Conn.mu is held.
func (l *Link) arrive(d Delivery) {
	l.useCredit()
	l.excess.add(len(d.Encoded))
	if d.settled && d.Extent != Aborted {
		l.preSettles.Store(true)
	}
	if d.settled {
		delete(l.watched, d.id)
	} else if m := l.watched[d.id]; m != nil {
		m.Data = [][]byte{d.Encoded}
	}
	if l.err == nil {
		l.inbox = append(l.inbox, d)
		l.wake()
	}
}

// dropPartial discards the link's incomplete message, if any. Only the reader calls it.
func (l *Link) dropPartial() {
	if l.partial != nil {
		l.conn.in.spare.put(l.partial.pieces)
		l.partial = nil
	}
}

const (
	pieceSize = 32 << 10
	maxSpare  = 64 // pieces that a connection keeps for later messages
)

// An assembly collects a multi-frame message. The size is unknown until the last frame, so the bytes are kept in pieces
// and joined once.
type assembly struct {
	Delivery          // without its bytes
	pieces   [][]byte // all but the last are full
	size     int
	tag      []byte
	format   uint32
}

// isContinuedBy reports whether f continues this message: its id, tag and format must each match or be absent
// [amqp 2.7.5].
func (a *assembly) isContinuedBy(f *frame) bool {
	return f.number(transferID, a.id) == a.id && f.number(transferFormat, a.format) == a.format &&
		(!f.has(transferTag) || bytes.Equal(f.binary(transferTag), a.tag))
}

// add appends as much of a payload as the limit allows.
func (a *assembly) add(payload []byte, limit int, spare *piecePool) {
	if room := limit - a.size; len(payload) > room {
		payload, a.Extent = payload[:room], TooLarge
	}
	for len(payload) > 0 {
		last := len(a.pieces) - 1
		if last < 0 || len(a.pieces[last]) == cap(a.pieces[last]) {
			a.pieces, last = append(a.pieces, spare.get(max(a.size, len(payload)))), last+1
		}
		piece := a.pieces[last]
		n := min(len(payload), cap(piece)-len(piece))
		a.pieces[last], a.size, payload = append(piece, payload[:n]...), a.size+n, payload[n:]
	}
}

// join returns a copy of the message.
func (a *assembly) join() []byte { return bytes.Join(a.pieces, nil) }

// A piecePool recycles the pieces of earlier messages. Unlike a sync.Pool it is bounded, which matters in an idle
// program, where the garbage collector rarely runs.
type piecePool [][]byte

// get returns an empty piece. A new piece has at most limit bytes, so that a peer cannot exhaust memory by starting
// many tiny deliveries.
func (p *piecePool) get(limit int) []byte {
	last := len(*p) - 1
	if last < 0 {
		return make([]byte, 0, min(limit, pieceSize))
	}
	piece := (*p)[last]
	(*p)[last], *p = nil, (*p)[:last]
	return piece
}

func (p *piecePool) put(pieces [][]byte) {
	for _, piece := range pieces {
		if cap(piece) == pieceSize && len(*p) < maxSpare {
			*p = append(*p, piece[:0])
		}
	}
}
