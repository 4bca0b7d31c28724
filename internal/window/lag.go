package window

import "time"

// A Lag decides how far handlers may run ahead of the calls that report their messages. It starts at 0,
// and grows while these calls are quick, so that those which are due can always be made in a short time.
type Lag struct {
	within        time.Duration
	most, allowed int
	took          time.Duration // by a call, on average
}

// NewLag returns a Lag of at most so many calls. They fit well into grace, the time for a stop.
func NewLag(most int, grace time.Duration) Lag { return Lag{within: min(horizon, grace/4), most: most} }

// Called notes a call.
func (l *Lag) Called(took time.Duration) {
	l.took = average(l.took, max(took, 1))
	l.allowed = int(min(l.within/l.took, time.Duration(min(l.allowed+1, l.most))))
}

// Took returns the average time of a call, or 0 before the first.
func (l *Lag) Took() time.Duration { return l.took }

// Exceeded reports whether more calls are due than handlers may run ahead of.
func (l *Lag) Exceeded(due int) bool { return due > l.allowed }
