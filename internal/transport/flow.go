package transport

import (
	"context"
	"math"
	"time"
)

// openWindow is the incoming-window of every peer as go-amqp sees it.
const openWindow = math.MaxInt32

// An allowance is a sender's link credit [amqp 2.6.7] or session window [amqp 2.5.6].
type allowance struct {
	used uint32 // the delivery-count or next-outgoing-id, which go-amqp starts at 0
	left int64  // negative if the peer took back what was already used
}

// grant notes that the peer allows so many more, after the number that it has seen.
func (a *allowance) grant(seen, more uint32) { a.left = int64(more) - int64(int32(a.used-seen)) }

func (a *allowance) use() { a.used, a.left = a.used+1, a.left-1 }

// A heldFrame is a transfer that waits for the session window.
type heldFrame struct {
	link    *Link
	encoded []byte
}

// A jam is a time in which the messages of a sender queue up, because the peer gives too little room.
type jam struct {
	began   time.Time // zero while there is none
	eased   time.Time // when a wait for room last ended
	waiting time.Time // since when the message that waits for room now has been in the jam, or zero
}

// AwaitRoom waits until the peer allows the start of another message, or the link is sealed. Its only
// error is that of ctx. Callers must take turns, each until [Link.AwaitDelivery] has returned. The
// Conn then holds back at most one message of the link. since is when the caller began to wait for its turn.
func (l *Link) AwaitRoom(ctx context.Context, since time.Time) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	j := &l.jam
	if l.hasRoom() {
		if !since.Before(j.eased) { // the callers that were held up are through
			j.began = time.Time{}
		}
		return nil
	}
	if j.began.IsZero() {
		j.began = time.Now()
	}
	if j.waiting = since; since.Before(j.began) { // until then it waited for something else
		j.waiting = j.began
	}
	defer func() { j.waiting, j.eased = time.Time{}, time.Now() }()
	return l.await(ctx, l.hasRoom)
}

func (l *Link) hasRoom() bool { return l.credit.left > 0 && l.session.window.left > 0 }

// Blocked returns the longest time for which a message has been waiting for the peer to allow its start,
// or its next frame. It is 0 if none waits.
func (c *Conn) Blocked() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.links {
		if !l.sealed && !l.jam.waiting.IsZero() && !l.hasRoom() {
			longest = max(longest, time.Since(l.jam.waiting))
		}
		if s := l.session; len(s.held) > 0 {
			longest = max(longest, time.Since(s.heldSince))
		}
	}
	return longest
}

// HoldsBack reports whether transfers wait for the window of the link's session.
func (l *Link) HoldsBack() bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return len(l.session.held) > 0
}

// admit counts a transfer, and reports whether it goes out now. Conn.mu is held.
func (l *Link) admit(f *frame, first bool) bool {
	s := l.session
	if l.sealed {
		return false
	}
	if first {
		l.deliveries.Add(1)
		l.credit.use()
	}
	if l.midway = f.flag(transferMore); !l.midway {
		l.wake()
	}
	if s.window.used >= l.conn.WornAfter {
		l.worn.Store(true)
	}
	if s.window.left <= 0 {
		if len(s.held) == 0 {
			s.heldSince = time.Now()
		}
		s.held = append(s.held, heldFrame{l, append(f.appendHead(nil, nil), f.payload...)})
		return false
	}
	s.window.use()
	return true
}

// incomingFlow follows and adapts a flow of the peer. c.mu is held.
func (c *Conn) incomingFlow(f *frame) {
	s := c.in.sessions[f.channel]
	if s == nil {
		return
	}
	s.window.grant(f.number(flowNextIncoming, 0), f.number(flowWindow, 0))
	f.setNumber(flowWindow, openWindow)
	if f.has(flowHandle) {
		key := f.link(flowHandle)
		switch l := c.in.links[key]; {
		case l == nil: // its session is ending
			f.setNumber(flowCredit, 0)
		case l.receives:
			l.followCount(f, c.in.incomplete[key] != nil)
		case f.has(flowCredit):
			l.credit.grant(f.number(flowCount, 0), f.number(flowCredit, 0))
		default:
			l.stateCredit(f)
		}
	}
	if f.err == nil {
		c.resume(s)
	}
}

// resume sends the held frames that fit the window, and wakes the senders. c.mu is held.
func (c *Conn) resume(s *session) {
	for len(s.held) > 0 && s.window.left > 0 && !c.saidBye {
		c.out = append(c.out, s.held[0].encoded...)
		s.held[0], s.held, s.heldSince = heldFrame{}, s.held[1:], time.Now()
		s.window.use()
		c.filled.Signal()
	}
	for _, l := range s.links {
		l.wake()
	}
}

// stateCredit writes a sender's delivery-count and credit into a flow.
func (l *Link) stateCredit(f *frame) {
	f.setNumber(flowCount, l.credit.used)
	f.setNumber(flowCredit, uint32(min(max(l.credit.left, 0), math.MaxUint32)))
}

// followCount notes the credit of a receiver that the peer has used up without messages. Unless that
// answers go-amqp's own drain or a last [Link.Drain], it has go-amqp issue the credit again.
func (l *Link) followCount(f *frame, withinDelivery bool) {
	count := l.received.Load() + l.skipped
	if withinDelivery { // which the peer may have counted already
		count++
	}
	if ahead := f.number(flowCount, count) - count; int32(ahead) > 0 {
		if l.skipped += ahead; !l.answerDrain() && !l.draining {
			f.setFlag(flowEcho, true)
		}
	}
	if !l.draining && f.flag(flowDrain) { // go-amqp would forget the credit that it has issued since
		f.setFlag(flowDrain, false)
	}
}

// outgoingFlow corrects the counts in a flow of go-amqp. c.mu is held.
func (c *Conn) outgoingFlow(f *frame) {
	if s := c.sessions[f.channel]; s != nil {
		f.setNumber(flowNextOutgoing, s.window.used)
		for _, l := range s.links {
			l.granted.noteWindows(f)
		}
	}
	switch l := c.links[f.link(flowHandle)]; {
	case l == nil || !f.has(flowHandle):
	case l.receives:
		l.draining = f.flag(flowDrain)
		f.setNumber(flowCount, f.number(flowCount, 0)+l.skipped)
		l.noteCredit(f)
	default:
		l.stateCredit(f)
	}
}
