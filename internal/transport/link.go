package transport

import (
	"sync/atomic"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A Link is a link that go-amqp has attached.
type Link struct {
	preSettles atomic.Bool

	conn *Conn // whose mutex guards the fields below
	name string

	kept       bool // its source is durable, so no closing detach goes out
	sealed     bool
	deliveries uint64
}

// attach starts to follow a link. c.mu is held.
func (c *Conn) attach(f *frame) {
	name := wire.NewReader(f.fields[attachName])
	l := &Link{conn: c, name: string(name.String())}
	if f.has(attachSource) {
		source := wire.NewReader(f.fields[attachSource])
		source.Descriptor()
		source.List()
		source.SkipN(sourceDurable)
		l.kept = source.Uint() > 0 // 0 if it is absent
	}
	c.links[f.link(attachHandle)] = l
}

// attached notes the peer's handle for a link.
func (c *Conn) attached(f *frame) {
	if f.has(attachName) {
		name := wire.NewReader(f.fields[attachName])
		c.in.links[f.link(attachHandle)] = c.Link(string(name.String()))
	}
}

// PreSettles reports whether the peer has sent a settled message on the link, which it will not deliver
// again. That is known before go-amqp hands out the message.
func (l *Link) PreSettles() bool { return l.preSettles.Load() }

// Link returns the link with a name. If that has ended, it returns one on which nothing happens.
func (c *Conn) Link(name string) *Link {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.links {
		if l.name == name {
			return l
		}
	}
	return &Link{conn: c}
}

// admit counts a transfer, and reports whether it may go out.
func (l *Link) admit(first bool) bool {
	if first && !l.sealed {
		l.deliveries++
	}
	return !l.sealed
}

// Deliveries returns the number of messages of which any part may have reached the peer.
func (l *Link) Deliveries() uint64 {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.deliveries
}

// Seal drops all further transfers of a failed link, which makes Deliveries final. The link's session
// must not send on other links, as its delivery-ids may then have a gap.
func (l *Link) Seal() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.sealed = true
}

// AllowClose lets a closing detach go out, which deletes the link's durable subscription.
func (l *Link) AllowClose() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.kept = false
}
