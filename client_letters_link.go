package amqpjms

import (
	"context"
	"fmt"
	"time"

	"github.com/amqpjms/amqpjms/internal/transport"
)

const (
	// A walk requests at most this many letters at a time, and fewer if they would exceed lettersAheadSize.
	lettersAhead     = 16
	lettersAheadSize = 2 << 20

	// pauseForMissing replaces pauseBetweenDrains if the queue should have more letters, as the broker may be reading its store.
	pauseForMissing = 2 * time.Second

	errRanDry = reason("the broker has no more messages for the link")
)

// A letterLink receives the messages of a letterWalk. Only the walk's goroutine uses it.
type letterLink struct {
	conn      *connection
	from      Consumer
	transport *transport.Link

	ahead        int // the most letters to request at a time
	largest      int // the size of the largest letter so far
	taken        int64
	draining     bool // no credit may be issued until the drain has ended
	followsEmpty bool // the broker had no message just before the last one

	held []*transport.Delivery // unsettled, and without their bytes
}

func newLetterLink(k *connection, from Consumer, link *transport.Link) *letterLink {
	return &letterLink{conn: k, from: from, transport: link, ahead: lettersAhead}
}

// next returns the next message. It returns errRanDry after two empty answers to a drain, as an emptyWatch does. It
// requests messages only when it has none, so with l.ahead of 1, no letter leaves the queue before the walk asks for it.
func (l *letterLink) next(ctx context.Context, expectsMore bool) (transport.Delivery, error) {
	pause := pauseBetweenDrains
	if expectsMore {
		pause = pauseForMissing
	}
	var firstEmpty time.Time
	for lastSign := time.Now(); ctx.Err() == nil; {
		l.request()
		waiting, cancel := context.WithTimeout(ctx, idleBeforeDrain)
		d, err := l.transport.Receive(waiting)
		cancel()
		if err == nil {
			l.taken++
			l.largest, l.followsEmpty = max(l.largest, len(d.Encoded)), !firstEmpty.IsZero()
			return d, nil
		}
		if err != context.DeadlineExceeded && ctx.Err() == nil {
			return d, err
		}

		answered, empty := l.transport.Drained()
		switch arriving, _ := l.transport.Arriving(l.taken); {
		case arriving:
			lastSign = time.Now()
		case !l.draining:
			l.draining = l.transport.Drain(l.taken, false)
		case !answered && time.Since(lastSign) >= drainAnswerTimeout:
			return d, fmt.Errorf("the broker did not say within %v whether it has more letters", drainAnswerTimeout)
		case !answered:
		case !empty:
			l.draining = false
		case firstEmpty.IsZero():
			l.draining, lastSign, firstEmpty = false, time.Now(), time.Now()
		case time.Since(firstEmpty) < pause:
			l.draining, lastSign = false, time.Now()
		default:
			return d, errRanDry
		}
	}
	return transport.Delivery{}, ctx.Err()
}

// request issues credit once the last is used up. Topping it up earlier would make Classic miscount it.
func (l *letterLink) request() {
	if l.transport.Granted() > l.taken {
		return
	}
	l.draining = false // a drain gets no answer if messages use up its credit
	n := 1
	if l.largest > 0 {
		n = max(min(l.ahead, lettersAheadSize/l.largest), 1)
	}
	l.transport.IssueCredit(uint32(n))
}

// accept removes a message from the queue.
func (l *letterLink) accept(d transport.Delivery) error {
	return l.transport.Settle(l.conn.ctx, Accepted.state(), &d)
}

// hold leaves a message unsettled, so that the broker neither removes it nor delivers it again.
func (l *letterLink) hold(d transport.Delivery) {
	if !l.from.Browse {
		d.Encoded = nil
		l.held = append(l.held, &d)
	}
}

// releaseAll returns the held and the unread messages to the queue. If that fails, the end of the link returns them, but
// brokers count that as a failed delivery.
func (l *letterLink) releaseAll() {
	if l.from.Browse {
		return
	}
	ctx, cancel := context.WithTimeout(l.conn.ctx, leaveLimit)
	defer cancel()
	if l.transport.Granted() > l.taken { // or the released messages would come back
		_ = l.transport.WithdrawCredit(ctx)
	}
	for d, ok := l.transport.Poll(); ok; d, ok = l.transport.Poll() {
		l.hold(d)
	}
	_ = l.transport.Settle(ctx, Released.state(), l.held...)
}
