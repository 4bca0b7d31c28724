package transport

import "sync/atomic"

const (
	attachSettleMode   = 4 // of the receiver; 0 is first
	dispositionSettled = 3
)

// A numbering follows the delivery-ids of a receiver.
type numbering struct {
	first     atomic.Uint32
	irregular atomic.Bool // an id does not follow from the count, or an acceptance needs an answer
}

// noteID notes the delivery-id of a received transfer. l may be nil.
func (l *Link) noteID(f *frame) {
	if l == nil || !f.has(transferID) {
		return
	}
	index, id := l.received.Load()-l.firstCount, f.number(transferID, 0)
	if index == 0 {
		l.ids.first.Store(id)
	}
	if id != l.ids.first.Load()+index || id == standInID {
		l.ids.irregular.Store(true)
	}
}

// Accept accepts n messages in a row with one frame, where go-amqp needs a frame and several goroutines
// for each. The link's first message has index 0. If Accept returns false it has done nothing, and the
// caller must use go-amqp. The link's credit must be manual, as go-amqp does not learn of this.
func (l *Link) Accept(index, n uint32) bool {
	c := l.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.sealed || c.saidBye || c.err != nil || l.ids.irregular.Load() || l.PreSettles() || l.session.enlisted != nil {
		return false
	}
	f, first := frame{channel: l.granted.key.channel, code: performDisposition}, l.ids.first.Load()+index
	f.setFlag(dispositionRole, true)
	f.setNumber(dispositionFirst, first)
	f.setNumber(dispositionLast, first+n-1)
	f.setFlag(dispositionSettled, true)
	f.set(dispositionState, appendComposite(nil, stateAccepted))
	c.out = f.appendHead(c.out, nil)
	c.filled.Signal()
	return true
}
