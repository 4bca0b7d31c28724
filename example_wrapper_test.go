// An example for a library that wraps the Client in an API of its own.

package amqpjms_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
)

// A Delivery is a message that waits for Ack or Nack. Only the first call counts.
type Delivery struct {
	amqpjms.View
	result chan error
}

func (d Delivery) Ack()  { d.end(nil) }
func (d Delivery) Nack() { d.end(amqpjms.ErrRedeliver) }

func (d Delivery) end(err error) {
	select {
	case d.result <- err:
	default:
	}
}

// Subscribe sends messages to out until ctx ends. At most o.Handlers of them, 1 by default, are out at once.
func Subscribe(ctx context.Context, c *amqpjms.Client, from amqpjms.Consumer, o *amqpjms.ConsumeOptions, out chan<- Delivery) error {
	return c.Consume(ctx, from, o, func(link context.Context, v amqpjms.View) error {
		d := Delivery{v, make(chan error, 1)}
		abandon := func() { d.end(context.Canceled) } // the message returns to the broker
		defer context.AfterFunc(ctx, abandon)()
		defer context.AfterFunc(link, abandon)()
		select {
		case out <- d:
			return <-d.result
		case err := <-d.result:
			return err
		}
	})
}

// Retry is a Nack that keeps the message in this process. The message comes out of the channel again after
// ConsumeOptions.Backoff, and blocks its group until it succeeds or the subscription ends. The broker counts no failed
// delivery.
func (d Delivery) Retry() { d.end(errors.New("the subscriber has asked for a retry")) }

// CreateSubscription creates a durable subscription without consuming from it.
func CreateSubscription(ctx context.Context, c *amqpjms.Client, from amqpjms.Consumer) error {
	attached := errors.New("attached")
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	from.PreSettled = false                                                     // so that an existing backlog stays
	o := &amqpjms.ConsumeOptions{Limit: 1, Attached: func() { stop(attached) }} // with a Limit, a stop is an error
	err := c.Consume(ctx, from, o, func(context.Context, amqpjms.View) error { return attached })
	if context.Cause(ctx) == attached {
		return nil
	}
	return err
}

// A library turns Consume into a channel of messages with Ack and Nack. Ack returns before the broker is told, so use
// ConsumeOptions.Settled to count finished messages.
//
// Such a library should not let users receive several messages in one transaction, although JMS allows it, because with
// the Client a dropped connection can commit half of it. View.Payload converts text from its charset to UTF-8, while
// Body().Data has the original bytes, and BytesBody adds a content type.
func Example_wrapper() {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	options := broker.Options()
	options.Logger = slog.New(slog.DiscardHandler)
	client, err := amqpjms.Dial(context.Background(), "amqp://test", options)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())
	orders := amqpjms.Queue.Named("orders")
	if _, err := client.Send(context.Background(), amqpjms.Producer{Destination: orders}, amqpjms.NewText("3 apples")); err != nil {
		log.Fatal(err)
	}

	ctx, unsubscribe := context.WithCancel(context.Background())
	deliveries, ended := make(chan Delivery), make(chan error)
	o := &amqpjms.ConsumeOptions{Settled: func(v amqpjms.View, err error) {
		fmt.Printf("delivery %d is settled: %v\n", v.DeliveryCount(), err)
	}}
	go func() { ended <- Subscribe(ctx, client, amqpjms.Consumer{Destination: orders}, o, deliveries) }()
	(<-deliveries).Nack()
	(<-deliveries).Retry() // still the second delivery
	(<-deliveries).Ack()
	unsubscribe() // before the Client is closed
	fmt.Println("ended:", <-ended, "left:", len(broker.Messages(orders)))
	// Output:
	// delivery 1 is settled: amqpjms: handed back to the broker
	// delivery 2 is settled: <nil>
	// ended: <nil> left: 0
}
