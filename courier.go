package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/client/throttle"
	"github.com/amqpjms/amqpjms/internal/goamqp"
)

// This file has a Courier's links, and its dead letters. courier_request.go has its replies and requests.

const (
	maxOutlets   = 8                      // RabbitMQ allows 64 sessions, and closes a connection that begins more
	maxLetters   = 2                      // for one queue at once, so that a full queue leaves outlets to other messages
	attachLimit  = time.Minute            // for the peer to open or close a Courier's link
	cleanupPause = 200 * time.Millisecond // some peers clean up after answering, and never signal when they are done
)

// A Courier sends replies, requests and dead letters on a connection that you have dialed. With a [Client], you need none.
// Make one for each connection, and share it: its methods are safe for concurrent use, and with any context.
//
// A Courier opens its own links, so a broker that refuses one of its messages leaves your links alone. It takes up to 8
// sessions for replies and dead letters, and sends one message at a time in each. Requests take one more. They all last
// until Close, or until the connection ends. A message takes one round trip if one of those 8 links leads to its address, and
// otherwise up to three. A Courier does not reconnect, and logs with slog's default logger.
type Courier struct {
	conn *amqp.Conn
	peer Peer // as detected

	life       context.Context // ends at Close
	end        context.CancelCauseFunc
	closing    sync.Once
	closed     chan struct{}  // closed when Close has ended every session
	goroutines sync.WaitGroup // those that serve a temporary queue

	turns       sendGate // has an element for each outlet that is in use
	letterTurns sync.Map // maps the address of each dead-letter queue to its sendGate; see maxLetters
	requesters  throttle.Breaker[Destination]
	warned      warningSet

	mu           sync.Mutex
	idle         []*outlet // the first is the next to lose its link
	sessionEnded time.Time // when the last one did
	replies      *ownReplyQueue
}

// NewCourier returns a Courier for conn. It opens nothing until it is used.
func NewCourier(conn *amqp.Conn) *Courier {
	c := &Courier{conn: conn, closed: make(chan struct{}), turns: make(sendGate, maxOutlets)}
	c.life, c.end = context.WithCancelCause(context.Background())
	if conn != nil {
		c.peer, _ = DetectPeer(conn.Properties())
	}
	for range maxOutlets {
		c.idle = append(c.idle, new(outlet))
	}
	return c
}

