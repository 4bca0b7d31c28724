package amqpjms_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

func ExampleClient_Send() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	order := amqpjms.NewText("3 apples")
	order.GroupID = amqpjms.Some("customer-7")
	order.Properties = []amqpjms.Entry{{Name: "quantity", Value: 3}}
	stamp, err := client.Send(ctx, amqpjms.Producer{Destination: amqpjms.Queue.Named("orders")}, order)
	switch {
	case errors.Is(err, amqpjms.ErrOutcomeUnknown):
		log.Printf("%v may still arrive: %v", stamp.MessageID, err)
	case err != nil:
		log.Printf("safe to send again: %v", err)
	}
}

func ExampleClient_Request() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	prices := amqpjms.Producer{Destination: amqpjms.Queue.Named("prices"), TimeToLive: 10 * time.Second}
	reply, err := client.Request(ctx, prices, amqpjms.NewText("apples"))
	if err != nil {
		log.Print(err)
		return
	}
	text, err := reply.Text()
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println(text.Or(""))
}

// A durable subscriber also gets what was published while it was away. This one handles 16 messages
// at once, but those with the same JMSXGroupID in order.
func ExampleClient_Consume() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", &amqpjms.ClientOptions{ClientID: "billing"})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	sales := amqpjms.Consumer{Destination: amqpjms.Topic.Named("sales"), Subscription: "invoices", Durable: true}
	err = client.Consume(ctx, sales, &amqpjms.ConsumeOptions{Handlers: 16}, func(_ context.Context, sale amqpjms.View) error {
		text, err := sale.Text()
		if err != nil {
			return amqpjms.Permanent(err)
		}
		_, err = fmt.Println(text.Or(""))
		return err // an error is retried, while the sale's group waits
	})
	if err != nil {
		log.Print(err)
	}
}

// An order that fails five times moves to a queue for dead letters.
func ExampleClient_Consume_deadLetters() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	orders := amqpjms.Consumer{Destination: amqpjms.Queue.Named("orders")}
	options := &amqpjms.ConsumeOptions{Attempts: 5, DeadLetter: amqpjms.Queue.Named("orders.dead")}
	err = client.Consume(ctx, orders, options, func(context.Context, amqpjms.View) error {
		return errors.New("out of stock") // becomes the property DeadLetterReason
	})
	if err != nil {
		log.Print(err)
	}
}

// Once their cause is fixed, dead letters are sent back. Each leaves its queue only when the broker
// has the copy.
func ExampleClient_Forward() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	dead := amqpjms.Consumer{Destination: amqpjms.Queue.Named("orders.dead")}
	err = client.Consume(ctx, dead, nil, func(ctx context.Context, letter amqpjms.View) error {
		return client.Forward(ctx, amqpjms.Queue.Named("orders"), letter)
	})
	if err != nil {
		log.Print(err)
	}
}

// A handler is a function of a View, so its unit test needs no broker.
func ExampleClient_Consume_unitTest() {
	errQuantity := errors.New("want a positive quantity")
	handle := func(_ context.Context, order amqpjms.View) error {
		if n, err := order.Property("quantity").Long(); err != nil || n < 1 {
			return amqpjms.Permanent(errors.Join(errQuantity, err))
		}
		return nil
	}

	for _, quantity := range []int64{3, 0} {
		m := &amqp.Message{Value: "apples", ApplicationProperties: map[string]any{"quantity": quantity}}
		err := handle(context.Background(), amqpjms.Consumer{}.View(m, time.Now()))
		fmt.Println(quantity, errors.Is(err, errQuantity))
	}
	// Output:
	// 3 false
	// 0 true
}
