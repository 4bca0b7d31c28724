package amqpjms

import (
	"cmp"
	"context"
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

func newCommitQueue(stopping context.Context, c *Client, k *connection, history *commitHistory) *commitQueue {
	history.attached()
	return &commitQueue{committer: committer{client: c, conn: k, stopping: stopping}, history: history}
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
		var done []*work
		for i, j := range jobs {
			switch err := cmp.Or(q.err, units[i].err); {
			case err == errCrowdedOut:
				again = append(again, j)
			case r.committed(j, err) && r.listener != nil:
				done = append(done, units[i].input)
			}
		}
		q.waiting = slices.Insert(q.waiting, 0, again...)
		r.start()
		r.reportUnlocked(done)
	}
	q.busy = false
}

// nextUnits returns the work of the first waiting jobs, as many as may share a transaction.
func (q *commitQueue) nextUnits() (units []*txUnit) {
	sizes, bytes := map[Destination]int{}, 0
	most := min(maxTxDestinations, q.conn.txRoom())
	for i, j := range q.waiting {
		u := &txUnit{outputs: j.part[0].outputs, input: j.part[0]}
		alone, overfills := u.mayFailLate() || q.history.has(u.input), false
		for _, o := range u.outputs {
			sizes[o.to], bytes = sizes[o.to]+len(o.encoded), bytes+len(o.encoded)
			room := q.destinations[o.to].room
			overfills = overfills || room > 0 && sizes[o.to] > room
		}
		if i > 0 && (alone || overfills || bytes > fullTxBytes || len(sizes) > most) {
			break
		}
		if units = append(units, u); alone {
			break
		}
	}
	return units
}
