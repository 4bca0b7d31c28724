package transport

import (
	"math"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// An allowance is a sender's link credit [amqp 2.6.7] or session window [amqp 2.5.6].
type allowance struct {
	used uint32 // the delivery-count or next-outgoing-id, which go-amqp starts at 0
	left int64  // negative if the peer took back what was already used
}

// grant records that the peer's limit is seen + more.
func (a *allowance) grant(seen, more uint32) { a.left = int64(more) - int64(int32(a.used-seen)) }

func (a *allowance) use() { a.used, a.left = a.used+1, a.left-1 }

// readFlow handles an incoming flow, and reports whether to pass it to go-amqp. c.mu is held.
func (c *Conn) readFlow(f *frame, s *session) (pass bool) {
	var l *Link
	if f.has(flowHandle) {
		l = c.in.links[f.link(flowHandle)]
		if l == nil {
			f.setNumber(flowCredit, 0) // go-amqp's sender panics if link-credit is missing
			return true
		}
	}
	if !f.has(flowNextIncoming) && s.window.used == 0 { // SwiftMQ omits it; before the first transfer, it can only be 0
		f.setNumber(flowNextIncoming, 0)
	}
	if !f.has(flowNextIncoming) || !f.has(flowWindow) || !f.has(flowNextOutgoing) {
		return true
	}
	s.window.grant(f.number(flowNextIncoming, 0), f.number(flowWindow, 0))
	s.nextIncoming = f.number(flowNextOutgoing, 0)
	answer := f.flag(flowEcho)
	switch {
	case l == nil:
	case l.receives:
		answer = l.followCount(f) || answer
		pass = f.has(flowProperties)
		if pass {
			f.setFlag(flowDrain, false)
			f.setFlag(flowEcho, false)
		}
	case f.has(flowCredit):
		l.allowed.grant(f.number(flowCount, 0), f.number(flowCredit, 0))
		l.draining = f.flag(flowDrain) && !c.ignoresDrains
	}
	if answer && f.err == nil {
		c.answerFlow(s, l)
	}
	for _, l := range s.links {
		if !l.receives && f.err == nil {
			l.pump()
			l.wake()
		}
	}
	return pass
}

// IgnoreDrains makes senders keep their credit and not answer when the peer requests a drain.
func (c *Conn) IgnoreDrains() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ignoresDrains = true
}

// answerDrain completes a drain that the peer requested: it discards the sender's credit and tells the peer
// [amqp 2.6.7]. It does nothing while a message or a pending AwaitRoom could still use that credit. Conn.mu is held.
func (l *Link) answerDrain() {
	a, waits := &l.allowed, len(l.waiting) > 0
	if !l.draining || waits && l.waiting[0].Begun || a.left > 0 && (waits || !l.awaiting.IsZero()) {
		return
	}
	a.used, a.left = a.used+uint32(max(a.left, 0)), 0
	l.conn.answerFlow(l.session, l)
	l.draining = false
}

// maxAnswers limits the flow replies waiting for the flusher. If the peer keeps asking but never reads, the connection
// ends before the replies exhaust memory.
const maxAnswers = 1 << 16

// answerFlow is like writeFlow, but counts toward maxAnswers. c.mu is held.
func (c *Conn) answerFlow(s *session, l *Link) {
	c.answers++
	c.writeFlow(s, l)
}

// writeFlow queues a flow for session s, including l's state unless l is nil. c.mu is held.
func (c *Conn) writeFlow(s *session, l *Link) {
	if s.sealed || l != nil && l.sealed {
		return
	}
	b, fields := beginFrame(c.out, s.channel, performFlow), flowHandle
	for _, n := range [...]uint32{s.nextIncoming, s.ownWindow, s.window.used, s.ownWindow} {
		b = wire.AppendUint(b, n)
	}
	if l != nil {
		count, credit, drain := l.allowed.used, l.allowed.left, l.draining
		if l.receives {
			count, credit, drain = l.offerCredit()
		}
		for _, n := range [...]uint32{l.handle, count, uint32(min(max(credit, 0), math.MaxUint32))} {
			b = wire.AppendUint(b, n)
		}
		fields = flowCredit + 1
		if drain {
			b, fields = wire.AppendBoolean(wire.AppendNull(b), true), flowDrain+1
		}
	}
	s.sinceFlow = 0
	c.queue(endFrame(b, len(c.out), fields), nil)
}
