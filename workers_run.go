package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/goamqp"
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

	// failed returns the outcome of a message that failed, or 0 to try again.
	failed(context.Context, *delivery, error) Outcome

	// stalled is called when a handler is free but no further message can be held.
	stalled()
}

// drainLimit is how long Run waits for the answer to a drain. ActiveMQ and Artemis drain but do not
// answer.
const drainLimit = 100 * time.Millisecond

// A workRun is one call of Run. One goroutine receives. Each message that can be handled on arrival
// starts a goroutine, which handles further messages until there is none.
type workRun struct {
	*Workers
	policy  workPolicy
	link    workSource
	handle  func(context.Context, View) (Outcome, error)
	givesUp bool // a group continues after any outcome, even if the message comes back

	starting context.Context // handlers start until it ends
	working  context.Context // of handlers
	stop     func()          // ends working
	seed     maphash.Seed    // of fingerprints
	handlers sync.WaitGroup
	emptied  chan struct{} // signals that held has become 0 while draining

	mu       sync.Mutex // guards the fields below
	queue    *workQueue
	paused   map[*work]*time.Timer
	absent   map[uint64][]*absence // by fingerprint
	held     int                   // received and not settled
	credit   int                   // unused credit of the link
	draining bool                  // issue no more credit
	full     bool                  // the stall is reported already
	ended    chan struct{}         // closed when end is set
	end      error                 // why Run ends
	lost     bool                  // the link
}

func (r *workRun) run(ctx context.Context) error {
	if err := r.check("Workers"); err != nil {
		return err
	}
	if r.handle == nil {
		return &ValueError{What: "workers: handler", Value: "nil", Err: errors.New("want a function")}
	}
	if !r.active.CompareAndSwap(0, 1) {
		return errors.New("amqpjms: workers: another Run, or a handler that outlived it, has not ended")
	}
	defer r.active.Add(-1)
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := r.link.IssueCredit(uint32(r.Held)); err != nil {
		return fmt.Errorf("amqpjms: workers: open the receiver with a Credit of -1, for one Run: %w", err)
	}
	settling := context.WithoutCancel(ctx)
	r.working, r.stop = context.WithCancel(settling)
	defer r.stop()
	r.starting = ctx
	if r.flushes() {
		r.starting = settling
	}
	r.queue, r.credit, r.seed = newWorkQueue(r.Handlers), r.Held, maphash.MakeSeed()
	r.paused, r.absent = map[*work]*time.Timer{}, map[uint64][]*absence{}
	r.ended, r.emptied = make(chan struct{}), make(chan struct{}, 1)

	receiving, cancel := context.WithCancel(settling)
	defer cancel()
	var receiver sync.WaitGroup
	receiver.Go(func() { r.receive(receiving) })
	select {
	case <-ctx.Done():
	case <-r.ended:
	}
	r.shutDown(settling, ctx.Err(), func() {
		cancel()
		receiver.Wait()
		for m := r.link.Prefetched(); m != nil; m = r.link.Prefetched() {
			r.take(m)
		}
	})
	return r.releaseRest(settling)
}

// withGrace returns a context that ends after Grace.
func (r *workRun) withGrace(ctx context.Context) (context.Context, func()) {
	if r.Grace == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, r.Grace)
}

// shutDown ends the run for a reason, unless it has ended, and waits for the handlers within Grace.
func (r *workRun) shutDown(ctx context.Context, why error, stopReceiving func()) {
	grace, cancel := r.withGrace(ctx)
	defer cancel()
	r.mu.Lock()
	r.draining = true
	if !r.flushes() {
		r.finish(why, false)
	}
	r.mu.Unlock()
	// Without credit, released messages do not return on this link. If they did and were released
	// again, a quorum queue of RabbitMQ would put them after the others.
	draining, stopDraining := context.WithTimeout(ctx, drainLimit)
	_ = r.link.DrainCredit(draining, nil) // if the link is lost, settling fails too
	stopDraining()
	if r.flushes() {
		stopReceiving = sync.OnceFunc(stopReceiving) // take nothing that can no longer be handled
		r.awaitEmpty(grace)
		stopReceiving()
		r.awaitEmpty(grace)
		r.mu.Lock()
		r.finish(why, false)
		r.mu.Unlock()
	}
	await(grace, &r.handlers)
	stopReceiving()
}

// await waits for wg or the end of ctx.
func await(ctx context.Context, wg *sync.WaitGroup) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		wg.Wait()
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// awaitEmpty waits until no message is held, or ctx or the run ends.
func (r *workRun) awaitEmpty(ctx context.Context) {
	for {
		r.mu.Lock()
		held := r.held
		r.mu.Unlock()
		if held == 0 {
			return
		}
		select {
		case <-r.emptied:
		case <-r.ended:
			return
		case <-ctx.Done():
			return
		}
	}
}

// releaseRest returns the messages that are not handled to the broker. It returns why Run ends.
func (r *workRun) releaseRest(ctx context.Context) error {
	r.mu.Lock()
	overrun := func(what string, n int) {
		r.end = errors.Join(r.end, ErrGraceOverrun.mark(fmt.Errorf("amqpjms: workers: %s after the grace of %v: %d", what, r.Grace, n)))
	}
	if n := r.active.Load() - 1; n > 0 {
		r.stop()
		overrun("handlers still running", int(n))
	}
	if r.flushes() && !r.lost && r.held > 0 {
		overrun("pre-settled messages not handled", r.held)
	}
	r.forgetAll()
	end, lost, rest := r.end, r.lost, r.queue.rest()
	r.mu.Unlock()
	if lost {
		return end
	}
	ctx, cancel := r.withGrace(ctx)
	defer cancel()
	for _, j := range rest {
		if err := r.settle(ctx, &j.delivery); err != nil {
			return errors.Join(end, err)
		}
	}
	return end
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
				r.finish(err, true)
				r.mu.Unlock()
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
	r.mu.Lock()
	defer r.mu.Unlock()
	r.credit--
	r.held++
	r.enqueue(j)
	r.start()
}

