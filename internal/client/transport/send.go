package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// sending is a sender's state. Conn.mu guards it.
type sending struct {
	allowed      allowance            // link credit
	waiting      []*Transfer          // messages with frames to send; only the first may have begun
	flights      map[uint32]*Transfer // messages that have begun and await an outcome, by delivery-id
	answers      uint32               // how many dispositions have completed a transfer
	answered     uint32               // the highest Transfer.frames of the messages that have an outcome
	lateAccepts  uint32               // how many overdue messages the peer has accepted
	draining     bool                 // the peer waits for the answer to a drain
	starved      bool                 // the link is in Conn.starved
	blockedSince time.Time            // when the peer's flow control began blocking the waiting messages, or zero
	awaiting     time.Time            // when AwaitRoom began waiting, or zero
	surviving
}

// A Transfer is an outgoing message.
type Transfer struct {
	Size int // of the message, in bytes

	// These are final when Done returns true.
	State amqp.DeliveryState // the peer's outcome, or nil
	Err   error              // why the link ended before an outcome arrived
	Begun bool               // a part of the message may reach the peer

	// Turn is the order in which the outcome arrived on the link, starting at 1. Transfers answered by the same
	// disposition share a Turn. It is final when Done returns true.
	Turn uint32

	left, done  atomic.Bool
	link        *Link
	wake        chan<- struct{}
	rest        []byte    // of the message
	frames      uint32    // the session's frame count after this message's latest frame
	overdue     bool      // its sender stopped waiting, but could not withdraw it
	lateAccepts uint32    // the link's count at Send, or at the last call of CatchingUp
	since       time.Time // when the message began waiting to send its next frame, or zero
}

// Left reports whether the whole message is queued for the socket, so the caller may reuse its bytes.
func (t *Transfer) Left() bool { return t.left.Load() }

// Done reports whether the message has an outcome or its link has ended. The caller may then reuse its bytes.
func (t *Transfer) Done() bool { return t.done.Load() }

// Overtaken reports whether the peer has answered a later message on the link, but not t, which must have begun.
func (t *Transfer) Overtaken() bool {
	t.link.conn.mu.Lock()
	defer t.link.conn.mu.Unlock()
	return !t.Done() && t.link.answered > t.frames
}

// CatchingUp reports whether the peer has accepted an overdue message on the link since Send. Each call restarts that
// period. A message is overdue if Withdraw was called after it had begun.
func (t *Transfer) CatchingUp() bool {
	t.link.conn.mu.Lock()
	defer t.link.conn.mu.Unlock()
	before := t.lateAccepts
	t.lateAccepts = t.link.lateAccepts
	return t.lateAccepts != before
}

func (t *Transfer) signal() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

func (t *Transfer) finish(state amqp.DeliveryState, err error) {
	if !t.Done() {
		t.State, t.Err = state, err
		t.done.Store(true)
		t.signal()
	}
}

// Send queues a message on the link, and never blocks. The link uses the message's bytes until Left or Done returns
// true, or the message is withdrawn. If Left or Done becomes true after Send returns, the link does a non-blocking send
// on wake.
func (l *Link) Send(message []byte, wake chan<- struct{}) *Transfer {
	t := &Transfer{Size: len(message), link: l, rest: message}
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	if l.err != nil {
		t.finish(nil, l.err)
		return t
	}
	l.waiting = append(l.waiting, t)
	l.pump()
	if !t.Left() {
		t.since = time.Now()
	}
	t.wake, t.lateAccepts = wake, l.lateAccepts
	return t
}

// Withdraw cancels a message unless sending has begun. blocked reports whether the peer's flow control held it up.
func (t *Transfer) Withdraw() (withdrawn, blocked bool) {
	l := t.link
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	if t.Begun {
		t.overdue = true
		return false, false
	}
	l.waiting = slices.DeleteFunc(l.waiting, func(other *Transfer) bool { return other == t })
	if len(l.waiting) == 0 {
		l.blockedSince = time.Time{}
	}
	blocked = !l.sealed && !l.hasRoom()
	l.answerDrain()
	return true, blocked
}

