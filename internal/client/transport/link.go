package transport

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// Sender settle modes [amqp 2.8.2].
const (
	modeSettled = 1
	modeMixed   = 2 // the sender chooses for each message
)

// A Link is a link that go-amqp has attached.
type Link struct {
	conn     *Conn
	session  *session
	name     string // on the wire
	alias    string // the name in go-amqp
	handle   uint32
	receives bool
	sendMode uint32 // the sender settle mode that go-amqp has asked for

	preSettles, worn, letGo atomic.Bool

	// Conn.mu guards these.
	changed chan struct{} // if not nil, closed at the next change
	offer   Offer
	kept    bool  // its source is durable, so no closing detach goes out
	sealed  bool  // no more frames go out
	err     error // why the link ended; from go-amqp or refuseExcess
	sending
	receiving
	transacting
}

// attach starts tracking a link. c.mu is held.
func (c *Conn) attach(f *frame) {
	s := c.sessions[f.channel]
	if s == nil {
		return
	}
	l := &Link{
		conn: c, session: s, alias: f.text(attachName), handle: f.number(attachHandle, 0),
		receives: f.flag(attachRole), sendMode: f.number(attachSendMode, modeMixed), sealed: s.sealed,
	}
	l.name = l.alias
	if name, _, isAlias := strings.CutLast(l.alias, "\x00"); isAlias {
		l.name = name
		f.set(attachName, wire.AppendString(nil, l.name))
	}
	_, source := f.composite(attachSource)
	durable := wire.NewReader(source[sourceDurable])
	l.kept = durable.Uint() > 0 // 0 if it is absent
	c.links[f.link(attachHandle)], s.links = l, append(s.links, l)
}

// attached handles the peer's attach. c.mu is held.
func (c *Conn) attached(f *frame, s *session) {
	for _, l := range s.links {
		if l.name != f.text(attachName) || l.receives == f.flag(attachRole) {
			continue
		}
		c.in.links[f.link(attachHandle)] = l
		f.set(attachName, wire.AppendString(nil, l.alias))
		if !l.receives && f.number(attachSendMode, modeMixed) == modeSettled { // pre-settled messages would get no outcome
			l.seal()
		}
		l.count, l.second = f.number(attachCount, 0), f.number(attachSettleMode, 0) != 0
		l.limit, l.offer = l.count, f.offer()
		if l.offer.Mixed && l.receives && l.sendMode != modeMixed {
			f.set(attachSendMode, wire.AppendUbyte(nil, uint8(l.sendMode)))
		}
	}
}

// detach stops tracking a link. c.mu is held.
func (c *Conn) detach(f *frame) {
	key := f.link(detachHandle)
	l := c.links[key]
	if l == nil {
		return
	}
	if l.excess.isTooMuch() {
		f.set(detachError, excessError())
	}
	if l.kept {
		f.setFlag(detachClosed, false) // [amqp 2.6.4]
	}
	l.seal()
	l.session.links = slices.DeleteFunc(l.session.links, func(other *Link) bool { return other == l })
	delete(c.links, key)
}

// detached handles the peer's detach. c.mu is held.
func (c *Conn) detached(f *frame) {
	key := f.link(detachHandle)
	if l := c.in.links[key]; l != nil {
		l.letGo.Store(true)
		l.seal()
		l.dropPartial()
	}
	delete(c.in.links, key)
	f.setFlag(detachClosed, true)
}

// Alias returns a unique link name for go-amqp to use. The peer sees the original name, which links on other sessions
// may share.
func (c *Conn) Alias(name string) string {
	return name + "\x00" + strconv.FormatUint(c.aliases.Add(1), 36)
}

