package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/amqpjms/amqpjms/internal/transport"
)

// A move is a chosen letter on its way. A broker writes to its disk before it accepts a message, so a replay sends a batch
// of letters before it waits. A batch has only letters that the link has requested together. That bounds its memory and its
// duplicates, and a lost link costs no more letters a delivery than it would without batches.
type move struct {
	delivery transport.Delivery
	view     View
	to       Destination
	arrived  bool // the new queue has accepted the copy
}

// isBatchDue reports whether the batch must move before the walk takes another letter.
func (w *letterWalk) isBatchDue() bool { return !w.link.hasCredit() || w.conn.peer.reordersWhenFull() }

// moveBatch sends the batch's copies. It then removes the letters whose copies have arrived, and keeps the others.
func (w *letterWalk) moveBatch(ctx context.Context) (err error) {
	batch := w.batch
	w.batch = nil
	byTarget := map[Destination][]*move{} // two spellings of one queue count as two queues
	for _, m := range batch {
		byTarget[m.to] = append(byTarget[m.to], m)
	}
	for _, m := range batch {
		w.replay.sendAll(ctx, m.to, byTarget[m.to])
		delete(byTarget, m.to)
	}
	for _, m := range batch {
		if m.arrived {
			err = cmp.Or(err, w.link.accept(m.delivery))
		} else {
			err = cmp.Or(err, w.keeper.keep(ctx, m.delivery, m.view))
		}
	}
	return err
}

// sendAll sends the copies for one queue in order. Unlike [Client.SendAll], it goes on after a refusal.
func (r *replay) sendAll(ctx context.Context, to Destination, moves []*move) {
	for len(moves) > 0 && r.failure == nil {
		v := r.client.onConnection(ctx, to, func(k *connection) (v verdict) {
			moves, v = r.transfer(ctx, k, to, moves)
			return v
		})
		if v.fate == fateUnsent {
			r.conclude(ctx, moves[0], v)
			moves = moves[1:]
		}
	}
}

// transfer sends copies on one link, and returns the moves that it has not concluded. If the first of those could not start,
// the verdict says why, so that onConnection can try another link. Otherwise the verdict is fateSent.
func (r *replay) transfer(ctx context.Context, k *connection, to Destination, moves []*move) (rest []*move, stop verdict) {
	s := k.holdSender(senderKey{to: to})
	defer k.releaseSender(s)
	if err := s.await(ctx); err != nil {
		return moves, fateUnsent.because(err)
	}
	var buffer []byte
	encode := func(i int) (_ []byte, err error) {
		buffer, err = moves[i].appendCopy(ctx, k, buffer[:0])
		return buffer, err
	}
	rest, stop = moves, verdict{fate: fateSent}
	s.transferAll(ctx, len(moves), encode, func(i int, v verdict) bool {
		if v.fate == fateUnsent && r.failure == nil { // no later copy has started either
			stop = v
			return false
		}
		r.conclude(ctx, moves[i], v)
		rest = moves[i+1:]
		return r.failure == nil
	})
	return rest, stop
}

// appendCopy appends the letter's copy to dst, and checks it as [Client.Resend] does.
func (m *move) appendCopy(ctx context.Context, k *connection, dst []byte) ([]byte, error) {
	r, err := newResend(m.to, m.view, &ResendOptions{NoExpiration: true, Properties: []Entry{
		{Name: propertyDeadLetterReason}, {Name: propertyDeadLetterSource}, {Name: propertyDeadLetterKind}, {Name: propertyDeadLetterTime},
		{Name: propertyDeadLetterSentTo}, {Name: propertyClassicCause}, {Name: "retries"},
	}}, time.Now())
	if err != nil {
		return dst, err
	}
	o, err := k.composeResend(ctx, dst, &r)
	if err != nil {
		return dst, err
	}
	return o.encoded, k.check(ctx, o.encoded[len(dst):], o.sending)
}

// conclude counts a copy's verdict.
func (r *replay) conclude(ctx context.Context, m *move, v verdict) {
	switch err := r.client.record(m.to, v); {
	case err == nil:
		m.arrived = true
		r.moved++
	case errors.Is(err, ErrNotSent) && ctx.Err() == nil:
		r.refusal = cmp.Or(r.refusal, err)
	case !errors.Is(r.failure, ErrOutcomeUnknown): // which must be reported, as a letter may be in both queues
		r.failure = err
	}
}
