package transport

import (
	"bytes"
	"crypto/rand"
	"slices"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// go-amqp has no transactions [amqp 4], and sees a coordinator as a plain sender. A link becomes transactional only
// through a call to Coordinate or Enlist, never because a user or peer chose a special name or address. A coordinator's
// state is kept per session, so it needs its own session.

// Descriptors [amqp 3.4] [amqp 3.5.4] [amqp 4.5].
const (
	stateReceived      = 0x23
	stateAccepted      = 0x24
	stateRejected      = 0x25
	stateReleased      = 0x26
	stateModified      = 0x27
	terminusTarget     = 0x29
	targetCoordinator  = 0x30
	controlDeclare     = 0x31
	controlDischarge   = 0x32
	stateDeclared      = 0x33
	stateTransactional = 0x34
)

// maxTxnID is the size limit for a transaction id, in bytes. An id of this size fits in half a frame. The limit in
// [amqp 4.5.4] is 32 bytes, but Artemis exceeds it.
const maxTxnID = 128

// A TxnID identifies a transaction. It is an encoded binary, or nil for none.
type TxnID []byte

// equal reports whether both ids name the same transaction, regardless of encoding.
func (id TxnID) equal(other TxnID) bool {
	a, b := wire.NewReader(id), wire.NewReader(other)
	return bytes.Equal(a.Binary(), b.Binary()) && a.Err() == nil && b.Err() == nil
}

// coordinating is the state of a coordinator's session. Conn.mu guards it.
type coordinating struct {
	asked       bool  // its link has asked for a coordinator
	coordinator bool  // the peer attached the requested coordinator
	spans       bool  // see Link.SpansSessions
	declared    TxnID // the coordinator's last answer
}

// transacting is a link's transaction state. Conn.mu guards it.
type transacting struct {
	enlisted        TxnID // the transaction for transfers and acceptances
	inside, outside bool  // see Link.Transacted
}

// Declare returns the message that asks a coordinator for a new transaction.
func Declare() []byte {
	return appendComposite(wire.AppendDescriptor(nil, sectionValue), controlDeclare)
}

// Discharge returns the message that commits a transaction, or rolls it back if fail is set.
func Discharge(id TxnID, fail bool) []byte {
	return appendComposite(wire.AppendDescriptor(nil, sectionValue), controlDischarge, id, wire.AppendBoolean(nil, fail))
}

// Coordinate returns a random link name. Until done is called, a sender with that name attaches to the peer's
// coordinator.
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

// SpansSessions reports whether the link's coordinator may allow one transaction on several sessions.
func (l *Link) SpansSessions() bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.session.spans
}

// Declared returns and clears the transaction id from the coordinator's answer to Declare.
func (l *Link) Declared() (id TxnID) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	id, l.session.declared = l.session.declared, nil
	return id
}

// Enlist puts the link's later transfers or acceptances in a transaction. The link stays transactional from then on, so
// a late frame cannot take effect outside a transaction.
func (l *Link) Enlist(id TxnID) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.enlisted = id
}

// Transacted reports how the peer has treated the link's enlisted transfers. inside is true if the peer answered a
// transfer within the transaction. outside is true if the peer accepted a transfer outside the transaction, as a router
// does when it ignores the transactional state.
func (l *Link) Transacted() (inside, outside bool) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.inside, l.outside
}

// toCoordinator points go-amqp's attach at the coordinator if the link's name came from Coordinate. c.mu is held.
func (c *Conn) toCoordinator(f *frame) {
	s := c.sessions[f.channel]
	if _, ok := c.coordinators.Load(f.text(attachName)); ok && s != nil {
		s.asked = true
		f.set(attachTarget, appendComposite(nil, targetCoordinator, appendSymbols(nil, "amqp:local-transactions")))
	}
}

// fromCoordinator replaces a coordinator in the peer's attach with a plain target. Conn.mu is held.
func (s *session) fromCoordinator(f *frame) {
	code, fields := f.composite(attachTarget)
	if code != targetCoordinator {
		return
	}
	f.set(attachTarget, appendComposite(nil, terminusTarget))
	s.coordinator, s.spans = s.asked, maySpanSessions(fields[0])
}

// maySpanSessions reports whether a coordinator with these capabilities may allow one transaction on several sessions
// [amqp 4.5.7]. ActiveMQ Classic allows that without saying so. Only a coordinator that names the other capability
// for sessions is therefore taken at its word.
func maySpanSessions(capabilities []byte) bool {
	r := wire.NewReader(capabilities)
	offered := r.Symbols() // a missing or malformed field names neither
	return slices.Contains(offered, "amqp:multi-ssns-per-txn") || !slices.Contains(offered, "amqp:multi-txns-per-ssn")
}

// plainOutcome returns the encoded outcome in an incoming disposition, or nil if the outcome is unknown. A
// transactional state can arrive on any connection, because a router forwards the consumer's state. Conn.mu is held.
func (l *Link) plainOutcome(f *frame) []byte {
	switch code, fields := f.composite(dispositionState); code {
	case stateAccepted:
		l.outside = l.outside || l.enlisted != nil
	case stateTransactional:
		if !l.enlisted.equal(fields[0]) || fields[1] == nil {
			return nil // a non-transactional send must not count as accepted
		}
		l.inside = true
		return fields[1]
	case stateDeclared:
		r := wire.NewReader(fields[0])
		if id := r.Binary(); !l.session.coordinator || r.Err() != nil || len(id) > maxTxnID {
			return nil
		}
		l.session.declared = bytes.Clone(fields[0])
		return []byte(plainAccepted)
	}
	if !f.has(dispositionState) {
		return nil
	}
	return f.fields[dispositionState]
}
