package throttle

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// ErrTooWide is the error for a transaction that needs more sessions than the consumers leave.
var ErrTooWide = errors.New("too few sessions")

// A Use is what a claim needs sessions for.
type Use uint8

const (
	// A Consumer keeps its session for as long as it likes. Consumers leave one session for sending.
	Consumer Use = iota

	// A Request receives until it has its reply. Once there has been a transaction, requests leave half
	// the room, up to 64 sessions, for the next transaction, which may be the one that answers them. If that
	// transaction needs more than are left, it and the requests wait for each other.
	Request

	// A Transaction gets all its sessions at once, or several could each wait for those of the others.
	Transaction

	// A SoleTransaction is a Transaction during which no other runs.
	SoleTransaction

	uses
)

// A Budget shares the sessions of a connection among receivers and transactions. Plain senders take
// what is left. Claims of one Use are admitted in turn. Methods are safe for concurrent use.
type Budget struct {
	size, maxLanes int

	mu      sync.Mutex
	taken   [uses]int
	waiting [uses][]*Claim
	sole    bool   // a SoleTransaction runs
	lanes   []bool // in use, by number minus 1
}

// NewBudget returns a budget of so many sessions, of which transactions together take at most maxLanes.
func NewBudget(size, maxLanes int) *Budget { return &Budget{size: size, maxLanes: maxLanes} }

// A Claim holds sessions until Free.
type Claim struct {
	Lane int // numbers the running transactions from 1; low numbers are reused first (senderKey.txSlot in the Client)

	budget   *Budget
	use      Use
	sessions int
	sole     bool
	answer   chan error
}

// Claim waits until there are enough sessions. Its errors are that of ctx, and ErrTooWide.
func (b *Budget) Claim(ctx context.Context, use Use, sessions int) (*Claim, error) {
	c := &Claim{budget: b, use: use, sessions: sessions, answer: make(chan error, 1)}
	if use == SoleTransaction {
		use, c.use, c.sole = Transaction, Transaction, true
	}
	b.change(func() { b.waiting[use] = append(b.waiting[use], c) })
	var err error
	select {
	case err = <-c.answer:
	case <-ctx.Done():
		b.change(func() {
			b.waiting[use] = slices.DeleteFunc(b.waiting[use], func(other *Claim) bool { return other == c })
		})
		err = ctx.Err()
		granted := len(c.answer) > 0 && <-c.answer == nil
		if granted {
			c.Free()
		}
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Free returns the sessions of a claim.
func (c *Claim) Free() {
	b := c.budget
	b.change(func() {
		b.taken[c.use] -= c.sessions
		if c.Lane > 0 {
			b.lanes[c.Lane-1], b.sole = false, false
		}
	})
}

// Senders returns how many sessions the receivers leave now, for transactions and plain senders.
func (b *Budget) Senders() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.senders()
}

func (b *Budget) senders() int { return b.size - b.taken[Consumer] - b.taken[Request] }

// change calls f with the lock held, and then answers the claims that need not wait any longer.
func (b *Budget) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	b.admit(Consumer, func(*Claim) bool { return b.hasReceiverRoom(0) })
	b.waiting[Transaction] = slices.DeleteFunc(b.waiting[Transaction], func(c *Claim) bool {
		if c.sessions > min(b.size-b.taken[Consumer], b.maxLanes) {
			c.answer <- ErrTooWide
			return true
		}
		return false
	})
	b.admit(Transaction, func(c *Claim) bool {
		return !b.sole && (!c.sole || b.taken[Transaction] == 0) && b.taken[Transaction]+c.sessions <= min(b.senders(), b.maxLanes)
	})
	var reserve int
	if len(b.lanes) > 0 { // the connection has had a transaction
		reserve = min(b.size-b.taken[Consumer], b.maxLanes) / 2
	}
	switch next := b.waiting[Transaction]; {
	case len(next) > 0:
		reserve = max(reserve, next[0].sessions)
	case b.taken[Request] == 0 && b.taken[Transaction] == 0: // or none might ever run
		b.admit(Request, func(*Claim) bool { return b.taken[Request] == 0 && b.hasReceiverRoom(0) })
	}
	b.admit(Request, func(*Claim) bool { return b.hasReceiverRoom(max(reserve, b.taken[Transaction])) })
}

// hasReceiverRoom reports whether one more receiver leaves a reserve, and a session for sending. On a
// connection with a single session, a receiver takes that one.
func (b *Budget) hasReceiverRoom(reserve int) bool {
	return b.senders() > reserve+min(b.size-1, 1)
}

// admit admits the first claims of a use, while they fit. b.mu is held.
func (b *Budget) admit(use Use, fits func(*Claim) bool) {
	for ; len(b.waiting[use]) > 0 && fits(b.waiting[use][0]); b.waiting[use] = b.waiting[use][1:] {
		c := b.waiting[use][0]
		b.taken[use] += c.sessions
		if use == Transaction {
			c.Lane = slices.Index(b.lanes, false) + 1
			if c.Lane == 0 {
				b.lanes, c.Lane = append(b.lanes, false), len(b.lanes)+1
			}
			b.lanes[c.Lane-1], b.sole = true, c.sole
		}
		c.answer <- nil
	}
}
