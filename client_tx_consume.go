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
	run      *workRun
	link     *transport.Link
	refusals *refusals

	// The run's lock guards these.
	waiting []*job
	busy    bool  // the goroutine runs
	err     error // of a commit; only a new attach shows what remains after that
}

func newCommitQueue(s *consumption, r *workRun, refusals *refusals) *commitQueue {
	refusals.attached()
	q := &commitQueue{run: r, link: s.link, refusals: refusals}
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
			q.refusals.note(units, err)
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
		alone := q.refusals.has(w)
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

// maxRefusals bounds the memory for messages that never come back.
const maxRefusals = 10_000

// refusals remembers the messages of refused commits over the attaches of one ConsumeTx. They are
// committed singly from then on, which shows the one that the broker refuses.
type refusals struct {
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

func newRefusals() *refusals {
	return &refusals{seed: maphash.MakeSeed(), messages: map[uint64]refusedCommit{}}
}

func (f *refusals) has(w *work) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, ok := f.messages[w.sum]
	return ok
}

func (f *refusals) attached() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.attach++
}

// recall has a message that was refused alone start with that failure, so that it counts as an attempt.
// Of several with the same bytes only one does, and none if a first commit may have taken the right one.
func (f *refusals) recall(w *work) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.messages[w.sum]
	mayBeCommitted := r.retries == 0 && errors.Is(r.err, ErrOutcomeUnknown)
	if r.err == nil || w.err != nil || r.attach == f.attach || mayBeCommitted && w.mayBeNew() {
		return
	}
	w.retries, w.uncommitted, r.attach = r.retries, r.err, f.attach
	f.messages[w.sum] = r
}

// rejected forgets the attempts of a message, which must reach the handler if it is sent again. f may be nil.
func (f *refusals) rejected(w *work) {
	if f != nil && f.has(w) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.messages[w.sum] = refusedCommit{}
	}
}

// note remembers the result of a commit.
func (f *refusals) note(units []*txUnit, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.messages) > maxRefusals {
		clear(f.messages)
	}
	for _, u := range units {
		switch {
		case u.err != nil:
		case err == nil:
			delete(f.messages, u.input.sum)
		case !errors.Is(err, errCommitRefused):
		case len(units) == 1:
			now := refusedCommit{retries: u.input.retries, err: err}
			if last := f.messages[u.input.sum]; last.err != nil { // perhaps of another with the same bytes
				now.retries = max(now.retries, last.retries+1)
			}
			f.messages[u.input.sum] = now
		default:
			f.messages[u.input.sum] = refusedCommit{}
		}
	}
}
