package transport

import (
	"maps"
	"math"
	"time"
)

// A session is a session that go-amqp has begun. Conn.mu guards it.
type session struct {
	links []*Link // those that go-amqp has not detached
	next  []byte  // a begin on the same channel, which waits for the end of this session

	window    allowance // of transfer frames
	held      []heldFrame
	heldSince time.Time // when the first of them began to wait for more window

	transacting
	standsIn bool // standInID means lastID
}

func newSession() *session { return &session{window: allowance{left: math.MaxUint32}} }

// begin starts to follow a session, and reports whether its begin may go out now. When the peer ends a
// session, go-amqp may reuse the channel before it has answered. c.mu is held.
func (c *Conn) begin(f *frame) bool {
	if s := c.sessions[f.channel]; s != nil {
		s.next = f.appendHead(nil, nil)
		return false
	}
	c.sessions[f.channel] = newSession()
	return true
}

// begun notes the peer's channel and window for a session. c.mu is held.
func (c *Conn) begun(f *frame) {
	if s := c.sessions[uint16(f.number(beginRemoteChannel, 0))]; s != nil {
		c.in.sessions[f.channel] = s
		s.window.grant(0, f.number(beginWindow, 0))
		f.setNumber(beginWindow, openWindow)
	}
}

// end sends the end of a session, and a begin that has waited for it. c.mu is held.
func (c *Conn) end(f *frame) {
	c.out = f.appendHead(c.out, nil)
	s := c.sessions[f.channel]
	if s == nil {
		return
	}
	s.seal()
	deleteChannel(c.links, f.channel)
	if delete(c.sessions, f.channel); s.next != nil {
		c.out, c.sessions[f.channel] = append(c.out, s.next...), newSession()
	}
}

// ended forgets what belongs to a session that the peer has ended. c.mu is held.
func (c *Conn) ended(channel uint16) {
	if s := c.in.sessions[channel]; s != nil {
		s.seal()
	}
	for key, l := range c.in.links {
		if key.channel == channel {
			l.letGo.Store(true)
		}
	}
	delete(c.in.sessions, channel)
	deleteChannel(c.in.links, channel)
	for key := range c.in.incomplete {
		if key.channel == channel {
			c.in.forget(key)
		}
	}
	maps.DeleteFunc(c.parcels, func(_ uint64, p parcel) bool { return p.channel == channel })
}

func (s *session) seal() {
	for _, l := range s.links {
		l.seal()
	}
}