// Close ends the Courier's sessions, and leaves the connection open. If you close the connection, you need not call Close.
//
// Running and later calls fail with an error that matches [ErrClosed], and [Workers.Run] stops. Close returns once the broker
// has confirmed the ends. If ctx ends first, it returns ctx.Err(), and the sessions still end.
func (c *Courier) Close(ctx context.Context) error {
	if err := c.check(); err != nil {
		return err
	}
	c.closing.Do(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.end(ErrClosed.because("amqpjms: the Courier is closed"))
		go c.endSessions()
	})
	select {
	case <-c.closed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endSessions first waits for each outlet, because the end of a session during an attach can stall Artemis.
func (c *Courier) endSessions() {
	var ends sync.WaitGroup
	for range maxOutlets {
		if out, _ := c.borrow(context.Background(), Link{}); out.session != nil {
			ends.Go(func() {
				_ = out.session.Close(context.Background()) // a session that fails to close has ended already
				c.noteSessionEnd()
			})
		}
	}
	ends.Wait()
	c.goroutines.Wait()
	c.awaitCleanup() // the user may begin a session next
	close(c.closed)
}

func (c *Courier) check() error {
	if c == nil || c.conn == nil {
		return invalid("connection of the Courier", "nil", "pass an *amqp.Conn to NewCourier")
	}
	return nil
}

// ended returns why the Courier can send nothing more, or nil.
func (c *Courier) ended() error {
	if c.life.Err() == nil && isDone(c.conn.Done()) {
		why := cmp.Or(c.conn.Err(), error(&amqp.ConnError{}))
		return fmt.Errorf("amqpjms: the Courier's connection has ended: %w", asCause(why))
	}
	return context.Cause(c.life)
}

// call runs f with a context that Close ends too.
func (c *Courier) call(ctx context.Context, f func(context.Context) error) error {
	if err := c.ended(); err != nil {
		return ErrNotSent.mark(err)
	}
	joined, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	switch err := f(joined); {
	case !errors.Is(err, context.Canceled) || ctx.Err() != nil:
		return err
	case errors.Is(err, ErrNotSent):
		return ErrNotSent.mark(c.ended())
	}
	return outcomeUnknown(c.ended())
}

// withPeer returns v with the detected Peer, unless it has one.
func (c *Courier) withPeer(v View) View {
	if at := v.from(); at.peer == (Peer{}) {
		v.at = &reception{peer: c.peer, destination: at.destination, nodeDefault: at.nodeDefault, received: at.received}
	}
	return v
}

// linkTo returns the link for a destination, or an error if it would end the connection or lose its messages.
func (c *Courier) linkTo(peer Peer, to Destination) (Link, error) {
	l, err := Producer{Peer: peer, Destination: to}.link()
	if err != nil {
		return Link{}, err
	}
	return l, c.peer.checkTargetAddress(l.Address, to.Kind, announcedVersion(c.conn.Properties()))
}

// An outlet is a session with one sender, which serves one call at a time. So a broker that ends the link or the session
// because of one message, as RabbitMQ does for a forbidden address, affects no other message and no link of the user.
type outlet struct {
	session *amqp.Session // nil before the first use, and after the peer has ended it
	sender  *amqp.Sender
	link    Link
	works   bool // sender is attached, and has had no failure
}

func (out *outlet) serves(l Link) bool {
	return out.works && out.link.Address == l.Address && slices.Equal(out.link.Capabilities, l.Capabilities)
}

// borrow waits for an outlet, and prefers one that has the link. The caller must pass it to send or giveBack.
func (c *Courier) borrow(ctx context.Context, l Link) (*outlet, error) {
	if err := c.turns.enter(ctx); err != nil {
		return nil, ErrNotSent.mark(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	i := max(0, slices.IndexFunc(c.idle, func(out *outlet) bool { return out.serves(l) }))
	out := c.idle[i]
	c.idle = slices.Delete(c.idle, i, i+1)
	return out, nil
}

func (c *Courier) giveBack(out *outlet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	place := len(c.idle)
	if !out.works { // it has no link to lose
		place = 0
	}
	c.idle = slices.Insert(c.idle, place, out)
	c.turns.leave()
}

// addressed gives m its address, and returns the link that m needs.
func (c *Courier) addressed(m *amqp.Message, l Link) Link {
	m.Properties = new(*propertiesOf(m))
	m.Properties.To = &l.Address
	if c.peer.prefersAnonymousLink(l.Address) {
		return Link{}
	}
	return l
}

// send sends m like [Send], and then gives the outlet back. That takes one round trip if the outlet has the link, and
// otherwise up to three.
//
// The failure of a link or session from an earlier call may not be about m, as when a queue was deleted and exists again. So
// send then replaces what has failed, and tries again.
func (c *Courier) send(ctx context.Context, out *outlet, l Link, m *amqp.Message) (err error) {
	for {
		earlier, hadLink, hadSession := err, out.serves(l), out.session != nil
		err = ctx.Err()
		if err == nil && !hadLink {
			attached := c.attachAside(ctx, out, l)
			select {
			case err = <-attached:
			case <-ctx.Done():
				return afterTry(earlier, ErrNotSent.mark(ctx.Err()))
			}
		}
		if err == nil {
			err = out.send(ctx, m)
		} else {
			err = ErrNotSent.mark(err)
		}
		err = afterTry(earlier, err)
		c.noteFailure(out, err)
		mayBeOlder := hadLink && !out.works || hadSession && out.session == nil
		if !mayBeOlder || errors.Is(err, ctx.Err()) || isDone(c.conn.Done()) {
			c.giveBack(out)
			return err
		}
	}
}

// afterTry returns the result err of a try, in the light of the try before it. Either may be nil.
func afterTry(earlier, err error) error {
	if err != nil && errors.Is(earlier, ErrOutcomeUnknown) && !errors.Is(err, ErrOutcomeUnknown) {
		return &doubtedError{"an earlier try may have arrived", err}
	}
	return err
}

// send sends m on the outlet's link.
func (out *outlet) send(ctx context.Context, m *amqp.Message) error {
	err := Send(ctx, out.sender, m)
	switch {
	case err == nil:
	case errors.Is(err, ErrNotSent) && errors.Is(err, ctx.Err()): // the link has not seen it
	case out.link.Address == "" && errors.Is(err, ErrReleased): // such a link knows no queue, so a new one would do the same
	default:
		out.works = false
	}
	if endsLink(err) {
		return outcomeUnknown(err)
	}
	return err
}

// encodeRecovering is like m.MarshalBinary, whose errors have no type, and which panics on a nil pointer.
func encodeRecovering(m *amqp.Message) (encoded []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
		if err != nil {
			err = ErrNotSent.mark(unsendable(fmt.Errorf("amqpjms: go-amqp cannot write the message: %w", err)))
		}
	}()
	return m.MarshalBinary()
}

// attachAside calls attach in a goroutine, because go-amqp loses track of a session or link whose call is canceled. If ctx
// ends before the caller has taken the result, that goroutine gives the outlet back.
func (c *Courier) attachAside(ctx context.Context, out *outlet, l Link) <-chan error {
	attached := make(chan error)
	go func() {
		err := c.attach(out, l)
		select {
		case attached <- err:
		case <-ctx.Done():
			c.noteFailure(out, err)
			c.giveBack(out)
		}
	}()
	return attached
}

// attach replaces the outlet's link. It waits for the old link's end, because go-amqp frees the handle of a link that the
// peer closes before it answers the peer. That answer could end the new link, and on Broker-J the connection.
func (c *Courier) attach(out *outlet, l Link) error {
	options, err := l.SenderOptions()
	if err == nil && out.session == nil {
		c.awaitCleanup()
		out.session, err = c.conn.NewSession(context.Background(), nil)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), attachLimit)
	defer cancel()
	if out.sender != nil {
		_ = out.sender.Close(ctx) // a link that fails to close has ended already, or ends with the session
	}
	out.sender, err = out.session.NewSender(goamqp.HideDeadline(ctx), l.Address, options)
	out.link, out.works = l, err == nil
	return withoutAttachLimit(err)
}

// withoutAttachLimit returns the error of an attach so that nobody takes attachLimit for a caller's deadline.
func withoutAttachLimit(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errAttachUnanswered
	}
	return err
}

