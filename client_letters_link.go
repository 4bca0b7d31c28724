package amqpjms

import (
	"context"
	"fmt"
	"time"

	"github.com/amqpjms/amqpjms/internal/transport"
)

const (
	// A walk requests at most this many letters at a time, and fewer if they would exceed lettersAheadSize. The comment of
	// Client.Replay gives the number.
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
	watch := dryWatch{pause: pauseBetweenDrains, lastSign: time.Now()}
	if expectsMore {
		watch.pause = pauseForMissing
	}
	for ctx.Err() == nil {
		l.request()
		waiting, cancel := context.WithTimeout(ctx, idleBeforeDrain)
		d, err := l.transport.Receive(waiting)
		cancel()
		if err == nil {
			l.taken++
			l.largest, l.followsEmpty = max(l.largest, len(d.Encoded)), !watch.firstEmpty.IsZero()
			return d, nil
		}
		if err == context.DeadlineExceeded {
			err = l.drain(&watch)
		}
		if err != nil {
			return d, err
		}
	}
	return transport.Delivery{}, ctx.Err()
}

// A dryWatch is the state of one wait for a message.
type dryWatch struct {
	pause      time.Duration // between the two drains
	lastSign   time.Time     // when a drain was sent, or a message was arriving
	firstEmpty time.Time     // of the first empty answer, or zero
	isFinal    bool          // the second drain is under way; it leaves the link without credit
}

// drain sends a drain if one is due, or reads its answer.
func (l *letterLink) drain(w *dryWatch) error {
	answered, empty := l.transport.Drained()
	switch arriving, _ := l.transport.Arriving(l.taken); {
	case arriving:
		w.lastSign = time.Now()
	case !l.draining && time.Since(w.firstEmpty) >= w.pause:
		w.isFinal, w.lastSign = !w.firstEmpty.IsZero(), time.Now()
		l.draining = l.transport.Drain(l.taken, w.isFinal)
	case !l.draining:
	case !answered && time.Since(w.lastSign) >= drainAnswerTimeout:
		return fmt.Errorf("the broker did not say within %v whether it has more letters", drainAnswerTimeout)
	case empty && w.isFinal:
		return errRanDry
	case empty:
		l.draining, w.firstEmpty = false, time.Now()
	case answered:
		l.draining = false
	}
	return nil
}

// hasCredit reports whether the link has requested messages that the walk has yet to take.
func (l *letterLink) hasCredit() bool { return l.transport.Granted() > l.taken }

// request issues credit once the last is used up. Topping it up earlier would make Classic miscount it.
func (l *letterLink) request() {
	if l.hasCredit() {
		return
	}
	if _, empty := l.transport.Drained(); l.draining && empty { // the final drain has taken the credit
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
	if l.hasCredit() { // or the released messages would come back
		drainWithin(l.conn.ctx, drainLimit, l.transport.WithdrawCredit)
	}
	for d, ok := l.transport.Poll(); ok; d, ok = l.transport.Poll() {
		l.hold(d)
	}
	l.transport.ReleaseAll(l.held)
	settling, stop := context.WithTimeout(l.conn.ctx, leaveLimit)
	defer stop()
	_ = l.transport.Settle(settling, Released.state(), l.held...) // it waits for an oversized letter that is still arriving
}
