package amqptest

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms/internal/wire"
)

type link struct {
	Attach
	answer    Answer
	conn      *connection
	channel   uint16
	from      *queue
	node      Source // with a Broker.Node, which leaves from empty
	credit    uint32
	count     uint32 // deliveries
	unsettled map[uint32]message
	delivery  []byte // id of the incoming delivery
	state     []byte // its state
	partial   []byte // its payload so far
	detached  bool   // by the broker, which waits for the answer
}

func (c *connection) attach(channel uint16, encoded []byte, fields [][]byte) {
	a := Attach{Name: text(at(fields, 0)), Handle: number(at(fields, 1)), Receiver: at(fields, 2)[0] == 0x41}
	terminus, _ := fieldsOf(at(fields, 6))
	if a.Receiver {
		a.source = at(fields, 5)
		terminus, _ = fieldsOf(a.source)
	}
	a.Address = text(at(terminus, 0))
	if a.coordinator = descriptorOf(at(fields, 6)) == 0x30; a.coordinator {
		a.Address = Coordinator
	}
	dynamic := at(terminus, 4)
	a.Dynamic = len(dynamic) > 0 && dynamic[0] == 0x41
	a.Durable = number(at(terminus, 1)) == 2 && text(at(terminus, 2)) == "never"
	capabilities := at(terminus, 6)
	if a.Receiver {
		capabilities = at(terminus, 10)
		a.browses = text(at(terminus, 6)) == "copy"
	}
	a.Capabilities = symbols(capabilities)

	var answer Answer
	if c.broker.Answer != nil {
		answer = c.broker.Answer(a)
	}
	if answer.Silence {
		return
	}
	for _, l := range c.links { // a name identifies a link of a connection [amqp 2.6.1]
		if l.Name == a.Name && l.Receiver == a.Receiver {
			answer.Refuse = "amqp:link:stolen"
		}
	}
	role := wire.AppendBoolean(nil, !a.Receiver)
	if answer.Refuse != "" || answer.RefuseSilently {
		var why []byte
		if !answer.RefuseSilently {
			why = Failure(answer.Refuse, nil)
		}
		c.write(channel, composite(0x12, at(fields, 0), at(fields, 1), role, nil, nil, nil, nil, nil, nil, wire.AppendUint(nil, 0)))
		c.write(channel, composite(0x16, at(fields, 1), wire.AppendBoolean(nil, true), why))
		return
	}
	if a.Dynamic && !answer.NoName {
		c.broker.made++
		kind := "queue"
		if slices.Contains(a.Capabilities, "temporary-topic") {
			kind = "topic"
		}
		a.Address = fmt.Sprintf("temp-%s-%d", kind, c.broker.made)
	}
	node := wire.AppendString(nil, a.Address)
	if a.Address == "" {
		node = nil
	}
	source, target := composite(0x28), composite(0x29, node)
	if a.coordinator = a.coordinator && !answer.PlainTarget; a.coordinator {
		target = at(fields, 6)
	}
	if a.Receiver {
		var filter []byte
		if !answer.NoEcho {
			filter = at(terminus, 7)
		}
		source, target = composite(0x28, node, at(terminus, 1), at(terminus, 2), nil, nil, nil, nil, filter), composite(0x29)
	}
	l := &link{Attach: a, answer: answer, conn: c, channel: channel, unsettled: map[uint32]message{}}
	c.links[[2]uint32{uint32(channel), a.Handle}] = l
	c.write(channel, composite(0x12, at(fields, 0), at(fields, 1), role, at(fields, 3), at(fields, 4), source, target, nil, nil, wire.AppendUint(nil, 0), wire.AppendUlong(nil, uint64(answer.MaxMessage))))
	if a.Receiver {
		l.from = c.source(a)
		l.from.links = append(l.from.links, l)
		if c.broker.Node != nil {
			l.node = c.broker.Node.Attach(encoded)
		}
		return
	}
	if slices.ContainsFunc(a.Capabilities, isTopic) {
		c.broker.topic(a.Address)
	}
	if !answer.Blocked {
		l.credit = window
		c.flow(l, false)
	}
}

// window is the credit of a sender.
const window = 1000

// send uses a credit for a delivery, in as many frames as it needs.
func (l *link) send(payload []byte, abort bool) {
	const overhead = 64 // of a frame with its transfer
	c, handle := l.conn, wire.AppendUint(nil, l.Handle)
	tag := binary.BigEndian.AppendUint32([]byte{0xa0, 4}, c.delivery)
	for more := true; more; {
		n := min(len(payload), int(c.maxFrame)-overhead)
		more = n < len(payload)
		transfer := composite(0x14, handle, wire.AppendUint(nil, c.delivery), tag, wire.AppendUint(nil, 0), wire.AppendBoolean(nil, l.answer.PreSettles), wire.AppendBoolean(nil, more || abort))
		c.write(l.channel, append(transfer, payload[:n]...))
		payload = payload[n:]
	}
	if abort {
		c.write(l.channel, composite(0x14, handle, nil, nil, nil, nil, nil, nil, nil, nil, wire.AppendBoolean(nil, true)))
	}
	l.credit--
	l.count++
	c.delivery++
}

