package transport

import (
	"fmt"
	"math"
)

const (
	// lastID is the delivery-id after which they start again at 0. go-amqp loops for ever on a range of
	// ids that ends with it, and skips one that goes past it.
	lastID = math.MaxUint32

	// standInID is what go-amqp sees instead. As serial numbers [amqp 2.8.10] the two are too far apart
	// to be in use together.
	standInID = lastID - 1<<31

	// wornAfter is well below both lastID and openWindow.
	wornAfter = 1 << 30
)

// Worn reports whether a sender's session has sent so many frames that new messages should take
// another, before its delivery-ids run out. There is room for as many frames again.
func (l *Link) Worn() bool { return l.worn.Load() }

// hideLastID puts the stand-in into a received transfer.
func (c *Conn) hideLastID(f *frame) {
	id := f.number(transferID, 0)
	if id != lastID && id != standInID {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.in.sessions[f.channel]; s != nil {
		s.standsIn = id == lastID
		f.setNumber(transferID, standInID)
	}
}

// restoreLastID takes the stand-in out of a disposition of go-amqp, whose receivers settle one delivery
// at a time. c.mu is held.
func (c *Conn) restoreLastID(f *frame) {
	if s := c.sessions[f.channel]; s == nil || !s.standsIn {
		return
	}
	if f.findFields(); f.flag(dispositionRole) && f.number(dispositionFirst, 0) == standInID {
		f.setNumber(dispositionFirst, lastID)
	}
}

// splitAtLastID turns a received disposition that includes lastID into one for the ids before it, one
// for those after it, and one for the stand-in.
func (r *reader) splitAtLastID(f *frame) {
	f.findFields()
	first := f.number(dispositionFirst, 0)
	last := f.number(dispositionLast, first)
	if wraps := last < first && int32(last-first) > 0; !wraps && last != lastID {
		return
	}
	cover := func(first, last uint32) {
		f.setNumber(dispositionFirst, first)
		f.setNumber(dispositionLast, last)
	}
	if int32(last-first) < 0 {
		f.err = fmt.Errorf("disposition of delivery-ids %d to %d: the last is before the first", first, last)
		return
	}
	if first != lastID {
		cover(first, lastID-1)
		r.space = f.appendHead(r.space, nil)
	}
	if last != lastID {
		cover(0, last)
		r.space = f.appendHead(r.space, nil)
	}
	cover(standInID, standInID)
}
