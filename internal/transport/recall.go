package transport

import "sync/atomic"

// recalls tells which messages the peer has taken back from a receiver, by releasing them without settling them
// [amqp 2.6.12]. A peer does that after a fixed time, and so to its oldest messages first. One delivery-id therefore
// stands for all of them. Only the reader changes it.
type recalls struct {
	newest atomic.Pointer[uint32] // nil if there is none
}

// Recalled reports whether the peer has taken back a message that has no outcome yet. It takes no lock.
func (l *Link) Recalled(d *Delivery) bool { return l.recalls.includes(d.id) }

func (r *recalls) includes(id uint32) bool {
	newest := r.newest.Load()
	return newest != nil && !idRange{id, *newest}.isReversed()
}

// noteDisposition acts on a disposition of a peer that sends.
func (r *recalls) noteDisposition(f *frame, ids idRange) {
	state, _ := f.composite(dispositionState)
	if state == stateReleased && !f.flag(dispositionSettled) && !r.includes(ids.last) {
		newest := ids.last
		r.newest.Store(&newest)
	}
}

// noteTransfer acts on the first frame of a message. If that message seems to be recalled already, the ids have wrapped.
func (r *recalls) noteTransfer(id uint32) {
	if r.includes(id) {
		r.newest.Store(nil)
	}
}
