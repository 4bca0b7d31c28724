package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/transport"
	"github.com/amqpjms/amqpjms/internal/window"
)

// ConsumeOptions are the settings of [Client.Consume]. With the zero ConsumeOptions one message is
// handled at a time, and none is given up without a [Permanent] error.
type ConsumeOptions struct {
	// These fields are those of [Workers]. Zero means 1 handler and 30 s of grace. With a Held of 0 the
	// Client holds as few messages as keep the handlers busy; see docs/operations.md. A message for
	// which Key fails is given up.
	Handlers, Held int
	Key            func(View) (GroupKey, error)
	Backoff        func(n int) time.Duration
	Grace          time.Duration
	SkipExpired    bool

	// Attempts is how often a delivery is handled before it is given up; 0 means until it succeeds.
	// An attempt that fails while Consume is stopping does not count.
	Attempts int

	// DeadLetter is the queue for messages that are given up. The copy has no expiration or delay, and
	// has the properties DeadLetterReason and DeadLetterSource, the name of the consumer's destination.
	// If zero, the message is rejected, and some brokers then delete it; see docs/brokers.md.
	DeadLetter Destination

	// Attached is called after each attach, before its first message is handled.
	Attached func()

	// Link can add to the options of each attach: properties, filters, a source timeout. A change that
	// would break a guarantee is an error.
	Link func(*amqp.ReceiverOptions)
}

const defaultHeld = 256

// Permanent marks a handler's error as one that retrying cannot cure, so that [Client.Consume] gives
// the message up at once. The result wraps err and matches [ErrPermanent]. It is nil if err is.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

type permanentError struct{ error }

func (e *permanentError) Unwrap() error        { return e.error }
func (e *permanentError) Is(target error) bool { return target == ErrPermanent }

// Consume handles the messages of a consumer at least once, each group in order, until ctx ends or the
// Client is closed; then it returns nil. It attaches again after any loss. o may be nil.
//
// A handler that returns nil accepts its message, and may keep the View. An error or a panic is logged
// and retried while the message's group waits. The handler's context ends when the link is lost or
// Grace is over. Consume returns an error for a consumer that [Consumer.Check] or the broker refuses,
// refused credentials, a message over MaxMessageSize, which stays at the broker, and [ErrGraceOverrun].
func (c *Client) Consume(ctx context.Context, from Consumer, o *ConsumeOptions, handle func(context.Context, View) error) error {
	options := *cmp.Or(o, &ConsumeOptions{})
	if err := options.check(c.last().complete(from)); err != nil {
		return err
	}
	if handle == nil {
		return invalid("handler", "nil", "want a function")
	}
	m, err := c.addConsumer(from)
	if err != nil {
		return err
	}
	defer c.removeConsumer(m)
	canceled := ctx.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.consuming, cancel)()

	size := options.window(from)
	err = c.attachUntilDone(ctx, c.life, from, &options, m.report, func(k *connection, from Consumer, open *OpenConsumer) (bool, error) {
		if options.Attached != nil {
			options.Attached()
		}
		s := &consumption{conn: k, options: &options, workers: options.workers(from), canceled: canceled, monitor: m, window: size}
		s.link = k.transport.Link(open.Receiver.LinkName())
		return s.run(ctx, open.Receiver, handle)
	})
	if errors.Is(err, errClientClosed) || errors.Is(err, ctx.Err()) && !errors.Is(err, ErrGraceOverrun) && !errors.Is(err, ErrUnauthorized) {
		return nil
	}
	return err
}

// addConsumer registers a call of Consume, unless the Client is closing or has no session for it.
func (c *Client) addConsumer(from Consumer) (*monitor, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.consuming.Err() != nil {
		return nil, cmp.Or(context.Cause(c.life), errClientClosed)
	}
	if most := max(cap(c.conn.receiving)-1, 1); len(c.monitors) >= most { // one is for replies
		return nil, invalid("consumer", from.Destination.String(), fmt.Sprintf("the connection has sessions for %d consumers: dial another Client", most))
	}
	m := &monitor{from: from, err: errors.New("not attached yet")}
	c.monitors = append(c.monitors, m)
	c.consumers.Add(1)
	return m, nil
}

func (c *Client) removeConsumer(m *monitor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.monitors = slices.DeleteFunc(c.monitors, func(other *monitor) bool { return other == m })
	c.consumers.Done()
}

