package amqpjms_test

import (
	"context"
	"log"
	"math"
	"os"
	"os/signal"
	"sync/atomic"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// A consumer reads a RabbitMQ stream from the beginning.
func ExampleClient_Consume_stream() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	var delivered atomic.Bool
	options := &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) {
		if !delivered.Load() { // from then on, the Client knows where to resume
			o.Filters = append(o.Filters, amqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first"))
		}
	}}
	events := amqpjms.Consumer{Destination: amqpjms.Queue.Named("events")}
	err = client.Consume(ctx, events, options, func(ctx context.Context, v amqpjms.View) error {
		delivered.Store(true)
		offset, _ := v.Annotation("x-stream-offset").Long()
		log.Println(offset)
		return nil
	})
	if err != nil {
		log.Print(err)
	}
}

// RabbitMQ 4.2 filters a stream by a condition on the messages' properties.
func ExampleClient_Consume_streamFilter() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	options := &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) {
		o.Filters = append(o.Filters, amqp.NewLinkFilter("sql-filter", 0x120, "n >= 7 AND n <= 9"))
	}}
	events := amqpjms.Consumer{Destination: amqpjms.Queue.Named("events")}
	err = client.Consume(ctx, events, options, func(ctx context.Context, v amqpjms.View) error {
		log.Println(v.Property("n").Long())
		return nil
	})
	if err != nil {
		log.Print(err)
	}
}

// A consumer of a RabbitMQ 4.3 quorum queue lifts its consumer timeout, so that it can retry a message for days.
func ExampleClient_Consume_consumerTimeout() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	options := &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) {
		o.Properties = map[string]any{"rabbitmq:consumer-timeout": uint32(math.MaxUint32)} // in milliseconds: 49 days
	}}
	orders := amqpjms.Consumer{Destination: amqpjms.Queue.Named("orders")}
	err = client.Consume(ctx, orders, options, func(ctx context.Context, v amqpjms.View) error {
		log.Println(v.Text())
		return nil
	})
	if err != nil {
		log.Print(err)
	}
}
