package amqpjmstest

import (
	"strconv"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/refqueue"
)

var errNoTransaction error = refusal{"amqp:transaction:unknown-id", "the transaction is not open"}

// A transaction holds what a client has sent and accepted, until its discharge [amqp 4].
type transaction struct {
	coordinator *protocol.Link
	letters     []letter
	accepted    refqueue.Transaction
	sources     map[*queue]bool // of the accepted messages
	failure     error           // why it cannot commit, or nil
}

func (t *transaction) accept(r *receiver, ref amqpjms.Ref) {
	t.accepted.Accept(r.consumer, ref)
	t.sources[r.queue] = true
}

// control answers a declare or a discharge.
func (c *connection) control(coordinator *protocol.Link, control protocol.Control) protocol.State {
	switch id := control.Transaction; {
	case control.Declare:
		id = strconv.Itoa(c.broker.newID())
		c.transactions[id] = &transaction{coordinator: coordinator, sources: map[*queue]bool{}}
		return protocol.State{Outcome: protocol.Declared, Transaction: id}
	case c.transactions[id] == nil:
		return rejected(errNoTransaction)
	case control.Fail:
		c.rollBack(id)
	case c.transactions[id].failure != nil:
		defer c.rollBack(id)
		return rejected(c.transactions[id].failure)
	default:
		c.commit(id)
	}
	return protocol.State{Outcome: protocol.Accepted}
}

func (c *connection) commit(id string) {
	t := c.discharge(id)
	t.accepted.Commit()
	for _, l := range t.letters {
		c.broker.route(l)
	}
}

func (c *connection) rollBack(id string) { c.discharge(id).accepted.Rollback() }

// discharge forgets an open transaction, and returns it for its commit or rollback.
func (c *connection) discharge(id string) *transaction {
	t := c.transactions[id]
	delete(c.transactions, id)
	for q := range t.sources {
		q.touch()
	}
	return t
}
