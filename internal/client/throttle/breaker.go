package throttle

import (
	"context"
	"maps"
	"sync"
	"time"
)

const (
	// Patience is how long a destination may take nothing before it counts as stuck.
	Patience = 30 * time.Second

	lastCall = 5 * time.Second // of that, what remains once the network is known to work
	rest     = 5 * time.Second // between two trials of a stuck destination
	memory   = 5 * time.Minute // for a destination to which nothing is sent
)

// A Result is what a send has shown about its destination.
type Result int

const (
	Untried Result = iota // the send failed for a reason of its own
	Taken
	NotTaken // it got no answer, for which the network may be to blame
	Refused  // the destination is known not to have taken it
)

// A Breaker is a circuit breaker for each of many destinations. It remembers only those that are in use
// or have failed lately. The zero Breaker is ready to use. Methods are safe for concurrent use.
type Breaker[K comparable] struct {
	mu       sync.Mutex // also guards the circuits
	circuits map[K]*circuit
	swept    time.Time
}

type circuit struct {
	sends     int       // that run now
	since     time.Time // nothing was taken after this
	failed    time.Time // the last failure after since, or zero
	nextTrial time.Time
	pinging   bool
	proven    bool // the network has worked since then
}

// Do calls send, and reports whether that failed at a stuck destination. The context of send ends when
// the destination is stuck and send has run for trial. For some seconds after that, further sends get
// a context that has already ended.
//
// Silence alone makes no destination stuck. Shortly before its time is up, Do calls ping on another
// goroutine, which reports whether the peer has answered after it had got all messages so far.
func (b *Breaker[K]) Do(ctx context.Context, to K, trial time.Duration, ping func() bool, send func(context.Context) Result) (stuck bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	b.mu.Lock()
	c := b.hold(to)
	stuck = time.Now().Before(c.nextTrial)
	if stuck {
		cancel()
	}
	tried := time.Now().Add(trial)
	var timer *time.Timer
	timer = time.AfterFunc(c.remaining()-lastCall, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if ctx.Err() == nil && !c.proven && !c.pinging && c.remaining() <= lastCall {
			b.prove(c, ping)
		}
		switch left := max(c.remaining(), time.Until(tried)); {
		case ctx.Err() != nil:
		case !c.proven: // another send was taken, or its ping is under way
			timer.Reset(max(left-lastCall, time.Second))
		case left > 0:
			timer.Reset(left)
		default:
			stuck, c.nextTrial = true, time.Now().Add(rest)
			cancel()
		}
	})
	b.mu.Unlock()

	result := send(ctx)

	b.mu.Lock()
	defer b.mu.Unlock()
	timer.Stop()
	cancel() // for a timer that waits for the mutex
	return b.release(to, c, result) || stuck && result >= NotTaken
}

// Note is like Do for a send that has ended.
func (b *Breaker[K]) Note(to K, result Result) (stuck bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.release(to, b.hold(to), result)
}

// prove calls ping, and then leaves the destination at least lastCall. b.mu is held, except meanwhile.
func (b *Breaker[K]) prove(c *circuit, ping func() bool) {
	since := c.since
	c.pinging = true
	b.mu.Unlock()
	answered := ping()
	b.mu.Lock()
	c.pinging = false
	if answered && c.since == since && !c.proven {
		c.proven, c.since = true, time.Now().Add(lastCall-Patience)
	}
}

// release ends a hold, and reports whether the destination is stuck. b.mu is held.
func (b *Breaker[K]) release(to K, c *circuit, result Result) (stuck bool) {
	switch result {
	case Taken:
		*c = circuit{sends: c.sends, since: time.Now(), pinging: c.pinging}
	case NotTaken, Refused:
		c.failed, c.proven = time.Now(), c.proven || result == Refused
	}
	c.sends--
	if c.unused() {
		delete(b.circuits, to)
	}
	return result >= NotTaken && c.proven && c.remaining() <= 0
}

// hold counts a send to a destination. b.mu is held.
func (b *Breaker[K]) hold(to K) *circuit {
	now := time.Now()
	if now.Sub(b.swept) > Patience {
		b.swept = now
		maps.DeleteFunc(b.circuits, func(_ K, c *circuit) bool { return c.unused() })
	}
	if b.circuits == nil {
		b.circuits = map[K]*circuit{}
	}
	c := b.circuits[to]
	if c == nil {
		c = &circuit{since: now}
		b.circuits[to] = c
	}
	if wasStuck := c.proven && c.failed.Sub(c.since) >= Patience; !wasStuck && c.sends == 0 && now.Sub(c.failed) > Patience { // a quiet time shows nothing
		c.since, c.proven = now, false
	}
	c.sends++
	return c
}

func (c *circuit) remaining() time.Duration { return Patience - time.Since(c.since) }
func (c *circuit) unused() bool             { return c.sends == 0 && time.Since(c.failed) > memory }
