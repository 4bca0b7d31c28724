package amqpjms_test

import (
	"context"
	"log"
	"math"
	"os"
	"os/signal"
	"sync/atomic"
	"time"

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

// From RabbitMQ 4.4, a quorum queue can delay a message. Other queues deliver it at once, so the Client
// sends delays only if its Peer allows them.
func ExampleClient_Send_rabbitMQDelay() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	peer := amqpjms.RabbitMQ()
	peer.Delay = amqpjms.DelayAbsolute
	peer.TemporaryQueues = true // for Request, since this Peer replaces the detected one
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", &amqpjms.ClientOptions{Peer: peer})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())
	reminders := amqpjms.Producer{Destination: amqpjms.Queue.Named("reminders"), DeliveryDelay: time.Hour}
	_, err = client.Send(ctx, reminders, amqpjms.NewText("Your parcel is waiting."))
	if err != nil {
		log.Print(err)
	}
}
