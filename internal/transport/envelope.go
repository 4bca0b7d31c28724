package transport

import (
	"fmt"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

const maxIncomplete = 1 << 16 // deliveries that a peer may interleave

// A Delivery says how much of a message has arrived.
type Delivery uint8

const (
	Dropped  Delivery = iota // nothing is left, as its session has ended
	Aborted                  // nothing, as the peer took it back
	TooLarge                 // only its start
	Whole
)

// A parcel is a message that waits for its ticket to come through go-amqp.
type parcel struct {
	encoded  []byte
	delivery Delivery
	channel  uint16
}

// Open returns the encoded message of an envelope that go-amqp has received. Call it once for each.
func (c *Conn) Open(envelope *amqp.Message) ([]byte, Delivery) {
	ticket, ok := envelope.Value.(uint64)
	if !ok {
		return envelope.GetData(), Whole
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parcels[ticket]
	delete(c.parcels, ticket)
	return p.encoded, p.delivery
}

// envelop appends the start of a transfer's envelope to prefix, and takes the payload unless it goes
// into that. No sender can forge a ticket, as go-amqp sees a payload only inside a data section.
func (c *Conn) envelop(f *frame, prefix []byte) []byte {
	r, link := &c.in, f.link(transferHandle)
	a, more, aborted := r.incomplete[link], f.flag(transferMore), f.flag(transferAborted)
	settled := f.flag(transferSettled) || a != nil && a.settled
	l := r.links[link]
	if l.noteID(f); !more || aborted {
		l.arrived(settled, aborted)
	}
	c.hideLastID(f)
	if a == nil {
		if !more && !aborted && len(f.payload) <= r.maxMessage {
			return wire.AppendSize(wire.AppendDescriptor(prefix, sectionData), wire.Binary, len(f.payload))
		}
		a = &assembly{delivery: Whole}
		if r.incomplete[link] = a; len(r.incomplete) > maxIncomplete {
			f.err = fmt.Errorf("more than %d incomplete deliveries", maxIncomplete)
		}
	}
	a.settled = settled
	a.add(f.payload, r.maxMessage, &r.spare)
	p := parcel{delivery: a.delivery, channel: f.channel}
	switch f.payload = nil; {
	case aborted: // go-amqp would not count it, and so lose a credit
		p.delivery = Aborted
		f.count = transferSettled
		f.setFlag(transferSettled, true)
	case more:
		return prefix
	default:
		p.encoded = a.join()
	}
	r.forget(link)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tickets++
	c.parcels[c.tickets] = p
	return wire.AppendUlong(wire.AppendDescriptor(prefix, sectionValue), c.tickets)
}
