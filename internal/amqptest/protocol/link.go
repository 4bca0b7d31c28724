package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// OpenWindow is a session window that never closes.
const OpenWindow = 1 << 30

const (
	describesSource      = 0x28
	describesTarget      = 0x29
	describesCoordinator = 0x30
	settleModeMixed      = 2
)

// An Attach holds what a client asks of a link.
type Attach struct {
	Name         string
	Handle       uint32
	Receiver     bool // the client is the receiver
	Address      string
	Dynamic      bool
	Durable      bool // terminus durable and never expiring
	Capabilities []string
	Browses      bool
	Coordinator  bool
	Selector     string
	Properties   map[string]string // those that are text
	Encoded      []byte
}

// A Link is a link that a client has asked for. Once it has ended, its methods send nothing.
type Link struct {
	Attach

	conn     *Conn
	channel  uint16
	session  *session
	fields   [][]byte // of the attach
	terminus [][]byte // the fields of the broker's end
	credit   int
	count    uint32 // deliveries
	detached bool   // by the broker, which waits for the answer
	ended    bool
	recalled bool // the broker waits for a sender's flow

	incoming *Transfer // while it is incomplete
}

func (c *Conn) newLink(channel uint16, encoded []byte, fields [][]byte) *Link {
	l := &Link{conn: c, channel: channel, session: c.session(channel), fields: fields}
	l.Name, l.Handle, l.Receiver, l.Encoded = text(at(fields, 0)), number(at(fields, 1)), isTrue(at(fields, 2)), encoded
	l.Coordinator, l.Properties = descriptorOf(at(fields, 6)) == describesCoordinator, textsOf(at(fields, 13))
	if l.Receiver {
		l.terminus, _ = fieldsOf(at(fields, 5))
		l.Capabilities, l.Browses = symbols(at(l.terminus, 10)), text(at(l.terminus, 6)) == "copy"
		l.Selector = textsOf(at(l.terminus, 7))["jms-selector"]
	} else if !l.Coordinator {
		l.terminus, _ = fieldsOf(at(fields, 6))
		l.Capabilities = symbols(at(l.terminus, 6))
	}
	if !l.Receiver {
		l.count = number(at(fields, 9))
	}
	l.Address, l.Dynamic = text(at(l.terminus, 0)), isTrue(at(l.terminus, 4))
	l.Durable = number(at(l.terminus, 1)) == 2 && text(at(l.terminus, 2)) == "never"
	return l
}

// An Answer says how the answer to an attach differs from what the client has asked for.
type Answer struct {
	NoEcho      bool   // omit the filters
	PlainTarget bool   // take a coordinator for an ordinary target
	Mixed       bool   // state the sender settle mode mixed
	MaxMessage  int    // announce this max-message-size
	Filters     []byte // if not nil, the encoded filter-set to state instead of the link's
}

// Accept answers the attach. Set the Address of a dynamic node first.
func (l *Link) Accept(a Answer) {
	var address, filter []byte
	if l.Address != "" {
		address = wire.AppendString(nil, l.Address)
	}
	switch {
	case a.Filters != nil:
		filter = a.Filters
	case !a.NoEcho:
		filter = at(l.terminus, 7)
	}
	source, target, mode := composite(describesSource), composite(describesTarget, address), at(l.fields, 3)
	if l.Receiver {
		source, target = composite(describesSource, address, at(l.terminus, 1), at(l.terminus, 2), nil, nil, nil, nil, filter), composite(describesTarget)
	}
	l.Coordinator = l.Coordinator && !a.PlainTarget
	if l.Coordinator {
		target = at(l.fields, 6)
	}
	if a.Mixed {
		mode = wire.AppendUbyte(nil, settleModeMixed)
	}
	if links := l.conn.session(l.channel).links; links != nil {
		links[l.Handle] = l
	}
	l.attach(mode, at(l.fields, 4), source, target, nil, nil, uintOf(0), wire.AppendUlong(nil, uint64(a.MaxMessage)))
}

// Refuse answers the attach with a null terminus and a detach, whose encoded error may be nil [amqp 2.6.3].
func (l *Link) Refuse(failure []byte) {
	l.attach(nil, nil, nil, nil, nil, nil, uintOf(0))
	l.Detach(true, failure)
}

func (l *Link) attach(rest ...[]byte) {
	l.send(composite(performAttach, append([][]byte{at(l.fields, 0), uintOf(l.Handle), wire.AppendBoolean(nil, !l.Receiver)}, rest...)...))
}

// Detach ends the link, with an encoded error or nil. [Handler.Detach] follows with the client's answer.
func (l *Link) Detach(closed bool, failure []byte) {
	l.send(composite(performDetach, uintOf(l.Handle), wire.AppendBoolean(nil, closed), failure))
	l.detached, l.credit = true, 0
}

// EndSession ends the link's session with an encoded error, which may be nil.
func (l *Link) EndSession(failure []byte) {
	if l.ended {
		return
	}
	l.conn.end(l.channel)
	l.conn.ending[l.channel] = true
	l.conn.send(l.channel, composite(performEnd, failure))
}

// Detached reports whether the link has ended, or the broker has detached it.
func (l *Link) Detached() bool { return l.detached || l.ended }

