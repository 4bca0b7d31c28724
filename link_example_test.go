package amqpjms_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// A durable subscriber on a go-amqp connection of its own. It accepts a message only after handling it.
func ExampleConsumer_Open() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	const clientID = "billing" // finds the subscription again, so it must not be random
	conn, err := amqp.Dial(ctx, "amqp://127.0.0.1", &amqp.ConnOptions{ContainerID: clientID, SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close() // keeps the subscription; open.Receiver.Close would delete it

	peer, _ := amqpjms.DetectPeer(conn.Properties())
	subscriber := amqpjms.Consumer{Peer: peer, Destination: amqpjms.Topic.Named("sales"), ClientID: clientID, Subscription: "invoices", Durable: true}
	open, err := subscriber.Open(ctx, conn, 1, 1)
	for err == nil {
		var m *amqp.Message
		if m, err = open.Receiver.Receive(ctx, nil); err != nil {
			break
		}
		outcome := amqpjms.Accepted
		if text, err := subscriber.View(m, time.Now()).Text(); err != nil {
			log.Print(err)
			outcome = amqpjms.Rejected // another delivery cannot help
		} else if _, err := fmt.Println(text.Or("")); err != nil {
			log.Print(err)
			outcome = amqpjms.ModifiedFailed // the broker delivers it again
		}
		err = outcome.Settle(context.WithoutCancel(ctx), open.Receiver, m) // even after a signal
	}
	log.Print(err)
}

// Send returns nil only if the broker has accepted the message.
func ExampleSend() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conn, err := amqp.Dial(ctx, "amqp://127.0.0.1", &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	peer, _ := amqpjms.DetectPeer(conn.Properties())
	producer := amqpjms.Producer{Peer: peer, Destination: amqpjms.Topic.Named("sales")}
	link, err := producer.Link()
	if err != nil {
		log.Fatal(err)
	}
	options, err := link.SenderOptions()
	if err != nil {
		log.Fatal(err)
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	sender, err := session.NewSender(ctx, link.Address, options)
	if err != nil {
		log.Fatal(err)
	}
	m := new(amqp.Message)
	if err := (amqpjms.Editor{Peer: peer}).SetText(m, "3 apples"); err != nil {
		log.Fatal(err)
	}
	if _, err := producer.Prepare(m, time.Now()); err != nil {
		log.Fatal(err)
	}
	if err := amqpjms.Send(ctx, sender, m); err != nil {
		log.Fatal(err)
	}
}

// Go consumers share a subscription with a JMS application, which calls
// createSharedDurableConsumer(topic, "pool") without a client id: each message goes to one of them.
func ExampleConsumer_Link() {
	pool := amqpjms.Consumer{Peer: amqpjms.Artemis(), Destination: amqpjms.Topic.Named("orders"), Subscription: "pool", Durable: true, Shared: true}
	for k := 1; k <= 2; k++ { // k numbers the consumers of one connection, for Open too
		link, err := pool.Link(k)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(link.Name)
	}

	// ActiveMQ Classic would silently give each message to all of them.
	pool.Peer = amqpjms.ActiveMQ()
	_, err := pool.Link(1)
	fmt.Println(err)

	// Output:
	// pool|global
	// pool|global2
	// amqpjms: shared subscription "pool" topic orders: the peer is not known to share (Peer.Shares)
}
