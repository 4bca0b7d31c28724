package transport

import (
	"bytes"
	"crypto/rand"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// go-amqp has no transactions [amqp 4]. To it, a coordinator is a plain sender. Only a call of Coordinate
// or Enlist puts a link in a transaction, so no text of a user or a peer can. Each link needs a session of
// its own.

// Descriptors [amqp 3.4] [amqp 3.5.4] [amqp 4.5].
const (
	stateReceived      = 0x23
	stateAccepted      = 0x24
	stateRejected      = 0x25
	stateReleased      = 0x26
	terminusTarget     = 0x29
	targetCoordinator  = 0x30
	controlDeclare     = 0x31
	controlDischarge   = 0x32
	stateDeclared      = 0x33
	stateTransactional = 0x34
)

const maxTxnID = 128 // bytes, which fit half a frame; Artemis exceeds the 32 of [amqp 4.5.4]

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
}

// Transacted reports whether the peer has answered an enlisted transfer of the link inside its
// transaction, and whether it has accepted one outside, as a router does that ignores the state.
func (l *Link) Transacted() (inside, outside bool) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.session.inside, l.session.outside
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

// fromCoordinator replaces a coordinator in the peer's attach by a plain target. Conn.mu is held.
func (s *session) fromCoordinator(f *frame) {
	if code, _ := f.composite(attachTarget); code != targetCoordinator {
		return
	}
	f.set(attachTarget, appendComposite(nil, terminusTarget))
	s.coordinator = s.asked
}

// plainOutcome returns the encoded outcome in a disposition of the peer, or nil if that is unknown. A
// transactional state can come on any connection, as a router passes on that of a consumer. Conn.mu is held.
func (s *session) plainOutcome(f *frame) []byte {
	switch code, fields := f.composite(dispositionState); code {
	case stateAccepted:
		s.outside = s.outside || s.enlisted != nil
	case stateTransactional:
		if !s.enlisted.equal(fields[0]) || fields[1] == nil {
			return nil // a plain send must not pass for accepted
		}
		s.inside = true
		return fields[1]
	case stateDeclared:
		r := wire.NewReader(fields[0])
		if id := r.Binary(); !s.coordinator || r.Err() != nil || len(id) > maxTxnID {
			return nil
		}
		s.declared = bytes.Clone(fields[0])
		return []byte(plainAccepted)
	}
	if !f.has(dispositionState) {
		return nil
	}
	return f.fields[dispositionState]
}
