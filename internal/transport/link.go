package transport

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// modeMixed is the sender settle mode that lets the sender choose for each message [amqp 2.8.2].
const modeMixed = 2

// A Link is a link that go-amqp has attached.
type Link struct {
	conn     *Conn
	session  *session
	name     string
	receives bool
	sendMode uint32 // the sender settle mode that go-amqp has asked for
	arriving uint32 // the delivery-id of the last received transfer; only the reader uses it

	deliveries              atomic.Uint64
	preSettles, worn, letGo atomic.Bool

	received atomic.Uint32 // a receiver's delivery-count as go-amqp has it

	// Conn.mu guards these.
	changed    chan struct{} // if not nil, wake closes it
	maxMessage uint64
	kept       bool // its source is durable, so no closing detach goes out
	mixed      bool // see Mixed
	sealed     bool
	credit     allowance // of a sender
	jam        jam
	midway     bool   // go-amqp has written only a part of a sender's message
	largest    uint32 // see TakeLargest
	unsettled  ledger
	tracked    bool   // see MarkTracked; in mode second, go-amqp always does that
	skipped    uint32 // by how much the peer has advanced a receiver's delivery-count
	draining   bool   // go-amqp's last flow for a receiver had the drain flag
	firstCount uint32 // a receiver's initial delivery-count
	granted    grant
	drain      drain
}

// attach starts to follow a link. c.mu is held.
func (c *Conn) attach(f *frame) {
	s := c.sessions[f.channel]
	if s == nil {
		return
	}
	l := &Link{conn: c, session: s, name: f.text(attachName), receives: f.flag(attachRole), sendMode: f.number(attachSendMode, modeMixed)}
	if f.has(attachSource) {
		source := wire.NewReader(f.fields[attachSource])
		source.Descriptor()
		source.List()
		source.SkipN(sourceDurable)
		l.kept = source.Uint() > 0 // 0 if it is absent
	}
	c.links[f.link(attachHandle)], s.links = l, append(s.links, l)
}

// attached notes the peer's side of a link. c.mu is held.
func (c *Conn) attached(f *frame) {
	s := c.in.sessions[f.channel]
	if s == nil {
		return
	}
	for _, l := range s.links {
		if l.name != f.text(attachName) || l.receives == f.flag(attachRole) {
			continue
		}
		c.in.links[f.link(attachHandle)], l.firstCount = l, f.number(attachCount, 0)
		l.received.Store(l.firstCount)
		l.tracked = f.number(attachSettleMode, 0) != 0
		if l.mixed = f.number(attachSendMode, modeMixed) == modeMixed; l.mixed && l.receives && l.sendMode != modeMixed {
			f.set(attachSendMode, wire.AppendUbyte(nil, uint8(l.sendMode)))
		}
		if f.has(attachMaxMessage) {
			r := wire.NewReader(f.fields[attachMaxMessage])
			l.maxMessage = r.Ulong()
			f.check(&r)
			f.set(attachMaxMessage, wire.AppendNull(nil))
		}
	}
}

// detach stops following a link. c.mu is held.
func (c *Conn) detach(f *frame) {
	key := f.link(detachHandle)
	l := c.links[key]
	if l == nil {
		return
	}
	if l.kept {
		f.setFlag(detachClosed, false) // [amqp 2.6.4]
	}
	l.seal()
	l.session.links = slices.DeleteFunc(l.session.links, func(other *Link) bool { return other == l })
	delete(c.links, key)
}

// detached forgets the peer's side of a link. c.mu is held.
func (c *Conn) detached(f *frame) {
	key := f.link(detachHandle)
	if l := c.in.links[key]; l != nil {
		l.letGo.Store(true)
		l.seal()
	}
	delete(c.in.links, key)
	c.in.forget(key)
	f.setFlag(detachClosed, true)
}

// Link returns the link with a name. If that has ended, it returns one on which nothing happens.
func (c *Conn) Link(name string) *Link {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.links {
		if l.name == name {
			return l
		}
	}
	return &Link{conn: c, session: newSession(), sealed: true}
}

// await waits until the link is sealed, ctx ends, or reached returns true. Conn.mu is held, except during
// the wait.
func (l *Link) await(ctx context.Context, reached func() bool) error {
	for !l.sealed && !reached() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if l.changed == nil {
			l.changed = make(chan struct{})
		}
		changed := l.changed
		l.conn.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		l.conn.mu.Lock()
	}
	return nil
}

// wake has each call of await look again. Conn.mu is held.
func (l *Link) wake() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// PreSettles reports whether the peer has sent a settled message on the link, which it will not deliver
// again. That is known before go-amqp hands out the message.
func (l *Link) PreSettles() bool { return l.preSettles.Load() }

// Mixed reports whether the peer has answered with the sender settle mode mixed. To go-amqp, a receiver has
// the mode that it asked for.
func (l *Link) Mixed() bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.mixed
}

// MaxMessage returns the peer's max-message-size, or 0 for none. go-amqp does not learn it.
func (l *Link) MaxMessage() uint64 {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.maxMessage
}

// Deliveries returns the number of messages of which any part may reach the peer.
func (l *Link) Deliveries() uint64 { return l.deliveries.Load() }

// noteSize notes the size of a message that go-amqp has begun to write. l may be nil. Conn.mu is held.
func (l *Link) noteSize(size uint32) {
	if l != nil {
		l.largest = max(l.largest, size)
	}
}

// TakeLargest returns the size of the largest message that go-amqp has begun to write since the last call.
func (l *Link) TakeLargest() int {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	size := l.largest
	l.largest = 0
	return int(size)
}

// AwaitDelivery waits until go-amqp has written the whole of a message, which it may do after its call
// has returned, or until the link is sealed. before is the result of Deliveries from before that call.
// AwaitDelivery reports whether any part of the message may reach the peer.
func (l *Link) AwaitDelivery(before uint64) bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	_ = l.await(context.Background(), func() bool { return l.Deliveries() > before && !l.midway }) // cannot fail
	return l.Deliveries() > before
}

// Seal drops all further transfers of a failed link, which makes Deliveries final. The end of the link
// seals it too. Its session must not send on other links, as its delivery-ids may then have a gap.
func (l *Link) Seal() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.seal()
}

func (l *Link) seal() {
	l.sealed = true
	l.session.held = slices.DeleteFunc(l.session.held, func(h heldFrame) bool { return h.link == l })
	l.wake()
}

// AllowClose lets a closing detach go out, which deletes the link's durable subscription.
func (l *Link) AllowClose() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.kept = false
}
