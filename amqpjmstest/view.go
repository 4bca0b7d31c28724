package amqpjmstest

import (
	"context"
	"time"

	"github.com/amqpjms/amqpjms"
)

// View returns m as a handler gets it from a Client, after its first delivery from the queue "test". It
// has the id, timestamp and defaults of a zero [amqpjms.Producer], and its field Message is nil, as in
// every View from a Client. The error is that of [amqpjms.Client.Send] for a nil or invalid message.
func View(m *amqpjms.Message) (amqpjms.View, error) {
	b := NewBroker()
	defer b.Close()
	ctx, to := context.Background(), amqpjms.Queue.Named("test")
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

// viewOf reads an encoded message as a Client does.
func viewOf(encoded []byte, from amqpjms.Destination, now time.Time) (amqpjms.View, error) {
	m := new(amqpjms.RawMessage)
	err := m.Parse(encoded)
	return amqpjms.Consumer{Peer: amqpjms.Artemis(), Destination: from}.ViewRaw(m, now), err
}
