package throttle

import (
	"sync/atomic"
	"time"
)

// An Interval spaces out a repeated event, such as a warning. The zero Interval is ready to use, and safe for
// concurrent use.
type Interval struct {
	last atomic.Pointer[time.Time]
}

// Allow reports whether the last event that it allowed was at least d ago. It allocates only if it returns true,
// or loses a race to another call.
func (i *Interval) Allow(d time.Duration) bool {
	last := i.last.Load()
	if last != nil && time.Since(*last) < d {
		return false
	}
	now := time.Now()
	return i.last.CompareAndSwap(last, &now)
}
