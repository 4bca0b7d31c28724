package parity

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

var errRefused = errors.New("refused")

// deliveryScenarios show what becomes of a message that is not accepted.
func deliveryScenarios() []Scenario {
	return []Scenario{{
		Name: "a rejected message moves to DLQ",
		Want: "none; DLQ: a",
		run: func(w *world) {
			w.send(w.queue, "a")
			w.must(w.client.Consume(w.ctx, from(w.queue), &amqpjms.ConsumeOptions{Limit: 1}, giveUp))
			w.note("%v; DLQ: %v", w.rest(w.client, from(w.queue)), w.take(w.client, w.deadLetters(), 1))
		},
	}, {
		Name: "a Client moves a message to its own queue of dead letters",
		Want: "a refused; none; DLQ: none",
		run: func(w *world) {
			dead := amqpjms.Queue.Named(w.name + ".dead")
			w.send(w.queue, "a")
			w.must(w.client.Consume(w.ctx, from(w.queue), &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: dead}, giveUp))
			letters := w.take(w.client, from(dead), 1)
			reason, err := letters[0].Property("DeadLetterReason").Text()
			w.must(err)
			w.note("%v %v; %v; DLQ: %v", letters, reason.Or(""), w.rest(w.client, from(w.queue)), w.rest(w.client, w.deadLetters()))
		},
	}, {
		Name: "a failed delivery is counted, and a released one is not", // [amqp 3.4.4] [amqp 3.4.5]
		Want: "a a a/2 a/2 a/3; none",
		run: func(w *world) {
			w.send(w.queue, "a")
			got := w.settle(amqpjms.Released, amqpjms.ModifiedFailed, amqpjms.Released, amqpjms.ModifiedFailed, amqpjms.Accepted)
			w.note("%v; %v", got, w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a message that is undeliverable here goes to another consumer", // [amqp 3.4.5]
		Want: "a b; a/2",
		run: func(w *world) {
			w.send(w.queue, "a", "b")
			w.note("%v", w.settle(amqpjms.ModifiedUndeliverableHere, amqpjms.Accepted))
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "the tenth failed delivery moves a message to DLQ", // Artemis's max-delivery-attempts
		Want: "a a/2 a/3 a/4 a/5 a/6 a/7 a/8 a/9 a/10; DLQ: a; none",
		run: func(w *world) {
			w.send(w.queue, "a")
			w.note("%v", w.settle(slices.Repeat([]amqpjms.Outcome{amqpjms.ModifiedFailed}, 10)...))
			w.note("DLQ: %v; %v", w.take(w.client, w.deadLetters(), 1), w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a handler that keeps handing a message back sends it to DLQ",
		Want: "a a/2 a/3 a/4 a/5 a/6 a/7 a/8 a/9 a/10; DLQ: a",
		run: func(w *world) {
			w.send(w.queue, "a")
			sick := listener{w: w, arrivals: make(chan amqpjms.View, 100)}
			o := amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Millisecond }}
			w.serveWith(w.client, from(w.queue), o, func(_ context.Context, v amqpjms.View) error {
				sick.arrivals <- v
				return amqpjms.ErrRedeliver
			})
			w.note("%v; DLQ: %v", sick.next(10), w.take(w.client, w.deadLetters(), 1))
		},
	}, {
		Name: "after a cut the Client reconnects, and its message returns", // Artemis counts that only for some kinds of cut
		Want: "a a; 1 reconnect; none",
		run: func(w *world) {
			w.send(w.queue, "a")
			var got []string
			w.must(w.client.Consume(w.ctx, from(w.queue), &amqpjms.ConsumeOptions{Limit: 1}, func(ctx context.Context, v amqpjms.View) error {
				got = append(got, textOf(v))
				if len(got) == 1 {
					w.broker.Cut()
					<-ctx.Done()
				}
				return ctx.Err()
			}))
			w.note("%v; %d reconnect; %v", strings.Join(got, " "), w.client.Status().Reconnects, w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a pre-settled message never returns", // [amqp 2.6.12]
		Want: "none; DLQ: none",
		run: func(w *world) {
			w.send(w.queue, "a")
			w.must(w.client.Consume(w.ctx, amqpjms.Consumer{Destination: w.queue, PreSettled: true}, &amqpjms.ConsumeOptions{Limit: 1}, giveUp))
			w.note("%v; DLQ: %v", w.rest(w.client, from(w.queue)), w.rest(w.client, w.deadLetters()))
		},
	}}
}

func accept(context.Context, amqpjms.View) error { return nil }
func giveUp(context.Context, amqpjms.View) error { return amqpjms.Permanent(errRefused) }

// conditionOf returns the condition of the broker's error in err, or else err.
func conditionOf(err error) any {
	if remote, ok := errors.AsType[*amqp.Error](err); ok {
		return remote.Condition
	}
	return err
}

// settle receives a message of the queue for each outcome, and settles it so.
func (w *world) settle(outcomes ...amqpjms.Outcome) (got views) {
	w.t.Helper()
	consumer := amqpjms.Consumer{Peer: amqpjms.Artemis(), Destination: w.queue}
	open, err := consumer.Open(w.ctx, w.dialPlain(), 1, -1)
	w.must(err)
	for _, outcome := range outcomes {
		w.must(open.Receiver.IssueCredit(1))
		m, err := open.Receiver.Receive(w.ctx, nil)
		w.must(err)
		got = append(got, consumer.View(m, time.Now()))
		w.must(outcome.Settle(w.ctx, open.Receiver, m))
	}
	w.must(open.Leave(w.ctx))
	return got
}
