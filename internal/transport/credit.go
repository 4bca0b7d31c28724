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
	limit       uint32       // the delivery-count at which the peer has to stop, by the last flow to it
	withdrawn   bool         // flows offer no more credit
	withdrawing bool         // WithdrawCredit has had no answer
	drain       drain
	excess      excess
}

// A drain is the last call of [Link.Drain] or [Link.UseUpCredit] that sent a flow.
type drain struct {
	open, answered, last bool
	received             int64 // when it was sent
	noneAvailable        bool  // the peer has repeated the flow, and stated that it has no messages
}

// IssueCredit lets the peer send n more messages.
func (l *Link) IssueCredit(n uint32) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.granted.Add(int64(n))
	l.conn.writeFlow(l.session, l)
}

// Granted returns all the credit that was ever issued, less what the answers to drains have taken back. The
// caller subtracts the messages that it has taken, and so needs no count of the credit that could drift from the
// link's. The difference can be negative after a message that an answer has overtaken. Granted takes no lock.
func (l *Link) Granted() int64 { return l.granted.Load() }

// WithdrawCredit takes back all credit for good, and waits for the peer to confirm that. It does not change
// [Link.Granted], as messages may be on their way.
func (l *Link) WithdrawCredit(ctx context.Context) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	l.withdrawn, l.withdrawing = true, true
	l.conn.writeFlow(l.session, l)
	return l.await(ctx, func() bool { return !l.withdrawing })
}

// UseUpCredit is like WithdrawCredit, but lets the peer send what it has for the credit that is left.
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
// The caller says how many messages it has taken from the link. If more have come, or no credit is left,
// Drain does nothing and returns false. Otherwise the caller must issue no credit until the peer has answered,
// or messages have used up the credit.
//
// The answer restores the credit, unless last is set and no message came before it.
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

// Drained reports whether the peer has answered the last Drain, and whether it has sent no message
// since that call. If messages use up the credit, there is no answer.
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

// offerCredit returns the fields of the next flow to the peer. That flow does not call off a drain.
func (r *crediting) offerCredit() (count uint32, credit int64, drain bool) {
	r.drain.open = r.drain.open && r.hasCredit()
	credit = r.credit()
	r.limit = r.count + uint32(max(credit, 0))
	r.excess.allow(credit)
	return r.count, credit, r.drain.open || r.withdrawing
}

// followCount notes the credit that the peer has used up without messages, and reports whether to issue it
// again. Conn.mu is held.
func (l *Link) followCount(f *frame) (restore bool) {
	if l.withdrawing && f.flag(flowDrain) {
		l.withdrawing = false
		l.wake()
	}
	count := l.count
	if l.partial != nil && l.partial.Extent == Whole { // which the peer may have counted already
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
		// A quorum queue of RabbitMQ 3 repeats a drain, and then answers it. From the second drain on, it leaves
		// the count as it was, even if it has messages. Only the repeated flow says whether it has any.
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

// A link ends once the peer is so far past its credit.
const (
	maxExcessMessages = 1000
	maxExcessBytes    = 64 << 20
)

const ignoresCredit = "the peer ignores its credit"

// An excess is what the peer has sent past the highest limit that it was ever given. So messages that cross
// a drain or a lower credit do not count. Conn.mu guards it.
type excess struct {
	left  int64 // messages up to that limit; negative past it
	sizes []int // of the messages past it
	bytes int64 // their sum
}

// allow notes the credit of a flow to the peer.
func (e *excess) allow(credit int64) {
	for ; e.left < credit && len(e.sizes) > 0; e.left++ {
		e.bytes -= int64(e.sizes[0])
		e.sizes = e.sizes[1:]
	}
	e.left = max(e.left, credit)
}

// add counts a message.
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

// excessError returns the encoded error for the detach of such a link [amqp 2.8.18].
func excessError() []byte {
	const descriptor = 0x1d // [amqp 2.8.14]
	return appendComposite(nil, descriptor, wire.AppendSymbol(nil, string(amqp.ErrCondTransferLimitExceeded)), wire.AppendString(nil, ignoresCredit))
}
