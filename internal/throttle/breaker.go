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

	rest   = 5 * time.Second // between two trials of a stuck destination
	memory = 5 * time.Minute // for a destination to which nothing is sent
)

// A Result is what a send has shown about its destination.
type Result int

const (
	Untried Result = iota // the send failed for a reason of its own
	Taken
	NotTaken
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
}

// Do calls send, and reports whether that failed at a stuck destination. The context of send ends when
// the destination is stuck and send has run for trial. For some seconds after that, further sends get
// a context that has already ended.
func (b *Breaker[K]) Do(ctx context.Context, to K, trial time.Duration, send func(context.Context) Result) (stuck bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	b.mu.Lock()
	c := b.hold(to)
	if stuck = time.Now().Before(c.nextTrial); stuck {
		cancel()
	}
	var timer *time.Timer
	timer = time.AfterFunc(max(c.remaining(), trial), func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		switch left := c.remaining(); {
		case ctx.Err() != nil:
		case left > 0: // another send was taken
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
	switch result {
	case Taken:
		*c = circuit{sends: c.sends, since: time.Now()}
	case NotTaken:
		c.failed = time.Now()
	}
	if c.sends--; c.unused() {
		delete(b.circuits, to)
	}
	return result == NotTaken && (stuck || c.remaining() <= 0)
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
	if wasStuck := c.failed.Sub(c.since) >= Patience; !wasStuck && c.sends == 0 && now.Sub(c.failed) > Patience { // a quiet time shows nothing
		c.since = now
	}
	c.sends++
	return c
}

func (c *circuit) remaining() time.Duration { return Patience - time.Since(c.since) }
func (c *circuit) unused() bool             { return c.sends == 0 && time.Since(c.failed) > memory }
