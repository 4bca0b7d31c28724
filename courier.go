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
	maxTries     = 8                      // of one message, on links that end for other reasons
	attachLimit  = time.Minute            // for the peer to open or close a Courier's link
	cleanupPause = 200 * time.Millisecond // some peers clean up after answering, and never signal when they are done
)

// A Courier sends replies, requests and dead letters on a connection that you have dialed. With a [Client], you need none.
// Make one for each connection, and share it: its methods are safe for concurrent use, and with any context.
//
// A Courier opens its own links, so a broker that refuses one of its messages leaves your links alone. It keeps links to 8
// addresses for replies and dead letters, each in its own session. A message takes one round trip, or up to three if it needs
// a new link. If all 8 links are in use, it waits for one. Requests take one more session, and so does a brief test of the
// connection. The sessions last until Close or the connection's end. A Courier does not reconnect, and logs with slog's default.
//
// Begin your own sessions first. One that begins just as a session of the Courier ends can fail on RabbitMQ, which ends a session
// for a forbidden address, and can cost the connection on Broker-J.
type Courier struct {
	conn *amqp.Conn
	peer Peer // as detected

	life       context.Context // ends at Close
	end        context.CancelCauseFunc
	closing    sync.Once
	closed     chan struct{}  // closed when Close has ended every session
	goroutines sync.WaitGroup // those that attach a link, ping, or serve a temporary queue; none starts after Close

	line        sendGate      // the calls that want an outlet pass it in turn, so that busy addresses cannot starve another
	freed       chan struct{} // tells the first in line that an outlet has no calls any more
	pinging     sendGate      // so that pings take only one session
	letterTurns sync.Map      // maps the address of each dead-letter queue to its letterRoute.turns
	requesters  throttle.Breaker[Destination]
	warned      warningSet

	mu           sync.Mutex
	outlets      []*outlet // the least recently used comes first
	sessionEnded time.Time // when the last one did
	replies      *ownReplyQueue
}

