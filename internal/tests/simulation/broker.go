package simulation

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// brokerPatience is how long the broker keeps a connection from which it hears nothing.
const brokerPatience = time.Minute

// A connection is the broker's end of a socket. It is the protocol.Handler of its frames.
type connection struct {
	*world
	socket    *socket
	protocol  *protocol.Conn
	container string
	replies   *protocol.Link // from the management node

	openSessions int
	hadLink      bool // until then, a Client keeps the session that Dial has begun
	replyLinks   int  // of named requests, each of which may leave its session for the next
	senders      map[*protocol.Link]*sender
	receivers    map[*protocol.Link]*receiver
	transactions map[string]*transaction
	closed       map[*protocol.Link]bool // by the broker
	windows      map[int]*session        // by channel, if the broker limits them
}

func (w *world) accept(s *socket) *connection {
	c := &connection{world: w, socket: s, senders: map[*protocol.Link]*sender{}, receivers: map[*protocol.Link]*receiver{}, transactions: map[string]*transaction{},
		closed: map[*protocol.Link]bool{}, windows: map[int]*session{}}
	c.protocol = protocol.NewConn(c, func(f protocol.Frame) {
		if c.isOpen() {
			c.stateWindow(f)
			s.down.write(f)
		}
	})
	w.connections[c] = true
	c.watchSilence()
	return c
}

func (c *connection) isOpen() bool { return c.connections[c] }

func (c *connection) watchSilence() {
	if left := c.socket.lastHeard + brokerPatience - c.now(); left <= 0 {
		c.end("it is silent")
	} else if c.isOpen() {
		c.after(left, c.watchSilence)
	}
}

func (c *connection) beat(every time.Duration) {
	if c.isOpen() {
		c.protocol.Heartbeat()
		c.after(every, func() { c.beat(every) })
	}
}

func (c *connection) receive(f protocol.Frame) {
	c.countIncoming(f)
	switch f.Name() {
	case "begin":
		c.openSessions++
	case "end":
		c.openSessions--
	}
	err := c.protocol.Receive(f)
	if err != nil && !errors.Is(err, io.EOF) {
		c.fail(workEnds, nil, "%s is dropped: %v", c.socket.name, err)
	}
	if err != nil {
		c.end("it is closed")
	}
	c.serve()
}

// end lets go of all that the connection holds.
func (c *connection) end(why string) {
	if !c.isOpen() {
		return
	}
	c.event("", "the broker lets go of %s, as %s", c.socket.name, why)
	delete(c.connections, c)
	c.socket.up.sever()
	c.socket.down.close()
	for _, t := range c.transactions {
		t.rollBack()
	}
	c.protocol.End()
	c.serve()
}

// serve does whatever a frame or a timer has made possible.
func (w *world) serve() {
	for _, q := range w.queues {
		q.regulate()
		q.dispatch()
	}
}

func (c *connection) Authenticate(_, _ string) bool { return true }
func (c *connection) Begin(int) bool                { return true }

func (c *connection) Open(o protocol.Open) protocol.Greeting {
	for other := range c.connections {
		if c.quirks.uniqueIDs && other.container == o.Container {
			return protocol.ContainerInUse()
		}
	}
	c.container = o.Container
	if every := o.IdleTimeout / 2; every > 0 {
		c.after(every, func() { c.beat(every) })
	}
	return protocol.Greeting{Sessions: c.sessions, MaxFrame: uint32(c.maxFrame), IdleTimeout: brokerPatience / 2, Properties: map[string][]byte{
		"product": wire.AppendString(nil, c.quirks.product), "version": wire.AppendString(nil, c.quirks.version),
	}}
}

func (c *connection) Attach(l *protocol.Link) {
	c.hadLink = true
	if l.Selector != "" {
		c.replyLinks++
	}
	if l.Address == management && c.quirks.hasQuorumQueues {
		c.attachManagement(l)
		return
	}
	if !c.socket.failed {
		c.socket.client.socket = c.socket
	}
	if l.Dynamic {
		l.Address = fmt.Sprint("temp", c.number())
		c.addQueue(&queuePlan{name: l.Address, kind: temporary})
	}
	q := c.queues[l.Address[strings.LastIndex(l.Address, "/")+1:]] // without the product's prefix
	switch {
	case l.Coordinator && c.quirks.lacksTransactions:
		l.Refuse(protocol.Failure("amqp:not-implemented", nil))
	case l.Coordinator:
		l.Accept(protocol.Answer{Mixed: c.quirks.settlesMixed})
		l.Grant(c.credit)
	case l.Address == "" && c.quirks.releasesBeforeDetach: // no Client sends on it
		l.Accept(protocol.Answer{})
	case q == nil || q.kind == missing:
		l.Refuse(protocol.Failure("amqp:not-found", nil))
	case q.kind == forbidden:
		l.Refuse(protocol.Failure("amqp:unauthorized-access", nil))
	case l.Receiver:
		l.Accept(protocol.Answer{Mixed: c.quirks.settlesMixed})
		c.receivers[l] = q.addReceiver(c, l)
	default:
		l.Accept(protocol.Answer{Mixed: c.quirks.settlesMixed})
		c.senders[l] = q.addSender(c, l)
	}
}

func (c *connection) Flow(l *protocol.Link, drain bool) {
	if drain && (l.Credit() > 0 || !c.quirks.ignoresEmptyDrain) {
		c.receivers[l].drain()
	}
}

func (c *connection) Transfer(l *protocol.Link, t protocol.Transfer) {
	switch {
	case l.Coordinator:
		c.control(l, t)
	case c.socket.manages:
		c.manage(t)
	case l.Detached():
	case c.senders[l].queue.kind == service:
		c.senders[l].ask(t)
	default:
		c.senders[l].take(t)
	}
}

func (c *connection) Disposition(l *protocol.Link, deliveries []uint32, s protocol.State) {
	for _, delivery := range deliveries {
		c.receivers[l].settle(delivery, s)
	}
}

func (c *connection) Detach(l *protocol.Link, _ bool) {
	defer delete(c.receivers, l)
	defer delete(c.senders, l)
	switch {
	case c.socket.manages:
	case c.closed[l]: // only now has the Client surely heard of that
		c.socket.disturb(0)
	case l.Receiver:
		c.receivers[l].leave()
	case !l.Coordinator && l.Address == "":
	case !l.Coordinator:
		c.senders[l].leave()
	case !c.quirks.rollsBackLate:
		for _, t := range c.transactions {
			if t.coordinator == l {
				t.rollBack()
			}
		}
	}
}
