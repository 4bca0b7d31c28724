package transport

import "sync/atomic"

// recalls tracks the messages that the peer has taken back from a receiver by releasing them unsettled [amqp 2.6.12].
// Peers recall after a fixed timeout, so the oldest messages go first. Every delivery-id up to the newest recalled id
// therefore counts as recalled. Only the reader modifies recalls.
type recalls struct {
	newest atomic.Pointer[uint32] // nil if there is none
}

// Recalled reports whether the peer has taken back a message that has no outcome yet. It takes no lock.
func (l *Link) Recalled(d *Delivery) bool { return l.recalls.includes(d.id) }

func (r *recalls) includes(id uint32) bool {
	newest := r.newest.Load()
	return newest != nil && !idRange{id, *newest}.isReversed()
}

// noteDisposition handles a disposition from a sending peer.
func (r *recalls) noteDisposition(f *frame, ids idRange) {
	state, _ := f.composite(dispositionState)
	if state == stateReleased && !f.flag(dispositionSettled) && !r.includes(ids.last) {
		newest := ids.last
		r.newest.Store(&newest)
	}
}

// noteTransfer handles a message's first frame. If the new id already looks recalled, the ids have wrapped.
func (r *recalls) noteTransfer(id uint32) {
	if r.includes(id) {
		r.newest.Store(nil)
	}
}
