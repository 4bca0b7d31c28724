package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// A rabbitKeeper serves RabbitMQ 4, which has no browser. It holds the letters of a classic queue, and hands a quorum queue
// to a quorumKeeper.
type rabbitKeeper struct {
	holdingKeeper
	declared rabbitQueue
}

func (r *rabbitKeeper) begin(ctx context.Context, w *letterWalk) error {
	r.letterWalk = w
	err := r.lookUp(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("cannot look up the queue: %w", asCause(err))
	case r.declared.kind == "stream":
		return ErrUnsupported.because("a stream's messages cannot be removed: read it with Consume")
	case r.declared.consumers == 0: // not even the walk, so these are the zeros of a quorum queue that is slow to answer
		return errors.New("the broker did not say how many letters the queue has: try again")
	case r.declared.consumers > 1:
		return errors.New("the queue has another consumer, which would hide letters: stop it, or wait for another listing or replay to end")
	case r.declared.kind == "classic":
		return nil
	}
	w.keeper = &quorumKeeper{rabbitKeeper: *r}
	return w.keeper.begin(ctx, w)
}

// lookUp also fails during an alarm, which would block the walk's sends. It asks twice unless the walk is the only
// consumer, because the last walk may just be leaving.
func (r *rabbitKeeper) lookUp(ctx context.Context) error {
	return r.conn.manage(ctx, func(ctx context.Context, m rabbitManager) (err error) {
		name := r.conn.peer.plainName(r.queue)
		r.declared, err = m.lookUp(ctx, name)
		if err == nil && r.declared.consumers != 1 {
			r.conn.awaitCleanup()
			r.declared, err = m.lookUp(ctx, name)
		}
		return err
	})
}

func (r *rabbitKeeper) missing() error {
	if r.seen >= r.declared.messages {
		return nil
	}
	return errUnlisted.mark(fmt.Errorf("found only %d of its %d letters: the others have expired, or another consumer has them", r.seen, r.declared.messages))
}

func (r *rabbitKeeper) isAtEnd() bool {
	return r.missing() == nil && (r.declared.arguments["x-max-priority"] == nil || r.isOutrun())
}

// isOutrun fails a walk that may never find the queue empty, while new letters with a higher priority can hide old ones.
func (r *rabbitKeeper) isOutrun() bool {
	if !r.hasSeenTwice(r.declared.messages) {
		return false
	}
	r.failure = cmp.Or(r.failure, errUnlisted.mark(errors.New("new letters keep arriving, and may overtake old ones: stop what makes them")))
	return true
}
