package amqpjms

import "github.com/Azure/go-amqp"

// A work is a held message and its place in the queue.
type work struct {
	delivery
	key GroupKey
	ref Ref
	by  *GroupConsumer[*work]
}

// A delivery is the state of a message from its arrival to its settlement.
type delivery struct {
	message   *amqp.Message // to settle
	view      View
	err       error // why the message is not handled, or not again
	decision  decision
	sum       uint64 // its fingerprint, from before a handler could change it
	size      int    // in bytes, if it is known
	count     int    // of its deliveries by the broker
	overtakes bool   // it was found by reading past waiting messages
	paced     bool   // it is decided, and was held back because it keeps returning
	expired   bool
	retries   int // so far
	returns   int // how often it came back from the broker
}

// A workQueue decides which message to handle next. It starts no goroutine and reads no clock. In each
// group, a consumer holds one message at a time, from next to done.
type workQueue struct {
	groups *Groups[*work]
	spare  []*GroupConsumer[*work] // those that hold nothing
	due    []*work                 // messages to retry now
	free   int                     // number of free handlers
}

func newWorkQueue(handlers int) *workQueue {
	return &workQueue{groups: NewShared[*work](GroupOptions[*work]{Ungrouped: true}), free: handlers}
}

// add adds a new message.
func (q *workQueue) add(j *work) { j.ref, _ = q.groups.Add(j, j.key) }

// next returns a message to handle now, or nil if there is none or no handler is free.
func (q *workQueue) next() *work {
	if q.free == 0 {
		return nil
	}
	if len(q.due) > 0 {
		j := q.due[0]
		q.due = q.due[1:]
		q.free--
		return j
	}
	if len(q.spare) == 0 {
		q.spare = append(q.spare, q.groups.Open(nil))
	}
	last := len(q.spare) - 1
	j, _, ok := q.spare[last].Next()
	if !ok {
		return nil
	}
	j.by, q.spare = q.spare[last], q.spare[:last]
	q.free--
	return j
}

// pause frees the handler of a message that failed. Its group waits for it.
func (q *workQueue) pause() { q.free++ }

// resume has next return a paused message.
func (q *workQueue) resume(j *work) {
	if j.by == nil { // it has left its group
		q.add(j)
		return
	}
	q.due = append(q.due, j)
}

// ungroup lets the group of a paused message continue without it.
func (q *workQueue) ungroup(j *work) {
	q.remove(j)
	j.key, j.by = GroupKey{}, nil
}

// behind removes and returns the messages that wait for one that is handled, in order.
func (q *workQueue) behind(j *work) (behind []*work) {
	if j.key.IsZero() {
		return nil
	}
	for ref, later := range q.groups.Waiting(j.key) {
		behind = append(behind, later)
		q.groups.Remove(ref)
	}
	return behind
}

// done removes a message, and frees its group and handler.
func (q *workQueue) done(j *work) {
	q.pause()
	q.remove(j)
}

// remove removes a paused message, and frees its group.
func (q *workQueue) remove(j *work) {
	q.groups.Settle(j.ref)
	q.spare = append(q.spare, j.by)
}

// rest removes and returns the messages that are not handled, in order. It leaves those that wait for
// one that is, because they would overtake it.
func (q *workQueue) rest() (rest []*work) {
	for _, j := range q.due {
		q.groups.Release(j.ref)
		q.spare = append(q.spare, j.by)
	}
	q.due = nil
	for ref, j := range q.groups.Messages() {
		if j.key.IsZero() || q.groups.Owner(j.key) == nil {
			rest = append(rest, j)
			q.groups.Remove(ref)
		}
	}
	return rest
}
