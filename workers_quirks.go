package amqpjms

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// This file adapts a run to Service Bus's locks, and to RabbitMQ's consumer timeout and streams.

const (
	// pollRevocationEvery is how often pollRevocation looks for the answer to revokeCredit's drain.
	pollRevocationEvery = 50 * time.Millisecond

	// lockSlack is how long a broker may take to redeliver a message after its lock expires.
	lockSlack = 15 * time.Second
)

// A messageLockWatch adapts a run to Azure Service Bus, which locks messages for a fixed time. It ignores the peer's
// timestamps because of possible clock skew. The run's mutex guards it.
//
// When a held message's lock expires, the service raises its delivery count and redelivers it as soon as the link has
// credit. So during retries an adaptive window shrinks to its minimum, and the run revokes its unused credit. With a
// fixed window, neither happens. If a held message is redelivered, the new delivery replaces the old one.
//
// The run revokes credit only while held messages plus credit exceed the window, so on a nearly empty queue the link can
// keep some credit. A failing message's delivery count then rises whenever its lock expires. Without credit, the count
// still rises every 10 minutes, when the service closes the idle link. And if another message succeeds after a message
// has begun to fail, the failing message's further attempts do not count as retrying (see load). The run can then issue
// credit during them, and fetch the rest of that message's group.
//
// A shutdown during a backlog may not release the messages that are still in flight over a slow network, and they return
// when their locks expire. After a lost link, UntilEmpty waits for that link's locks to expire, which can take a little
// over 6 minutes.
//
// The service (untested) reports an expired lock as com.microsoft:message-lock-lost or "The lock supplied is invalid",
// and the message is handled again. A longer LockDuration or a faster handler prevents that. The service closes an idle
// link with amqp:link:detach-forced. The Client then opens a new link by itself, which a program on its own connection
// must do too.
//
// Microsoft's SDK waits for the service to confirm each outcome (receiver settle mode second). Consumer.Open does not.
type messageLockWatch struct {
	run      *workRun
	held     map[int64]*heldMessage // by sequence number
	newest   identity               // the message whose lock ends last
	newestAt time.Time              // when newest arrived
	revoking bool                   // a drain is in flight, so no credit may be issued
}

func (l *messageLockWatch) isDraining() bool { return l != nil && l.revoking }

func sequenceNumber(m *heldMessage) (n int64, ok bool) {
	value, _ := m.view.raw.Annotation(annotationSequenceNumber) // a malformed annotation counts as absent
	return value.Int()
}

// noteArrival records a received message and normally returns m. But m may be a redelivery of a held message whose lock
// has expired. If no goroutine is using that message, noteArrival gives it m's delivery, and so the new lock, and returns
// it instead. The expired delivery is never settled, as Microsoft advises.
func (l *messageLockWatch) noteArrival(m *heldMessage) *heldMessage {
	if l == nil || m.view.raw == nil {
		return m
	}
	if l.run.Consumer.Browse || l.run.policy.preSettled() { // such messages have no lock
		return m
	}
	l.newest, l.newestAt = identify(m), m.arrivedAt
	n, ok := sequenceNumber(m)
	if !ok {
		return m
	}
	old := l.held[n]
	switch {
	case old == nil, old.fingerprint != m.fingerprint:
		// m is not a redelivery of a held message.
	case old.state == stateHandling, old.state == stateCommitting:
		// A goroutine is using the old delivery, so m counts as a separate message.
	default:
		old.delivery, old.view, old.deliveryCount = m.delivery, m.view, m.deliveryCount
		return old
	}
	l.held[n] = m
	return m
}

// noteSettled forgets a message, whose lock ends with its outcome.
func (l *messageLockWatch) noteSettled(m *heldMessage) {
	if l == nil || m.view.raw == nil {
		return
	}
	if n, _ := sequenceNumber(m); l.held[n] == m {
		delete(l.held, n)
	}
	// Unless it is accepted, the newest message may now come back before the other locks end. noteEnd must not rely on it.
	if m.decision.outcome != Accepted && identify(m) == l.newest {
		l.newest = identity{}
	}
}

