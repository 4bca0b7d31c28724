package recipes_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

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
	peer, _ := amqpjms.DetectPeer(conn.Properties()) // once per connection
	body, err := amqpjms.ReadBody(peer, m)           // instead of m.GetData()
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

// The README shows these calls of a new program that owns its connection.
func Example_newProgram() {
	ctx := context.Background()
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	conn := orExit(amqp.NewConn(ctx, orExit(broker.Options().DialContext(ctx, "tcp", "test")), nil))
	defer conn.Close()
	session := orExit(conn.NewSession(ctx, nil))
	peer, _ := amqpjms.DetectPeer(conn.Properties())

	orders := amqpjms.Producer{Peer: peer, Destination: amqpjms.Queue.Named("orders")}
	link, errLink := orders.Link() // the queue's address, as this broker writes it
	options, errOptions := link.SenderOptions()
	if err := errors.Join(errLink, errOptions); err != nil {
		log.Fatal(err)
	}
	sender, err := session.NewSender(ctx, link.Address, options)
	if err != nil {
		log.Fatal(err)
	}

	m := &amqp.Message{Value: "3 apples"}
	if _, err := orders.Prepare(m, time.Now()); err != nil { // persistent, with an id and a time
		log.Fatal(err)
	}
	if err := amqpjms.Send(ctx, sender, m); err != nil { // also fails if no queue has taken m
		log.Fatal(err)
	}

	from := amqpjms.Consumer{Peer: peer, Destination: amqpjms.Queue.Named("orders")}
	open, err := from.Open(ctx, conn, 1, 10) // this connection's first consumer; prefetch 10
	if err != nil {
		log.Fatal(err)
	}
	m, err = open.Receiver.Receive(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	body, err := from.View(m, time.Now()).Payload() // handle it, and then accept m as usual
	fmt.Println(string(body), err, "durable:", m.Header.Durable)
	// Output: 3 apples <nil> durable: true
}

func orExit[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
