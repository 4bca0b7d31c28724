package throttle

import (
	"context"
	"slices"
	"sync"
)

// Lanes numbers the users of a limited resource, and admits them in turn. Low numbers are reused first.
// The zero Lanes is ready to use. Methods are safe for concurrent use.
type Lanes struct {
	mu      sync.Mutex
	weights []int // by number minus 1; 0 if it is free
	total   int
	waiting []*claim
}

type claim struct {
	weight, room int
	number       chan int
}

// Claim returns a number from 1 on, as soon as no other is in use, or all weights together fit the room.
func (l *Lanes) Claim(ctx context.Context, weight, room int) (int, error) {
	c := &claim{weight, room, make(chan int, 1)}
	l.change(func() { l.waiting = append(l.waiting, c) })
	select {
	case number := <-c.number:
		return number, nil
	case <-ctx.Done():
	}
	l.change(func() { l.waiting = slices.DeleteFunc(l.waiting, func(other *claim) bool { return other == c }) })
	if len(c.number) > 0 {
		l.Free(<-c.number)
	}
	return 0, ctx.Err()
}

// Free ends a claim.
func (l *Lanes) Free(number int) {
	l.change(func() { l.total, l.weights[number-1] = l.total-l.weights[number-1], 0 })
}

// change calls f with the lock held, and then admits the claims that fit.
func (l *Lanes) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for f(); len(l.waiting) > 0; l.waiting = l.waiting[1:] {
		c := l.waiting[0]
		if l.total > 0 && l.total+c.weight > c.room {
			return
		}
		i := slices.Index(l.weights, 0)
		if i < 0 {
			i, l.weights = len(l.weights), append(l.weights, 0)
		}
		l.total, l.weights[i] = l.total+c.weight, c.weight
		c.number <- i + 1
	}
}
