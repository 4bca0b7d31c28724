package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/client/throttle"
)

// This file has a Courier's replies and requests, with the rules for both that the Client shares.

// Reply sends a copy of reply to the reply-to of a request. The request is from [Consumer.View], or is View{Message: m}. If it
// has no Peer, Reply detects it.
//
// The copy is persistent if the request is, or if its own Header says so. Unless it has its own, it gets an id, the request's
// priority, and the correlation id and group of [View.Answer] with [CorrelationIDFirst]. It states no kind of destination.
//
// Give ctx a deadline, because a full reply queue makes a call wait. A reply that has timed out can still arrive. Accept the
// request only if the result is nil. If the requester is gone, Reply logs a warning and returns nil. Another call cannot help
// after two kinds of error:
//
//   - [ErrUnsendable] means that the reply is too large or invalid.
//   - [ErrPermanent] means that the reply-to is missing ([ErrNoReplyTo]) or malformed. It also means that a temporary queue has
//     taken no reply for 30 s, or that the broker has forbidden the reply-to for that long. With security enabled, Artemis and
//     Classic can forbid the queue of a requester that is gone.
func (c *Courier) Reply(ctx context.Context, request View, reply *amqp.Message) error {
	if err := c.check(); err != nil {
		return ErrNotSent.mark(err)
	}
	if reply == nil {
		return ErrNotSent.mark(errNilMessage())
	}
	request = c.withPeer(request)
	a, correlationID, errAnswer := request.answerToAnyID()
	l, errLink := c.linkTo(request.from().peer, a.Destination)
	if err := cmp.Or(errAnswer, errLink); err != nil {
		return Permanent(ErrNotSent.mark(err))
	}
	// Artemis drops a message if its link states the wrong kind, as a guess can. But without a kind it makes a topic of a new
	// name, so the link of a stated queue says so. A temporary topic keeps its kind too, which is never a guess.
	if stated, _ := request.statedKind(AnnotationReplyTo, annotationReplyType); stated != Queue && stated != TemporaryTopic {
		l.Capabilities = nil
	}

	m := request.replyProducer(a).ownReply(reply, correlationID, a.GroupID)
	m.Properties.To = &l.Address
	if err := c.makeSafe(m); err != nil {
		return err
	}
	return c.call(ctx, func(ctx context.Context) error { return c.sendReply(ctx, a.Destination, l, m) })
}

// ownReply returns a shallow copy of a reply, with what it lacks. p is the request's replyProducer.
func (p Producer) ownReply(reply *amqp.Message, correlationID any, group Opt[string]) *amqp.Message {
	m := *reply
	m.Header = new(*cmp.Or(reply.Header, &amqp.MessageHeader{Priority: p.Priority.v}))
	m.Header.Durable = m.Header.Durable || p.Mode == Persistent

	fields := *propertiesOf(reply)
	if lacksID(fields.MessageID) {
		fields.MessageID = NewID().Value()
	}
	if lacksID(fields.CorrelationID) {
		fields.CorrelationID = correlationID
	}
	fields.GroupID = cmp.Or(fields.GroupID, group.pointer())
	m.Properties = &fields

	m.Annotations = maps.Clone(m.Annotations)
	maps.DeleteFunc(m.Annotations, func(key, _ any) bool { // such as the request's own kind, in a reply that was made from it
		name, _ := textFrom(key)
		return name == AnnotationDestination || name == annotationToType
	})
	return &m
}

// makeSafe gives m a body if the broker needs one. It refuses a part that would cost the message, or the user's connection.
func (c *Courier) makeSafe(m *amqp.Message) error {
	if c.peer.needsBody() && len(m.Data)+len(m.Sequence) == 0 && m.Value == nil {
		m.Value = amqp.Null{}
	}
	encoded, err := encodeRecovering(m)
	if err != nil {
		return err
	}
	d := draft{purpose: asStamped, to: &c.peer, now: time.Now().UnixMilli()}
	if err := d.checkWritten(encoded); err != nil {
		return ErrNotSent.mark(unsendable(err))
	}
	return nil
}

// sendReply sends a reply, and returns what the result means for its request. Like the Client, it gives up on a temporary
// queue that takes nothing, because the requests of one stuck requester would otherwise fill the responder.
func (c *Courier) sendReply(ctx context.Context, to Destination, l Link, m *amqp.Message) error {
	called := time.Now()
	out, err := c.borrow(ctx, l) // first, because this wait does not count against the requester
	if err != nil {
		return failedSend("reply", to, err)
	}
	defer c.giveBack(out)
	borrowed := time.Now()
	try := func(limited context.Context) (result throttle.Result) {
		result, err = c.judgeReply(limited, to, failedSend("reply", to, c.send(limited, out, m)))
		wasCrowdedOut := ctx.Err() != nil && time.Since(borrowed) < min(ownReplyTrial, borrowed.Sub(called))
		if result == throttle.NotTaken && wasCrowdedOut {
			return throttle.Untried
		}
		return result
	}
	var isStuck bool
	if to.Kind.IsTemporary() {
		isStuck = c.requesters.Do(ctx, to, ownReplyTrial, c.ping, try)
	} else if result := try(ctx); result == throttle.Taken || isCondition(err, amqp.ErrCondUnauthorizedAccess, amqp.ErrCondNotAllowed) {
		isStuck = c.requesters.Note(to, result)
	}
	if isStuck && !errors.Is(ctx.Err(), context.Canceled) {
		return stuckRequester(err)
	}
	return err
}

