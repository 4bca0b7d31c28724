package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
)

const (
	// workLimit is the time from the last fault, start, stop or call until all work must have ended.
	workLimit = 10 * time.Minute

	// tidyLimit is the time after that for rolling back, and after Close for ending goroutines.
	tidyLimit = 2 * time.Minute
)

// refusalTime is what refused commits may add to workLimit. Each attempt at an input that the broker refuses
// ends a link, and the next link waits anew for a full destination.
func (w *world) refusalTime() (sum time.Duration) {
	for _, m := range w.messages {
		if m.cannotCommit() {
			sum += time.Duration(m.to.attempts) * blockedAfter
		}
	}
	return sum
}

// requeueTime is what rejections may add to workLimit, if they bring a message back. A Client repeats all its
// attempts in each delivery, and then waits longer each time before it rejects the message.
func (w *world) requeueTime() (sum time.Duration) {
	const deliveries = 16
	for _, m := range w.messages {
		if m.requeued {
			sum += deliveries * (time.Duration(m.to.attempts)*blockedAfter + deliveries*m.takes)
		}
	}
	return sum
}

// judgeJob checks why a job has returned, and reports whether the program may start another.
func (w *world) judgeJob(j *job, err error) (again bool) {
	c, ends := j.client, j.limit > 0 || j.untilEmpty
	j.returned, j.overran = true, errors.Is(err, amqpjms.ErrGraceOverrun)
	j.endedEarly = err != nil || j.limit > 0
	switch {
	case err == nil && ends:
		w.judgeDone(j)
	case c.stopping:
	case err != nil && w.allows(setAsideFailsJob, j.untilEmpty && j.setAside > 0 && strings.Contains(err.Error(), "set ConsumeOptions.DeadLetter")):
	case j.from.transacted && !w.quirks.keepsTransactions() && errors.Is(err, amqpjms.ErrUnsupported):
		return false
	case err != nil && w.allows(emptyNeedsAnswer, j.untilEmpty && strings.Contains(err.Error(), "did not say") && w.mayHaveBeenSilent(j)):
	default:
		w.fail(workEnds, nil, "%s has ended early, with %v", j.name, err)
		return false
	}
	return !c.stopping
}

// mayHaveBeenSilent reports whether a fault or the network can have kept an answer from a job that returns now. The job waits
// attachLimit for that answer, and as long again for its link to close.
func (w *world) mayHaveBeenSilent(j *job) bool {
	return w.now()-j.began >= attachLimit && max(j.client.disturbedUntil, j.client.congestedAt()) >= max(j.began, w.now()-2*attachLimit)
}

// congestedAt returns the last time at which a connection of the Client was busy enough to hold up an answer for attachLimit.
func (c *client) congestedAt() (last time.Duration) {
	for _, s := range c.sockets {
		last = max(last, s.up.congestedAt, s.down.congestedAt)
	}
	return last
}

// mayNeverEnd reports whether replicas may be passing an input back and forth whose commit the broker refuses. Each of their
// jobs then ends before it has used up the attempts. jobs is how many a program has run.
func (w *world) mayNeverEnd(p consumerPlan, jobs int) bool {
	const manyJobs = 12
	q := w.queues[p.from.name]
	return w.allows(eachJobCountsAnew, jobs >= manyJobs && p.untilEmpty && q.wasShared && q.hasInputThatCannotCommit())
}

// isSlow reports whether the messages of the scenario can keep an answer waiting for attachLimit.
func (w *world) isSlow() bool {
	var bytes int
	for _, m := range w.messages {
		bytes += m.size
	}
	return w.network.timeFor(bytes) >= attachLimit
}

// unfinished describes some work that has not ended, and returns a message of it or nil.
func (w *world) unfinished() (what string, _ *message) {
	if w.queues[deadLetters].blocked {
		return "the dead-letter queue is blocked", nil
	}
	for _, c := range w.clients {
		switch {
		case c.gone:
			continue
		case w.now() < c.start:
			return c.name + " has not started", nil
		case c.ending != stays:
			return c.name + " has not stopped", nil
		case c.callsLeft > c.callsWithoutRoom():
			return fmt.Sprintf("%d calls of %s have not returned", c.callsLeft, c.name), nil
		}
		for _, j := range c.jobs {
			if j.untilEmpty && !j.returned {
				return j.name + " with UntilEmpty has not returned", nil
			}
		}
	}
	for _, m := range w.messages {
		if q := m.to; m.arrivals > 0 && !m.left && !m.setAside && q != nil && w.isConsumed(q) {
			return fmt.Sprintf("%s is still in %s, among %d", m.label, q.name, len(w.queues[q.name].entries)), m
		}
	}
	return "", nil
}