func (o *ConsumeOptions) workers(from Consumer) *Workers {
	return &Workers{
		Consumer: from, Handlers: cmp.Or(o.Handlers, 1), Held: cmp.Or(o.Held, max(defaultHeld, 2*o.Handlers)),
		Key: o.Key, Backoff: o.Backoff, Grace: cmp.Or(o.Grace, 30*time.Second), SkipExpired: o.SkipExpired,
	}
}

// window returns the window of a consumer. It adapts only where held messages can return to a queue.
func (o *ConsumeOptions) window(from Consumer) *window.Window {
	w := o.workers(from)
	if o.Held != 0 || from.Browse || from.PreSettled || from.Destination.Kind.IsTopic() && from.Subscription == "" && !isFQQN(from.Destination) {
		return window.Fixed(w.Held)
	}
	return window.New(w.Handlers, w.Held)
}

// isFQQN reports whether a destination names one of Artemis's queues, which outlasts its consumers.
func isFQQN(d Destination) bool { return strings.Contains(cmp.Or(d.Address, d.Name), "::") }

func (o *ConsumeOptions) check(from Consumer) error {
	refuse := func(why string) error {
		return invalid("dead-letter destination", o.DeadLetter.String(), why+" (ConsumeOptions.DeadLetter)")
	}
	source, _ := from.Peer.Address(from.Destination) // Consumer.Link reports the error
	switch address, err := from.Peer.Address(o.DeadLetter); {
	case o.Attempts < 0:
		return invalid("attempts", strconv.Itoa(o.Attempts), "negative (ConsumeOptions.Attempts)")
	case err != nil:
		return setBy("ConsumeOptions.DeadLetter", err)
	case o.DeadLetter.IsZero():
	case o.DeadLetter.Kind != Queue:
		return refuse("want a queue, as other destinations may drop the message")
	case from.Destination.Kind == Queue && address == source:
		return refuse("the consumer's own queue")
	case from.Browse:
		return refuse("a browser moves no messages")
	}
	return o.workers(from).check("ConsumeOptions")
}

const (
	errAborted  = reason("the peer aborted the delivery")
	errDropped  = reason("the delivery ended with its session")
	errTooLarge = reason("message too large")
)

// view reads a received envelope. With errTooLarge, the View has as much as could be read.
func (k *connection) view(from Consumer, envelope *amqp.Message) (View, error) {
	encoded, delivery := k.transport.Open(envelope)
	switch delivery {
	case transport.Aborted:
		return View{}, errAborted
	case transport.Dropped:
		return View{}, errDropped
	}
	m := new(RawMessage)
	err := m.Parse(encoded)
	m.msg = encoded // for View.Encoded, even if it is malformed
	if delivery == transport.TooLarge {
		err = &ValueError{What: "message from", Value: from.Destination.String(),
			Err: errTooLarge.mark(fmt.Errorf("larger than %d bytes (ClientOptions.MaxMessageSize)", k.client.options.MaxMessageSize))}
	}
	return from.ViewRaw(m, time.Now()), err
}

// A consumption is the workPolicy of one attach of Consume.
type consumption struct {
	conn      *connection
	options   *ConsumeOptions
	workers   *Workers
	link      *transport.Link
	window    *window.Window
	monitor   *monitor
	stop      context.CancelCauseFunc
	canceled  <-chan struct{}           // by the caller of Consume; derived contexts end a moment later
	barrier   error                     // of a message that stays at the broker, and that no later one may overtake
	lastStall atomic.Pointer[time.Time] // when it was logged
}

// run handles messages until ctx or the link ends. It reports whether Consume is done, or may attach again.
func (s *consumption) run(ctx context.Context, link workSource, handle func(context.Context, View) error) (done bool, _ error) {
	ctx, s.stop = context.WithCancelCause(ctx)
	defer s.stop(nil)
	s.workers.Logger = s.conn.client.log
	peer := &s.conn.peer
	s.window.Attached(window.Link{
		RoundTrip: s.conn.roundTrip, Reorders: peer.reordersReturned(),
		HidesReleases: !peer.marksReleases(), CountsReleases: peer.countsReleases(),
	})
	r := newWorkRun(s.workers, s, link, s.window)
	r.givesUp = true
	r.handle = func(ctx context.Context, v View) (Outcome, error) {
		err := handle(ctx, v)
		if err == nil {
			s.monitor.handled.Add(1)
		}
		return Accepted, err
	}
	s.monitor.run.Store(r)
	defer s.monitor.run.Store(nil)
	err := r.run(ctx)
	if errors.Is(err, ErrGraceOverrun) && ctx.Err() == nil { // a new link would let others overtake them
		s.workers.Logger.WarnContext(ctx, "amqpjms: waiting for handlers before attaching again", "error", err)
		await(ctx, &r.handlers)
	}
	cause := context.Cause(ctx)
	if errors.Is(cause, errTooLarge) {
		return true, cause
	}
	return cause != nil && errors.Is(err, ErrGraceOverrun), err
}

