package amqpjms

import "strings"

// This file carries a reply-to from one product's spelling to another's.

const (
	brokerJTopics  = "amq.topic/" // before the key of a topic; users write it as a part of the name
	prefixReserved = "amq."       // of the exchanges and temporary queues that RabbitMQ and Broker-J name themselves
)

// replyToAt returns the message's reply-to, with its Address at the next peer. It returns the zero Destination if
// there is nothing to rewrite, as the message has no reply-to or is not known to go to another product.
func (v View) replyToAt(next *Peer) (Destination, error) {
	from := &v.from().peer
	if from.Product == next.Product || !from.hasProduct() || !next.hasProduct() {
		return Destination{}, nil
	}
	received, err := v.ReplyTo()
	if err != nil || received.IsZero() {
		return Destination{}, err
	}
	d, portable := from.plainDestination(received)
	getsKey := next.Product == productBrokerJ && d.Kind == Topic // which may be any text
	if received.Kind.IsTemporary() || !portable || d.Name == "" || !getsKey && next.readsSyntaxIn(d.Name) {
		return Destination{}, &ValueError{What: "reply-to", Value: quoteDestination(received), Err: ErrUnsupported.because(
			"cannot work at " + next.Product + ", as it is temporary, an exchange, or not a plain name: " +
				"use Request and Reply, or Forward if the responder answers at the first broker")}
	}
	if getsKey && !strings.HasPrefix(d.Name, brokerJTopics) {
		d.Name = brokerJTopics + d.Name
	}
	d.Address, err = next.Address(d)
	return d, err
}

// losesReplyAt reports whether the reply-to, as it is written, would miss its destination at the next peer.
func (v View) losesReplyAt(next *Peer) bool {
	d, err := v.replyToAt(next)
	if err != nil || d.IsZero() {
		return err != nil
	}
	written, _ := v.text(FieldReplyTo)
	isBareQueue := d.Kind == Queue && written.v == d.Name // which every product understands
	return written.v != d.Address && !isBareQueue
}

// plainDestination returns the kind and name of a received destination without the peer's spelling, and reports
// whether another product can have such a destination.
func (p *Peer) plainDestination(d Destination) (_ Destination, portable bool) {
	switch {
	case p.isRabbitMQ(): // the address decides the kind, in either format
		v2 := *p
		if !p.PercentEncoded {
			v2 = RabbitMQ()
		}
		address, _ := p.Address(d) // the View has checked it
		d = v2.Destination(v2.replyAddress(address, d.Kind), UnknownKind, d.Kind)
		portable = !strings.HasPrefix(d.Name, "/") && !strings.HasPrefix(d.Name, prefixReserved)
	case p.Product == productBrokerJ && strings.HasPrefix(d.Name, brokerJTopics):
		return Topic.Named(d.Name[len(brokerJTopics):]), true
	default:
		portable = !p.readsSyntaxIn(d.Name)
	}
	return d.Kind.Named(d.Name), portable
}

// readsSyntaxIn reports whether the peer takes a name for anything other than one lasting queue or topic.
func (p *Peer) readsSyntaxIn(name string) bool {
	switch p.Product {
	case productActiveMQ:
		return strings.ContainsAny(name, ",?*>") || strings.HasPrefix(name, "temp-queue://") || strings.HasPrefix(name, "temp-topic://")
	case productArtemis:
		return strings.Contains(name, "::")
	case productBrokerJ:
		return strings.Contains(name, "/") || strings.HasPrefix(name, prefixReserved)
	case productRabbitMQ3:
		return strings.Contains(name, "/")
	}
	return false
}
