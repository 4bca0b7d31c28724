package simulation

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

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
	p := amqpjms.Producer{Destination: amqpjms.Queue.Named(m.to.name)}
	if m.transient {
		p.Mode = amqpjms.NonPersistent
	}
	return p
}

// content caches the body of a message.
type content struct {
	once  sync.Once
	bytes []byte
}

// body returns bytes that differ by label and by position. The caller must not change them. It needs no lock.
func (m *message) body() []byte {
	m.content.once.Do(func() {
		var seed [32]byte
		copy(seed[:], m.label)
		m.content.bytes = make([]byte, m.size)
		_, _ = rand.NewChaCha8(seed).Read(m.content.bytes) // it never fails
	})
	return m.content.bytes
}

// overwrite clears the bodies of built messages, as a program may do once its call has returned.
func overwrite(built ...*amqpjms.Message) {
	for _, m := range built {
		clear(m.Body.Data[0])
	}
}

// build returns the message as a program passes it to a Client.
func (m *message) build() *amqpjms.Message {
	built := &amqpjms.Message{Body: amqpjms.BytesBody(bytes.Clone(m.body())), Properties: []amqpjms.Entry{{Name: labelProperty, Value: m.label}}}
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

// recognize returns the plan of a received message, or an error if the message is damaged. It needs no lock.
func (w *world) recognize(v amqpjms.View) (*message, error) {
	label, labelErr := v.ApplicationProperty(labelProperty).Text()
	body, bodyErr := v.Bytes()
	m := w.labeled[label.Or("")]
	if err := cmp.Or(labelErr, bodyErr); err != nil || m == nil || len(body) != m.size {
		return nil, fmt.Errorf("no message has the label %q and %d bytes: %v", label.Or(""), len(body), err)
	}
	if !bytes.Equal(body, m.body()) {
		return nil, fmt.Errorf("the body of %s has other bytes than were sent", m.label)
	}
	return m, nil
}

// keep is like recognize, and keeps the View for judgeViews. The world's lock is not held.
func (w *world) keep(v amqpjms.View) (*message, error) {
	m, err := w.recognize(v)
	if err == nil {
		w.locked(func() { m.views = append(m.views, v) })
	}
	return m, err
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
