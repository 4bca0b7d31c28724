package transport

// A grant holds what go-amqp has last allowed the peer of a receiver, in its flows.
type grant struct {
	nextIncoming, window, outgoingWindow uint32 // of the session

	key   linkKey
	limit uint32 // the delivery-count at which the credit is used up
}

// A drain is the last call of [Link.Drain] that sent a flow.
type drain struct {
	open, answered, last bool
	received             uint32 // when it was sent
}

// Drain asks the peer to send what it has, and to use up the rest of the credit [amqp 2.6.7]. go-amqp's
// DrainCredit cannot ask that, as it first sets the credit to 0.
//
// The caller says how many messages it has taken from the link, and how much credit it has left. If
// go-amqp has yet to pass on some of either, Drain does nothing and returns false. Otherwise the caller
// must issue no credit until the peer has answered, or messages have used up the credit.
//
// The answer restores the credit, unless last is set and no message came before it.
func (l *Link) Drain(taken, credit uint32, last bool) bool {
	c := l.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	received, g := l.received.Load(), &l.granted
	count := received + l.skipped
	if l.sealed || c.saidBye || credit == 0 || received-l.firstCount != taken || g.limit-count != credit {
		return false
	}
	f := frame{channel: g.key.channel, code: performFlow}
	for i, n := range [...]uint32{g.nextIncoming, g.window, l.session.window.used, g.outgoingWindow, g.key.handle, count, credit} {
		f.setNumber(i, n)
	}
	f.setFlag(flowDrain, true)
	c.out, l.drain = f.appendHead(c.out, nil), drain{open: true, last: last, received: received}
	c.filled.Signal()
	return true
}

// Drained reports whether the peer has answered the last Drain, and whether it has sent no message
// since that call. If messages use up the credit, there is no answer.
func (l *Link) Drained() (answered, empty bool) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.drain.answered, l.drain.answered && l.drain.received == l.received.Load()
}

// hasCredit reports whether the peer may send a receiver another message. Conn.mu is held.
func (l *Link) hasCredit() bool { return int32(l.granted.limit-l.received.Load()-l.skipped) > 0 }

// answerDrain notes that the peer has used up credit without messages. It reports whether the link is
// to stay without credit. Conn.mu is held.
func (l *Link) answerDrain() (final bool) {
	d := &l.drain
	if !d.open || l.hasCredit() {
		return false
	}
	d.open, d.answered = false, true
	return d.last && d.received == l.received.Load()
}

// noteWindows notes the session's part of an outgoing flow.
func (g *grant) noteWindows(f *frame) {
	const flowOutgoingWindow = 3
	g.nextIncoming, g.window, g.outgoingWindow = f.number(flowNextIncoming, 0), f.number(flowWindow, 0), f.number(flowOutgoingWindow, 0)
}

// noteCredit notes a receiver's outgoing flow, and keeps it from calling off a drain. Conn.mu is held.
func (l *Link) noteCredit(f *frame) {
	if l.drain.open = l.drain.open && l.hasCredit(); l.drain.open {
		f.setFlag(flowDrain, true)
	}
	l.granted.key, l.granted.limit = f.link(flowHandle), f.number(flowCount, 0)+f.number(flowCredit, 0)
}
