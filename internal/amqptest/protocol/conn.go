// Package protocol is a broker's side of an AMQP 1.0 connection, for test brokers. It turns frames into
// calls of a [Handler], and calls of its own methods into frames. It knows sessions, links, credit and
// deliveries, but nothing of queues. It reads no socket and no clock, and has no lock.
package protocol

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A Handler decides what a broker does. A frame that it does not answer stays unanswered.
type Handler interface {
	// Authenticate reports whether a client may log in. Both strings are empty for SASL ANONYMOUS.
	Authenticate(user, password string) bool

	// Open returns the answer to an open.
	Open(Open) Greeting

	// Begin reports whether a begin gets its answer.
	Begin(channel int) bool

	// Attach is answered with [Link.Accept] or [Link.Refuse].
	Attach(*Link)

	// Flow says that a receiver has a new credit. A drain is answered with [Link.UseUpCredit].
	Flow(l *Link, drain bool)

	// Transfer passes on a whole message of a sender. It is answered with [Link.Settle].
	Transfer(*Link, Transfer)

	// Disposition passes on the state that a receiver gave deliveries, some of which may not be its own.
	Disposition(l *Link, deliveries []uint32, s State)

	// Detach says that an accepted link has ended, alone or with its session or connection.
	Detach(l *Link, closed bool)
}

// An Open holds what a client says in its open.
type Open struct {
	Container, Hostname string
	IdleTimeout         time.Duration // 0 for none
}

// A Greeting holds what a broker says in its open. Zero fields are left out.
type Greeting struct {
	Sessions    int    // channel-max plus one
	MaxFrame    uint32 // max-frame-size
	IdleTimeout time.Duration
	Offers      string            // capabilities, separated by spaces
	Properties  map[string][]byte // with encoded values
	Close       []byte            // an encoded error for a close that follows the open; see Failure
}

// Refusal returns the Greeting of a broker that opens a connection only to close it with an error.
func Refusal(condition string, info map[string][]byte) Greeting {
	return Greeting{Properties: map[string][]byte{"amqp:connection-establishment-failed": wire.AppendBoolean(nil, true)}, Close: Failure(condition, info)}
}

// ContainerInUse returns the Refusal of a container id that another connection has.
func ContainerInUse() Greeting {
	return Refusal("amqp:invalid-field", map[string][]byte{"invalid-field": wire.AppendSymbol(nil, "container-id")})
}

// A Conn is the state of one connection.
type Conn struct {
	// FirstDelivery is the first delivery-id. Set it before the first frame.
	FirstDelivery uint32

	// CountBySession numbers the deliveries of each session in a row [amqp 2.5.6], which other clients
	// insist on. Otherwise the sessions share one count, so that a test can give a Client ids with gaps.
	CountBySession bool

	handler    Handler
	write      func(Frame)
	greeting   Greeting
	maxFrame   uint32 // of the client
	deliveries uint32
	sessions   map[uint16]*session // by channel
	ending     map[uint16]bool     // the channels on which the broker has sent an end, and awaits the answer
}

// A session holds links, and counts their transfers [amqp 2.5.6].
type session struct {
	links        map[uint32]*Link // those that are accepted, by handle
	deliveries   uint32           // how many the broker has sent
	nextIncoming uint32           // transfer-ids, which count frames
	nextOutgoing uint32
}

// NewConn returns a connection that passes each of its frames to write, which may keep it.
func NewConn(h Handler, write func(Frame)) *Conn {
	return &Conn{handler: h, write: write, sessions: map[uint16]*session{}, ending: map[uint16]bool{}}
}

// Receive handles a frame of the client, and may keep it. After an error, close the socket and call
// [Conn.End]. The error is io.EOF unless the client has broken a limit.
func (c *Conn) Receive(f Frame) error {
	switch {
	case f.isHeader():
		c.write(f)
		if f[4] == protocolSASL {
			c.write(newFrame(typeSASL, 0, composite(saslMechanisms, []byte("\xe0\x12\x02\xa3\x05PLAIN\x09ANONYMOUS"))))
		}
		return nil
	case len(f) > int(cmp.Or(c.greeting.MaxFrame, MaxFrame)):
		return fmt.Errorf("a frame of %d bytes is too large", len(f))
	}
	channel := uint16(f.Channel())
	fields, payload := fieldsOf(f.Body())
	switch descriptorOf(f.Body()) {
	case saslInit:
		return c.authenticate(fields)
	case performOpen:
		return c.open(fields)
	case performBegin:
		return c.begin(channel, fields)
	case performAttach:
		if hasCrossedEnd := c.ending[channel] && c.sessions[channel] == nil; !hasCrossedEnd {
			c.handler.Attach(c.newLink(channel, f.Body(), fields))
		}
	case performFlow:
		if l := c.link(channel, at(fields, 4)); l != nil && !l.detached {
			l.receiveFlow(fields)
		}
	case performTransfer:
		c.session(channel).nextIncoming++
		if l := c.link(channel, at(fields, 0)); l != nil {
			l.transfer(fields, payload)
		}
	case performDisposition:
		c.disposition(channel, fields)
	case performDetach:
		if l := c.link(channel, at(fields, 0)); l != nil {
			c.forget(l, isTrue(at(fields, 1)))
			if !l.detached { // otherwise this was the client's answer
				c.send(channel, composite(performDetach, at(fields, 0), at(fields, 1)))
			}
		}
	case performEnd:
		if c.ending[channel] { // this is the client's answer
			delete(c.ending, channel)
			return nil
		}
		c.end(channel)
		c.send(channel, composite(performEnd))
	case performClose:
		c.send(channel, composite(performClose))
		return io.EOF
	}
	return nil
}

