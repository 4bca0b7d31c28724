package amqpjms

import (
	"cmp"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/bench"
)

// BenchmarkEditor builds and marshals a message with an Editor, and the same one as a literal.
func BenchmarkEditor(b *testing.B) {
	text, correlation := strings.Repeat("x", 256), ulongID(4711)
	s := must(Producer{Peer: Artemis(), Destination: Destination{Kind: Queue, Name: "orders"}}.Stamp(sentAt(), NewID()))
	e := Editor{Peer: s.Peer}
	byEditor := func(setProperties func(*amqp.Message) error) func() (*amqp.Message, error) {
		return func() (*amqp.Message, error) {
			m := new(amqp.Message)
			e.SetCorrelationID(m, correlation)
			return m, cmp.Or(e.SetText(m, text), e.SetType(m, Some("order")), e.SetGroup(m, Some("customer-4711"), Opt[int32]{}), setProperties(m), s.Apply(m))
		}
	}
	together := byEditor(func(m *amqp.Message) error {
		return e.SetProperties(m, map[string]any{"region": "north", "count": int32(3), "urgent": true})
	})
	singly := byEditor(func(m *amqp.Message) error {
		return cmp.Or(e.SetProperty(m, "region", "north"), e.SetProperty(m, "count", int32(3)), e.SetProperty(m, "urgent", true))
	})
	now := sentAt()
	literal := func() (*amqp.Message, error) {
		to, subject, group, created := "orders", "order", "customer-4711", now
		return &amqp.Message{
			Header:      &amqp.MessageHeader{Durable: true, Priority: 4},
			Annotations: amqp.Annotations{"x-opt-jms-dest": int8(0), "x-opt-jms-msg-type": int8(5)},
			Properties: &amqp.MessageProperties{
				MessageID: s.MessageID.Value(), CorrelationID: correlation.Value(), To: &to, Subject: &subject, GroupID: &group, CreationTime: &created,
			},
			ApplicationProperties: map[string]any{"region": "north", "count": int32(3), "urgent": true},
			Value:                 text,
		}, nil
	}
	subject, group := "order", "customer-4711"
	// The least that setters can do if they never write to a map or struct of the message. It checks nothing.
	plainCopy := func() (*amqp.Message, error) {
		m := &amqp.Message{Annotations: amqp.Annotations{AnnotationMessageKind: int8(5)}, Value: text}
		editProperties(m, func(p *amqp.MessageProperties) { p.CorrelationID = correlation.Value() })
		editProperties(m, func(p *amqp.MessageProperties) { p.Subject = &subject })
		editProperties(m, func(p *amqp.MessageProperties) { p.GroupID = &group })
		m.ApplicationProperties = map[string]any{"region": "north", "count": int32(3), "urgent": true}
		m.Annotations = amqp.Annotations{AnnotationDestination: int8(0), AnnotationMessageKind: int8(5)}
		s.setFields(m, &Body{})
		return m, nil
	}
	marshalling := func(build func() (*amqp.Message, error)) func(*testing.B) {
		bench.RequireAlike(b, build, literal)
		return bench.Calling(func() error { _, err := must(build()).MarshalBinary(); return err })
	}
	bench.BesideGoAMQP(b, "Editor, Apply and MarshalBinary/SetProperties", marshalling(together), marshalling(literal))
	bench.Measure(b, "Editor, Apply and MarshalBinary/SetProperties", "plain-copy", marshalling(plainCopy))
	bench.BesideGoAMQP(b, "Editor, Apply and MarshalBinary/SetProperty", marshalling(singly), marshalling(literal))
	bench.Measure(b, "Editor, Apply and MarshalBinary/SetProperty", "plain-copy", marshalling(plainCopy))
}