// start starts a goroutine for a message that can be handled now, if there is one. r.mu is held.
func (r *workRun) start() {
	if j := r.next(); j != nil {
		r.active.Add(1)
		r.handlers.Go(func() { r.work(j) })
	}
}

// next returns a message to handle now, or nil if there is none or Run ends. It must be called after
// each change to the queue, with r.mu held.
func (r *workRun) next() *work {
	if r.end != nil || r.starting.Err() != nil {
		return nil
	}
	// Issue credit only when that at least doubles it, so that few frames keep messages coming.
	if room := r.Held - r.held - r.credit; room > 0 && room >= r.credit && !r.draining {
		if err := r.link.IssueCredit(uint32(room)); err != nil {
			r.finish(err, true)
			return nil
		}
		r.credit += room
	}
	j := r.queue.next()
	full := r.held >= r.Held && r.queue.free > 0
	if full && !r.full {
		r.policy.stalled()
	}
	r.full = full
	return j
}

// work handles a message, and then others until there is none.
func (r *workRun) work(j *work) {
	defer func() {
		if j != nil { // the handler called runtime.Goexit
			r.active.Add(1)
			r.handlers.Go(func() { r.work(r.handled(j, 0, errors.New("amqpjms: workers: handler did not return"))) })
		}
		r.active.Add(-1)
	}()
	for j != nil {
		o, err := r.call(j)
		j = r.handled(j, o, err)
	}
}

func (r *workRun) call(j *work) (o Outcome, err error) {
	switch {
	case j.outcome != 0: // it was only paced
		return j.outcome, nil
	case j.err != nil:
		return 0, j.err
	case r.skips(j.view):
		j.expired = true
		return r.Consumer.Peer.expiredOutcome(), nil
	}
	defer recoverTo(&err)
	if o, err = r.handle(r.working, j.view); err == nil && o > ModifiedUndeliverableHere {
		err = &ValueError{What: "outcome", Value: strconv.Itoa(int(o)), Err: errors.New("want 1 to 5")}
	}
	return cmp.Or(o, Accepted), err
}

// handled settles or retries a message that was handled. It returns the next message for the
// goroutine, or nil if there is none.
func (r *workRun) handled(j *work, o Outcome, err error) *work {
	if r.working.Err() != nil {
		return nil // the link is lost, or Run has returned
	}
	if err != nil {
		if o = r.policy.failed(r.working, &j.delivery, err); o == 0 {
			j.retries++
			return r.pause(j, r.backoff(j.retries))
		}
		j.err = err
	}
	paced := j.outcome != 0
	j.outcome = o
	if !paced && j.returns > 0 && r.returns(o) {
		return r.pause(j, j.pace())
	}
	return r.conclude(j)
}

// holdsGroup reports whether the later messages of j's group must not overtake it.
func (r *workRun) holdsGroup(j *work) bool {
	return !j.key.IsZero() && (j.outcome == 0 || r.returns(j.outcome) && !r.givesUp && !j.expired)
}

// conclude settles a message whose outcome is decided, and returns the next one as handled does.
func (r *workRun) conclude(j *work) *work {
	d := j.delivery // j may take the next delivery as soon as it is expected
	var behind []*work
	var keepPlace bool
	if r.returns(d.outcome) {
		r.mu.Lock()
		if r.holdsGroup(j) {
			if keepPlace = r.Consumer.Peer.countsReleases() && r.end == nil; !keepPlace {
				behind = r.queue.behind(j)
			}
		}
		if r.end == nil {
			r.expect(j, keepPlace)
		}
		r.mu.Unlock()
	}
	err := r.settle(r.working, &d)
	for _, later := range behind {
		if err == nil {
			err = r.settle(r.working, &later.delivery)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if keepPlace {
		r.queue.pause()
	} else {
		r.queue.done(j)
	}
	if r.held -= 1 + len(behind); r.held == 0 && r.draining && len(r.emptied) == 0 {
		r.emptied <- struct{}{}
	}
	if err != nil {
		r.finish(err, true)
	}
	return r.next()
}

// settle settles a delivery with its outcome, or releases it if it has none.
func (r *workRun) settle(ctx context.Context, d *delivery) error {
	if d.outcome == Rejected && d.err != nil {
		return r.link.RejectMessage(goamqp.HideDeadline(ctx), d.message, r.Consumer.Peer.rejection(d.err))
	}
	return cmp.Or(d.outcome, Released).settle(ctx, r.link, d.message)
}

// pause puts a message aside for a time, and returns the next one as handled does.
func (r *workRun) pause(j *work, wait time.Duration) *work {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue.pause()
	if !j.key.IsZero() && !r.holdsGroup(j) {
		r.queue.ungroup(j)
	}
	if r.end != nil {
		r.queue.resume(j) // for the rest
		return nil
	}
	r.paused[j] = time.AfterFunc(wait, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.end == nil {
			delete(r.paused, j)
			r.queue.resume(j)
			r.start()
		}
	})
	return r.next()
}

// finish ends the run; the first reason counts. When the link is lost, handlers see their context
// end. r.mu is held.
func (r *workRun) finish(err error, lost bool) {
	switch {
	case r.end == nil:
		r.end = err
		close(r.ended)
		for j, timer := range r.paused {
			timer.Stop()
			r.queue.resume(j)
		}
	case lost && !r.lost:
		r.end = errors.Join(r.end, err)
	}
	if lost {
		r.lost = true
		r.stop()
	}
}
