package amqptest

import (
	"fmt"
	"slices"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// Coordinator is the address by which a Broker's hooks and methods know links to its coordinator.
const Coordinator = "(coordinator)"

// Transactions holds counts of a Broker's transactions.
type Transactions struct {
	Open, MostOpen        int
	Committed, RolledBack int
	UnknownIDs            int // uses of a transaction that was not open
}

// Transactions returns the counts so far.
func (b *Broker) Transactions() Transactions {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.transactions
}

// A transaction is work that waits for its discharge [amqp 4]. If a receiver's link ends first, its
// messages return to their queue, and a commit still publishes the sends: the worst case for a client.
type transaction struct {
	coordinator *link
	addresses   []string // of each message
	messages    [][]byte
	accepted    []acceptance
}

type acceptance struct {
	link     *link
	delivery uint32
}

// control handles a declare or a discharge, and returns its outcome.
func (l *link) control(control protocol.Control) []byte {
	if control.Declare {
		return protocol.State{Outcome: protocol.Declared, Transaction: l.declare()}.Encode()
	}
	c, b := l.conn, l.conn.broker
	id, fail, state := control.Transaction, control.Fail, Accepted()
	t := c.transaction(id)
	if t == nil {
		return RejectedWith("amqp:transaction:unknown-id")
	}
	if !fail && b.Commit != nil {
		state = b.Commit(t.messages)
	}
	c.discharge(id, !fail && (slices.Equal(state, NoAnswer()) || slices.Equal(state, Accepted())))
	return state
}

// declare starts a transaction, and returns its id, which is as long as one of Artemis.
func (l *link) declare() string {
	n := &l.conn.broker.transactions
	id := fmt.Sprintf("%036d", n.Open+n.Committed+n.RolledBack)
	n.Open++
	n.MostOpen = max(n.MostOpen, n.Open)
	l.conn.transactions[id] = &transaction{coordinator: l}
	return id
}

// transaction returns an open transaction, or nil.
func (c *connection) transaction(id string) *transaction {
	t := c.transactions[id]
	if t == nil {
		c.broker.transactions.UnknownIDs++
	}
	return t
}

// post adds a message to its transaction if the outcome is accepted, and returns its new state.
func (l *link) post(transfer protocol.Transfer, outcome []byte) []byte {
	t := l.conn.transaction(transfer.Transaction)
	if t == nil {
		return RejectedWith("amqp:transaction:unknown-id")
	}
	if slices.Equal(outcome, Accepted()) {
		t.addresses, t.messages = append(t.addresses, l.Address), append(t.messages, transfer.Message)
	}
	return protocol.InTransaction(transfer.Transaction, outcome)
}

// retire adds an acceptance to the transaction of its state.
func (l *link) retire(delivery uint32, s protocol.State) {
	if t := l.conn.transaction(s.Transaction); t != nil && s.Outcome == protocol.Accepted {
		t.accepted = append(t.accepted, acceptance{l, delivery})
	}
}

func (c *connection) discharge(id string, commit bool) {
	b, t := c.broker, c.transactions[id]
	delete(c.transactions, id)
	b.transactions.Open--
	for _, a := range t.accepted {
		m, held := a.link.unsettled[a.delivery]
		delete(a.link.unsettled, a.delivery)
		if m.settle != nil {
			m.settle(Disposition{Accepted: commit, Failed: !commit})
		} else if held && !commit {
			b.takeBack(a.link.from, m, true)
			defer a.link.from.deliver() // once all are back in order
		}
	}
	if !commit {
		b.transactions.RolledBack++
		return
	}
	b.transactions.Committed++
	for i, message := range t.messages {
		b.store(t.addresses[i], message)
	}
}

// rollBack ends the transactions that a link has declared.
func (l *link) rollBack() {
	for id, t := range l.conn.transactions {
		if t.coordinator == l {
			l.conn.discharge(id, false)
		}
	}
}
