package amqpjms

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// A recallWatch tells the user of messages that the broker has taken back after its consumer timeout; see
// Peer.recallsMessages.
//
// It only tells. Attaching again would lose the held messages that have expired, and reorder groups. Settling the old
// delivery and adopting the next could mistake one message for another.
type recallWatch struct {
	run    *workRun
	warned *sync.Once // of the call of Consume
}

const (
	recallRemedy = "give failing messages up sooner (ConsumeOptions.Attempts, with DeadLetter), or raise the queue's consumer-timeout"
	errRecalled  = reason("stalled: a message keeps failing past the queue's consumer timeout, and the broker sends no more until the Client is done with that message: " + recallRemedy)
)

// attempted warns if the broker has taken back a message whose attempt has just ended, in whatever way. The run's lock
// is not held.
func (c *recallWatch) attempted(ctx context.Context, w *work) {
	if c == nil || !c.run.transport.Recalled(&w.delivery) {
		return
	}
	c.warned.Do(func() {
		c.run.log(w).WarnContext(ctx, "amqpjms: a message was held past the queue's consumer timeout, so the broker will deliver it again, "+
			"and sends this consumer no more until the Client is done with that message: keep handlers short, "+recallRemedy)
	})
}

// stalls reports whether the broker waits for the outcome of a message that has failed and is being retried.
func (c *recallWatch) stalls() bool {
	if c == nil {
		return false
	}
	r := c.run
	tasks := slices.Concat(slices.Collect(maps.Keys(r.running)), slices.Collect(maps.Keys(r.paused)), r.queue.due)
	return slices.ContainsFunc(tasks, func(t *task) bool {
		w := t.works[0] // the oldest, which has the count for a batch
		return w.pauses > 0 && w.state.isHeld() && r.transport.Recalled(&w.delivery)
	})
}
