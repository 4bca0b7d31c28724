package amqpjmstest

import (
	"errors"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// What Artemis says in its open.
const (
	product  = "apache-activemq-artemis"
	maxFrame = 128 << 10
	offers   = "sole-connection-for-container DELAYED_DELIVERY SHARED-SUBS ANONYMOUS-RELAY"
)

// A connection is the broker's end of a socket. As a [protocol.Handler], it passes what the client does to
// its senders and receivers, which are named for the client's role.
type connection struct {
	broker   *Broker
	socket   *socket
	protocol *protocol.Conn
	clientID string
	greeted  bool // the client has sent a protocol header
	ended    bool

	senders      map[*protocol.Link]*sender
	receivers    map[*protocol.Link]*receiver
	temporaries  map[*protocol.Link]amqpjms.Destination // by the link that made them
	transactions map[string]*transaction                // by id
}

func (b *Broker) newConnection() *connection {
	c := &connection{
		broker:       b,
		senders:      map[*protocol.Link]*sender{},
		receivers:    map[*protocol.Link]*receiver{},
		temporaries:  map[*protocol.Link]amqpjms.Destination{},
		transactions: map[string]*transaction{},
	}
	c.socket = newSocket(c)
	c.protocol = protocol.NewConn(c, c.socket.send)
	c.protocol.CountBySession = true
	b.connections[c] = true
	return c
}

func (c *connection) receive(f protocol.Frame) {
	c.greeted = true
	if err := c.protocol.Receive(f); err != nil {
		c.end()
	}
}

// cut loses the frames that the client has not read, and ends the connection. It sends a close only if there
// is a reason.
func (c *connection) cut(reason error) {
	c.socket.unread = nil
	if reason != nil {
		c.protocol.Close(explained(reason))
	}
	c.end()
}

// end ends all links. The client can still read what was sent before.
func (c *connection) end() {
	c.ended = true
	c.protocol.End()
	delete(c.broker.connections, c)
	c.socket.readable.Broadcast()
}

func (c *connection) Authenticate(_, _ string) bool { return true }

func (c *connection) Open(o protocol.Open) protocol.Greeting {
	for other := range c.broker.connections {
		if other.clientID == o.Container && o.Container != "" {
			return protocol.ContainerInUse()
		}
	}
	c.clientID = o.Container
	properties := map[string][]byte{"product": wire.AppendString(nil, product)}
	return protocol.Greeting{MaxFrame: maxFrame, Offers: offers, Properties: properties}
}

func (c *connection) Begin(int) bool { return true }

func (c *connection) Attach(l *protocol.Link) {
	asked, err := amqpjms.ParseAttach(l.Encoded)
	switch {
	case err != nil:
	case l.Receiver:
		err = c.attachReceiver(l, asked)
	default:
		err = c.attachSender(l, asked)
	}
	if err != nil {
		l.Refuse(explained(err))
	}
}

func (c *connection) Flow(l *protocol.Link, drain bool) { c.receivers[l].flow(drain) }

func (c *connection) Transfer(l *protocol.Link, t protocol.Transfer) {
	if s := c.senders[l]; s != nil {
		s.transfer(t)
	}
}

func (c *connection) Disposition(l *protocol.Link, deliveries []uint32, s protocol.State) {
	for _, id := range deliveries {
		c.receivers[l].settle(id, s)
	}
}

func (c *connection) Detach(l *protocol.Link, closed bool) {
	if r := c.receivers[l]; r != nil {
		r.detach(closed)
	}
	if d, made := c.temporaries[l]; made {
		c.broker.deleteTemporary(d)
	}
	for id, t := range c.transactions {
		if t.coordinator == l { // [amqp 4.2]
			c.rollBack(id)
		}
	}
	delete(c.senders, l)
	delete(c.receivers, l)
	delete(c.temporaries, l)
}

// A refusal is an error that has a condition of AMQP.
type refusal struct{ condition, why string }

func (r refusal) Error() string { return r.why }

// conditionFailed is what Artemis gives where it has no better condition.
const conditionFailed = "failed"

// explained encodes an error for a detach or a close.
func explained(err error) []byte { return protocol.Explained(conditionOf(err), err.Error()) }

// conditionOf returns the condition with which the broker refuses a link or rejects a message.
func conditionOf(err error) string {
	if r, ok := errors.AsType[refusal](err); ok {
		return r.condition
	}
	return "amqp:invalid-field"
}
