package amqpjms

import (
	"cmp"
	"slices"
)

// fullTxBytes is the size from which a transaction takes no work of further handlers.
const fullTxBytes = 4 << 20

// A commitQueue is the workCommitter of one attach of ConsumeTx. A job whose handler has succeeded
// frees the handler, keeps its group, and waits here. One goroutine commits all that wait, again and
// again. There is never a second transaction: with each commit, ActiveMQ Classic would take every
// pending acceptance of the link, whichever transaction it is in.
type commitQueue struct {
	committer
	history *commitHistory

	// The run's lock guards these.
	waiting []*job
	busy    bool  // the goroutine runs
	err     error // of a commit; only a new attach shows what remains after that
}

func newCommitQueue(c *Client, k *connection, history *commitHistory) *commitQueue {
	history.attached()
	return &commitQueue{committer: committer{client: c, conn: k}, history: history}
}

func (q *commitQueue) recall(w *work) { q.history.recall(w) }

func (q *commitQueue) add(r *workRun, j *job) {
	q.waiting = append(q.waiting, j)
	if !q.busy {
		q.busy = true
		r.spawn(func() { q.commitAll(r) })
	}
}

func (q *commitQueue) commitAll(r *workRun) {
	r.mu.Lock()
	defer r.unlock()
	for len(q.waiting) > 0 {
		units := q.nextUnits()
		jobs := slices.Clone(q.waiting[:len(units)])
		q.waiting = slices.Delete(q.waiting, 0, len(units))
		if q.err == nil {
			r.unlock()
			v := q.commit(r.working, units, r.acceptInputs)
			err := v.cause
			if v.fate == fateUnknown {
				err = outcomeUnknown(err)
			}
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
