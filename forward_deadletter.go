package amqpjms

import (
	"cmp"
	"errors"
	"strings"
	"time"
)

// Properties of a dead letter.
const (
	propertyDeadLetterReason = "DeadLetterReason"
	propertyDeadLetterSource = "DeadLetterSource"
	propertyDeadLetterSentTo = "DeadLetterOriginalDestination"
)

// appendDeadLetter appends the dead-letter copy of a message to dst, with more changes to its properties. A malformed
// message becomes the data body of a new message, without those changes.
func (c Consumer) appendDeadLetter(dst, encoded []byte, to Destination, why string, now time.Time, more ...Entry) ([]byte, error) {
	var m RawMessage
	err := m.Parse(encoded)
	if err == nil {
		h := m.traces().history(&c.Peer, false) | wasScheduled | wasRedirected | wasGivenUp
		dst, err = m.appendRedirected(dst, m.timeless(c.NodeDefault, append(c.deadLetterNotes(why), more...)), c.Peer, to, h)
	}
	if !errors.As(err, new(*WireError)) {
		return dst, err
	}
	return c.appendWrappedDeadLetter(dst, encoded, to, why, now)
}

// appendWrappedDeadLetter appends a dead letter whose data body is the whole message.
func (c Consumer) appendWrappedDeadLetter(dst, encoded []byte, to Destination, why string, now time.Time) ([]byte, error) {
	s, err := Producer{Peer: c.Peer, Destination: to}.Stamp(now, NewID())
	if err != nil {
		return dst, err
	}
	return Editor{}.Append(dst, s, &Message{Body: BytesBody(encoded), Properties: c.deadLetterNotes(why)})
}

// deadLetterNotes returns the properties that state a dead letter's reason and source.
func (c Consumer) deadLetterNotes(why string) []Entry {
	return []Entry{{propertyDeadLetterReason, why}, {propertyDeadLetterSource, cmp.Or(c.Destination.Name, c.Destination.Address)}}
}

// roomForSentTo is the most that a message can have besides its body, if its letter is to say where it was sent. Brokers
// limit those sections without announcing it. The lowest limit is that of Service Bus, 32 KB for a property.
// The name is part of those sections, so this also bounds what it adds to a letter.
const roomForSentTo = 30_000

// sentTo returns the name to which an encoded message was sent, for its dead letter. It returns "" if that name is
// unknown, malformed or the consumer's own, or if the letter may have no room for it.
func (v View) sentTo() string {
	if v.raw == nil || len(v.Encoded())-len(v.raw.Body) > roomForSentTo {
		return ""
	}
	peer, own := v.from().peer, v.from().destination
	to, _ := v.Destination() // zero if it is malformed
	if field, _ := v.text(FieldTo); field.v == "" && peer.Product == productRabbitMQ {
		to = v.rabbitRoute()
	}
	if to.Name == own.Name || peer.plainName(to) == peer.plainName(own) {
		return ""
	}
	return to.Name
}

// rabbitRoute returns the exchange and key that RabbitMQ has noted. It returns zero for the default exchange, whose
// key is the queue itself.
func (v View) rabbitRoute() Destination {
	exchange, _ := v.Annotation("x-exchange").Text()
	key, err := v.Annotation("x-routing-key").Text()
	if exchange.v == "" || err != nil {
		return Destination{}
	}
	address := exchangesV2 + percentEncoded(exchange.v) + "/" + percentEncoded(key.v)
	return v.from().peer.Destination(strings.TrimSuffix(address, "/"), Topic, Topic)
}