// callsWithoutRoom counts the calls that must wait for good, because they have no deadline and still need room that nobody
// will make. Transact is not among them, because it has a time limit of its own.
func (c *client) callsWithoutRoom() (n int) {
	for k := range c.openCalls {
		if c.allows(fullQueueBlocksSend, k.deadline == 0 && k.method != transact && slices.ContainsFunc(k.messages, k.isLockedOut)) {
			n++
		}
	}
	return n
}

// isLockedOut reports whether a message has yet to enter a queue that is full of messages which consumers have set aside.
// The call must have a link that waits for credit, and must not have let room go unused.
func (k *call) isLockedOut(m *message) bool {
	q := k.client.queues[m.to.name]
	hadRoom := q.filledAt > max(k.began, k.client.disturbedUntil)+blockedAfter
	awaitsCredit := slices.ContainsFunc(q.senders, func(s *sender) bool { return s.conn.socket.client == k.client && s.link.Credit() <= 0 })
	return !m.hasArrived() && q.limit > 0 && q.bytes >= q.limit && !q.hasWork() && awaitsCredit && !hadRoom
}

// holdsSetAside reports whether a connection is still at work on a message that counts as finished, because an earlier link
// has set it aside. Each new link gets such a message again.
func (c *connection) holdsSetAside() bool {
	for _, r := range c.receivers {
		for _, e := range r.unsettled {
			if e.setAside {
				return true
			}
		}
	}
	return false
}

// judgeRest gives the Clients tidyLimit once their work has ended, and then checks what they keep at the broker.
func (w *world) judgeRest() {
	wasOpen := map[*transaction]bool{}
	for c := range w.connections {
		for _, tx := range c.transactions {
			wasOpen[tx] = true
		}
	}
	w.sleep(tidyLimit)
	for _, c := range w.clients {
		if !c.gone && len(c.openCalls) > c.callsWithoutRoom() {
			w.fail(workEnds, nil, "a call of %s still waits, but not for room", c.name)
		}
	}
	for c := range w.connections {
		for id, tx := range c.transactions {
			if !wasOpen[tx] && c.holdsSetAside() {
				continue
			}
			w.trace.transaction = id
			w.fail(workEnds, nil, "%s has left the transaction %s open", c.socket.name, id)
		}
		const maxIdleSessions = 4
		if n := c.protocol.IdleSessions() - min(c.replyLinks, maxIdleSessions); n > 0 && (c.hadLink || n > 1) && !w.allows(closedSenderKeepsSession, n <= c.closedSenders()) {
			w.fail(workEnds, nil, "%s has left %d sessions without a link open", c.socket.name, n)
		}
		for _, s := range c.senders {
			if s.queue.kind == service {
				w.fail(workEnds, nil, "%s has left its link to the management service open", c.socket.name)
			}
		}
		for _, r := range c.receivers {
			if r.queue.kind != temporary && (r.job == nil || r.job.returned) {
				w.fail(workEnds, nil, "%s still receives from %s for a call that has returned", c.socket.name, r.queue.name)
			}
		}
	}
}

// judgeEnd checks the books once all Clients are closed. synctest checks that no goroutine is left.
func (w *world) judgeEnd() {
	for c := range w.connections {
		w.fail(workEnds, nil, "%s is open after Close", c.socket.name)
	}
	for _, c := range w.clients {
		if !c.gone {
			w.fail(workEnds, nil, "%v after its stop, Close or a call of %s has not returned", tidyLimit, c.name)
		}
		for _, k := range c.calls {
			w.judgeWhole(k)
		}
		c.judgeOperations()
		for _, j := range c.jobs {
			w.judgeLimit(j)
			w.judgeAcceptances(j)
			w.judgeReports(j)
			w.judgeForgotten(j)
		}
	}
	for _, m := range w.messages {
		w.judgeOutputs(m)
		w.judgeDropped(m)
	}
}