// judgeReply returns what the result of a send shows about the requester, and the result of Reply.
func (c *Courier) judgeReply(ctx context.Context, to Destination, err error) (throttle.Result, error) {
	switch {
	case err == nil:
		return throttle.Taken, nil
	case endsConnection(err):
		return throttle.Untried, err
	case errors.Is(err, ctx.Err()), errors.Is(err, errAttachUnanswered):
		return throttle.NotTaken, err
	case errors.Is(err, ErrReleased) && c.peer.isRabbitMQ(), isMissing(err, to):
		logDroppedReply(ctx, slog.Default(), &c.peer, to, err)
		return throttle.Untried, nil
	case isCondition(err, amqp.ErrCondMessageSizeExceeded):
		return throttle.Untried, unsendable(err)
	}
	return throttle.Refused, err
}

// replyTrial is how long a reply may take when it tests whether a stuck requester has recovered. A Client adds time
// for the round trips that it has measured, and a Courier, which has measured none, allows for a distant broker.
const (
	replyTrial    = 250 * time.Millisecond
	ownReplyTrial = replyTrial + time.Second
)

// stuckRequester makes a reply's error permanent, and adds that the requester is not accepting replies.
func stuckRequester(cause error) error {
	why := fmt.Errorf("the requester has taken no reply for %v", throttle.Patience)
	if !errors.Is(cause, context.Canceled) { // Canceled would suggest that the caller cancelled
		why = fmt.Errorf("%w; %w", cause, why)
	}
	return Permanent(why)
}

// answerToAnyID is like Answer, and also returns the correlation id as go-amqp sends it. go-amqp lets a requester use an id whose
// type AMQP forbids, such as an int. That requester waits for the same value.
func (v View) answerToAnyID() (_ Answer, correlationID any, _ error) {
	a, err := v.Answer(CorrelationIDFirst)
	if err == nil || v.Message == nil {
		return a, a.CorrelationID.Value(), err
	}
	withoutIDs, fields := *v.Message, *propertiesOf(v.Message)
	correlationID = fields.CorrelationID
	if correlationID == nil {
		correlationID = fields.MessageID
	}
	fields.CorrelationID, fields.MessageID = nil, nil
	withoutIDs.Properties, v.Message = &fields, &withoutIDs
	a, err = v.Answer(CorrelationIDFirst)
	return a, correlationID, err
}

// replyProducer returns the settings of the reply to v. A request is accepted after its reply, so a reply that is less
// persistent than its request would be lost for good in a restart.
func (v View) replyProducer(a Answer) Producer {
	return Producer{Destination: a.Destination, Mode: v.DeliveryMode(), Priority: Some(uint8(v.Priority()))}
}

// isMissing reports whether a send failed because its destination does not exist. Classic and Artemis can report this
// without a specific error condition, so isMissing also reads the error's description. On Classic, the description is just
// the destination's name. On Artemis, it starts with AMQ119002 if the destination was deleted after the link attached.
// That code counts only for temporary destinations, because other destinations may be recreated.
func isMissing(err error, to Destination) bool {
	if isCondition(err, amqp.ErrCondNotFound, amqp.ErrCondResourceDeleted) {
		return true
	}
	remote := remoteError(err)
	if remote == nil {
		return false
	}
	return remote.Description == cmp.Or(to.Address, to.Name) || to.Kind.IsTemporary() && strings.HasPrefix(remote.Description, "AMQ119002:")
}

// logDroppedReply logs a reply whose destination does not exist. A missing temporary destination proves that the
// requester has left. For other destinations, the log also lists the other possible causes.
func logDroppedReply(ctx context.Context, log *slog.Logger, peer *Peer, to Destination, err error) {
	why := "the requester has left"
	// RabbitMQ presents every STOMP or AMQP 0-9-1 reply-to as a queue name.
	rabbitQueue := to.Kind == Queue && peer.isRabbitMQ()
	switch {
	case rabbitQueue && strings.HasPrefix(to.Name, "/"):
		why = "no queue has that name; a STOMP requester must set reply-to to /temp-queue/NAME, or to a queue's name without /queue/"
	case rabbitQueue && strings.Contains(to.Name, "/"): // Spring AMQP writes EXCHANGE/KEY
		why = "no queue has that name; the address of an exchange is /exchanges/NAME/KEY"
	case to.Kind == Queue:
		why = "no queue has that name: the reply-to is wrong, or " + why
	case to.Kind == Topic:
		why = "no queue takes it: the reply-to is wrong, or " + why
	}
	log.WarnContext(ctx, "amqpjms: reply dropped, "+why, "error", err)
}

