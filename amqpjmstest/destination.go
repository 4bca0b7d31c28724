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

// nameOf returns the name of a destination, without any peer's prefix.
func nameOf(d amqpjms.Destination) string {
	address := cmp.Or(d.Address, d.Name)
	return peerOf(address).Destination(address, d.Kind, amqpjms.Queue).Name
}

// resolve returns the destination that a link asks for, with its plain name. For a dynamic link it makes a
// temporary one, which ends with that link. A destination of no kind is a queue.
func (c *connection) resolve(l *protocol.Link, asked amqpjms.Destination) (amqpjms.Destination, error) {
	d := cmp.Or(asked.Kind, amqpjms.Queue).Named(nameOf(asked))
	switch {
	case l.Dynamic:
		d = c.broker.newTemporary(d.Kind)
		c.temporaries[l], l.Address = d, d.Name
	case d.Name == "":
		return d, refusal{"amqp:not-implemented", "the link has no address"}
	}
	return d, c.broker.checkExists(d)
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
	if !exists && (d.Kind.IsTemporary() || strings.HasPrefix(d.Name, temporaryPrefix)) {
		return refusal{"amqp:not-found", d.String() + " does not exist"}
	}
	return nil
}

// A letter is a message on its way to a destination.
type letter struct {
	from    string // the client id of its sender
	to      amqpjms.Destination
	encoded []byte
}

// check returns an error if the broker cannot take a letter.
func (b *Broker) check(l letter) error {
	return cmp.Or(b.checkExists(l.to), b.queues[deadLetters].Check(l.encoded, time.Now())) // all queues read alike
}

// route adds a letter that check has passed to its queue, or to the subscriptions of its topic.
func (b *Broker) route(l letter) {
	switch {
	case b.checkExists(l.to) != nil: // it has ended during the letter's transaction
	case l.to.Kind.IsTopic():
		b.topics[l.to.Name].publish(l)
	default:
		b.queue(l.to.Name).add(l.encoded)
	}
}
