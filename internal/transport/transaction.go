package transport

import (
	"bytes"
	"crypto/rand"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// go-amqp has no transactions [amqp 4]. To it, a coordinator is a plain sender, and declare and
// discharge are plain messages. This file has the translations that make up the difference. Only a call
// of Coordinate or Enlist puts a link in a transaction, so no text of a user or a peer can. Each link needs
// a session of its own.

// Descriptors [amqp 3.4.2] [amqp 3.5.4] [amqp 4.5].
const (
	stateAccepted      = 0x24
	terminusTarget     = 0x29
	targetCoordinator  = 0x30
	controlDeclare     = 0x31
	controlDischarge   = 0x32
	stateDeclared      = 0x33
	stateTransactional = 0x34
)

const (
	attachTarget     = 6
	transferState    = 7
	dispositionState = 4

	maxTxnID = 128 // bytes, which fit half a frame; Artemis exceeds the 32 of [amqp 4.5.4]
)

// A TxnID identifies a transaction. It is an encoded binary, or nil for none.
type TxnID []byte

// equal reports whether both name the same transaction, in whichever encoding.
func (id TxnID) equal(other TxnID) bool {
	a, b := wire.NewReader(id), wire.NewReader(other)
	return bytes.Equal(a.Binary(), b.Binary()) && a.Err() == nil && b.Err() == nil
}

// transacting is what a session has to do with transactions. Conn.mu guards it.
type transacting struct {
	asked           bool  // its link has asked for a coordinator
	coordinator     bool  // and has got one
	declared        TxnID // the coordinator's last answer
	enlisted        TxnID // of its transfers and acceptances
	inside, outside bool  // see Link.Transacted
}

// Declare returns the message that asks a coordinator for a new transaction.
func Declare() []byte {
	return appendComposite(wire.AppendDescriptor(nil, sectionValue), controlDeclare)
}

// Discharge returns the message that commits a transaction, or with fail rolls it back.
func Discharge(id TxnID, fail bool) []byte {
	return appendComposite(wire.AppendDescriptor(nil, sectionValue), controlDischarge, id, wire.AppendBoolean(nil, fail))
}

// Coordinate returns a random name. A sender that attaches with it, before done is called, goes to the
// peer's coordinator.
func (c *Conn) Coordinate() (name string, done func()) {
	name = rand.Text()
	c.coordinators.Store(name, nil)
	return name, func() { c.coordinators.Delete(name) }
}

// Coordinates reports whether the peer has attached the link to a coordinator.
func (l *Link) Coordinates() bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.session.coordinator
}

// Declared returns, once, the transaction with which a coordinator has answered Declare.
func (l *Link) Declared() (id TxnID) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	id, l.session.declared = l.session.declared, nil
	return id
}

// Enlist puts the further transfers or acceptances of a link in a transaction. A link never returns to
// working outside one, so a frame that is late cannot take effect on its own.
func (l *Link) Enlist(id TxnID) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.session.enlisted = id
	l.conn.transacts.Store(true)
}

// Transacted reports whether the peer has answered an enlisted transfer of the link inside its
// transaction, and whether it has accepted one outside, as a router does that ignores the state.
func (l *Link) Transacted() (inside, outside bool) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.session.inside, l.session.outside
}

// Ended reports whether the link is sealed or has ended. go-amqp learns that later.
func (l *Link) Ended() bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.sealed
}

// toCoordinator replaces the target in an attach of go-amqp, if it has a name from Coordinate.
// c.mu is held.
func (c *Conn) toCoordinator(f *frame) {
	s := c.sessions[f.channel]
	if _, ok := c.coordinators.Load(f.text(attachName)); ok && s != nil {
		s.asked = true
		f.set(attachTarget, appendComposite(nil, targetCoordinator, appendSymbols(nil, "amqp:local-transactions")))
	}
}

// fromCoordinator replaces a coordinator in the peer's attach by a plain target. c.mu is held.
func (c *Conn) fromCoordinator(f *frame) {
	if code, _ := f.composite(attachTarget); code != targetCoordinator {
		return
	}
	f.set(attachTarget, appendComposite(nil, terminusTarget))
	if s := c.in.sessions[f.channel]; s != nil && s.asked {
		s.coordinator = true
		c.transacts.Store(true)
	}
}

// enlistTransfer gives a transfer the state of its link's transaction [amqp 4.4.1]. go-amqp has left no
// room for that, so a frame that would be too large is split: the start goes out here, and f keeps the
// rest. Conn.mu is held.
func (l *Link) enlistTransfer(f *frame, first bool) (stillFirst bool) {
	c, id := l.conn, l.session.enlisted
	if id == nil {
		return first
	}
	f.set(transferState, appendComposite(nil, stateTransactional, id))
	var space [128]byte
	if uint64(len(f.appendHead(space[:0], nil))+len(f.payload)) <= uint64(c.peer.MaxFrame) {
		return first
	}
	start, half := *f, len(f.payload)/2
	start.payload, f.payload = f.payload[:half], f.payload[half:]
	if start.setFlag(transferMore, true); l.admit(&start, first) {
		c.out = append(start.appendHead(c.out, nil), start.payload...)
	}
	return false
}

// enlistAcceptance puts an acceptance of go-amqp in its link's transaction [amqp 4.4.2]. c.mu is held.
func (c *Conn) enlistAcceptance(f *frame) {
	s := c.sessions[f.channel]
	if s == nil || s.enlisted == nil {
		return
	}
	f.findFields()
	if code, _ := f.composite(dispositionState); code == stateAccepted {
		f.set(dispositionState, appendComposite(nil, stateTransactional, s.enlisted, f.fields[dispositionState]))
	}
}

// dropState removes the state of a received transfer. A router leaves the sender's transaction there, which
// means nothing to the receiver, and which go-amqp cannot decode.
func dropState(f *frame) {
	if f.has(transferState) {
		f.set(transferState, wire.AppendNull(nil))
	}
}

// plainOutcome turns the state in a disposition of the peer into an outcome that go-amqp knows. A
// transactional state can come on any connection, as a router passes on that of a consumer.
func (c *Conn) plainOutcome(f *frame) {
	f.findFields()
	code, fields := f.composite(dispositionState)
	if code != stateTransactional && (!c.transacts.Load() || code != stateDeclared && code != stateAccepted) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	outcome := wire.AppendNull(nil) // unknown, as a plain send must not pass for accepted
	switch s := c.in.sessions[f.channel]; {
	case code == stateAccepted:
		if s != nil && s.enlisted != nil {
			s.outside = true
		}
		return
	case s == nil:
	case code == stateTransactional && s.enlisted.equal(fields[0]) && fields[1] != nil:
		s.inside, outcome = true, fields[1]
	case code == stateDeclared && s.coordinator:
		r := wire.NewReader(fields[0])
		if id := r.Binary(); r.Err() == nil && len(id) <= maxTxnID {
			s.declared, outcome = bytes.Clone(fields[0]), appendComposite(nil, stateAccepted)
		}
	}
	f.set(dispositionState, outcome)
}
