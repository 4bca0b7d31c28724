package simulation

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/amqpjms/amqpjms"
)

const (
	labelProperty = "label"
	overhead      = 500 // bytes of a message beside its body, at most
)

// producer returns the Producer of a message that is not a reply.
func (m *message) producer() amqpjms.Producer {
	if m.to.kind == topic || m.to.kind == crowded || m.to.kind == unroutable {
		return amqpjms.Producer{Destination: amqpjms.Topic.Named(m.to.name)}
	}
	return amqpjms.Producer{Destination: amqpjms.Queue.Named(m.to.name)}
}

// build returns the message as a program passes it to a Client.
func (m *message) build() *amqpjms.Message {
	built := &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, m.size)), Properties: []amqpjms.Entry{{Name: labelProperty, Value: m.label}}}
	if m.group != "" {
		built.GroupID = amqpjms.Some(m.group)
	}
	if m.scheduled {
		built.Properties = append(built.Properties, amqpjms.Entry{Name: "AMQ_SCHEDULED_PERIOD", Value: int64(60000)}, amqpjms.Entry{Name: "AMQ_SCHEDULED_REPEAT", Value: int32(2000)})
	}
	return built
}

// hasSchedule reports whether some of the messages have a schedule that fails.
func hasSchedule(messages []*message) bool {
	return slices.ContainsFunc(messages, func(m *message) bool { return m.scheduled })
}

// recognize returns the plan of a received message. It needs no lock.
func (w *world) recognize(v amqpjms.View) (*message, error) {
	label, labelErr := v.ApplicationProperty(labelProperty).Text()
	body, bodyErr := v.Bytes()
	m := w.labeled[label.Or("")]
	if err := cmp.Or(labelErr, bodyErr); err != nil || m == nil || len(body) != m.size {
		return nil, fmt.Errorf("no message has the label %q and %d bytes: %v", label.Or(""), len(body), err)
	}
	return m, nil
}

// newEntry reads a message as the broker gets it.
func (w *world) newEntry(encoded []byte) (*entry, error) {
	e := &entry{bytes: len(encoded)}
	err := e.raw.Parse(encoded)
	if err == nil {
		e.message, err = w.recognize(amqpjms.Consumer{}.ViewRaw(&e.raw, w.began))
	}
	return e, err
}
