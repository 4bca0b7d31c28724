package amqpjms

import "slices"

// An asideQueue retries blocked dead-letter copies without occupying a handler. The run's lock guards it.
//
// A full broker blocks each copy until it times out, and retries go before new messages. So two poison messages would
// take turns at a handler forever, and stop the consumer that could make room. Once a copy has timed out, its retries
// therefore come here when they are due. The task keeps its groups, as in any retry.
//
// Up to Handlers goroutines send the copies, one at a time each. A broker may store a copy that has timed out, so more
// goroutines would make more duplicates.
//
// Programs rely on Handlers to limit how many of their callbacks run at once, so a task needs a handler again for what
// follows its copy:
//
//   - After a failure, the task joins the run's queue, and calls Backoff when it gets a handler. If the run ends
//     first, the message is released with the rest.
//   - After a success, the message is accepted at once, or a link that ended meanwhile would duplicate the dead letter.
//     The goroutine then waits for a handler to call the listener, even if the run has ended. It starts its next copy
//     only afterwards, so that listener calls cannot pile up and make a stop exceed Grace.
type asideQueue struct {
	run     *workRun
	tasks   []*task // waiting for a goroutine; they stay in run.paused, where the end of the run finds them
	senders int     // goroutines in retryAll
}

// takes reports whether a paused task is retried aside.
func (q *asideQueue) takes(t *task) bool { return q != nil && t.part[0].blocked }

// add queues a paused task whose retry is due. The run's lock is held.
func (q *asideQueue) add(t *task) {
	q.tasks = append(q.tasks, t)
	if q.senders < q.run.Handlers {
		q.senders++
		q.run.spawn(q.retryAll)
	}
}

// retryAll sends copies until none is waiting, or the run is ending.
func (q *asideQueue) retryAll() {
	r := q.run
	for t := q.next(); t != nil; t = q.next() {
		w := t.part[0]
		w.decision = r.policy.failed(r.working, t.part, w.err)
		r.recalls.attempted(r.working, w)
		if w.decision.final() {
			q.conclude(t)
		} else {
			q.requeue(t)
		}
	}
}

// next returns the calling goroutine's next task. If it returns nil, the goroutine must end.
func (q *asideQueue) next() *task {
	r := q.run
	r.mu.Lock()
	defer r.unlock()
	if len(q.tasks) == 0 || r.isEnding() {
		q.senders--
		return nil
	}
	t := q.tasks[0]
	q.tasks = slices.Delete(q.tasks, 0, 1)
	delete(r.paused, t)
	r.running[t] = struct{}{}
	r.move(stateAside, t.part...)
	return t
}

// requeue has a task wait for a handler, which then pauses it; see handleTasks.
func (q *asideQueue) requeue(t *task) {
	r := q.run
	r.mu.Lock()
	defer r.unlock()
	delete(r.running, t)
	t.failedAside = true
	r.resume(t)
	r.start()
}

// conclude is like workRun.conclude, for a task that has no handler.
func (q *asideQueue) conclude(t *task) {
	r := q.run
	err := r.settle(r.working, t.part)
	r.mu.Lock()
	defer r.unlock()
	delete(r.running, t)
	r.settledForGood(t.part, err)
	if r.listener != nil {
		turn := r.queue.reserve()
		r.unlock()
		<-turn
		r.mu.Lock()
		r.notifyInTurn(t.part)
		r.queue.pause()
	}
	r.queue.remove(t, 1)
	r.start()
}
