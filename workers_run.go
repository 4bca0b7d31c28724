package amqpjms

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"runtime"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/window"
)

// A workSource is the part of an amqp.Receiver that Run uses.
type workSource interface {
	source
	IssueCredit(uint32) error
	DrainCredit(context.Context, *amqp.DrainCreditOptions) error
}

// A workPolicy makes the decisions of a run that are not about order. *Workers is one.
type workPolicy interface {
	// view reads a received message. After an error the message is not handled, but fails.
	view(*amqp.Message) (View, error)

	// failed decides what becomes of a message that failed.
	failed(context.Context, *delivery, error) decision

	// stalled is called when a handler is free but no further message can be held.
	stalled()

	// flushes reports whether the messages are pre-settled. It is the one method that is called with the
	// lock held.
	flushes() bool
}

// A decision says whether a message is to be settled, and how.
type decision struct {
	final   bool
	outcome Outcome // if final
}

func settleAs(o Outcome) decision { return decision{final: true, outcome: o} }

// tryAgain keeps a message for another try. If the run ends first, the message is released.
func tryAgain() decision { return decision{} }

// A workRun handles the messages of one link, for [Workers.Run] or one attach of [Client.Consume].
//
// # A message
//
// take puts a received message in the queue, which hands it out when its group and a handler are
// free. After the handler comes a decision. Either the message pauses, with its group, and is tried
// again, or conclude settles it. From take until it is settled, the message is held.
//
// # The run
//
//  1. Running: each change ends with a call of next, which issues credit (workers_credit.go) and
//     picks the next message.
//  2. Stopping (workers_stop.go) begins when the caller's context ends or the link is lost. The credit
//     is taken back, no more handlers start, and those that run have Grace to finish. Pre-settled
//     messages are the exception: the broker no longer has them, so they are all handled first.
//  3. Ended: the messages that are still held are released in order, unless the link is lost.
//
// # Goroutines
//
// The caller's goroutine waits, and then stops the run. One goroutine receives. A message that can be
// handled starts a goroutine, which goes on with further messages until there is none. Timers end
// pauses and the wait for a returned message (workers_return.go).
//
// # The lock
//
// mu guards the queue and the counts. It is never held while waiting for the network, or during a
// call of the user's code, which includes the logger. Release it with unlock. A message
// that next has returned belongs to its goroutine until that pauses or settles it.
type workRun struct {
	*Workers
	policy  workPolicy
	link    workSource
	handle  func(context.Context, View) (Outcome, error)
	givesUp bool // a group continues after any outcome, even if the message comes back

	stopping       <-chan struct{} // the caller's context
	working        context.Context // of handlers; it ends with the link, or after Grace
	cancelHandlers func()
	stopReceiving  func()       // ends the receiving goroutine, and takes what has arrived
	seed           maphash.Seed // of fingerprints
	handlers       sync.WaitGroup

	mu sync.Mutex // guards the fields below
	workFlow
	queue   *workQueue
	running map[*work]time.Time // since when
	paused  map[*work]*time.Timer
	absent  map[uint64][]*absence // by fingerprint
	changed chan struct{}         // if not nil, unlock closes it
	sorting bool                  // no handler starts yet
	full    bool                  // a handler is free, but no more can be held
	wasFull bool                  // at the last unlock
	ended   chan struct{}         // closed when end is set
	end     error                 // why the run ends
	lost    bool                  // the link
}

func newWorkRun(w *Workers, policy workPolicy, link workSource, size *window.Window) *workRun {
	return &workRun{
		Workers: w, policy: policy, link: link, seed: maphash.MakeSeed(), workFlow: workFlow{window: size},
		queue: newWorkQueue(w.Handlers), sorting: size.Shuffled(), ended: make(chan struct{}),
		running: map[*work]time.Time{}, paused: map[*work]*time.Timer{}, absent: map[uint64][]*absence{},
	}
}

