package amqpjms

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// Properties of a dead letter.
const (
	propertyDeadLetterReason = "DeadLetterReason"
	propertyDeadLetterSource = "DeadLetterSource"
)

// appendForward appends the message as it is forwarded to a destination of a peer.
func (v View) appendForward(dst []byte, peer Peer, to Destination, now time.Time) ([]byte, error) {
	f := Forwarder{From: v.from().peer, To: peer, NodeDefault: v.from().nodeDefault}
	f.To.Delay = cmp.Or(peer.Delay, DelayNone) // refuse a delay that the peer might ignore
	var encoded []byte
	var err error
	switch {
	case v.raw != nil:
		encoded, err = f.Append(nil, v.Encoded(), now)
	case v.Message == nil:
		err = invalid("view", "zero", "want a received message")
	default:
		if v.Message, err = f.Forward(v.Message, now); err == nil {
			encoded, err = v.Message.MarshalBinary()
		}
	}
	var m RawMessage
	if err := cmp.Or(err, m.Parse(encoded)); err != nil {
		return dst, err
	}
	return m.appendRedirected(dst, Change{}, peer, to, wasRedirected)
}

// appendDeadLetter appends the copy of a message that the consumer has given up. A malformed message
// becomes the data body of a new one.
func (c Consumer) appendDeadLetter(dst, encoded []byte, to Destination, why string, now time.Time) ([]byte, error) {
	notes := []Entry{{propertyDeadLetterReason, why}, {propertyDeadLetterSource, cmp.Or(c.Destination.Name, c.Destination.Address)}}
	var m RawMessage
	err := m.Parse(encoded)
	if err == nil {
		h := m.traces().history(&c.Peer, false) | wasScheduled | wasRedirected | wasGivenUp
		dst, err = m.appendRedirected(dst, m.timeless(c.NodeDefault, notes), c.Peer, to, h)
	}
	if !errors.As(err, new(*WireError)) {
		return dst, err
	}
	s, err := Producer{Peer: c.Peer, Destination: to}.Stamp(now, NewID())
	if err != nil {
		return dst, err
	}
	return Editor{}.Append(dst, s, &Message{Body: BytesBody(encoded), Properties: notes})
}

// timeless returns the change that forwards a message without ttl and delay, and sets properties.
func (m *RawMessage) timeless(nodeDefault DeliveryMode, properties []Entry) Change {
	header := m.Header.forwarded(nodeDefault)
	header.TTL = Opt[uint32]{}
	for name := range m.applicationProperties {
		if strings.HasPrefix(name, "AMQ_SCHEDULED_") { // the delay, and the rest of Classic's schedule
			properties = append(properties, Entry{Name: name})
		}
	}
	delays := delayAnnotations(numberEntry{})
	return Change{Header: Some(header), DropDeliveryAnnotations: true, Annotations: delays[:], ApplicationProperties: properties}
}

// appendRedirected appends the message with a change and a new destination, and without what its
// history outdates.
func (m *RawMessage) appendRedirected(dst []byte, c Change, peer Peer, to Destination, h history) ([]byte, error) {
	address, err := peer.Address(to)
	if err != nil {
		return dst, err
	}
	var fields [propertiesFields]RawValue
	for f := range fields {
		if fields[f], err = m.Property(PropertiesField(f)); err != nil {
			return dst, err
		}
	}
	fields[FieldTo] = wire.AppendString(nil, address)
	if h&wasGivenUp != 0 {
		fields[FieldAbsoluteExpiryTime] = nil
	}
	if peer.checksUserID() {
		fields[FieldUserID] = nil
	}
	if peer.failsOnNullAnnotation() {
		c.Annotations = append(c.Annotations, m.nullAnnotations()...)
	}
	c.Annotations = append(c.Annotations, Entry{AnnotationDestination, to.Kind.Annotation()}, Entry{Name: annotationToType})
	c.Annotations, c.ApplicationProperties = m.appendOutdated(c.Annotations, c.ApplicationProperties, h)
	redirected := *m
	redirected.Properties = propertiesSection(fields[:])
	return c.AppendTo(dst, &redirected)
}

// checksUserID reports whether the peer may refuse a message with the user-id of another connection.
func (p *Peer) checksUserID() bool {
	return p.isRabbitMQ() || p.Product == productBrokerJ
}

// propertiesSection returns a properties section with encoded fields, of which nil ones are absent.
func propertiesSection(fields []RawValue) []byte {
	b := wire.AppendDescriptor(nil, uint64(SectionProperties))
	start := len(b)
	b = wire.Begin(b)
	for _, field := range fields {
		if b = append(b, field...); field == nil {
			b = wire.AppendNull(b)
		}
	}
	return wire.End(b, start, wire.List, len(fields))
}