// noteFailure forgets the outlet's session if err, which may be nil, says that it has ended.
func (c *Courier) noteFailure(out *outlet, err error) {
	if _, isEnded := errors.AsType[*amqp.SessionError](err); isEnded {
		*out = outlet{}
		c.noteSessionEnd()
	}
}

func (c *Courier) noteSessionEnd() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessionEnded = time.Now()
}

// awaitCleanup waits until a session can begin; see forgetsSessionsLate.
func (c *Courier) awaitCleanup() {
	for c.peer.forgetsSessionsLate() {
		c.mu.Lock()
		left := cleanupPause - time.Since(c.sessionEnded)
		c.mu.Unlock()
		if left <= 0 {
			return
		}
		time.Sleep(left)
	}
}

// DeadLetter sends the dead letter of a received message to the queue to. [Consumer.AppendDeadLetter] describes the letter.
// The original is a [Consumer.View] whose Consumer has the message's source as its Destination. If it has no Peer, DeadLetter
// detects it. With [Workers], set their DeadLetter instead.
//
// Accept the original only if the result is nil. While the queue is missing or full, DeadLetter logs that and keeps trying,
// because some brokers delete a message that returns to them too often. So it fails only if ctx, the Courier or its connection
// ends, if an argument is wrong, or with [ErrUnsendable] if the message is too large for the queue or go-amqp cannot write it,
// as with invalid UTF-8. Set up the broker's own dead-letter queue, and reject such a message.
//
// Unlike a Client, a Courier does not ask Artemis about the queue. If its address has another name, write ADDRESS::QUEUE,
// or Artemis drops the letter.
//
// go-amqp cannot tell a missing body from a null. So the letter of a message without a body is a TextMessage, unless that
// message states another [MessageKind].
func (c *Courier) DeadLetter(ctx context.Context, original View, to Destination, reason error) error {
	if err := c.check(); err != nil {
		return ErrNotSent.mark(err)
	}
	if original.Message == nil {
		return ErrNotSent.mark(invalid("View.Message", "nil", "want a message that go-amqp has received"))
	}
	at := original.from()
	route, err := c.routeOfLetters(Consumer{Peer: at.peer, Destination: at.destination, NodeDefault: at.nodeDefault}, to, "Courier.DeadLetter")
	if err != nil {
		return ErrNotSent.mark(err)
	}
	reason = inspectable(reason)
	logFailure := func(err error) {
		slog.ErrorContext(ctx, textLetterFailed, "from", at.destination.brief(), "to", to.brief(), "reason", c.peer.deadLetterReason(reason), "error", err)
	}
	return c.call(ctx, func(ctx context.Context) error {
		var err error
		for n := 1; ; n++ {
			slow := time.AfterFunc(copyLimit, func() { logFailure(errLetterWaits) })
			err = afterTry(err, route.try(ctx, original.Message, reason))
			slow.Stop()
			if err == nil || errors.Is(err, ErrUnsendable) || isDone(c.conn.Done()) {
				return err
			}
			if ctx.Err() == nil {
				logFailure(err)
			}
			select {
			case <-time.After(defaultBackoff(n)):
			case <-c.conn.Done():
			case <-ctx.Done():
				return orEnded(ctx, err)
			}
		}
	})
}

