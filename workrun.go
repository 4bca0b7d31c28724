package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
)

// A workSource is the part of an amqp.Receiver that Run uses.
type workSource interface {
	source
	IssueCredit(uint32) error
	DrainCredit(context.Context, *amqp.DrainCreditOptions) error
}

// drainLimit is how long Run waits for the answer to a drain. ActiveMQ and Artemis drain but do not
// answer.
const drainLimit = 100 * time.Millisecond

// A workRun is one call of Run. One goroutine receives. Each message that can be handled on arrival
// starts a goroutine, which handles further messages until there is none.
type workRun struct {
	*Workers
	link     workSource
	handle   func(context.Context, View) (Outcome, error)
	ctx      context.Context // of Run
	working  context.Context // of handlers
	stop     func()          // ends working
	handlers sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	queue   *workQueue
	retries map[*work]*time.Timer
	credit  int           // unused credit of the link
	room    int           // credit to issue
	stalled bool          // counted already
	ended   chan struct{} // closed when end is set
	end     error         // why Run ends
	lost    bool          // the link
}

func (w *Workers) run(ctx context.Context, link workSource, handle func(context.Context, View) (Outcome, error)) error {
	if err := w.check(); err != nil {
		return err
	}
	if handle == nil {
		return &ValueError{What: "workers: handler", Value: "nil", Err: errors.New("want a function")}
	}
	if !w.active.CompareAndSwap(0, 1) {
		return errors.New("amqpjms: workers: another Run, or a handler that outlived it, has not ended")
	}
	defer w.active.Add(-1)
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := link.IssueCredit(uint32(w.Held)); err != nil {
		return fmt.Errorf("amqpjms: workers: open the receiver with a Credit of -1, for one Run: %w", err)
	}
	settling := context.WithoutCancel(ctx)
	working, stop := context.WithCancel(settling)
	defer stop()
	receiving, stopReceiving := context.WithCancel(settling)
	defer stopReceiving()
	r := &workRun{
		Workers: w, link: link, handle: handle, ctx: ctx, working: working, stop: stop,
		queue: newWorkQueue(w.Handlers), retries: map[*work]*time.Timer{}, credit: w.Held, ended: make(chan struct{}),
	}
	received := make(chan struct{})
	go func() {
		defer close(received)
		r.receive(receiving)
	}()

	select {
	case <-ctx.Done():
		r.mu.Lock()
		r.finish(ctx.Err(), false)
		r.mu.Unlock()
	case <-r.ended:
	}
	return r.shutDown(settling, stopReceiving, received)
}

// shutDown waits for the running handlers, stops receiving, which closes received, and releases the
// messages that are not handled. It returns why Run ends.
func (r *workRun) shutDown(ctx context.Context, stopReceiving func(), received <-chan struct{}) error {
	var grace <-chan time.Time
	if r.Grace > 0 {
		grace = time.After(r.Grace)
	}
	// Without credit, released messages do not return on this link. If they did and were released
	// again, a quorum queue of RabbitMQ would put them after the others.
	draining, stopDraining := context.WithTimeout(ctx, drainLimit)
	r.link.DrainCredit(draining, nil) // ignore the error: if the link is lost, settling fails too
	stopDraining()
	idle := make(chan struct{})
	go func() {
		defer close(idle)
		r.handlers.Wait()
	}()
	select {
	case <-idle:
	case <-grace:
	}
	stopReceiving()
	<-received
	for m := r.link.Prefetched(); m != nil; m = r.link.Prefetched() {
		r.take(m)
	}

	r.mu.Lock()
	if n := r.active.Load() - 1; n > 0 {
		r.stop()
		r.end = errors.Join(r.end, fmt.Errorf("amqpjms: workers: handlers still running after the grace of %v: %d", r.Grace, n))
	}
	end, lost, rest := r.end, r.lost, r.queue.rest()
	r.mu.Unlock()
	if lost {
		return end
	}
	if r.Grace > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, r.Grace)
		defer cancel()
	}
	for _, j := range rest {
		if err := Released.settle(ctx, r.link, j.view.Message); err != nil {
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
	j := &work{view: r.Consumer.View(m, time.Now())}
	if j.key, j.err = r.key(j.view); j.err != nil {
		j.retries = r.Retries // do not retry
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.credit--
	r.queue.add(j)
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
	if r.end != nil || r.ctx.Err() != nil {
		return nil
	}
	// Issue credit only when that at least doubles it, so that few frames keep messages coming.
	if r.room > 0 && r.room >= r.credit {
		if err := r.link.IssueCredit(uint32(r.room)); err != nil {
			r.finish(err, true)
			return nil
		}
		r.credit, r.room = r.credit+r.room, 0
	}
	j := r.queue.next()
	stalled := r.credit+r.room == 0 && r.queue.free > 0
	if stalled && !r.stalled {
		r.stalls.Add(1)
	}
	r.stalled = stalled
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
	if j.err != nil {
		return 0, j.err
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
	if err != nil && j.retries < r.Retries {
		return r.retry(j)
	}
	if err != nil {
		o = r.failed(j.view, err)
	}
	var behind []*work
	if !r.isFinal(o) {
		r.mu.Lock()
		behind = r.queue.behind(j)
		r.mu.Unlock()
	}
	err = o.settle(r.working, r.link, j.view.Message)
	for _, later := range behind {
		if err == nil {
			err = Released.settle(r.working, r.link, later.view.Message)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.room += 1 + len(behind)
	r.queue.done(j)
	if err != nil {
		r.finish(err, true)
	}
	return r.next()
}

// retry schedules a message to be handled again, and returns the next one as handled does.
func (r *workRun) retry(j *work) *work {
	j.retries++
	wait := r.backoff(j.retries)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue.pause()
	if r.end != nil {
		r.queue.resume(j) // for the rest
		return nil
	}
	r.retries[j] = time.AfterFunc(wait, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.end == nil {
			delete(r.retries, j)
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
		for j, timer := range r.retries {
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
