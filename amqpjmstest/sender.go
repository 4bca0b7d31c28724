package amqpjmstest

import (
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// senderCredit is renewed whenever half of it is used.
const senderCredit = 1000

// A sender is a link on which a client sends to a destination, or to the coordinator of transactions.
type sender struct {
	conn *connection
	link *protocol.Link
	to   amqpjms.Destination
}

func (c *connection) attachSender(l *protocol.Link, asked amqpjms.Link) (err error) {
	s := &sender{conn: c, link: l}
	if !l.Coordinator {
		p, _ := asked.Producer(amqpjms.Artemis())
		if s.to, err = c.resolve(l, p.Destination); err != nil {
			return err
		}
	}
	c.senders[l] = s
	l.Accept(protocol.Answer{})
	l.Grant(senderCredit)
	return nil
}

// transfer takes a message, and answers with its outcome.
func (s *sender) transfer(t protocol.Transfer) {
	var state protocol.State
	if s.link.Coordinator {
		state = s.conn.control(s.link, protocol.ParseControl(t.Message))
	} else {
		state = s.post(t)
	}
	s.link.Settle(t.Delivery, state.Encode())
	if s.link.Credit() <= senderCredit/2 {
		s.link.Grant(senderCredit)
	}
}

// post passes a message on to its destination, or to its transaction.
func (s *sender) post(t protocol.Transfer) protocol.State {
	b, l := s.conn.broker, letter{from: s.conn.clientID, to: s.to, encoded: t.Message}
	if err := b.check(l); err != nil {
		return rejected(err)
	}
	switch tx := s.conn.transactions[t.Transaction]; {
	case t.Transaction == "":
		b.route(l)
	case tx == nil:
		return rejected(errNoTransaction)
	default:
		tx.letters = append(tx.letters, l)
	}
	return protocol.State{Outcome: protocol.Accepted, Transaction: t.Transaction}
}

func rejected(err error) protocol.State {
	return protocol.State{Outcome: protocol.Rejected, Condition: conditionOf(err), Description: err.Error()}
}
