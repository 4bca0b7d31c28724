package transport

import (
	"context"
	"errors"
)

const (
	attachSettleMode   = 4 // of the receiver; 0 is first
	dispositionSettled = 3
)

var errOutcomeLost = errors.New("the link ended before an outcome was sent")

// A ledger has the messages of a receiver for which no outcome has gone out. A message's index is its
// place among the deliveries of its link, from 0. Conn.mu guards the ledger.
type ledger struct {
	ids     map[uint32]uint32 // delivery-ids by index
	indexes map[uint32]uint32 // the reverse
	ends    map[uint32]uint64 // where each outcome that has gone out ends, by index; nil without FollowOutcomes
}

func (g *ledger) add(index, id uint32) {
	if g.ids == nil {
		g.ids, g.indexes = map[uint32]uint32{}, map[uint32]uint32{}
	}
	g.ids[index], g.indexes[id] = id, index
}

func (g *ledger) has(index uint32) bool {
	_, ok := g.ids[index]
	return ok
}

// remove removes a range of delivery-ids, which may wrap. Their outcome ends at a byte of the connection.
func (g *ledger) remove(first, last uint32, end uint64) {
	for id := first; id != last+1; id++ {
		if index, ok := g.indexes[id]; ok {
			delete(g.ids, index)
			delete(g.indexes, id)
			if g.ends != nil {
				g.ends[index] = end
			}
		}
	}
}

// span returns the delivery-ids of n messages in a row, and whether they form a range that does not wrap.
func (g *ledger) span(index, n uint32) (first, last uint32, ok bool) {
	first = g.ids[index]
	for i := range n {
		if id, ok := g.ids[index+i]; !ok || id != first+i || id == lastID {
			return 0, 0, false
		}
	}
	return first, first + n - 1, true
}

// noteID notes the delivery-id of a received transfer, before it can get a stand-in. l may be nil.
func (l *Link) noteID(f *frame) {
	if l != nil {
		l.arriving = f.number(transferID, l.arriving)
	}
}

// arrived counts a delivery that is complete or aborted. l may be nil.
func (l *Link) arrived(settled, aborted bool) {
	if l == nil {
		return
	}
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	switch index := l.received.Add(1) - 1 - l.firstCount; {
	case aborted:
	case settled:
		l.preSettles.Store(true)
	default:
		l.unsettled.add(index, l.arriving)
	}
}

// noteOutcome notes a disposition that is the next frame to go out. c.mu is held.
func (c *Conn) noteOutcome(f *frame) {
	s := c.sessions[f.channel]
	if f.findFields(); s == nil || !f.flag(dispositionRole) {
		return
	}
	first := f.number(dispositionFirst, 0)
	for _, l := range s.links {
		var end uint64
		if l.unsettled.ends != nil {
			end = c.gathered + uint64(len(c.out)+len(f.appendHead(nil, nil)))
		}
		l.unsettled.remove(first, f.number(dispositionLast, first), end)
		l.wake()
	}
}

// AwaitOutcome waits until go-amqp has written the outcome of the message with an index, which it may do
// after its call has returned. The outcome then reaches the peer before every frame that is written
// later, on any session. A message that needs no outcome needs no wait.
func (l *Link) AwaitOutcome(ctx context.Context, index uint32) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	err := l.await(ctx, func() bool { return !l.unsettled.has(index) })
	if err == nil && l.unsettled.has(index) {
		return errOutcomeLost
	}
	return err
}

// FollowOutcomes makes the link remember each outcome for [Link.AwaitWritten].
func (l *Link) FollowOutcomes() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.unsettled.ends = map[uint32]uint64{}
}

// AwaitWritten reports whether the outcome of a message has reached the socket, and then forgets it. It is
// for after [Link.AwaitOutcome], and waits only for the socket. A message that needs no outcome counts as
// written.
func (l *Link) AwaitWritten(index uint32) bool {
	c, g := l.conn, &l.unsettled
	c.mu.Lock()
	defer c.mu.Unlock()
	end := g.ends[index]
	delete(g.ends, index)
	for c.written < end && !c.stopped {
		c.wrote.Wait()
	}
	return c.written >= end && !g.has(index)
}

// Accept accepts n messages in a row with one frame, where go-amqp needs a frame and several goroutines
// for each. If Accept returns false it has done nothing, and the caller must use go-amqp. The link's
// credit must be manual, as go-amqp does not learn of this.
func (l *Link) Accept(index, n uint32) bool {
	c := l.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	first, last, ok := l.unsettled.span(index, n)
	if !ok || l.tracked || l.sealed || c.saidBye || l.session.enlisted != nil {
		return false
	}
	f := frame{channel: l.granted.key.channel, code: performDisposition}
	f.setFlag(dispositionRole, true)
	f.setNumber(dispositionFirst, first)
	f.setNumber(dispositionLast, last)
	f.setFlag(dispositionSettled, true)
	f.set(dispositionState, appendComposite(nil, stateAccepted))
	c.noteOutcome(&f)
	c.out = f.appendHead(c.out, nil)
	c.filled.Signal()
	return true
}

// MarkTracked says that go-amqp remembers each message of the link until it has settled that message
// itself. [Link.Accept] then does nothing, as go-amqp would keep them all.
func (l *Link) MarkTracked() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.tracked = true
}
