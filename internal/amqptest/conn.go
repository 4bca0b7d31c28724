package amqptest

import (
	"cmp"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"slices"

	"github.com/amqpjms/amqpjms/internal/wire"
)

const maxFrame = 1 << 20

type connection struct {
	broker    *Broker
	number    int
	container string
	socket    net.Conn
	maxFrame  uint32              // of the client
	out       chan []byte         // frames to write; nil closes the socket
	links     map[[2]uint32]*link // by channel and handle
	delivery  uint32

	transactions map[string]*transaction // by encoded id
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
	c := &connection{broker: b, delivery: b.FirstDelivery, socket: there, number: b.connections, out: make(chan []byte, 1000), links: map[[2]uint32]*link{}}
	c.transactions = map[string]*transaction{}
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
		c.serve(there)
		b.mu.Lock()
		c.endSession(-1)
		c.out = nil
		b.live = slices.DeleteFunc(b.live, func(other *connection) bool { return other == c })
		b.serveNode()
		b.mu.Unlock()
		close(out)
		<-written
		there.Close()
	}()
}

func (c *connection) serve(there net.Conn) {
	head := make([]byte, 8)
	if _, err := io.ReadFull(there, head); err != nil {
		return
	}
	c.out <- slices.Clone(head)
	if head[4] == protocolSASL {
		if c.authenticate(there) {
			c.serve(there)
		}
		return
	}
	for {
		if _, err := io.ReadFull(there, head); err != nil {
			return
		}
		size := binary.BigEndian.Uint32(head)
		if size < 8 || size > cmp.Or(c.broker.MaxFrame, maxFrame) {
			return
		}
		body := make([]byte, size-8)
		if _, err := io.ReadFull(there, body); err != nil {
			return
		}
		if len(body) > 0 && !c.frame(binary.BigEndian.Uint16(head[6:]), body) {
			return
		}
	}
}

var names = map[uint64]string{0x10: "open", 0x11: "begin", 0x12: "attach", 0x13: "flow", 0x14: "transfer", 0x15: "disposition", 0x16: "detach", 0x17: "end", 0x18: "close"}

// frame handles a frame, and reports whether the connection continues.
func (c *connection) frame(channel uint16, body []byte) bool {
	c.broker.mu.Lock()
	defer c.broker.mu.Unlock()
	defer c.broker.serveNode()
	if c.out == nil { // cut
		return true
	}
	code := descriptorOf(body)
	c.broker.frames = append(c.broker.frames, Frame{c.number, int(channel), names[code], body})
	c.offerCut(channel, body, true)
	fields, rest := fieldsOf(body)
	switch code {
	case 0x10:
		return c.open(fields)
	case 0x11: // remote-channel, next-outgoing-id, incoming-window, outgoing-window
		if most := c.broker.Sessions; most > 0 && int(channel) >= most {
			return false
		}
		if ignores := c.broker.IgnoresBegin; ignores != nil && ignores(c.number, int(channel)) {
			break
		}
		c.write(channel, composite(0x11, []byte{0x60, byte(channel >> 8), byte(channel)}, wire.AppendUint(nil, 0), wire.AppendUint(nil, 1<<30), wire.AppendUint(nil, 1<<30)))
	case 0x12:
		c.attach(channel, body, fields)
	case 0x13:
		if l := c.links[[2]uint32{uint32(channel), number(at(fields, 4))}]; l != nil && len(at(fields, 4)) > 0 && l.Receiver && !l.detached {
			l.credit = number(at(fields, 5)) + number(at(fields, 6)) - l.count
			l.from.deliver()
			l.serveNode()
			if ignores := c.broker.IgnoresDrain; isTrue(at(fields, 8)) && (ignores == nil || !ignores()) {
				l.count += l.credit
				l.credit = 0
				c.flow(l, true)
			}
		}
	case 0x14:
		c.transfer(channel, fields, rest)
	case 0x15:
		c.disposition(channel, fields)
	case 0x16:
		closed := at(fields, 1)
		l := c.links[[2]uint32{uint32(channel), number(at(fields, 0))}]
		c.detach(channel, number(at(fields, 0)), len(closed) > 0 && closed[0] == 0x41)
		if l != nil && !l.detached { // otherwise this was the client's answer
			c.write(channel, composite(0x16, at(fields, 0), closed))
		}
	case 0x17:
		c.endSession(int(channel))
		c.write(channel, composite(0x17))
	case 0x18:
		c.write(channel, composite(0x18))
		return false
	}
	return true
}

// open answers an open, and reports whether the connection continues.
func (c *connection) open(fields [][]byte) bool {
	b, id := c.broker, text(at(fields, 0))
	b.logins[c.number].Hostname = text(at(fields, 1))
	var greeting Greeting
	if b.UniqueIDs && slices.ContainsFunc(b.live, func(other *connection) bool { return other.container == id }) {
		greeting = refusal("amqp:invalid-field", map[string][]byte{"invalid-field": wire.AppendSymbol(nil, "container-id")})
	} else if b.Greet != nil {
		greeting = b.Greet(b.logins[c.number])
	}
	var frameMax, channelMax []byte
	if b.MaxFrame > 0 {
		frameMax = wire.AppendUint(nil, b.MaxFrame)
	}
	if b.Sessions > 0 {
		channelMax = binary.BigEndian.AppendUint16([]byte{0x60}, uint16(b.Sessions-1))
	}
	properties := map[string][]byte{}
	if b.Product != "" && greeting.Close == nil {
		properties["product"] = wire.AppendString(nil, b.Product)
	}
	maps.Copy(properties, greeting.Properties)
	var offers []byte
	if greeting.Offers != "" {
		offers = wire.AppendSymbol(nil, greeting.Offers)
	}
	c.write(0, composite(0x10, wire.AppendString(nil, "amqptest"), nil, frameMax, channelMax, nil, nil, nil, offers, nil, Fields(properties)))
	if greeting.Close != nil {
		c.write(0, composite(0x18, greeting.Close))
		return false
	}
	c.container, c.maxFrame = id, min(cmp.Or(number(at(fields, 2)), maxFrame), maxFrame)
	return true
}

// endSession ends the links of a session, or all links for -1.
func (c *connection) endSession(channel int) {
	for key := range c.links {
		if channel < 0 || key[0] == uint32(channel) {
			c.detach(uint16(key[0]), key[1], false)
		}
	}
}

func (c *connection) write(channel uint16, body []byte) {
	if c.out == nil { // connection ended
		return
	}
	f := binary.BigEndian.AppendUint32(nil, uint32(8+len(body)))
	c.out <- append(append(f, 2, 0, byte(channel>>8), byte(channel)), body...)
	c.offerCut(channel, body, false)
}
