package amqpjms

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
)

// Workers handle the messages of one go-amqp receiver in parallel, but those of a group one at a
// time and in the order of the queue. The broker need not support groups, unless several processes
// receive from the queue. Set the fields, then call [Workers.Run].
//
// Delivery is at least once: after a link is lost, the broker redelivers what was not settled.
// Artemis, Broker-J and RabbitMQ redeliver in order, a quorum queue only if Held does not shrink;
// ActiveMQ Classic may change the order. Wait a moment before attaching again, or the new link may
// get later messages before those that the lost one held.
type Workers struct {
	Consumer Consumer // creates the handler's View; Run does not attach it

	// Handlers is the number of messages that are handled at once. Held is the number that Run holds
	// at once, handled, to be retried or waiting for their group; it is also the link's credit.
	//
	// If the backlog of one group fills Held, the other groups get nothing (see Stalls), so Held
	// should exceed the longest backlog. Azure Service Bus redelivers messages that are held for
	// longer than the lock duration of the queue.
	Handlers, Held int

	// Key returns the group of a message, or the zero GroupKey if it has none and can be handled at
	// any time. If nil, the group is JMSXGroupID. Run calls Key once for each message, in the order of
	// arrival. A message for which Key returns an error is not handled: see Failed.
	Key func(View) (GroupKey, error)

	// Retries is how often a failed message is handled again, while the later ones of its group wait.
	// Backoff returns the wait before retry n, from 1; if nil, that is 100 ms, doubled each time, up
	// to 10 s.
	Retries int
	Backoff func(n int) time.Duration

	// Failed returns the outcome of a message whose last retry failed, and can log the error. If it
	// is nil or returns 0, that is Rejected, which dead-letters the message, or ModifiedFailed for a
	// peer that would redeliver it at once (Peer.RequeuesRejected). With a message that returns to the
	// broker, the later ones of its group return too. They are redelivered in order, but after those
	// in flight, and by a quorum queue of RabbitMQ after those that returned before.
	Failed func(View, error) Outcome

	// Grace is how long Run waits for running handlers when it ends. If 0, it waits until they return.
	// After Grace, Run's error says how many still run, and Run cannot be called again before they
	// return.
	Grace time.Duration

	stalls atomic.Int64
	active atomic.Int64 // calls of Run, and goroutines that handle messages
}

// Stalls returns how often a free handler had no message although Run held as many as Held allows.
// It may be called while Run runs.
func (w *Workers) Stalls() int64 { return w.stalls.Load() }

// Run receives and handles messages until ctx or the link ends, and returns the reason. It issues
// the credit: open a new receiver for each Run, with a Credit of -1. Run settles a message with the
// Outcome that handle returns, 0 meaning Accepted. An error, a panic and an invalid outcome mean
// that the message failed. The context of handle ends when the link is lost or Grace is over.
//
// When ctx ends, Run releases the messages that are not handled, in order; then close the receiver.
// When the link is lost, or a message cannot be settled, Run drops its messages; then attach again
// and call Run again.
func (w *Workers) Run(ctx context.Context, r *amqp.Receiver, handle func(context.Context, View) (Outcome, error)) error {
	return w.run(ctx, r, handle)
}

func (w *Workers) check() error {
	wrong := func(what string, value any, why string) error {
		return &ValueError{What: "workers: " + what, Value: fmt.Sprint(value), Err: errors.New(why)}
	}
	switch {
	case w.Handlers < 1:
		return wrong("handlers", w.Handlers, "want at least 1 (Workers.Handlers)")
	case w.Held < w.Handlers:
		return wrong("held", w.Held, "fewer than Handlers (Workers.Held)")
	case w.Held > math.MaxInt32:
		return wrong("held", w.Held, "more than a link's credit (Workers.Held)")
	case w.Retries < 0:
		return wrong("retries", w.Retries, "negative (Workers.Retries)")
	case w.Grace < 0:
		return wrong("grace", w.Grace, "negative (Workers.Grace)")
	}
	return nil
}

func (w *Workers) key(v View) (k GroupKey, err error) {
	if w.Key == nil {
		return GroupKeyOf(v.Message, GroupIDHeader)
	}
	defer recoverTo(&err)
	return w.Key(v)
}

func (w *Workers) backoff(n int) time.Duration {
	if w.Backoff != nil {
		return w.Backoff(n)
	}
	return min(100*time.Millisecond<<min(n-1, 10), 10*time.Second)
}

func (w *Workers) failed(v View, err error) (o Outcome) {
	if w.Failed != nil {
		var panicked error
		func() {
			defer recoverTo(&panicked)
			o = w.Failed(v, err)
		}()
	}
	switch {
	case 0 < o && o <= ModifiedUndeliverableHere:
		return o
	case w.Consumer.Peer.RequeuesRejected:
		return ModifiedFailed
	}
	return Rejected
}

// isFinal reports whether a message with this outcome does not return, so that its group can
// continue.
func (w *Workers) isFinal(o Outcome) bool {
	return o == Accepted || o == Rejected && !w.Consumer.Peer.RequeuesRejected
}

// recoverTo converts a panic to an error with its stack.
func recoverTo(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("amqpjms: workers: panic: %v\n\n%s", p, debug.Stack())
	}
}
