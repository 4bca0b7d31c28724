package simulation

import "time"

const (
	// copyLimit is how long a Client waits for the broker to take a dead letter, before it tries again.
	copyLimit = 30 * time.Second

	// idleLimit is how long a job may call no handler although it holds a message that could run. Only the first try of
	// a dead letter occupies a handler, and that try begins when the handler returns.
	idleLimit = copyLimit + 10*time.Second
)

// An idleness is the state of a receiver whose job could run a message, but runs no handler.
type idleness struct {
	waiting  *entry
	finished int // see jobRecord
}

// watchStarving checks, until a time, that blocked dead letters do not hold up the messages of other groups. It looks at
// the receivers once per idleLimit, and before is what it found last time.
//
// It skips three cases. In ConsumeTx a blocked queue delays all inputs. On a slow network a message may still be in flight.
// And another fault can end a try before it times out, so that the next try occupies a handler too.
func (w *world) watchStarving(until time.Duration, before map[*receiver]idleness) {
	if w.now() > until || w.isSlow() {
		return
	}
	idle := map[*receiver]idleness{}
	for c := range w.connections {
		for _, r := range c.receivers {
			j := r.job
			if j == nil || j.from.transacted || j.busy > 0 || j.client.stopping || j.client.disturbedUntil >= j.began {
				continue
			}
			e := r.firstThatCouldRun()
			if e == nil {
				continue
			}
			idle[r] = idleness{e, j.finished}
			if idle[r] == before[r] {
				w.fail(workEnds, e.message, "%s has called no handler for %v, although it holds %s, which waits for no other message", j.name, idleLimit, e.label)
			}
		}
	}
	w.after(idleLimit, func() { w.watchStarving(until, idle) })
}

// firstThatCouldRun returns the first message of a receiver that no handler has seen, or nil. It skips the groups in which
// the receiver holds a message that a handler has seen.
func (r *receiver) firstThatCouldRun() (first *entry) {
	begun := map[string]bool{}
	for _, e := range r.unsettled {
		if e.runs > 0 && e.group != "" {
			begun[e.group] = true
		}
	}
	for _, e := range r.unsettled {
		if e.runs == 0 && !begun[e.group] && (first == nil || e.turn < first.turn) {
			first = e
		}
	}
	return first
}
