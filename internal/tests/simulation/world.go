package simulation

import (
	"sync"
	"time"
)

// A world is one run of a scenario. One lock guards all of it: the network, the broker, the books and
// the trace. Nobody holds it while waiting or while calling a Client, since virtual time stands still as
// long as a goroutine waits for a mutex.
type world struct {
	*scenario
	mu    sync.Mutex
	began time.Time

	clients     []*client
	queues      map[string]*queue
	connections map[*connection]bool // those that the broker believes to be open
	labeled     map[string]*message
	made        int           // numbers connections, temporary queues, transactions and deliveries
	lastUpset   time.Duration // the end of the last fault, start, stop or call that has begun
	alarmUntil  time.Duration

	trace    trace
	findings []finding
	allowed  map[exception]bool // those that the judge has needed
}

// run runs a scenario in the caller's synctest bubble, and uses it up. The world's lock is not held.
func run(s *scenario, verbose bool) *world {
	w := &world{scenario: s, began: time.Now(), queues: map[string]*queue{}, connections: map[*connection]bool{}, labeled: map[string]*message{}}
	w.trace.verbose, w.allowed = verbose, map[exception]bool{}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range s.messages {
		w.labeled[m.label] = m
	}
	for _, plan := range s.queues {
		w.addQueue(plan)
	}
	for _, plan := range s.clients {
		w.clients = append(w.clients, w.newClient(plan))
	}
	w.upset(max(s.manager.until, s.repairedAt))
	if s.lateness.until != never {
		w.upset(s.lateness.until)
	}
	w.awaitWork()
	for _, c := range w.clients {
		c.faults = nil
	}
	w.judgeRest()
	for _, c := range w.clients {
		c.dismiss()
	}
	w.sleep(tidyLimit)
	w.judgeEnd()
	w.judgeViews()
	return w
}

// awaitWork returns when all work has ended, the judge has found a fault, or the work is overdue.
func (w *world) awaitWork() {
	for pause := time.Second; len(w.findings) == 0; pause = min(2*pause, 10*time.Second) {
		w.sleep(pause)
		what, m := w.unfinished()
		if what == "" {
			return
		}
		if w.now() > w.lastUpset+workLimit+w.refusalTime()+w.requeueTime() {
			w.fail(workEnds, m, "%v after the last fault, %s", workLimit, what)
		}
	}
}

func (w *world) now() time.Duration { return time.Since(w.began) }

// upset notes that the work is disturbed, or more is added, until a time.
func (w *world) upset(until time.Duration) { w.lastUpset = max(w.lastUpset, until) }

func (w *world) number() int {
	w.made++
	return w.made
}

// locked calls f with the lock.
func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// after calls f with the lock, after a time.
func (w *world) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() { w.locked(f) })
}

// sleep gives up the lock for a time.
func (w *world) sleep(d time.Duration) {
	if d > 0 {
		w.mu.Unlock()
		defer w.mu.Lock()
		time.Sleep(d)
	}
}
