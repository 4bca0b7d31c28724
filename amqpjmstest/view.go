package amqpjmstest

import (
	"context"
	"time"

	"github.com/amqpjms/amqpjms"
)

// View returns m as a handler receives it from a Client, after its first delivery from the queue "test". The View has
// the id, timestamp and defaults of a zero [amqpjms.Producer]. For a nil or invalid message, View returns the same error
// as [amqpjms.Client.Send].
//
// The View's Message field is nil, as in every View from a Client. [amqpjms.Consumer.View] sets that field, so do not
// use it to build a handler's argument: a handler that reads the field would work only in the test.
func View(m *amqpjms.Message) (amqpjms.View, error) {
	b := NewBroker()
	defer b.Close()
	ctx, to := context.Background(), amqpjms.Queue.Named("test")
	b.lock()
	b.queues[to.Name] = b.newDeadLetterQueue() // keeps a message that expires before it is read
	b.unlock()
	client, err := amqpjms.Dial(ctx, "amqp://test", b.Options())
	if err != nil {
		return amqpjms.View{}, err
	}
	defer client.Close(ctx)
	if _, err := client.Send(ctx, amqpjms.Producer{Destination: to}, m); err != nil {
		return amqpjms.View{}, err
	}
	return b.Messages(to)[0], nil
}

// viewOf reads a message of a queue as a Client does.
func viewOf(encoded []byte, from amqpjms.Destination) amqpjms.View {
	m := parse(encoded)
	return amqpjms.Consumer{Peer: peerOf(addressOf(m)), Destination: from}.ViewRaw(m, time.Now())
}

// addressOf returns the field "to" of a message, or "" if that is absent or malformed.
func addressOf(m *amqpjms.RawMessage) string {
	to, _ := m.Property(amqpjms.FieldTo)
	address, _ := to.Text()
	return address
}

// parse returns the sections of a message that [sender.read] has passed.
func parse(encoded []byte) *amqpjms.RawMessage {
	m := new(amqpjms.RawMessage)
	_ = m.Parse(encoded)
	return m
}