// Sender returns the Link for s, which must have a unique name. Nobody else may send on s.
//
// The caller must run follow in a goroutine, because go-amqp reports the end of a link only to a blocked call. follow
// starts a send that blocks until the link ends, as go-amqp never gets credit. The Link's pending calls then return
// that send's error.
func (c *Conn) Sender(s *amqp.Sender) (l *Link, follow func()) {
	return c.link(s.LinkName(), func(ctx context.Context) error {
		receipt, err := s.SendWithReceipt(ctx, amqp.NewMessage(nil), nil)
		if err == nil {
			_, err = receipt.Wait(ctx)
		}
		return err
	})
}

// Receiver is like [Conn.Sender], but for a receiver. r must use manual credit.
func (c *Conn) Receiver(r *amqp.Receiver) (l *Link, follow func()) {
	return c.link(r.LinkName(), func(ctx context.Context) error {
		_, err := r.Receive(ctx, nil)
		return err
	})
}

func (c *Conn) link(alias string, wait func(context.Context) error) (l *Link, follow func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l = &Link{conn: c, session: new(session), sealed: true} // placeholder, in case the link has already ended
	for _, found := range c.links {
		if found.alias == alias {
			l = found
		}
	}
	return l, func() {
		var err error
		for err == nil {
			err = wait(context.Background())
		}
		l.finish(err)
	}
}

// finish ends the link with go-amqp's error.
func (l *Link) finish(err error) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.err = cmp.Or(l.err, err)
	l.seal()
	l.failTransfers()
}

// await waits until reached returns true, go-amqp reports why the link ended, or ctx ends. Conn.mu is held, except
// during the wait.
func (l *Link) await(ctx context.Context, reached func() bool) error {
	for !reached() {
		if l.err != nil {
			return l.err
		}
		if err := l.conn.wait(ctx, &l.changed); err != nil {
			return err
		}
	}
	return nil
}

// wake makes await recheck its condition. Conn.mu is held.
func (l *Link) wake() { broadcast(&l.changed) }

// Conn returns the connection of the link.
func (l *Link) Conn() *Conn { return l.conn }

// Seal stops a failed link from sending frames, even mid-message. A link is also sealed when it ends.
func (l *Link) Seal() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.seal()
}

func (l *Link) seal() {
	l.sealed = true
	l.wake()
}

// Ended reports whether the link is sealed or has ended. It can return true before go-amqp notices.
func (l *Link) Ended() bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.sealed
}

// LetGo reports whether the peer has detached the link, ended its session or closed the connection. A socket failure
// does not count, because the peer may keep the link long afterwards.
func (l *Link) LetGo() bool { return l.letGo.Load() || l.conn.peerClosed.Load() }

// AllowClose lets a closing detach go out, which deletes the link's durable subscription.
func (l *Link) AllowClose() {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.kept = false
}

// An Offer holds details of the peer's attach that go-amqp does not expose.
type Offer struct {
	Capabilities     []string
	DistributionMode string // "move", "copy", or "" if it is not stated
	MaxMessage       uint64 // the max-message-size, or 0 for none
	Mixed            bool   // the sender settle mode is mixed; a go-amqp receiver sees its requested mode instead
}

// offer reads an attach. Malformed capabilities and sources count as absent, and are left to go-amqp.
func (f *frame) offer() (o Offer) {
	if f.has(attachOffered) {
		r := wire.NewReader(f.fields[attachOffered])
		o.Capabilities = r.Symbols()
	}
	if f.has(attachSource) {
		r := wire.NewReader(f.fields[attachSource])
		r.Descriptor()
		if _, n := r.List(); n > sourceDistributionMode {
			r.SkipN(sourceDistributionMode)
			o.DistributionMode = string(r.Text())
		}
	}
	o.Mixed = f.number(attachSendMode, modeMixed) == modeMixed
	if f.has(attachMaxMessage) {
		r := wire.NewReader(f.fields[attachMaxMessage])
		o.MaxMessage = r.Ulong()
		f.check(&r)
	}
	return o
}

// Offer returns what the peer has said about the link.
func (l *Link) Offer() Offer {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.offer
}