// run handles messages until ctx or the link ends, and returns the reason.
func (r *workRun) run(ctx context.Context) error {
	if !r.active.CompareAndSwap(0, 1) {
		return errors.New("amqpjms: workers: another Run, or a handler that outlived it, has not ended")
	}
	defer r.active.Add(-1)
	if err := ctx.Err(); err != nil {
		return err
	}
	r.mu.Lock()
	err := r.issueCredit()
	r.unlock()
	if err != nil {
		return fmt.Errorf("amqpjms: workers: open the receiver with a Credit of -1, for one Run: %w", err)
	}
	lasting := context.WithoutCancel(ctx)
	r.stopping = ctx.Done()
	r.working, r.cancelHandlers = context.WithCancel(lasting)
	defer r.cancelHandlers()
	r.startReceiving(lasting)
	if r.sorting {
		r.restoreOrder(lasting)
	}
	select {
	case <-r.stopping:
	case <-r.ended:
	}
	r.stop(lasting, ctx.Err())
	return r.releaseRest(lasting)
}

// unlock releases r.mu and wakes awaitState. It then tells the policy if the run has just stalled.
func (r *workRun) unlock() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
	stalled := r.full && !r.wasFull
	r.wasFull = r.full
	r.mu.Unlock()
	if stalled {
		r.policy.stalled()
	}
}

// awaitState waits until reached, which it calls with r.mu held, returns true, or ctx or the run ends.
// Only the caller's goroutine uses it.
func (r *workRun) awaitState(ctx context.Context, reached func() bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ctx.Err() == nil && r.end == nil && !reached() {
		changed := make(chan struct{})
		r.changed = changed
		r.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		r.mu.Lock()
	}
}

// after makes a change after a time, with r.mu held, unless the run has ended by then.
func (r *workRun) after(wait time.Duration, change func()) *time.Timer {
	return time.AfterFunc(wait, func() {
		r.mu.Lock()
		defer r.unlock()
		if r.end == nil {
			change()
			r.start()
		}
	})
}

// startReceiving starts the receiving goroutine.
func (r *workRun) startReceiving(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var receiver sync.WaitGroup
	r.stopReceiving = sync.OnceFunc(func() {
		cancel()
		receiver.Wait()
		for m := r.link.Prefetched(); m != nil; m = r.link.Prefetched() {
			r.take(m)
		}
	})
	receiver.Go(func() { r.receive(ctx) })
}

// receive takes messages until ctx or the link ends.
func (r *workRun) receive(ctx context.Context) {
	for {
		m, err := r.link.Prefetched(), error(nil)
		if m == nil {
			runtime.Gosched() // let messages gather: waking up costs more than taking one
			m, err = r.link.Receive(ctx, nil)
		}
		if err != nil {
			if ctx.Err() == nil {
				r.mu.Lock()
				r.lose(err)
				r.unlock()
			}
			return
		}
		r.take(m)
	}
}

// take adds a message to the queue, and starts a goroutine if it can be handled now.
func (r *workRun) take(m *amqp.Message) {
	j := &work{delivery: delivery{message: m}}
	j.view, j.err = r.policy.view(m)
	if j.sum = fingerprint(r.seed, j.view); j.err == nil {
		j.key, j.err = r.key(j.view)
	}
	j.size, j.count = len(j.view.Encoded()), r.Consumer.Peer.deliveries(j.view)
	r.mu.Lock()
	defer r.unlock()
	j.overtakes = r.load().Waiting() > 0 && (j.key.IsZero() || r.queue.groups.Owner(j.key) == nil)
	r.arrived(j)
	r.enqueue(j)
	r.start()
}

// start starts a goroutine for each message that can be handled now. r.mu is held.
func (r *workRun) start() {
	for j := r.next(); j != nil; j = r.next() {
		r.active.Add(1)
		r.handlers.Go(func() { r.work(j) })
	}
}

// next returns a message to handle now, or nil if there is none or the run ends. It must be called
// after each change to the queue, with r.mu held.
func (r *workRun) next() *work {
	if r.end != nil || r.sorting || isDone(r.stopping) && !r.policy.flushes() {
		return nil
	}
	j := r.queue.next()
	if j != nil {
		r.running[j] = time.Now()
	}
	if err := r.issueCredit(); err != nil {
		r.lose(err)
		return nil
	}
	return j
}

// work handles a message, and then others until there is none.
func (r *workRun) work(j *work) {
	defer func() {
		if j != nil { // the handler called runtime.Goexit
			r.active.Add(1)
			r.handlers.Go(func() { r.work(r.handled(j, decision{}, errors.New("amqpjms: workers: handler did not return"))) })
		}
		r.active.Add(-1)
	}()
	for j != nil {
		d, err := r.call(j)
		j = r.handled(j, d, err)
	}
}