func (c *connection) transfer(channel uint16, fields [][]byte, message []byte) {
	l := c.links[[2]uint32{uint32(channel), number(at(fields, 0))}]
	if l == nil {
		return
	}
	if l.partial == nil {
		l.delivery, l.state = at(fields, 1), at(fields, 7)
	} else if !slices.Equal(l.state, at(fields, 7)) { // each frame must name the transaction [amqp 4.4.1]
		c.broker.transactions.UnknownIDs++
	}
	if more := at(fields, 5); len(more) > 0 && more[0] == 0x41 {
		l.partial = append(l.partial, message...)
		return
	}
	message, l.partial = append(l.partial, message...), nil
	if l.count++; l.count%(window/2) == 0 {
		c.flow(l, false)
	}
	state := Accepted()
	if c.broker.Outcome != nil {
		state = c.broker.Outcome(l.Address, message)
	}
	switch {
	case slices.Equal(state, NoAnswer()):
	case descriptorOf(l.state) == 0x34:
		state = l.post(message, state)
	case !slices.Equal(state, Accepted()):
	case l.coordinator:
		state = l.control(message)
	default:
		c.broker.store(l.Address, message)
	}
	if c.broker.NeverSettles || slices.Equal(state, NoAnswer()) {
		return
	}
	c.write(channel, composite(0x15, wire.AppendBoolean(nil, true), l.delivery, nil, wire.AppendBoolean(nil, true), state))
}

// store publishes an accepted message after its delay.
func (b *Broker) store(address string, message []byte) {
	if b.Delay != nil && b.Delay(message) > 0 {
		time.AfterFunc(b.Delay(message), func() { b.Publish(address, message) })
	} else {
		b.publish(address, message)
	}
}

func (c *connection) disposition(channel uint16, fields [][]byte) {
	first := number(at(fields, 1))
	last := first
	if len(at(fields, 2)) > 0 && at(fields, 2)[0] != 0x40 {
		last = number(at(fields, 2))
	}
	state := descriptorOf(at(fields, 4))
	details, _ := fieldsOf(at(fields, 4))
	for _, l := range c.links {
		for id := first; id-first <= last-first && l.channel == channel; id++ {
			if m, ok := l.unsettled[id]; ok && state == 0x34 {
				l.retire(id, details)
			} else if ok {
				delete(l.unsettled, id)
				if m.settle != nil {
					m.settle(dispositionOf(state, details))
				} else if state == 0x26 || state == 0x27 || state == 0x25 && c.broker.RequeuesRejected {
					c.broker.takeBack(l.from, m, state == 0x25 || isTrue(at(details, 0)))
				}
			}
		}
		if l.from != nil {
			l.from.deliver()
		}
	}
}

// detach ends a link. With closed, it deletes a temporary destination, and a durable subscription
// without other links.
func (c *connection) detach(channel uint16, handle uint32, closed bool) {
	key := [2]uint32{uint32(channel), handle}
	l := c.links[key]
	if l == nil {
		return
	}
	delete(c.links, key)
	b := c.broker
	if !l.Receiver {
		l.rollBack()
		if l.Dynamic {
			delete(b.topics, l.Address)
		}
		return
	}
	defer clear(l.unsettled)
	q := l.from
	q.links = slices.DeleteFunc(q.links, func(other *link) bool { return other == l })
	if l.node != nil {
		l.node.Close()
		return
	}
	var ids []uint32
	for id := range l.unsettled {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		b.takeBack(q, l.unsettled[id], true)
	}
	if len(q.links) > 0 || b.queues[q.address] == q || q.durable && !closed {
		q.deliver()
		return
	}
	for name, kept := range b.kept {
		if kept == q {
			delete(b.kept, name)
		}
	}
	if b.topics[q.address] == nil { // a browser
		return
	}
	b.topics[q.address] = slices.DeleteFunc(b.topics[q.address], func(other *queue) bool { return other == q })
}

func (c *connection) flow(l *link, drain bool) {
	// next-incoming-id, incoming-window, next-outgoing-id, outgoing-window, handle, delivery-count, link-credit, available, drain
	window := wire.AppendUint(nil, 1<<30)
	c.write(l.channel, composite(0x13, wire.AppendUint(nil, 0), window, wire.AppendUint(nil, c.delivery), window,
		wire.AppendUint(nil, l.Handle), wire.AppendUint(nil, l.count), wire.AppendUint(nil, l.credit), nil, wire.AppendBoolean(nil, drain)))
}