// NewCourier returns a Courier for conn. It opens nothing until it is used.
func NewCourier(conn *amqp.Conn) *Courier {
	c := &Courier{conn: conn, closed: make(chan struct{}), line: newSendGate(), pinging: newSendGate(), freed: make(chan struct{}, 1)}
	c.life, c.end = context.WithCancelCause(context.Background())
	if conn != nil {
		c.peer, _ = DetectPeer(conn.Properties())
	}
	for range maxOutlets {
		c.outlets = append(c.outlets, new(outlet))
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

// endSessions first waits for the attaches, because the end of a session during an attach can stall Artemis.
func (c *Courier) endSessions() {
	c.goroutines.Wait()
	var ends sync.WaitGroup
	c.mu.Lock()
	for _, out := range c.outlets {
		if l := out.link; l != nil && l.session != nil {
			ends.Go(func() {
				_ = l.session.Close(context.Background()) // a session that fails to close has ended already
				c.noteSessionEnd()
			})
		}
	}
	c.mu.Unlock()
	ends.Wait()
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
	case !errors.Is(err, context.Canceled) || ctx.Err() != nil || c.life.Err() == nil:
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

// An outlet is a session with one sender, which all calls for one address share. So a broker that ends the link or the session
// because of an address, as RabbitMQ does for a forbidden one, affects no message for another. Courier.mu guards it.
type outlet struct {
	to    Link
	calls int      // that use it now; an attach counts too
	link  *ownLink // nil before the first use
}

// An ownLink is one attach of an outlet's sender.
type ownLink struct {
	Link
	inherited bool // the session is that of an earlier link

	ready     chan struct{} // closed when the next three fields are set
	session   *amqp.Session // nil if none could begin
	sender    *amqp.Sender
	errAttach error

	// Courier.mu guards these.
	sends     int   // that have begun
	failure   error // why it must be replaced
	abandoned error // that of a send which has timed out; it becomes the failure once no call uses the link
}

// serves reports whether l, which may be nil, is the wanted link and has not failed.
func (l *ownLink) serves(wanted Link) bool {
	return l != nil && l.failure == nil && isSameTarget(l.Link, wanted)
}

func isSameTarget(a, b Link) bool {
	return a.Address == b.Address && slices.Equal(a.Capabilities, b.Capabilities)
}

// borrow waits for an outlet to an address. The caller must give it back.
func (c *Courier) borrow(ctx context.Context, to Link) (*outlet, error) {
	if err := c.line.enter(ctx); err != nil {
		return nil, ErrNotSent.mark(err)
	}
	defer c.line.leave()
	for {
		if out := c.takeOutlet(to); out != nil {
			return out, nil
		}
		select {
		case <-c.freed:
		case <-ctx.Done():
			return nil, ErrNotSent.mark(ctx.Err())
		}
	}
}

// linkFor returns the link that carries the messages for an address.
func (c *Courier) linkFor(to Link) Link {
	if c.peer.prefersAnonymousLink(to.Address) {
		return Link{}
	}
	return to
}

// takeOutlet returns the outlet of an address. Otherwise it takes an unused one, if possible with the right link, or with no
// link to lose. It returns nil if all are in use.
func (c *Courier) takeOutlet(to Link) *outlet {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, suits := range [...]func(*outlet) bool{
		func(out *outlet) bool { return isSameTarget(out.to, to) },
		func(out *outlet) bool { return out.calls == 0 && out.link.serves(c.linkFor(to)) },
		func(out *outlet) bool { return out.calls == 0 && (out.link == nil || out.link.failure != nil) },
		func(out *outlet) bool { return out.calls == 0 },
	} {
		if i := slices.IndexFunc(c.outlets, suits); i >= 0 {
			out := c.outlets[i]
			c.outlets = append(slices.Delete(c.outlets, i, i+1), out)
			out.to, out.calls = to, out.calls+1
			return out
		}
	}
	return nil
}

func (c *Courier) giveBack(out *outlet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out.calls--
	if out.calls > 0 {
		return
	}
	if l := out.link; l != nil {
		l.failure = cmp.Or(l.failure, l.abandoned)
	}
	if len(c.freed) == 0 {
		c.freed <- struct{}{}
	}
}

// send sends m, whose field To is the outlet's address, like [Send].
//
// The end of an older link or session may not be about m, as when a queue was deleted and exists again. So send then tries
// again on a new one. The same holds for a session that ends without the peer's error: go-amqp frees the channel of a session
// that the peer has ended before it answers the peer, and that answer ends any session that has just taken the channel.
func (c *Courier) send(ctx context.Context, out *outlet, m *amqp.Message) (err error) {
	for range maxTries {
		l, isOld, errLink := c.linkOf(ctx, out)
		if l == nil {
			return afterTry(err, ErrNotSent.mark(errLink))
		}
		if errLink == nil {
			err = afterTry(err, c.sendOn(ctx, out, l, m))
		} else {
			err = afterTry(err, ErrNotSent.mark(errLink))
		}
		ended, lostSession := errors.AsType[*amqp.SessionError](err)
		isUnrelated := isOld && endsLink(err) || lostSession && (l.inherited || ended.RemoteErr == nil)
		if !isUnrelated || isDone(c.conn.Done()) {
			break
		}
	}
	return err
}

// afterTry returns the result err of a try, in the light of the try before it. Either may be nil.
func afterTry(earlier, err error) error {
	if err != nil && errors.Is(earlier, ErrOutcomeUnknown) && !errors.Is(err, ErrOutcomeUnknown) {
		return &doubtedError{"an earlier try may have arrived", err}
	}
	return err
}

// sendOn sends m once, and notes what that shows about the link.
func (c *Courier) sendOn(ctx context.Context, out *outlet, l *ownLink, m *amqp.Message) error {
	c.mu.Lock()
	l.sends++
	number, wasAlone := l.sends, out.calls == 1
	c.mu.Unlock()

	err := Send(ctx, l.sender, m)

	c.mu.Lock()
	wasAlone = wasAlone && l.sends == number && l.abandoned == nil
	if errors.Is(err, ErrOutcomeUnknown) { // m may still wait for credit, where it would block later messages, and be sent late
		l.abandoned = err
	}
	c.mu.Unlock()
	if !endsLink(err) {
		return err
	}
	c.noteFailure(l, err)
	if !wasAlone && !endsConnection(err) && isCondition(err, amqp.ErrCondMessageSizeExceeded) {
		err = fmt.Errorf("%w, perhaps because of another message: %v", &amqp.LinkError{}, asCause(err))
	}
	return outcomeUnknown(err)
}

// ping reports whether the peer answers a new session. Its answer follows all messages that have been sent.
func (c *Courier) ping() bool {
	answered := make(chan bool, 1)
	c.mu.Lock()
	if c.life.Err() != nil {
		c.mu.Unlock()
		return false
	}
	c.goroutines.Go(func() {
		_ = c.pinging.enter(context.Background()) // which cannot fail
		defer c.pinging.leave()
		c.awaitCleanup()
		session, err := c.conn.NewSession(context.Background(), nil)
		answered <- err == nil
		if err == nil {
			_ = session.Close(context.Background())
			c.noteSessionEnd()
		}
	})
	c.mu.Unlock()
	return <-answered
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

// linkOf waits for the outlet's link, and returns it with the error of its attach. isOld says that it was attached before
// the call. If ctx ends first, the link is nil, and the attach goes on, because go-amqp loses track of a session or link whose
// call is canceled.
func (c *Courier) linkOf(ctx context.Context, out *outlet) (l *ownLink, isOld bool, err error) {
	c.mu.Lock()
	if err := cmp.Or(ctx.Err(), c.life.Err()); err != nil {
		c.mu.Unlock()
		return nil, false, err
	}
	if last, wanted := out.link, c.linkFor(out.to); !last.serves(wanted) {
		next := &ownLink{Link: wanted, ready: make(chan struct{})}
		out.link, out.calls = next, out.calls+1
		if last != nil && !endsSession(last.failure) {
			next.session, next.sender, next.inherited = last.session, last.sender, last.session != nil
		}
		c.goroutines.Go(func() {
			defer close(next.ready)
			defer c.giveBack(out)
			next.errAttach = c.attach(next)
			c.noteFailure(next, next.errAttach)
		})
	}
	l = out.link
	isOld = isDone(l.ready)
	c.mu.Unlock()

	select {
	case <-l.ready:
		return l, isOld, l.errAttach
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
}

// attach replaces the sender that l has inherited, if any. It waits for that sender's end, because go-amqp frees the handle of
// a link that the peer closes before it answers the peer. That answer could end the new link, and on Broker-J the connection.
func (c *Courier) attach(l *ownLink) error {
	options, err := l.SenderOptions()
	if err == nil && l.session == nil {
		c.awaitCleanup()
		l.session, err = c.conn.NewSession(context.Background(), nil)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), attachLimit)
	defer cancel()
	if l.sender != nil {
		_ = l.sender.Close(ctx) // a link that fails to close has ended already, or ends with the session
	}
	l.sender, err = l.session.NewSender(goamqp.HideDeadline(ctx), l.Address, options)
	return withoutAttachLimit(err)
}

// withoutAttachLimit returns the error of an attach so that nobody takes attachLimit for a caller's deadline.
func withoutAttachLimit(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errAttachUnanswered
	}
	return err
}

// noteFailure makes the next call replace a link, unless err is nil.
func (c *Courier) noteFailure(l *ownLink, err error) {
	if endsSession(err) {
		c.noteSessionEnd()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	l.failure = err
}

func endsSession(err error) bool {
	_, ok := errors.AsType[*amqp.SessionError](err)
	return ok
}

// endsConnection reports whether err is the connection's. Its condition is then not about a call's message, because the
// user's own links can have caused it.
func endsConnection(err error) bool {
	_, ok := errors.AsType[*amqp.ConnError](err)
	return ok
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
// The letters for one queue go one at a time, so each takes a round trip, and one that waits holds up the others.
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
			err = afterTry(err, route.try(ctx, ctx, original.Message, reason))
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

	// turns lets one letter at a time go to the queue. That limits the duplicates of probeEvery, and shows which letter is too large.
	turns sendGate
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
	turns, _ := c.letterTurns.LoadOrStore(l.Address, newSendGate())
	return &letterRoute{c, from, to, l, turns.(sendGate)}, nil
}

// try makes one try to have the dead letter of m accepted, with as many notes as the broker has room for. It waits long for
// a full queue, because a letter that it abandoned would usually still arrive, and each further one would be a duplicate.
// waiting limits the wait for its turn.
func (r *letterRoute) try(ctx, waiting context.Context, m *amqp.Message, reason error) error {
	if err := r.turns.enter(waiting); err != nil {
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
		isWide, errForm := r.send(ctx, &head, original)
		err = afterTry(err, errForm)
		if endsConnection(err) || !isLetterTooLarge(err, isWide) {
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
	out, err := r.courier.borrow(ctx, r.link)
	if err == nil {
		defer r.courier.giveBack(out)
		err = r.courier.send(ctx, out, r.restored(&letter, head.now))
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