// pump queues as many frames as the peer and c.out have room for, then answers any drain. Conn.mu is held.
func (l *Link) pump() {
	defer l.answerDrain()
	c := l.conn
	for len(l.waiting) > 0 && !l.sealed {
		t := l.waiting[0]
		switch {
		case !l.admits(t):
			if l.blockedSince.IsZero() {
				l.blockedSince = time.Now()
			}
			return
		case len(c.out) >= gatherLimit:
			l.blockedSince = time.Time{}
			if !l.starved {
				l.starved, c.starved = true, append(c.starved, l)
			}
			return
		}
		l.writeTransfer(t)
		if len(t.rest) > 0 {
			t.since = time.Now()
			continue
		}
		l.waiting[0] = nil
		if len(l.waiting) == 1 {
			l.waiting = l.waiting[:0] // keeps the array
		} else {
			l.waiting = l.waiting[1:]
		}
		t.rest = nil
		t.left.Store(true)
		t.signal()
	}
	l.blockedSince = time.Time{}
}

// feedStarved lets starved links take turns filling c.out. c.mu is held.
func (c *Conn) feedStarved() {
	for len(c.starved) > 0 && len(c.out) < gatherLimit {
		l := c.starved[0]
		c.starved, l.starved = slices.Delete(c.starved, 0, 1), false
		l.pump()
	}
}

// writeTransfer queues the next frame of a message. Conn.mu is held.
func (l *Link) writeTransfer(t *Transfer) {
	c, s := l.conn, l.session
	b := wire.AppendUint(beginFrame(c.out, s.channel, performTransfer), l.handle)
	if t.Begun {
		b = wire.AppendNull(wire.AppendNull(wire.AppendNull(b)))
	} else {
		var tag [8]byte
		binary.BigEndian.PutUint64(tag[:], uint64(s.nextDelivery))
		b = wire.AppendUint(wire.AppendBinary(wire.AppendUint(b, s.nextDelivery), tag[:]), 0)
		if l.flights == nil {
			l.flights = map[uint32]*Transfer{}
		}
		l.flights[s.nextDelivery], t.Begun = t, true
		s.nextDelivery++
		l.allowed.use()
	}
	b = wire.AppendNull(b)
	more, fields := len(b), transferMore+1
	b = wire.AppendBoolean(b, true)
	if l.enlisted != nil { // [amqp 4.4.1]
		b, fields = appendComposite(wire.AppendNull(b), stateTransactional, l.enlisted), transferState+1
	}
	fromMore := len(b) - more // endFrame may move the fields
	b = endFrame(b, len(c.out), fields)
	n := min(len(t.rest), c.sentFrame-(len(b)-len(c.out)))
	if n == len(t.rest) {
		wire.AppendBoolean(b[:len(b)-fromMore], false) // in place
	}
	c.queue(b, t.rest[:n])
	t.rest = t.rest[n:]
	s.window.use()
	if s.window.used >= c.WornAfter {
		l.worn.Store(true)
	}
	t.frames = s.window.used
	c.moved.Add(uint64(n))
}

// readOutcome completes the transfers that an incoming disposition covers. Conn.mu is held.
func (l *Link) readOutcome(f *frame, ids idRange, settled bool) {
	var state amqp.DeliveryState
	var outcome []byte
	found := false
	takeRange(l.flights, ids, func(t *Transfer) {
		if !found {
			found, outcome = true, l.plainOutcome(f)
			state = decodeState(outcome)
			l.answers++
		}
		t.Turn = l.answers
		l.answered = max(l.answered, t.frames)
		t.rest = bytes.Clone(t.rest) // the peer can answer mid-message, and the caller may then reuse its buffer
		_, accepted := state.(*amqp.StateAccepted)
		if accepted && !t.Left() {
			t.finish(nil, nil) // the peer cannot have stored an incomplete message
			return
		}
		if accepted && t.overdue {
			l.lateAccepts++
		}
		t.finish(state, nil)
	})
	if found && !settled && !l.sealed {
		l.writeDisposition(ids.first, ids.last, true, outcome)
	}
}

