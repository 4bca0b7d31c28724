package amqpjms

import (
	"context"
	"errors"

	"github.com/amqpjms/amqpjms/internal/transport"
)

// A workCommitter accepts the messages of a run in transactions, together with their outputs.
type workCommitter interface {
	// recall adds what earlier runs know of a new message.
	recall(*work)

	// add takes a job whose message is to be accepted, and later passes it to r.committed. r.mu is held.
	add(r *workRun, j *job)
}

// An output is an encoded message of a transaction.
type output struct {
	to        Destination
	encoded   []byte
	reply     bool // it is dropped if the requester has left
	failsLate bool // the broker may reject its commit after it has stored that
}

// errCommitRefused marks the error of a commit that the broker did not want.
const errCommitRefused = reason("the broker refused the commit")

// errBlameless marks a failure that is not known to be the message's own. It does not count as an attempt.
const errBlameless = reason("the message may not be at fault")

// commits reports whether a message is accepted in a transaction.
func (r *workRun) commits(w *work) bool { return r.tx != nil && w.decision == settleAs(Accepted) }

// awaitCommit frees the handler of a job whose message is to be accepted in a transaction.
func (r *workRun) awaitCommit(j *job) *job {
	r.mu.Lock()
	defer r.unlock()
	r.measure(j.part, r.vacate(j))
	r.committing++
	r.tx.add(r, j)
	return r.proceed()
}

// committed ends the wait for a commit. After an error the message fails as if in its handler, or is
// released if the run ends. It reports whether the message is settled. r.mu is held.
func (r *workRun) committed(j *job, err error) bool {
	r.committing--
	if err != nil {
		w := j.part[0]
		w.decision, w.outputs, w.uncommitted = tryAgain(), nil, err
		r.queue.resume(j)
		return false
	}
	r.settled(j.part, nil)
	r.queue.remove(j, 1)
	return true
}

// acceptInputs accepts messages in a transaction. After an error, that must not be committed.
func (r *workRun) acceptInputs(ctx context.Context, id transport.TxnID, inputs []*work) error {
	r.transport.Enlist(id)
	err := r.settle(ctx, inputs)
	if err == nil && r.transport.Ended() { // the broker would commit the outputs without the acceptances
		return errors.New("the consumer's link has ended")
	}
	return err
}
