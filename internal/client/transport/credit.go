package transport

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// crediting is the credit of a receiver [amqp 2.6.7]. Conn.mu guards it.
type crediting struct {
	granted     atomic.Int64 // see [Link.Granted]
	received    int64        // messages
	count       uint32       // the delivery-count, which the peer can also advance without messages
	limit       uint32       // the delivery-count at which the peer must stop, according to our last flow
	withdrawn   bool         // flows offer no more credit
	withdrawing bool         // WithdrawCredit has had no answer
	drain       drain
	excess      excess
}

// A drain tracks the latest flow sent by [Link.Drain] or [Link.UseUpCredit].
type drain struct {
	open, answered, last bool
	received             int64 // messages received before the drain
	noneAvailable        bool  // the peer echoed the flow and reported no available messages
}

// IssueCredit lets the peer send n more messages.
func (l *Link) IssueCredit(n uint32) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.granted.Add(int64(n))
	l.conn.writeFlow(l.session, l)
}

// Granted returns the total credit ever issued, minus what drains took back. To get the remaining credit, the caller
// subtracts the messages it has taken; a separate counter could drift. That difference can be negative if a drain's
// answer overtakes a message. Granted takes no lock.
func (l *Link) Granted() int64 { return l.granted.Load() }

// WithdrawCredit revokes all credit permanently, and waits for the peer to confirm. It does not change [Link.Granted],
// as messages may be in flight.
func (l *Link) WithdrawCredit(ctx context.Context) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.withdrawn, l.withdrawing = true, true
	l.conn.writeFlow(l.session, l)
	return l.await(ctx, func() bool { return !l.withdrawing })
}

// UseUpCredit is like WithdrawCredit, but first lets the peer spend the remaining credit on available messages.
func (l *Link) UseUpCredit(ctx context.Context) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	if l.hasCredit() && !l.drain.open {
		l.drain = drain{open: true, received: l.received}
		l.conn.writeFlow(l.session, l)
	}
	l.withdrawn = true
	return l.await(ctx, func() bool { return !l.hasCredit() })
}

// Drain asks the peer to send what it has, and to use up the rest of the credit.
//
// taken is how many messages the caller has taken from the link. If more have arrived, or no credit is left, Drain does
// nothing and returns false. Otherwise the caller must issue no credit until the peer answers or messages use up the
// credit.
//
// When the peer answers, the link reissues the unused credit, unless last is set and no message arrived during the
// drain.
func (l *Link) Drain(taken int64, last bool) bool {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	if l.sealed || l.received != taken || !l.hasCredit() {
		return false
	}
	l.drain = drain{open: true, last: last, received: l.received}
	l.conn.writeFlow(l.session, l)
	return true
}

// Drained reports whether the peer has answered the last Drain, and if so, whether no message has arrived since that
// call. If messages use up the credit, there is no answer.
func (l *Link) Drained() (answered, empty bool) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.drain.answered, l.drain.answered && l.drain.received == l.received
}

// credit returns how many more messages a flow would allow. It is negative if the peer has sent too many.
func (r *crediting) credit() int64 {
	if r.withdrawn {
		return 0
	}
	return r.granted.Load() - r.received
}

// hasCredit reports whether the peer may send another message.
func (r *crediting) hasCredit() bool { return int32(r.limit-r.count) > 0 }

// useCredit counts a delivery that is complete, too large or aborted.
func (r *crediting) useCredit() { r.received, r.count = r.received+1, r.count+1 }

// offerCredit returns the fields of the next outgoing flow. The drain flag stays set during a drain.
func (r *crediting) offerCredit() (count uint32, credit int64, drain bool) {
	r.drain.open = r.drain.open && r.hasCredit()
	credit = r.credit()
	r.limit = r.count + uint32(max(credit, 0))
	r.excess.allow(credit)
	return r.count, credit, r.drain.open || r.withdrawing
}

// followCount records credit that the peer used up without sending messages, and reports whether to reissue it.
// Conn.mu is held.
func (l *Link) followCount(f *frame) (restore bool) {
	if l.withdrawing && f.flag(flowDrain) {
		l.withdrawing = false
		l.wake()
	}
	count := l.count
	if l.partial != nil && l.partial.Extent == Whole { // the peer may have counted this incomplete message already
		count++
	}
	ahead := f.number(flowCount, count) - count
	switch d := &l.drain; {
	case int32(ahead) > 0:
		l.count += ahead
	case !d.open || !f.flag(flowDrain):
		return false
	case f.number(flowCredit, 1) > 0:
		d.noneAvailable = f.number(flowAvailable, 1) == 0
		return false
	case d.noneAvailable:
		// A RabbitMQ 3 quorum queue replies to a drain twice: an echo, then the answer. From the second drain on, the
		// answer leaves the delivery-count unchanged, even if the queue has messages. Only the echo shows whether the
		// queue is empty.
		l.limit = l.count
	default:
		return false
	}
	l.wake()
	if d := &l.drain; d.open && !l.hasCredit() {
		d.open, d.answered = false, true
		if d.last && d.received == l.received {
			l.granted.Store(l.received)
		}
	}
	return l.credit() > 0
}

// A link ends once the peer exceeds its credit by this much.
const (
	maxExcessMessages = 1000
	maxExcessBytes    = 64 << 20
)

const ignoresCredit = "the peer ignores its credit"

// An excess tracks messages sent past the highest credit limit that the peer was ever given. Messages in flight during
// a drain or credit reduction therefore do not count. Conn.mu guards it.
type excess struct {
	left  int64 // messages up to that limit; negative past it
	sizes []int // of the messages past it
	bytes int64 // their sum
}

// allow records the credit in an outgoing flow.
func (e *excess) allow(credit int64) {
	for ; e.left < credit && len(e.sizes) > 0; e.left++ {
		e.bytes -= int64(e.sizes[0])
		e.sizes = e.sizes[1:]
	}
	e.left = max(e.left, credit)
}

func (e *excess) add(size int) {
	e.left--
	if e.left < 0 {
		e.sizes = append(e.sizes, size)
		e.bytes += int64(size)
	}
}

func (e *excess) isTooMuch() bool {
	return len(e.sizes) >= maxExcessMessages || e.bytes >= maxExcessBytes
}

// refuseExcess ends a link without waiting for the peer's detach, which may never come. Conn.mu is held.
func (l *Link) refuseExcess() {
	l.refused = true
	if l.err == nil {
		l.err = fmt.Errorf("%w: %s (messages past it: %d, bytes: %d)", &amqp.LinkError{}, ignoresCredit, len(l.excess.sizes), l.excess.bytes)
	}
	l.seal()
	l.dropPartial()
}

// excessError encodes the detach error for a peer that ignores its credit [amqp 2.8.18].
func excessError() []byte {
	const descriptor = 0x1d // [amqp 2.8.14]
	return appendComposite(nil, descriptor, wire.AppendSymbol(nil, string(amqp.ErrCondTransferLimitExceeded)), wire.AppendString(nil, ignoresCredit))
}
