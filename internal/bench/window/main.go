// Window fills a queue and empties it, and prints both rates in messages per second. The script run
// also builds it against a release, so it must use only released names.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// A lap holds the flags.
type lap struct {
	sendURL, consumeURL, queue                string
	count, size, senders, handlers, groups    int
	work                                      time.Duration
	redelivered, batches, transacted, settled bool
}

func main() {
	var l lap
	flag.StringVar(&l.sendURL, "send", "", "URL for sending")
	flag.StringVar(&l.consumeURL, "consume", "", "URL for consuming")
	flag.StringVar(&l.queue, "queue", "window", "name of an empty queue")
	flag.IntVar(&l.count, "count", 1000, "number of messages")
	flag.IntVar(&l.size, "size", 256, "bytes of a body")
	flag.IntVar(&l.senders, "senders", 64, "number of sending goroutines")
	flag.IntVar(&l.handlers, "handlers", 1, "number of handlers")
	flag.IntVar(&l.groups, "groups", 0, "number of message groups")
	flag.DurationVar(&l.work, "work", 0, "time that a handler takes")
	flag.BoolVar(&l.redelivered, "redelivered", false, "fail one delivery of each message first")
	flag.BoolVar(&l.batches, "batches", false, "consume with ConsumeBatches")
	flag.BoolVar(&l.transacted, "transacted", false, "consume with ConsumeTx, and send each message on to a topic")
	flag.BoolVar(&l.settled, "settled", false, "set ConsumeOptions.Settled")
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	sending := l.send(ctx)
	if l.redelivered {
		l.failAll(ctx)
	}
	consuming := l.consume(ctx)
	fmt.Println(float64(l.count)/sending.Seconds(), float64(l.count)/consuming.Seconds())
}

func (l lap) send(ctx context.Context) time.Duration {
	client, err := amqpjms.Dial(ctx, l.sendURL, nil)
	check(err)
	defer client.Close(ctx)
	to, start := amqpjms.Producer{Destination: amqpjms.Queue.Named(l.queue)}, time.Now()
	var next atomic.Int64
	var sending sync.WaitGroup
	for range l.senders {
		sending.Go(func() {
			m := &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, l.size))}
			for n := int(next.Add(1)); n <= l.count; n = int(next.Add(1)) {
				if l.groups > 0 {
					m.GroupID = amqpjms.Some(strconv.Itoa(n % l.groups))
				}
				_, err := client.Send(ctx, to, m)
				check(err)
			}
		})
	}
	sending.Wait()
	return time.Since(start)
}

// failAll receives all messages and returns them as failed.
func (l lap) failAll(ctx context.Context) {
	conn, err := amqp.Dial(ctx, l.sendURL, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	check(err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	check(err)
	r, err := session.NewReceiver(ctx, l.queue, &amqp.ReceiverOptions{Credit: -1, SourceCapabilities: []string{"queue"}})
	check(err)
	check(r.IssueCredit(uint32(l.count)))
	messages := make([]*amqp.Message, l.count)
	for i := range messages {
		messages[i], err = r.Receive(ctx, nil)
		check(err)
	}
	for _, m := range messages {
		check(r.ModifyMessage(ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true}))
	}
	check(r.Close(ctx))
}

// consume returns the time from the call of Consume to the end of the last handler.
func (l lap) consume(ctx context.Context) (elapsed time.Duration) {
	client, err := amqpjms.Dial(ctx, l.consumeURL, nil)
	check(err)
	defer client.Close(ctx)
	running, stop := context.WithCancel(ctx)
	defer stop()
	from, start := amqpjms.Consumer{Destination: amqpjms.Queue.Named(l.queue)}, time.Now()
	var handled atomic.Int64
	handle := func(_ context.Context, v amqpjms.View) error {
		if v.Redelivered() != l.redelivered {
			log.Fatalf("unexpected delivery count %d", v.DeliveryCount())
		}
		time.Sleep(l.work)
		if handled.Add(1) == int64(l.count) {
			elapsed = time.Since(start)
			stop()
		}
		return nil
	}
	o := &amqpjms.ConsumeOptions{Handlers: l.handlers}
	if l.settled {
		o.Settled = func(amqpjms.View, error) {}
	}
	switch {
	case l.batches:
		err = client.ConsumeBatches(running, from, o, func(ctx context.Context, batch []amqpjms.View) error {
			for _, v := range batch {
				check(handle(ctx, v))
			}
			return nil
		})
	case l.transacted:
		err = client.ConsumeTx(running, from, o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			check(handle(ctx, v))
			return tx.Forward(amqpjms.Topic.Named(l.queue+".out"), v)
		})
	default:
		err = client.Consume(running, from, o, handle)
	}
	check(err)
	check(ctx.Err())
	return elapsed
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