// Request sends a copy of request on s like [Send], and waits for the reply until ctx ends. s is your own sender, such as one
// from [Producer.Open].
//
// The copy has the header of [ForJMS], and a new id that replaces both its message id and its correlation id. The reply must
// have that id as its correlation id. Artemis changes the message id for a core or OpenWire responder, which must therefore
// repeat the correlation id.
//
// The copy's reply-to is a temporary queue that all calls share, so any number can wait at once. The first call opens it. A
// reply for which no call waits is dropped. If the queue is lost, as at a reply that go-amqp cannot decode, the waiting calls
// fail, and the next call opens another. RabbitMQ has such queues only from 4.1.
//
// Errors are those of Send. If no reply comes, the error matches [ErrOutcomeUnknown], because the responder may have acted.
func (c *Courier) Request(ctx context.Context, s *amqp.Sender, request *amqp.Message) (*amqp.Message, error) {
	if err := c.check(); err != nil {
		return nil, ErrNotSent.mark(err)
	}
	if s == nil || request == nil {
		return nil, ErrNotSent.mark(invalid("sender or request", "nil", "want both"))
	}
	var reply View
	err := c.call(ctx, func(ctx context.Context) error {
		q, err := c.replyQueue(ctx)
		if err != nil {
			return fmt.Errorf("%w: no temporary queue for the reply: %w", ErrNotSent, asCause(err))
		}
		m, id := ForJMS(c.conn.Properties(), request), NewID()
		m.Properties.MessageID, m.Properties.CorrelationID, m.Annotations = id.Value(), id.Value(), maps.Clone(m.Annotations)
		if err := (Editor{Peer: c.peer}).SetReplyTo(m, q.destination); err != nil {
			return ErrNotSent.mark(err)
		}
		expected, forget := q.expect(id)
		defer forget()
		if err := Send(ctx, s, m); err != nil {
			return err
		}
		reply, err = q.await(ctx, expected)
		if err != nil {
			return outcomeUnknown(fmt.Errorf("no reply from %s: %w", quote(s.Address()), err))
		}
		return nil
	})
	return reply.Message, err
}

// An ownReplyQueue is the temporary queue of a Courier.
type ownReplyQueue struct {
	*replyQueue
	opened chan struct{} // closed when the queue has its destination
	left   chan struct{} // closed when its session has ended
}

