package parity

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// faultScenarios show the errors that a Client gets from a broker that fails.
func faultScenarios() []Scenario {
	return []Scenario{{
		Name: "a missing queue refuses senders and consumers",
		Want: "send: not sent, amqp:not-found; transact: not sent, amqp:not-found; consume: amqp:not-found; b",
		run: func(w *world) {
			mend := w.broker.Missing(w.queue)
			w.note("send: %v; transact: %v", w.trySend(w.ctx, w.queue), w.tryTransact(w.ctx, w.queue))
			w.note("consume: %v", verdict(w.client.Consume(w.ctx, from(w.queue), nil, accept)))
			mend()
			w.send(w.queue, "b")
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a missing topic refuses senders and subscribers",
		Want: "send: not sent, amqp:not-found; consume: amqp:not-found",
		run: func(w *world) {
			w.broker.Missing(w.topic)
			w.note("send: %v; consume: %v", w.trySend(w.ctx, w.topic), verdict(w.client.Consume(w.ctx, from(w.topic), nil, accept)))
		},
	}, {
		Name: "a running consumer waits for a queue that goes missing",
		Want: "a",
		run: func(w *world) {
			running := w.listen(w.client, from(w.queue))
			mend := w.broker.Missing(w.queue)
			w.awaitStatus(func(s amqpjms.Status) bool { return conditionOf(s.Consumers[0].Err) == amqp.ErrCondNotFound })
			mend()
			w.send(w.queue, "a")
			w.note("%v", running.next(1))
		},
	}, {
		Name:      "a queue goes missing under a sender",
		Want:      "not sent, amqp:not-found",
		OnArtemis: "not sent, not accepted, failed", // it leaves the link open
		run: func(w *world) {
			w.send(w.queue, "a")
			w.broker.Missing(w.queue)
			w.note("%v", w.trySend(w.ctx, w.queue))
		},
	}, {
		Name: "a refusing queue rejects messages, and keeps those that it has",
		Want: "send: not sent, not accepted, amqp:resource-limit-exceeded; transact: not sent, not accepted, amqp:resource-limit-exceeded; other: none; a b",
		run: func(w *world) {
			other := amqpjms.Queue.Named(w.name + ".other")
			w.send(w.queue, "a")
			mend := w.broker.Refusing(w.queue)
			w.note("send: %v; transact: %v", w.trySend(w.ctx, w.queue), w.tryTransact(w.ctx, other, w.queue))
			w.note("other: %v", w.rest(w.client, from(other)))
			mend()
			w.send(w.queue, "b")
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a full queue holds up its senders, and no others",
		Want: "send: not sent, deadline; transact: not sent, deadline; other: sent; waited: sent; x",
		run: func(w *world) {
			mend := w.broker.Full(w.queue)
			w.note("send: %v; transact: %v", w.trySend(w.briefly(), w.queue), w.tryTransact(w.briefly(), w.queue))
			w.client = w.dial("") // one that has never been blocked
			waited := make(chan string, 1)
			go func() { waited <- w.trySend(w.ctx, w.queue) }()
			w.awaitStatus(func(s amqpjms.Status) bool { return s.Blocked > 0 })
			w.note("other: %v", w.trySend(w.ctx, w.topic))
			mend()
			w.note("waited: %v", await(w, waited))
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "an outage fails what waits, and loses no message",
		Want: "request: unknown; send: not sent, deadline; dial: failed true; waited: sent; a x; 1 reconnect",
		run: func(w *world) {
			w.send(w.queue, "a")
			requests, results := amqpjms.Queue.Named(w.name+".requests"), make(chan string, 1)
			go func() {
				_, err := w.client.Request(w.ctx, amqpjms.Producer{Destination: requests}, w.message("unanswered"))
				results <- verdict(err)
			}()
			w.take(w.dial(""), from(requests), 1)

			end := w.broker.Outage()
			w.note("request: %v", await(w, results))
			w.awaitStatus(func(s amqpjms.Status) bool { return s.Err != nil })
			w.note("send: %v", w.trySend(w.briefly(), w.queue))
			_, err := amqpjms.Dial(w.ctx, w.broker.URL, w.broker.Options())
			w.note("dial: failed %v", errors.As(err, new(*net.OpError)))
			go func() { results <- w.trySend(w.ctx, w.queue) }()
			end()
			w.note("waited: %v", await(w, results))
			w.note("%v; %d reconnect", w.take(w.client, from(w.queue), 2), w.client.Status().Reconnects)
		},
	}, {
		Name: "a delivery limit can be lower",
		Want: "a a/2 a/3; DLQ: a; none",
		run: func(w *world) {
			w.broker.SetDeliveryLimit(w.queue, 3)
			w.send(w.queue, "a")
			w.note("%v", w.settle(slices.Repeat([]amqpjms.Outcome{amqpjms.ModifiedFailed}, 3)...))
			w.note("DLQ: %v; %v", w.take(w.client, w.deadLetters(), 1), w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "without a delivery limit a message stays",
		Want: "a/13; DLQ: none",
		run: func(w *world) {
			w.broker.SetDeliveryLimit(w.queue, 0)
			w.send(w.queue, "a")
			w.settle(slices.Repeat([]amqpjms.Outcome{amqpjms.ModifiedFailed}, 12)...)
			w.note("%v; DLQ: %v", w.take(w.client, from(w.queue), 1), w.rest(w.client, w.deadLetters()))
		},
	}}
}

// briefly returns the context of a call that cannot succeed.
func (w *world) briefly() context.Context {
	ctx, cancel := context.WithTimeout(w.ctx, 300*time.Millisecond)
	w.t.Cleanup(cancel)
	return ctx
}

// awaitStatus waits until the Client's Status passes a test.
func (w *world) awaitStatus(passes func(amqpjms.Status) bool) {
	w.t.Helper()
	for !passes(w.client.Status()) {
		w.must(w.ctx.Err())
		time.Sleep(5 * time.Millisecond)
	}
}

// trySend sends "x", and returns the verdict.
func (w *world) trySend(ctx context.Context, to amqpjms.Destination) string {
	_, err := w.client.Send(ctx, amqpjms.Producer{Destination: to}, w.message("x"))
	return verdict(err)
}

// tryTransact sends "x" to each destination in one transaction, and returns the verdict.
func (w *world) tryTransact(ctx context.Context, to ...amqpjms.Destination) string {
	return verdict(w.client.Transact(ctx, func(tx *amqpjms.Tx) (err error) {
		for _, d := range to {
			err = errors.Join(err, w.sendIn(tx, d, "x"))
		}
		return err
	}))
}

// verdict lists what a program can find in an error with errors.Is and errors.As.
func verdict(err error) string {
	if err == nil {
		return "sent"
	}
	var found []string
	for _, reason := range []struct {
		err  error
		name string
	}{
		{amqpjms.ErrNotSent, "not sent"}, {amqpjms.ErrOutcomeUnknown, "unknown"}, {amqpjms.ErrNotAccepted, "not accepted"},
		{amqpjms.ErrReleased, "released"}, {amqpjms.ErrPermanent, "permanent"}, {context.DeadlineExceeded, "deadline"},
	} {
		if errors.Is(err, reason.err) {
			found = append(found, reason.name)
		}
	}
	if condition, ok := conditionOf(err).(amqp.ErrCond); ok {
		found = append(found, string(condition))
	}
	return cmp.Or(strings.Join(found, ", "), err.Error())
}