// revokeCredit takes back the link's unused credit with a drain.
func (l *messageLockWatch) revokeCredit() {
	l.revoking = l.run.transport.Drain(l.run.received, true)
	if l.revoking {
		l.run.schedule(pollRevocationEvery, l.pollRevocation)
	}
}

// pollRevocation polls until revokeCredit's drain is answered, or messages have used up its credit. If messages arrived
// before the answer, the link keeps its remaining credit, and issueCredit tries to revoke it again.
func (l *messageLockWatch) pollRevocation() {
	answered, _ := l.run.transport.Drained()
	l.revoking = !answered && l.run.unusedCredit() > 0
	if l.revoking {
		l.run.schedule(pollRevocationEvery, l.pollRevocation)
	}
}

// noteEnd changes how later runs wait for the lost link's messages, because message locks outlast their link. Locks
// expire in the order they were taken, so only the newest message's redelivery shows that all messages are back.
func (l *messageLockWatch) noteEnd(lost *lostLink) {
	if l == nil {
		return
	}
	r := l.run
	// A message stays locked if it gets no outcome, because the link is lost or its handler is still running.
	lost.keepsLocks = r.linkLost || len(r.running) > 0
	lost.held = nil
	lost.lastSettled = identity{}

	if r.unusedCredit() > 0 && !lost.link.LetGo() {
		// Until the service drops the link, it may lock messages that never arrive. The newest message is then unknown, so
		// only time can show that all locks have expired.
		lost.deadline = lost.deadline.Add(longestLock)
		return
	}
	lost.deadline = l.newestAt.Add(longestLock + lockSlack)
	if r.linkLost { // otherwise the run may release the newest message, and its redelivery would prove nothing
		lost.held = map[identity]bool{l.newest: true}
	}
}

// A recallWatch warns the user when the broker takes back a message after its consumer timeout; see
// Peer.recallsMessages.
//
// It does not try to recover. Reattaching would reorder groups and lose any held messages that have expired. Settling
// the old delivery and adopting the next could mistake one message for another.
type recallWatch struct{ run *workRun }

const (
	recallRemedy = "lift that timeout by leaving rabbitmq:consumer-timeout out of ConsumeOptions.Link; ConsumeOptions.Attempts would also give up on good messages in an outage"
	errRecalled  = reason("stalled: a message keeps failing past the queue's consumer timeout, and the broker sends no more until the Client is done with that message: " + recallRemedy)
)

// warnIfRecalled warns if the broker has recalled m. It is called after every attempt, without the run's lock.
func (c *recallWatch) warnIfRecalled(ctx context.Context, m *heldMessage) {
	if c == nil || !c.run.transport.Recalled(&m.delivery) {
		return
	}
	isNew := c.run.retryLogs.warned.add(warnRecall)
	if isNew {
		c.run.log(m).WarnContext(ctx, "amqpjms: a message was held past the queue's consumer timeout, so the broker will deliver it again, "+
			"and sends this consumer no more until the Client is done with that message: keep handlers short, or "+recallRemedy)
	}
}

// blocksConsumer reports whether the broker is waiting for the outcome of a recalled message that is being retried.
func (c *recallWatch) blocksConsumer(retried []*heldMessage) bool {
	return c != nil && slices.ContainsFunc(retried, func(m *heldMessage) bool { return c.run.transport.Recalled(&m.delivery) })
}

