// Package throttle holds the Client's calls back while a peer has no room for them, or is slow to clean up.
package throttle

import (
	"context"
	"sync"
	"time"
)

// A Cooldown keeps new things from starting while a peer cleans up after old ones. The zero Cooldown is
// ready to use. Methods are safe for concurrent use.
type Cooldown struct {
	mu     sync.Mutex
	wanted map[<-chan struct{}]context.Context // by a channel that is closed when the thing is gone
}

// Enter waits for the things that are no longer wanted, and adds one. Once wanted ends, that one holds up
// later calls until gone is called, but no longer than limit. The cost is linear in the number of things.
func (c *Cooldown) Enter(wanted context.Context, limit time.Duration) (gone func()) {
	for _, old := range c.ending() {
		select {
		case <-old:
		case <-wanted.Done():
		}
	}
	life, end := context.WithCancel(context.Background())
	stop := context.AfterFunc(wanted, func() { time.AfterFunc(limit, end) })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wanted == nil {
		c.wanted = map[<-chan struct{}]context.Context{}
	}
	c.wanted[life.Done()] = wanted
	return func() {
		stop()
		end()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.wanted, life.Done())
	}
}

func (c *Cooldown) ending() (old []<-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for gone, wanted := range c.wanted {
		if wanted.Err() != nil {
			old = append(old, gone)
		}
	}
	return old
}