// Credit returns how many more messages may go over the link.
func (l *Link) Credit() int { return l.credit }

// Grant sets the credit of a sender.
func (l *Link) Grant(credit int) {
	l.credit = credit
	l.flow(l.session.nextIncoming, OpenWindow, l.count)
}

// Recall takes back the credit of a sender, and asks it to answer; see [Link.Awaited].
func (l *Link) Recall() {
	l.credit, l.recalled = 0, true
	l.flow(l.session.nextIncoming, OpenWindow, l.count, nil, wire.AppendBoolean(nil, true))
}

// Awaited reports whether the client has yet to answer [Link.Recall] or [Link.Detach].
func (l *Link) Awaited() bool { return !l.ended && (l.recalled || l.detached) }

// Restrict sets the window of a sender's session and its credit, both counted from their start.
func (l *Link) Restrict(window uint32, credit int) {
	l.credit = credit
	l.flow(0, window, 0)
}

// UseUpCredit advances the delivery-count of a receiver until it has no credit [amqp 2.6.7].
func (l *Link) UseUpCredit(drain bool) {
	l.count, l.credit = l.count+uint32(l.credit), 0
	l.flow(l.session.nextIncoming, OpenWindow, l.count, wire.AppendBoolean(nil, drain))
}

// flow sends the link's credit. The rest are the encoded fields drain and echo.
func (l *Link) flow(nextIncoming, window, count uint32, rest ...[]byte) {
	// next-incoming-id, incoming-window, next-outgoing-id, outgoing-window, handle, delivery-count, link-credit, available
	l.send(composite(performFlow, append([][]byte{uintOf(nextIncoming), uintOf(window), uintOf(l.session.nextOutgoing), uintOf(OpenWindow),
		uintOf(l.Handle), uintOf(count), uintOf(uint32(l.credit)), nil}, rest...)...))
}

func (l *Link) receiveFlow(fields [][]byte) {
	l.recalled = false
	if l.Receiver {
		l.credit = max(int(int32(number(at(fields, 5))+number(at(fields, 6))-l.count)), 0)
		l.conn.handler.Flow(l, isTrue(at(fields, 8)))
	}
}

func (l *Link) nextDelivery() uint32 {
	if l.conn.CountBySession {
		return l.conn.FirstDelivery + l.session.deliveries
	}
	return l.conn.FirstDelivery + l.conn.deliveries
}

// A Delivery is a message for a receiver.
type Delivery struct {
	Message []byte
	Settled bool
	State   State // of the transfer; usually none
	Aborted bool  // after the bytes of Message
}

// Deliver uses a credit for a delivery, in as many frames as it needs, and returns its id.
func (l *Link) Deliver(d Delivery) uint32 {
	id, handle, state := l.nextDelivery(), uintOf(l.Handle), d.State.Encode()
	tag, room := binary.BigEndian.AppendUint32([]byte{0xa0, 4}, id), int(l.conn.maxFrame)-64-len(state) // 64 for the head and the transfer
	for rest, more := d.Message, true; more; {
		n := min(len(rest), room)
		more = n < len(rest)
		l.send(composite(performTransfer, handle, uintOf(id), tag, uintOf(0), wire.AppendBoolean(nil, d.Settled), wire.AppendBoolean(nil, more || d.Aborted), nil, state), rest[:n])
		rest = rest[n:]
		l.session.nextOutgoing++
	}
	if d.Aborted {
		l.send(composite(performTransfer, handle, nil, nil, nil, nil, nil, nil, nil, nil, wire.AppendBoolean(nil, true)))
		l.session.nextOutgoing++
	}
	l.credit--
	l.count++
	l.session.deliveries++
	l.conn.deliveries++
	return id
}

// A Transfer is a message of a sender.
type Transfer struct {
	Delivery    uint32
	Message     []byte
	Transaction string // its id, or ""
	Settled     bool   // the sender wants no answer
	Torn        bool   // not all frames name the same transaction, as they must [amqp 4.4.1]
}

func (l *Link) transfer(fields [][]byte, payload []byte) {
	t, transaction := l.incoming, ParseState(at(fields, 7)).Transaction
	if t == nil {
		t = &Transfer{Delivery: number(at(fields, 1)), Message: slices.Clip(payload), Transaction: transaction}
	} else {
		t.Message, t.Torn = append(t.Message, payload...), t.Torn || transaction != t.Transaction
	}
	t.Settled = t.Settled || isTrue(at(fields, 4))
	more, aborted := isTrue(at(fields, 5)), isTrue(at(fields, 9))
	l.incoming = t
	if more && !aborted {
		return
	}
	l.incoming, l.count, l.credit = nil, l.count+1, max(l.credit-1, 0)
	if !aborted {
		l.conn.handler.Transfer(l, *t)
	}
}

// Settle gives a sender the encoded state of a delivery.
func (l *Link) Settle(delivery uint32, state []byte) {
	l.send(composite(performDisposition, wire.AppendBoolean(nil, true), uintOf(delivery), nil, wire.AppendBoolean(nil, true), state))
}

func (l *Link) send(body ...[]byte) {
	if !l.ended {
		l.conn.send(l.channel, body...)
	}
}