// call returns the decision for a message, or else why it failed.
func (r *workRun) call(j *work) (_ decision, err error) {
	switch {
	case j.paced:
		return j.decision, nil
	case j.err != nil:
		return decision{}, j.err
	case r.skips(j.view):
		j.expired = true
		return settleAs(r.Consumer.Peer.expiredOutcome()), nil
	}
	defer recoverTo(&err)
	o, err := r.handle(r.working, j.view)
	return settleAs(o), err
}

// handled settles or retries a message that was handled. It returns the next message for the
// goroutine, or nil if there is none.
func (r *workRun) handled(j *work, d decision, err error) *work {
	if r.working.Err() != nil {
		return nil // the link is lost, or the run has returned
	}
	if err != nil {
		if d = r.policy.failed(r.working, &j.delivery, err); !d.final {
			return r.pause(j, r.backoff(j.retries+1))
		}
		j.err = err
	}
	j.decision = d
	if !j.paced && j.returns > 0 && r.returns(d.outcome) {
		return r.pause(j, j.pace())
	}
	return r.conclude(j)
}

// holdsGroup reports whether the later messages of j's group must not overtake it.
func (r *workRun) holdsGroup(j *work) bool {
	return !j.key.IsZero() && (!j.decision.final || r.returns(j.decision.outcome) && !r.givesUp && !j.expired)
}

// conclude settles a message whose outcome is decided, and returns the next one as handled does.
func (r *workRun) conclude(j *work) *work {
	d := j.delivery // j may take the next delivery as soon as it is expected
	var behind []*work
	var keepPlace bool
	if r.returns(d.decision.outcome) {
		r.mu.Lock()
		if r.holdsGroup(j) {
			if keepPlace = r.Consumer.Peer.countsReleases() && r.end == nil; !keepPlace {
				behind = r.queue.behind(j)
			}
		}
		if r.end == nil {
			r.expect(j, keepPlace)
		}
		r.unlock()
	}
	err := r.settle(r.working, &d)
	if err == nil {
		err = r.release(r.working, behind)
	}
	r.mu.Lock()
	defer r.unlock()
	if keepPlace {
		r.queue.pause()
	} else {
		r.queue.done(j)
	}
	if r.progressed = time.Now(); d.err == nil && !d.expired {
		r.window.Succeeded(1, r.progressed.Sub(r.running[j]))
		if d.overtakes {
			r.window.Widen()
		}
	}
	delete(r.running, j)
	r.settled(&d)
	for _, later := range behind {
		r.settled(&later.delivery)
	}
	if err != nil {
		r.lose(err)
	}
	return r.next()
}

// settle tells the broker the final decision for a delivery.
func (r *workRun) settle(ctx context.Context, d *delivery) error {
	if d.decision.outcome == Rejected && d.err != nil {
		return r.link.RejectMessage(goamqp.HideDeadline(ctx), d.message, r.Consumer.Peer.rejection(d.err))
	}
	return d.decision.outcome.settle(ctx, r.link, d.message)
}

// release returns messages to the broker, in order. One that was only paced keeps its outcome.
func (r *workRun) release(ctx context.Context, works []*work) error {
	for _, j := range works {
		if !j.decision.final {
			j.decision = settleAs(Released)
		}
		if err := r.settle(ctx, &j.delivery); err != nil {
			return err
		}
	}
	return nil
}

// pause puts a message aside for a time, and returns the next one as handled does.
func (r *workRun) pause(j *work, wait time.Duration) *work {
	r.mu.Lock()
	defer r.unlock()
	r.queue.pause()
	delete(r.running, j)
	if j.paced = j.decision.final; j.paced {
		r.paced++
	} else if j.retries++; j.retries == 1 {
		r.retrying++
	}
	if !j.key.IsZero() && !r.holdsGroup(j) {
		r.queue.ungroup(j)
	}
	if r.end != nil {
		r.queue.resume(j) // for the rest
		return nil
	}
	r.paused[j] = r.after(wait, func() {
		delete(r.paused, j)
		r.queue.resume(j)
	})
	return r.next()
}
