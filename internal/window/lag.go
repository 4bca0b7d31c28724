package window

import "time"

// A Lag decides how far handlers may run ahead of the calls that report their messages. It starts at 0,
// and grows while these calls are quick, so that those which are due can always be made in a short time.
type Lag struct {
	within        time.Duration
	most, allowed int
	took          time.Duration // by a call, on average
	slowest       time.Duration // of the recent calls
	forgetAt      time.Time     // when slowest is no longer recent
}

// NewLag returns a Lag of at most so many calls. They fit well into grace, the time for a stop.
func NewLag(most int, grace time.Duration) Lag { return Lag{within: min(horizon, grace/4), most: most} }

// Called notes a call. The slowest of the recent calls sets the limit, as the calls of one group run one at a
// time, however quick those of other groups are.
func (l *Lag) Called(start, end time.Time) {
	const recent = 10 // times as long as a call has taken
	took := max(end.Sub(start), 1)
	if l.took = average(l.took, took); took >= l.slowest || end.After(l.forgetAt) {
		l.slowest, l.forgetAt = took, end.Add(recent*took)
	}
	l.allowed = int(min(l.within/l.slowest, time.Duration(min(l.allowed+1, l.most))))
}

// Took returns the average time of a call, or 0 before the first.
func (l *Lag) Took() time.Duration { return l.took }

// Exceeded reports whether more calls are due than handlers may run ahead of.
func (l *Lag) Exceeded(due int) bool { return due > l.allowed }