// orEnded returns err so that it matches the error of ctx, which has ended.
func orEnded(ctx context.Context, err error) error {
	if errors.Is(err, ctx.Err()) {
		return err
	}
	return fmt.Errorf("%w; %w", err, ctx.Err())
}

const (
	copyLimit  = 30 * time.Second // after which a letter without an answer is logged; see also copyRetryQueue
	probeEvery = 20 * copyLimit   // after which such a letter is sent again, in case its answer is lost

	textLetterFailed = "amqpjms: cannot move a message to the dead-letter queue, will retry"
	errLetterWaits   = reason("the broker has not taken the letter yet: the queue may be full")
)

// A letterRoute leads from a consumer to its dead-letter queue.
type letterRoute struct {
	courier *Courier
	from    Consumer
	to      Destination
	link    Link
	turns   sendGate // of that queue
}

// routeOfLetters checks the source and the queue. setting says where the queue is from.
func (c *Courier) routeOfLetters(from Consumer, to Destination, setting string) (*letterRoute, error) {
	from.Peer = cmp.Or(from.Peer, c.peer)
	l, errLink := c.linkTo(from.Peer, to)
	switch err := cmp.Or(checkTarget(to), from.checkDeadLetter(to, setting), errLink); {
	case err != nil:
		return nil, err
	case from.Destination.IsZero():
		return nil, wrongDeadLetter(to, setting, "the Consumer has no Destination, so the letter would not say where it is from")
	case from.Peer.reaches(to, from.Destination):
		return nil, wrongDeadLetter(to, setting, "the consumer would receive its own letters")
	case from.PreSettled:
		return nil, wrongDeadLetter(to, setting, "a pre-settled message cannot wait for its letter")
	}
	turns, _ := c.letterTurns.LoadOrStore(l.Address, make(sendGate, maxLetters))
	return &letterRoute{c, from, to, l, turns.(sendGate)}, nil
}

// try makes one try to have the dead letter of m accepted, with as many notes as the broker has room for. It waits long for
// a full queue, because a letter that it abandoned would usually still arrive, and each further one would be a duplicate.
func (r *letterRoute) try(ctx context.Context, m *amqp.Message, reason error) error {
	if err := r.turns.enter(ctx); err != nil {
		return ErrNotSent.mark(err)
	}
	defer r.turns.leave()
	ctx, cancel := context.WithTimeout(ctx, probeEvery)
	defer cancel()

	now := time.Now()
	original, err := encodeRecovering(r.restored(m, now))
	if err != nil {
		return err
	}
	head := r.from.letterheadOf(original, r.to, reason, now)
	for ; head.form <= withoutNotes; head.form++ {
		var isWide bool
		isWide, err = r.send(ctx, &head, original)
		if !isLetterTooLarge(err, isWide) {
			return err
		}
	}
	return unsendable(err)
}

// send sends the letter in one form, and reports whether it has wide properties.
func (r *letterRoute) send(ctx context.Context, head *letterhead, original []byte) (isWide bool, _ error) {
	var raw RawMessage
	var letter amqp.Message
	encoded, err := head.appendLetter(nil, original)
	if err == nil {
		err = cmp.Or(raw.Parse(encoded), unmarshalRecovering(&letter, encoded))
	}
	if err != nil {
		return false, ErrNotSent.mark(unsendable(err))
	}
	if err := head.checkSize(len(encoded), len(original)); err != nil {
		return false, err
	}
	m := r.restored(&letter, head.now)
	l := r.courier.addressed(m, r.link)
	out, err := r.courier.borrow(ctx, l)
	if err == nil {
		err = r.courier.send(ctx, out, l, m)
	}
	return hasWideProperties(&raw), failedSend("dead letter", r.to, err)
}

// restored adds what go-amqp drops when it decodes a message, such as a null body, without which RabbitMQ refuses it.
func (r *letterRoute) restored(m *amqp.Message, now time.Time) *amqp.Message {
	whole, err := Forwarder{To: r.from.Peer, NodeDefault: r.from.NodeDefault}.Forward(m, now)
	if err != nil { // as with both Data and Value
		return m // even a faulty message needs its dead letter
	}
	return whole
}

// failedSend adds to err, unless it is nil, what the Courier was sending, and where.
func failedSend(what string, to Destination, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("amqpjms: %s to %s: %w", what, quoteDestination(to), asCause(err))
}
