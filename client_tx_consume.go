package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/amqpjms/amqpjms/internal/transport"
)

// fullTxBytes is the size from which a transaction takes no work of further handlers.
const fullTxBytes = 4 << 20

// A commitQueue takes the place of conclude in a run of ConsumeTx. A job whose handler has succeeded
// frees the handler, keeps its group, and waits here. One goroutine commits all that wait, again and
// again. There is never a second transaction: with each commit, ActiveMQ Classic would take every
// pending acceptance of the link, whichever transaction it is in.
type commitQueue struct {
	committer
	run     *workRun
	link    *transport.Link
	history *commitHistory

	// The run's lock guards these.
	waiting []*job
	busy    bool  // the goroutine runs
	err     error // of a commit; only a new attach shows what remains after that
}

func newCommitQueue(s *consumption, r *workRun, history *commitHistory) *commitQueue {
	history.attached()
	q := &commitQueue{run: r, link: s.link, history: history}
	q.committer = committer{client: s.client, conn: s.conn, accept: q.acceptInputs}
	return q
}

// add takes a job whose message is to be accepted. The run's lock is held.
func (q *commitQueue) add(j *job) {
	q.waiting = append(q.waiting, j)
	if !q.busy {
		q.busy = true
		q.run.spawn(q.commitAll)
	}
}

func (q *commitQueue) commitAll() {
	r := q.run
	r.mu.Lock()
	defer r.unlock()
	for len(q.waiting) > 0 {
		units := q.nextUnits()
		jobs := slices.Clone(q.waiting[:len(units)])
		q.waiting = slices.Delete(q.waiting, 0, len(units))
		if q.err == nil {
			r.unlock()
			err := q.commit(r.working, units)
			q.history.note(units, err)
			r.mu.Lock()
			q.err = err
		}
		if q.err != nil {
			r.finish(q.err)
		}
		var again []*job
		for i, j := range jobs {
			if err := cmp.Or(q.err, units[i].err); err == errCrowdedOut {
				again = append(again, j)
			} else {
				r.committed(j, err)
			}
		}
		q.waiting = slices.Insert(q.waiting, 0, again...)
		r.start()
	}
	q.busy = false
}

// nextUnits returns the work of the first waiting jobs, as many as may share a transaction.
func (q *commitQueue) nextUnits() (units []*txUnit) {
	var destinations []Destination
	var bytes int
	for i, j := range q.waiting {
		w := j.part[0]
		for _, o := range w.outputs {
			destinations, bytes = withDestination(destinations, o.to), bytes+len(o.encoded)
		}
		alone := q.history.has(w)
		if i > 0 && (alone || bytes > fullTxBytes || len(destinations) > min(maxTxDestinations, q.conn.txRoom())) {
			break
		}
		if units = append(units, &txUnit{outputs: w.outputs, input: w}); alone {
			break
		}
	}
	return units
}

func (q *commitQueue) acceptInputs(ctx context.Context, id transport.TxnID, units []*txUnit) error {
	q.link.Enlist(id)
	inputs := make([]*work, len(units))
	for i, u := range units {
		inputs[i] = u.input
	}
	err := q.run.settle(ctx, inputs)
	if err == nil && q.link.Ended() { // the broker would commit the outputs without the acceptances
		return errors.New("the consumer's link has ended")
	}
	return err
}

// maxHistory bounds the memory for messages that never come back.
const maxHistory = 10_000

// A commitHistory remembers the messages of refused commits over the attaches of one ConsumeTx. They are
// committed singly from then on, which shows the one that the broker refuses.
type commitHistory struct {
	seed maphash.Seed // of the fingerprints in all runs

	mu       sync.Mutex
	attach   int // counts the runs
	messages map[uint64]refusedCommit
}

type refusedCommit struct {
	retries int   // attempts so far, except that of err
	err     error // of a commit of this message alone
	attach  int   // the last in which a message was given err
}

func newCommitHistory() *commitHistory {
	return &commitHistory{seed: maphash.MakeSeed(), messages: map[uint64]refusedCommit{}}
}

func (h *commitHistory) has(w *work) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, ok := h.messages[w.sum]
	return ok
}

func (h *commitHistory) attached() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.attach++
}

// recall has a message that was refused alone start with that failure, so that it counts as an attempt.
// Of several with the same bytes only one does, and none if a first commit may have taken the right one.
func (h *commitHistory) recall(w *work) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.messages[w.sum]
	mayBeCommitted := r.retries == 0 && errors.Is(r.err, ErrOutcomeUnknown)
	if r.err == nil || w.err != nil || r.attach == h.attach || mayBeCommitted && w.mayBeNew() {
		return
	}
	w.retries, w.uncommitted, r.attach = r.retries, r.err, h.attach
	h.messages[w.sum] = r
}

// rejected forgets the attempts of a message, which must reach the handler if it is sent again. h may be nil.
func (h *commitHistory) rejected(w *work) {
	if h != nil && h.has(w) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.messages[w.sum] = refusedCommit{}
	}
}

// note remembers the result of a commit.
func (h *commitHistory) note(units []*txUnit, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.messages) > maxHistory {
		clear(h.messages)
	}
	for _, u := range units {
		switch {
		case u.err != nil:
		case err == nil:
			delete(h.messages, u.input.sum)
		case !errors.Is(err, errCommitRefused):
		case len(units) == 1:
			now := refusedCommit{retries: u.input.retries, err: err}
			if last := h.messages[u.input.sum]; last.err != nil { // perhaps of another with the same bytes
				now.retries = max(now.retries, last.retries+1)
			}
			h.messages[u.input.sum] = now
		default:
			h.messages[u.input.sum] = refusedCommit{}
		}
	}
}
