package recipes_test

import (
	"context"
	"fmt"
	"log"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
)

// The README shows these two calls, by which a working go-amqp program exchanges messages with Java.
func Example_workingProgram() {
	ctx := context.Background()
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	conn := orExit(amqp.NewConn(ctx, orExit(broker.Options().DialContext(ctx, "tcp", "test")), nil))
	defer conn.Close()
	session := orExit(conn.NewSession(ctx, nil))
	sender := orExit(session.NewSender(ctx, "orders", &amqp.SenderOptions{TargetCapabilities: []string{"queue"}}))
	receiver := orExit(session.NewReceiver(ctx, "orders", &amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}}))

	// Java sends a text in this form too.
	m := &amqp.Message{Value: "3 apples"}
	err := sender.Send(ctx, amqpjms.ForJMS(conn.Properties(), m), nil) // instead of sending m
	if err != nil {
		log.Fatal(err)
	}

	m = orExit(receiver.Receive(ctx, nil))
	// Once per connection. The second result says whether the broker is a known one,
	// which ReadBody does not need.
	peer, _ := amqpjms.DetectPeer(conn.Properties())
	body, err := amqpjms.ReadBody(peer, m) // instead of m.GetData()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("GetData: %q\nReadBody: %q\n", m.GetData(), body)
	fmt.Println("has a header:", m.Header != nil, "has an id:", m.Properties.MessageID != nil)
	// Output:
	// GetData: ""
	// ReadBody: "3 apples"
	// has a header: true has an id: true
}

func orExit[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
