package transport

import (
	"fmt"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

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