// replyQueue returns the temporary queue. Callers share one attempt to open it, which outlasts their contexts.
func (c *Courier) replyQueue(ctx context.Context) (*replyQueue, error) {
	c.mu.Lock()
	q := c.replies
	if c.life.Err() == nil && (q == nil || isDone(q.lost)) {
		last, next := q, &ownReplyQueue{newReplyQueue(), make(chan struct{}), make(chan struct{})}
		c.goroutines.Go(func() { c.serveReplies(next, last) })
		q, c.replies = next, next
	}
	c.mu.Unlock()
	if q == nil {
		return nil, c.life.Err()
	}
	select {
	case <-q.opened:
		return q.replyQueue, nil
	case <-q.lost:
		return nil, q.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// serveReplies opens q, and dispatches its messages until it is lost. It first waits for the end of the last queue, if any.
func (c *Courier) serveReplies(q, last *ownReplyQueue) {
	defer close(q.left)
	if last != nil {
		<-last.left
	}
	c.awaitCleanup()
	const credit = 256
	from := Consumer{Peer: c.peer, Destination: Destination{Kind: TemporaryQueue}}
	from.Peer.TemporaryQueues = c.peer.TemporaryQueues || !c.peer.hasProduct() // an unknown broker can refuse by itself
	opening, cancel := context.WithTimeout(context.Background(), attachLimit)
	open, err := from.Open(opening, c.conn, 1, credit)
	cancel()
	defer c.noteSessionEnd()
	if err == nil {
		defer open.Leave(context.Background())
		q.destination, from.Destination = open.Destination, open.Destination
		close(q.opened)
	}
	for err == nil {
		var m *amqp.Message
		m, err = open.Receiver.Receive(c.life, nil)
		if err == nil {
			err = open.Receiver.AcceptMessage(context.Background(), m) // first, because the caller may change m
			q.dispatch(from.View(m, time.Now()), nil, slog.Default(), c.warnOnce)
		}
	}
	q.err = withoutAttachLimit(err)
	close(q.lost)
}

func (c *Courier) warnOnce(w warning, to Destination, text string) {
	isNew := c.warned.add(w)
	if isNew {
		slog.Warn(text, "destination", quoteDestination(to))
	}
}

// A replyQueue is the temporary queue of a connection. It needs a session, so in a Client it fails to open if other links
// keep all sessions for connectLimit. Every Request that waits for the queue then fails, even one that has waited less.
type replyQueue struct {
	destination Destination
	waiting     sync.Map      // maps JMSCorrelationID to chan response
	used        idFilter      // the keys that waiting has ever had
	lost        chan struct{} // closed when err is set
	err         error
}

func newReplyQueue() *replyQueue {
	return &replyQueue{used: idFilter{seed: maphash.MakeSeed()}, lost: make(chan struct{})}
}

// An idFilter is a Bloom filter, which remembers ids in constant memory. It never forgets an id, but the fuller it
// is, the more other ids it seems to have. After a few hundred thousand requests on one connection, a wrong id in a
// reply therefore causes no warning. Clearing the filter would instead make late replies cause one.
type idFilter struct {
	seed maphash.Seed
	bits [1024]atomic.Uint64
}

func (f *idFilter) bit(id string) (word *atomic.Uint64, mask uint64) {
	hash := maphash.String(f.seed, id)
	return &f.bits[hash/64%uint64(len(f.bits))], 1 << (hash % 64)
}

func (f *idFilter) add(id string) {
	word, mask := f.bit(id)
	word.Or(mask)
}

func (f *idFilter) mayHave(id string) bool {
	word, mask := f.bit(id)
	return word.Load()&mask != 0
}

// A response is a reply, or the reason why it cannot be read.
type response struct {
	view View
	err  error
}

// dispatch passes a reply, or the reason why it cannot be read, to the waiting call.
//
// A reply for which no request waits is late or repeated, or has the wrong correlation id. dispatch logs it at Debug
// level, and warns about the first reply whose id is missing or unknown.
func (q *replyQueue) dispatch(v View, err error, log *slog.Logger, warnOnce func(warning, Destination, string)) {
	taken, known := q.deliver(v, err)
	switch {
	case taken:
	case err == nil && lacksCorrelationID(v):
		// Drop the reply even if only one Request is waiting: it could be a late reply to an earlier request.
		warnOnce(warnMissingReplyID, q.destination, "amqpjms: reply dropped, as it has no correlation id: "+
			"the responder must set it to the request's JMSCorrelationID or JMSMessageID; further ones are not logged")
	default:
		log.Debug("amqpjms: reply dropped, no request waits for it")
		if err == nil && !known { // neither late nor repeated
			warnOnce(warnUnknownReplyID, q.destination, "amqpjms: reply dropped, as its correlation id matches no request: "+
				"the responder must copy the request's JMSCorrelationID, because a broker can change JMSMessageID; further ones are not logged")
		}
	}
}

func lacksCorrelationID(v View) bool {
	id, err := v.CorrelationID()
	return err == nil && id.IsZero()
}

// expect returns a channel that receives the first message whose correlation id is in ids.
func (q *replyQueue) expect(ids ...ID) (_ <-chan response, forget func()) {
	reply := make(chan response, 1)
	for _, id := range ids {
		key := id.JMSCorrelationID()
		q.used.add(key)
		q.waiting.Store(key, reply)
	}
	return reply, func() {
		for _, id := range ids {
			q.waiting.CompareAndDelete(id.JMSCorrelationID(), reply)
		}
	}
}

// deliver passes a reply to the waiting call, and reports whether a call took it. If known is false, no call has
// ever waited for the reply's id.
func (q *replyQueue) deliver(v View, err error) (taken, known bool) {
	id, _ := v.CorrelationID()
	if err != nil {
		v = View{}
	}
	key := id.JMSCorrelationID()
	waiting, ok := q.waiting.Load(key)
	known = q.used.mayHave(key)
	if !ok && id.kind == idUUID { // see convertsIDs
		asString := string(appendUUID([]byte(idPrefix), id.head))
		waiting, _ = q.waiting.Load(asString)
		known = known || q.used.mayHave(asString)
	}
	reply, _ := waiting.(chan response)
	select {
	case reply <- response{v, err}:
		return true, known
	default:
		return false, known
	}
}

func (q *replyQueue) await(ctx context.Context, reply <-chan response) (View, error) {
	select {
	case a := <-reply:
		return a.view, a.err
	case <-ctx.Done():
		return View{}, ctx.Err()
	case <-q.lost:
	}
	if len(reply) == 0 {
		return View{}, fmt.Errorf("the temporary queue is lost: %w", asCause(q.err))
	}
	a := <-reply
	return a.view, a.err
}
