package transport

import "maps"

// A session is a session that go-amqp has begun. Conn.mu guards it.
type session struct {
	channel uint16
	links   []*Link // those that go-amqp has not detached
	next    []byte  // a begin that reuses this channel, held until this session ends
	sealed  bool    // no more flows go out

	window       allowance // of transfer frames to the peer
	nextDelivery uint32    // the delivery-id of the next message to the peer
	nextIncoming uint32    // the transfer-id of the peer's next frame
	sinceFlow    uint32    // transfers received since our last flow
	ownWindow    uint32    // as in go-amqp's begin

	coordinating
}

// HasSession reports whether the peer has begun a session that it has not ended. go-amqp tells that a session has
// ended only to a call that uses it.
func (c *Conn) HasSession() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.in.sessions) > 0
}

// HasSession reports whether the link's session is open, even if the link has ended.
func (l *Link) HasSession() bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return !l.session.sealed
}

// begin starts tracking a session, and reports whether its begin frame may be sent yet. The frame must wait if go-amqp
// reuses a channel before it has answered the peer's end frame there. c.mu is held.
func (c *Conn) begin(f *frame) bool {
	if s := c.sessions[f.channel]; s != nil {
		s.next = f.appendHead(nil)
		return false
	}
	c.sessions[f.channel] = &session{channel: f.channel, ownWindow: f.number(beginWindow, 0)}
	return true
}

// begun records the peer's channel and window for a session. c.mu is held.
func (c *Conn) begun(f *frame) {
	if s := c.sessions[uint16(f.number(beginRemoteChannel, 0))]; s != nil {
		c.in.sessions[f.channel], s.nextIncoming = s, f.number(beginNextOutgoing, 0)
		s.window.grant(0, f.number(beginWindow, 0))
	}
}

// end queues a session's end frame, then any begin waiting for the channel. c.mu is held.
func (c *Conn) end(f *frame) {
	c.out = f.appendHead(c.out)
	s := c.sessions[f.channel]
	if s == nil {
		return
	}
	s.seal()
	maps.DeleteFunc(c.links, func(key linkKey, _ *Link) bool { return key.channel == f.channel })
	delete(c.sessions, f.channel)
	if s.next != nil {
		c.out, c.sessions[f.channel] = append(c.out, s.next...), &session{channel: f.channel, ownWindow: s.ownWindow}
	}
}

// ended cleans up after the peer ends a session. c.mu is held.
func (c *Conn) ended(channel uint16, s *session) {
	s.seal()
	for key, l := range c.in.links {
		if key.channel == channel {
			l.letGo.Store(true)
			l.dropPartial()
			delete(c.in.links, key)
		}
	}
	delete(c.in.sessions, channel)
}

func (s *session) seal() {
	s.sealed = true
	for _, l := range s.links {
		l.seal()
	}
}

// sealAll seals every session when the connection ends. c.mu is held.
func (c *Conn) sealAll() {
	for _, s := range c.sessions {
		s.seal()
	}
}
