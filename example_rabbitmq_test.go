package amqpjms_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// A consumer reads a RabbitMQ stream from the beginning, and resumes from a stored offset after a restart.
// A crash can repeat the last event. To prevent that, store the offset in the same database transaction as your data.
//
// The offset filter overrides the position that the Client keeps, and Link runs at every reconnect. So set a fixed
// start, such as "first" or a time, only while no message has arrived, or the consumer rewinds to it. If you delete and
// redeclare a stream, restart its consumers without their stored offsets, or they skip messages.
//
// Without a starting offset, a consumer can miss messages if it reconnects before it has received any. That happens only
// before RabbitMQ 4.1, or with PreSettled.
//
// With one handler and no Key, later events wait while one is being retried. To read past a failing event, return the zero
// key from Key.
func ExampleClient_Consume_stream() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	const offsetFile = "events.offset" // must survive a restart
	var next atomic.Uint64             // the offset of the first unhandled event
	if stored, err := os.ReadFile(offsetFile); !errors.Is(err, os.ErrNotExist) {
		offset, parseErr := strconv.ParseUint(string(stored), 10, 64)
		if err := cmp.Or(err, parseErr); err != nil {
			log.Fatal(err)
		}
		next.Store(offset)
	}
	saveNext := func(offset uint64) error {
		next.Store(offset)
		err := os.WriteFile(offsetFile+".new", strconv.AppendUint(nil, offset, 10), 0o600)
		if err != nil {
			return err
		}
		return os.Rename(offsetFile+".new", offsetFile) // so that a killed process leaves no partial file
	}

	options := &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) { // runs again after each reconnect
		o.Filters = append(o.Filters, amqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, next.Load()))
	}}
	events := amqpjms.Consumer{Destination: amqpjms.Queue.Named("events")}
	err = client.Consume(ctx, events, options, func(_ context.Context, v amqpjms.View) error {
		offset, err := v.Annotation("x-stream-offset").Long()
		if err != nil {
			return err
		}
		event, err := v.Payload()
		if err != nil {
			return amqpjms.Permanent(err) // skips the event, which stays in the stream
		}
		_, err = fmt.Println(string(event)) // stands in for your database
		if err != nil {
			return err
		}
		return saveNext(uint64(offset) + 1)
	})
	if err != nil {
		log.Print(err)
	}
}

// RabbitMQ 4.2 filters a stream by a condition on the messages' properties.
//
// In the filter's SQL, the group is p.group_id, not JMSXGroupID. A stream also takes amqp:application-properties-filter
// with a map of values. If RabbitMQ 4 does not understand a filter, such as SQL with BETWEEN, Consume fails with
// ErrUnsupported. Classic and quorum queues ignore even valid filters, and the Client cannot detect that.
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

// From RabbitMQ 4.4, a quorum queue can delay a message. In a classic queue, a stream, or a cluster with a node older
// than 4.4, the send succeeds and the message arrives at once. The Client cannot detect that, so it sends delays only if
// its Peer allows them, and warns until you set ClientOptions.AssumeScheduler.
//
// Tanzu RabbitMQ 4.3 (untested) has selectors and delays. To use them, set this Peer with Selects true and Delay in the form
// that Tanzu documents, and set AssumeScheduler. If the Client does not detect Tanzu, set this Peer in any case, without the
// features that you do not need.
func ExampleClient_Send_rabbitMQDelay() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	peer := amqpjms.RabbitMQ()
	peer.Delay = amqpjms.DelayAbsolute
	peer.TextAsData = true // as without a Peer, so that clients of other protocols can read the text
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
