package amqpjmstest

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// temporaryPrefix starts the names of temporary destinations, since a link need not state its kind.
const temporaryPrefix = "amqpjmstest.temporary."

// peerOf returns the peer for which an address is written. That is Artemis, unless a ClientOptions.Peer
// has added its prefix.
func peerOf(address string) amqpjms.Peer {
	for _, p := range [...]amqpjms.Peer{amqpjms.ActiveMQ(), amqpjms.RabbitMQ(), amqpjms.RabbitMQ3()} {
		if strings.HasPrefix(address, p.QueuePrefix) || strings.HasPrefix(address, p.TopicPrefix) {
			return p
		}
	}
	return amqpjms.Artemis()
}

// A node identifies a destination. A queue and a topic can have the same name.
type node struct {
	name  string // without any peer's prefix
	topic bool
}

func nodeOf(d amqpjms.Destination) node {
	d = plain(d, amqpjms.Queue)
	return node{d.Name, d.Kind.IsTopic()}
}

// plain returns a destination with a kind, and a name that has no peer's prefix. If d has no kind, its
// prefix decides, and then fallback.
func plain(d amqpjms.Destination, fallback amqpjms.DestinationKind) amqpjms.Destination {
	address := cmp.Or(d.Address, d.Name)
	read := peerOf(address).Destination(address, d.Kind, fallback)
	return cmp.Or(d.Kind, read.Kind).Named(read.Name)
}

// kindOf returns what a bare address names: a topic if only a topic has that name, and otherwise a queue.
func (b *Broker) kindOf(address string) amqpjms.DestinationKind {
	if b.queues[address] == nil && (b.usedTopics[address] || b.topics[address] != nil) {
		return amqpjms.Topic
	}
	return amqpjms.Queue
}

// resolve returns the plain destination that a link asks for, which exists from then on. For a dynamic link
// it makes a temporary one, which ends with that link.
func (c *connection) resolve(l *protocol.Link, asked amqpjms.Destination) (amqpjms.Destination, error) {
	b := c.broker
	d := plain(asked, b.kindOf(asked.Name))
	switch {
	case l.Dynamic:
		d = b.newTemporary(d.Kind)
		c.temporaries[l], l.Address = d, d.Name
	case d.Name == "":
		return d, refusal{"amqp:not-implemented", "the link has no address"}
	}
	if err := cmp.Or(b.checkExists(d), b.checkMissing(d)); err != nil {
		return d, err
	}
	b.create(d)
	return d, nil
}

// addressee returns the plain destination of a message from a sender without an address. The kind is that
// of the link, or else that of the message.
func (b *Broker) addressee(encoded []byte, kind amqpjms.DestinationKind) (amqpjms.Destination, error) {
	m := parse(encoded)
	address := addressOf(m)
	if address == "" {
		return amqpjms.Destination{}, refusal{conditionFailed, "neither the link nor the message has an address"}
	}
	reader := amqpjms.Consumer{Peer: peerOf(address), Destination: b.kindOf(address).Named(address)}
	stated, err := reader.ViewRaw(m, time.Now()).Destination()
	return plain(cmp.Or(kind, stated.Kind).Named(address), amqpjms.Queue), err
}

// create makes a destination that checkExists has passed, if it is new.
func (b *Broker) create(d amqpjms.Destination) {
	switch {
	case !d.Kind.IsTopic():
		b.queue(d.Name)
	case !isTemporary(d):
		b.usedTopics[d.Name] = true
	}
}

func isTemporary(d amqpjms.Destination) bool {
	return d.Kind.IsTemporary() || strings.HasPrefix(d.Name, temporaryPrefix)
}

func (b *Broker) newTemporary(kind amqpjms.DestinationKind) amqpjms.Destination {
	d := kind.Named(temporaryPrefix + strconv.Itoa(b.newID()))
	if kind.IsTopic() {
		b.topics[d.Name] = topic{}
	} else {
		b.queue(d.Name)
	}
	return d
}

// deleteTemporary deletes a temporary destination with its messages, and detaches its consumers.
func (b *Broker) deleteTemporary(d amqpjms.Destination) {
	delete(b.seen, nodeOf(d))
	if !d.Kind.IsTopic() {
		b.queues[d.Name].delete()
		delete(b.queues, d.Name)
		return
	}
	for s := range b.topics[d.Name] {
		b.unsubscribe(s)
	}
	delete(b.topics, d.Name)
}

// checkExists returns an error for a temporary destination that is gone. All others exist on demand.
func (b *Broker) checkExists(d amqpjms.Destination) error {
	exists := d.Kind.IsTopic() && b.topics[d.Name] != nil || !d.Kind.IsTopic() && b.queues[d.Name] != nil
	if !exists && isTemporary(d) {
		return notFound(d)
	}
	return nil
}

func notFound(d amqpjms.Destination) error {
	return refusal{"amqp:not-found", d.String() + " does not exist"}
}