// A streamPosition remembers where one Consume call should resume a RabbitMQ stream. The broker keeps no position: it
// redelivers nothing, and starts each link at the end of the stream. A queue that holds a copy of a stream's message
// can be mistaken for a stream. That is harmless, because a queue ignores the offset filter.
//
// After a lost link, the call resumes at the oldest unsettled message, which repeats any later ones that were already
// handled. If all are settled, or the consumer is pre-settled, it resumes after the last message received. If no message has
// arrived yet, it goes back to the time of the first attach, so the handler can also get messages from about two seconds
// earlier. A pre-settled consumer does not go back, because that could repeat messages. Nor does any consumer before
// RabbitMQ 4.1, which does not say that a source is a stream.
type streamPosition struct {
	mu        sync.Mutex
	known     bool                   // next is valid
	next      int64                  // the offset after the link's last message, or where the link started
	unsettled map[*heldMessage]int64 // offsets to read again if the link is lost
	began     time.Time              // just before the first successful attach
	rewinds   bool                   // until next is known, a new link starts at began; set by the goroutine that attaches
}

// wholeStream returns the group of all messages that a single handler reads from a stream without a Key. If later
// messages overtook one that is being retried, the handler would store their offset, and a restart would skip that one.
func wholeStream() GroupKey { return GroupKey{kind: wire.String, text: "the whole stream"} }

// noteArrival records m's offset, so that the next link starts after m, or at m if it is not settled by then.
func (p *streamPosition) noteArrival(m *heldMessage, preSettled bool) {
	if p == nil {
		return
	}
	offset, ok := streamOffset(m.view)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case ok:
		p.known, p.next = true, offset+1
	case p.known: // m's offset is unreadable, so assume the earliest that it can have
		offset = p.next
	default: // no offset has been seen, so the source may not be a stream
		return
	}
	if preSettled { // delivery is at most once, so m must not be read again
		return
	}
	if p.unsettled == nil {
		p.unsettled = map[*heldMessage]int64{}
	}
	p.unsettled[m] = offset
}

func streamOffset(v View) (offset int64, ok bool) {
	if v.raw == nil {
		return 0, false
	}
	value, _ := v.raw.Annotation(annotationStreamOffset) // the policy deals with malformed messages
	offset, ok = value.Int()
	return offset, ok && offset >= 0
}

func (p *streamPosition) noteSettled(messages []*heldMessage) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range messages {
		delete(p.unsettled, m)
	}
}

// filterStreamOffset is RabbitMQ's filter for the offset at which a link starts.
const filterStreamOffset = "rabbitmq:stream-offset-spec"

// noteEnd rewinds to the oldest unsettled message after a link ends. If err shows that the stream was deleted, the
// position becomes 0, where a recreated stream starts.
func (p *streamPosition) noteEnd(err error) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, offset := range p.unsettled {
		p.next = min(p.next, offset)
	}
	clear(p.unsettled)
	if isCondition(err, amqp.ErrCondResourceDeleted) {
		p.next = 0
	}
}

// resuming returns a function for ConsumeOptions.Link. The function calls adjust, if non-nil, and then adds an offset
// filter unless the link already has one.
func (p *streamPosition) resuming(adjust func(*amqp.ReceiverOptions)) func(*amqp.ReceiverOptions) {
	return func(o *amqp.ReceiverOptions) {
		if adjust != nil {
			adjust(o)
		}
		setsOffset := func(f amqp.LinkFilter) bool { return goamqp.SetsFilter(f, filterStreamOffset) }
		if start := p.start(); start != nil && !slices.ContainsFunc(o.Filters, setsOffset) {
			// Copy the slice, because adjust may share it between consumers.
			o.Filters = append([]amqp.LinkFilter{amqp.NewLinkFilter(filterStreamOffset, 0, start)}, o.Filters...)
		}
	}
}

// start returns the offset filter's value for the next attach, or nil for the end of the stream. RabbitMQ does not say
// where a link has started, so until a message arrives, the value is an age, which does not depend on clock skew. An age
// has whole seconds, so start rounds it up, and adds one more in case this attach takes longer than the first.
func (p *streamPosition) start() any {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.known:
		return uint64(p.next)
	case p.rewinds:
		return strconv.Itoa(int(time.Since(p.began)/time.Second)+2) + "s"
	}
	p.began = time.Now()
	return nil
}
