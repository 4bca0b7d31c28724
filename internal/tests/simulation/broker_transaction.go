package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// A transaction is work that waits for its discharge. If a receiver's link ends first, its messages
// return, and a commit still stores the others: the worst case for a Client.
type transaction struct {
	*connection
	id          string
	coordinator *protocol.Link
	posted      []*arrival
	retired     []retirement
}

// A retirement is a receiver's outcome in a transaction.
type retirement struct {
	*receiver
	delivery uint32
	state    protocol.State
}

// control answers a declare or a discharge.
func (c *connection) control(l *protocol.Link, transfer protocol.Transfer) {
	if l.Credit() <= c.credit/2 {
		l.Grant(c.credit)
	}
	control, answer := protocol.ParseControl(transfer.Message), protocol.State{Outcome: protocol.Accepted}
	switch t := c.transactions[control.Transaction]; {
	case control.Declare:
		t = &transaction{connection: c, id: fmt.Sprint("tx", c.number()), coordinator: l}
		c.transactions[t.id], answer = t, protocol.State{Outcome: protocol.Declared, Transaction: t.id}
		c.event(t.id, "%s declares %s", c.socket.name, t.id)
	case t == nil:
		answer = protocol.State{Outcome: protocol.Rejected, Condition: "amqp:transaction:unknown-id"}
	case control.Fail:
		t.rollBack()
	default:
		answered := t.noteCommit()
		answer = t.commit()
		c.after(c.storeTime, func() {
			l.Settle(transfer.Delivery, answer.Encode())
			c.socket.down.afterArrival(func() { c.after(time.Nanosecond, answered) }) // a fault at that instant can hide the answer
		})
		return
	}
	l.Settle(transfer.Delivery, answer.Encode())
}

func (t *transaction) post(a *arrival) {
	t.posted = append(t.posted, a)
	a.queue.uncommitted[t.socket.client] += a.entry.bytes
}

func (t *transaction) commit() protocol.State {
	if slices.ContainsFunc(t.posted, func(a *arrival) bool { return a.queue.kind == unstorable }) {
		t.end("is refused")
		for _, r := range t.retired {
			r.sawRefusal, r.job.hadRefusal = true, true
		}
		t.giveBack()
		return protocol.State{Outcome: protocol.Rejected, Condition: "amqp:transaction:rollback"}
	}
	t.end("is committed")
	for _, a := range t.posted {
		if a.queue.kind == letters {
			a.entry.deadLetterIn = t.id
		}
	}
	splits := slices.ContainsFunc(t.posted, (*arrival).hasBadSchedule)
	for _, r := range t.retired {
		r.job.hadRefusal = r.job.hadRefusal || splits
		if e := r.unsettled[r.delivery]; e != nil && splits {
			e.splitFor = append(e.splitFor, r.receiver)
		}
		if e := r.takenBack[r.delivery]; e != nil {
			e.missedCommits++
			if e.deadLetterIn == t.id {
				e.missedDeadLetters++
			}
		}
	}
	for _, a := range t.posted {
		if !a.hasBadSchedule() {
			a.queue.store(a.entry)
		}
	}
	if splits {
		t.event(t.id, "the scheduler rejects the commit of %s", t.id)
		t.giveBack()
		return protocol.State{Outcome: protocol.Rejected, Condition: "failed", Description: "STORE COMMIT FAILED: Transaction rolled back"}
	}
	for _, r := range t.retired {
		r.obey(r.delivery, r.state)
	}
	return protocol.State{Outcome: protocol.Accepted}
}

func (a *arrival) hasBadSchedule() bool { return a.entry.scheduled }

func (t *transaction) rollBack() {
	t.end("is rolled back")
	t.giveBack()
}

func (t *transaction) end(how string) {
	t.event(t.id, "%s %s, with %d outputs and %d inputs", t.id, how, len(t.posted), len(t.retired))
	delete(t.transactions, t.id)
	for _, a := range t.posted {
		a.queue.uncommitted[t.socket.client] -= a.entry.bytes
	}
}

// giveBack returns the inputs to their queue. After the end of a connection, their links do that.
func (t *transaction) giveBack() {
	for _, r := range t.retired {
		if e := r.unsettled[r.delivery]; e != nil && t.isOpen() {
			e.returnedByRollback = true
			r.conclude(r.delivery, protocol.State{Outcome: protocol.Modified, Failed: true}, false)
		}
	}
}

// within describes the transaction of a transfer or an outcome, for the trace.
func within(transaction string) string {
	if transaction == "" {
		return ""
	}
	return " in " + transaction
}