// authenticate answers a sasl-init [amqp 5.3.3.2].
func (c *Conn) authenticate(fields [][]byte) error {
	var user, password string
	response := wire.NewReader(at(fields, 1))
	if parts := strings.SplitN(string(response.Binary()), "\x00", 3); len(parts) == 3 {
		user, password = parts[1], parts[2]
	}
	known := c.handler.Authenticate(user, password)
	if !known {
		c.write(newFrame(typeSASL, 0, composite(saslOutcome, wire.AppendUbyte(nil, 1))))
		return io.EOF
	}
	c.write(newFrame(typeSASL, 0, composite(saslOutcome, wire.AppendUbyte(nil, 0))))
	return nil
}

func (c *Conn) open(fields [][]byte) error {
	g := c.handler.Open(Open{text(at(fields, 0)), text(at(fields, 1)), time.Duration(number(at(fields, 4))) * time.Millisecond})
	c.greeting, c.maxFrame = g, min(cmp.Or(number(at(fields, 2)), MaxFrame), MaxFrame)
	var frameMax, channelMax, idle []byte
	if g.MaxFrame > 0 {
		frameMax = uintOf(g.MaxFrame)
	}
	if g.Sessions > 0 {
		channelMax = wire.AppendUshort(nil, uint16(g.Sessions-1))
	}
	if g.IdleTimeout > 0 {
		idle = uintOf(uint32(g.IdleTimeout.Milliseconds()))
	}
	offers := symbolsOf(strings.Fields(g.Offers))
	c.send(0, composite(performOpen, wire.AppendString(nil, "amqptest"), nil, frameMax, channelMax, idle, nil, nil, offers, nil, Fields(g.Properties)))
	if g.Close != nil {
		c.Close(g.Close)
		return io.EOF
	}
	return nil
}

func (c *Conn) begin(channel uint16, fields [][]byte) error {
	if most := c.greeting.Sessions; most > 0 && int(channel) >= most {
		return fmt.Errorf("a begin on channel %d exceeds %d sessions", channel, most)
	}
	answers := c.handler.Begin(int(channel))
	if answers {
		c.sessions[channel] = &session{links: map[uint32]*Link{}, nextIncoming: number(at(fields, 1))}
		// remote-channel, next-outgoing-id, incoming-window, outgoing-window
		c.send(channel, composite(performBegin, wire.AppendUshort(nil, channel), uintOf(0), uintOf(OpenWindow), uintOf(OpenWindow)))
	}
	return nil
}

func (c *Conn) disposition(channel uint16, fields [][]byte) {
	state, settled := ParseState(at(fields, 4)), isTrue(at(fields, 3))
	if !isTrue(at(fields, 0)) || !settled && state.Outcome == received { // a sender's ids are not the broker's
		return
	}
	first := number(at(fields, 1))
	last := first
	if isSet(at(fields, 2)) {
		last = number(at(fields, 2))
	}
	var deliveries []uint32
	for id := first; id-first <= min(last-first, c.deliveries); id++ {
		deliveries = append(deliveries, id)
	}
	for _, l := range c.session(channel).links {
		if l.Receiver {
			c.handler.Disposition(l, deliveries, state)
		}
	}
	if !settled && state.Outcome != 0 && state.Transaction == "" { // the receiver settles second [amqp 2.8.3]
		c.send(channel, composite(performDisposition, wire.AppendBoolean(nil, false), uintOf(first), uintOf(last), wire.AppendBoolean(nil, true), at(fields, 4)))
	}
}

// session returns the session on a channel. If there is none, it returns one that takes no links.
func (c *Conn) session(channel uint16) *session {
	if s := c.sessions[channel]; s != nil {
		return s
	}
	return new(session)
}

// link returns the accepted link with an encoded handle, or nil.
func (c *Conn) link(channel uint16, handle []byte) *Link {
	if !isSet(handle) {
		return nil
	}
	return c.session(channel).links[number(handle)]
}

func (c *Conn) forget(l *Link, closed bool) {
	delete(c.session(l.channel).links, l.Handle)
	l.ended, l.credit = true, 0
	c.handler.Detach(l, closed)
}

func (c *Conn) end(channel uint16) {
	for _, l := range c.session(channel).links {
		c.forget(l, false)
	}
	delete(c.sessions, channel)
}

// Close sends a close with an encoded error, which may be nil. Call [Conn.End] too.
func (c *Conn) Close(failure []byte) { c.send(0, composite(performClose, failure)) }

// End ends all sessions, as the connection is gone.
func (c *Conn) End() {
	for _, s := range c.sessions {
		for _, l := range s.links {
			l.credit = 0 // or it could get what another one gives back
		}
	}
	for _, channel := range slices.Sorted(maps.Keys(c.sessions)) {
		c.end(channel)
	}
}

// IdleSessions returns the number of sessions that have no link.
func (c *Conn) IdleSessions() (n int) {
	for _, s := range c.sessions {
		if len(s.links) == 0 {
			n++
		}
	}
	return n
}

// Heartbeat sends an empty frame.
func (c *Conn) Heartbeat() { c.send(0) }

func (c *Conn) send(channel uint16, body ...[]byte) { c.write(newFrame(typeAMQP, channel, body...)) }