func (s *consumption) view(envelope *amqp.Message) (View, error) {
	v, err := s.conn.view(s.workers.Consumer, envelope)
	if (errors.Is(err, errTooLarge) || errors.Is(err, errDropped)) && !s.flushes() {
		s.barrier = err
	}
	return v, cmp.Or(s.barrier, err)
}

func (s *consumption) failed(ctx context.Context, d *delivery, err error) decision {
	log, attempt := s.workers.log(d), d.retries+1
	curable := d.err == nil && !errors.Is(err, ErrPermanent)
	switch {
	case errors.Is(d.err, errAborted):
		return settleAs(Accepted)
	case errors.Is(d.err, errDropped):
		return tryAgain() // the run is about to end with its link
	case errors.Is(d.err, errTooLarge) && d.retries == 0: // not the error of a handler's Request
		if s.stop(err); s.workers.Consumer.PreSettled || s.flushes() {
			return settleAs(Released)
		}
		return tryAgain() // it is released with the rest, in order
	case curable && s.ending() && !s.flushes(): // the end may be why it failed
		log.WarnContext(ctx, "amqpjms: handler failed while its link was ending, the message returns to the broker", "error", err)
		return tryAgain()
	case curable && (s.options.Attempts == 0 || attempt < s.options.Attempts):
		log.WarnContext(ctx, "amqpjms: handler failed, will retry", "attempt", attempt, "error", err)
		s.monitor.retried.Add(1)
		return tryAgain()
	case s.options.DeadLetter.IsZero():
		log.ErrorContext(ctx, "amqpjms: message given up and rejected", "error", err)
		s.monitor.givenUp.Add(1)
		return settleAs(Rejected)
	}
	d.err = err // a retry repeats only the copy
	log = log.With("to", s.options.DeadLetter.String())
	if err := s.deadLetter(ctx, d); err != nil {
		log.ErrorContext(ctx, "amqpjms: cannot move a message to the dead-letter queue, will retry", "reason", summary(d.err), "error", err)
		return tryAgain()
	}
	log.ErrorContext(ctx, "amqpjms: message given up and moved to the dead-letter queue", "error", err)
	s.monitor.givenUp.Add(1)
	return settleAs(Accepted)
}

// flushes is also true if the peer pre-settles without being asked to.
func (s *consumption) flushes() bool {
	return s.workers.flushes() || s.link.PreSettles() && !s.workers.Consumer.Browse
}

// ending reports whether Consume is stopping, or has lost its connection.
func (s *consumption) ending() bool {
	return isDone(s.canceled) || s.conn.client.consuming.Err() != nil || s.conn.lost()
}

// deadLetter copies a message to the dead-letter queue.
func (s *consumption) deadLetter(ctx context.Context, d *delivery) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // so that a full queue is logged
	defer cancel()
	return s.conn.client.send(ctx, s.options.DeadLetter, func(k *connection, dst []byte) ([]byte, error) {
		return k.complete(s.workers.Consumer).appendDeadLetter(dst, d.view.Encoded(), s.options.DeadLetter, summary(d.err), time.Now())
	})
}

func (s *consumption) stalled() {
	last, now := s.lastStall.Load(), time.Now()
	if last != nil && now.Sub(*last) < time.Minute || !s.lastStall.CompareAndSwap(last, &now) {
		return
	}
	s.workers.Logger.Warn("amqpjms: consumer stalled, as all held messages wait for a retry or their group: raise ConsumeOptions.Held, or set ConsumeOptions.Attempts",
		"source", s.workers.Consumer.Destination.String(), "held", s.workers.Held)
}