// failTransfers ends the transfers of a finished link. Conn.mu is held.
func (l *Link) failTransfers() {
	for _, t := range l.flights {
		t.finish(nil, l.err)
	}
	for _, t := range l.waiting {
		t.finish(nil, l.err)
	}
	l.flights, l.waiting = nil, nil
}

// wornAfter is well below the point where delivery-ids wrap. Wrapping has not been tested on any broker.
const wornAfter = 1 << 30

// Worn reports whether a sender's session has sent [Conn.WornAfter] frames. New messages should then use a new session,
// before delivery-ids run out. A worn session still has room for as many frames as it has sent.
func (l *Link) Worn() bool { return l.worn.Load() }

// hasRoom reports whether the peer allows the start of another message. Conn.mu is held.
func (l *Link) hasRoom() bool { return l.allowed.left > 0 && l.session.window.left > 0 }

// admits reports whether the peer allows the next frame of a message.
func (l *Link) admits(t *Transfer) bool { return l.hasRoom() || t.Begun && l.session.window.left > 0 }

// AwaitRoom waits until the peer allows another message to start, or the link is sealed. It fails only if ctx ends.
// Only one goroutine at a time may call it.
func (l *Link) AwaitRoom(ctx context.Context) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.awaiting = time.Now()
	defer func() { l.awaiting = time.Time{} }()
	return l.await(ctx, func() bool { return l.sealed || l.hasRoom() })
}

// Blocked returns the longest time that any message has been waiting for the peer to allow its first or next frame. It
// returns 0 if no message is waiting.
func (c *Conn) Blocked() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.links {
		switch {
		case l.sealed:
		case len(l.waiting) > 0 && !l.blockedSince.IsZero():
			longest = max(longest, min(time.Since(l.blockedSince), time.Since(l.waiting[0].since)))
		case !l.awaiting.IsZero() && !l.hasRoom():
			longest = max(longest, time.Since(l.awaiting))
		}
	}
	return longest
}

// Frames returns how many transfer frames a sender's session has queued, modulo 2³², and whether more frames are
// waiting for room in the write queue.
func (l *Link) Frames() (n uint32, waiting bool) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.session.window.used, l.starved && !l.sealed
}

// surviving tracks whether the peer kept a sender's link open after each message. An outcome is no proof, as the peer
// may still detach because of that message. Both fields count the session's transfer frames. Conn.mu guards them.
type surviving struct {
	doubted  uint32 // the highest count that AwaitSurvival has asked about
	survived uint32 // frames that the peer has processed without detaching
}

// AwaitSurvival waits for proof that the peer kept the link after receiving t, which must be fully queued. It fails if
// the link or ctx ends first. [Link.ProveSurvival] must be running.
func (t *Transfer) AwaitSurvival(ctx context.Context) error {
	l := t.link
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	if t.frames > l.doubted {
		l.doubted = t.frames
		l.wake()
	}
	return l.await(ctx, func() bool { return l.survived >= t.frames })
}

// ProveSurvival answers [Transfer.AwaitSurvival] calls until ctx or the link ends, or roundTrip fails. roundTrip must
// send a request on the link's session and wait for the reply. One round trip covers all messages that were fully
// queued before it began.
func (l *Link) ProveSurvival(ctx context.Context, roundTrip func() error) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	for {
		if err := l.await(ctx, func() bool { return l.doubted > l.survived && !l.sealed }); err != nil {
			return err
		}
		frames := l.session.window.used
		l.conn.mu.Unlock()
		err := roundTrip()
		l.conn.mu.Lock()
		if err != nil {
			return err
		}
		if !l.sealed {
			l.survived = frames
			l.wake()
		}
	}
}
