package amqptest

import (
	"maps"
	"net"
	"slices"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// A connection is the protocol.Handler of a socket. The broker's lock guards it.
type connection struct {
	broker    *Broker
	number    int
	container string
	socket    net.Conn
	protocol  *protocol.Conn
	out       chan []byte // frames to write; nil closes the socket
	links     map[*protocol.Link]*link

	transactions map[string]*transaction // by id
}

// Dial connects to the broker. Closing the connection ends it.
func (b *Broker) Dial() net.Conn {
	here, there := net.Pipe()
	b.start(there)
	return here
}

// Serve serves the connections of a listener, and returns when it is closed.
func (b *Broker) Serve(l net.Listener) {
	for {
		socket, err := l.Accept()
		if err != nil {
			return
		}
		b.start(socket)
	}
}

func (b *Broker) start(there net.Conn) {
	b.mu.Lock()
	c := &connection{broker: b, socket: there, number: b.connections, out: make(chan []byte, 1000), links: map[*protocol.Link]*link{}, transactions: map[string]*transaction{}}
	c.protocol = protocol.NewConn(c, c.write)
	c.protocol.FirstDelivery = b.FirstDelivery
	c.protocol.CountBySession = b.Node != nil // whose clients include Qpid JMS
	b.connections++
	b.logins = append(b.logins, Login{Connection: c.number})
	b.live = append(b.live, c)
	b.mu.Unlock()
	out, written := c.out, make(chan struct{})
	go func() {
		defer close(written)
		for f := range out {
			if f == nil {
				there.Close()
			} else if _, err := there.Write(f); err != nil {
				break
			}
		}
		for range out { // drain until serve returns
		}
	}()
	go func() {
		c.serve()
		b.mu.Lock()
		c.protocol.End()
		c.out = nil
		b.live = slices.DeleteFunc(b.live, func(other *connection) bool { return other == c })
		b.serveNode()
		b.mu.Unlock()
		close(out)
		<-written
		there.Close()
	}()
}

func (c *connection) serve() {
	loggedIn := c.broker.SASL == nil || c.broker.SASL(c.socket)
	if !loggedIn {
		return
	}
	for {
		f, err := protocol.ReadFrame(c.socket)
		if err == nil {
			err = c.receive(f)
		}
		if err != nil {
			return
		}
	}
}

func (c *connection) receive(f protocol.Frame) error {
	c.broker.mu.Lock()
	defer c.broker.mu.Unlock()
	defer c.broker.serveNode()
	if c.out == nil { // cut
		return nil
	}
	if f.Name() != "" {
		c.broker.frames = append(c.broker.frames, c.describe(f))
	}
	c.offerCut(f, true)
	return c.protocol.Receive(f)
}

func (c *connection) write(f protocol.Frame) {
	if c.out != nil { // or the connection has ended
		c.out <- f
		c.offerCut(f, false)
	}
}

func (c *connection) describe(f protocol.Frame) Frame {
	return Frame{c.number, f.Channel(), f.Name(), f.Body()}
}

func (c *connection) Authenticate(user, password string) bool {
	b := c.broker
	b.logins[c.number] = Login{Connection: c.number, User: user, Password: password}
	return b.Password == "" || password == b.Password
}

func (c *connection) Open(o protocol.Open) protocol.Greeting {
	b := c.broker
	b.logins[c.number].Hostname = o.Hostname
	var g Greeting
	if b.UniqueIDs && slices.ContainsFunc(b.live, func(other *connection) bool { return other.container == o.Container }) {
		g = protocol.ContainerInUse()
	} else if b.Greet != nil {
		g = b.Greet(b.logins[c.number])
	}
	properties := map[string][]byte{}
	if g.Close == nil {
		c.container = o.Container
		if b.Product != "" {
			properties["product"] = wire.AppendString(nil, b.Product)
		}
	}
	maps.Copy(properties, g.Properties)
	g.Sessions, g.MaxFrame, g.Properties = b.Sessions, b.MaxFrame, properties
	return g
}

func (c *connection) Begin(channel int) bool {
	return c.broker.IgnoresBegin == nil || !c.broker.IgnoresBegin(c.number, channel)
}
