package amqpjms

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wildcard"
)

// Artemis accepts a message for a name that reaches no queue, and drops it. No link shows that, so this file asks the broker's
// management service:
//
//  1. A connection's first message to each named queue, unless it is a reply, waits until Artemis has said whether the name
//     reaches a queue.
//  2. If it does not, the message fails, and each later message asks again.
//  3. If a question fails, the questions pause, and messages go unchecked unless the last answer has refused their name.
//
// Questions borrow the session of a link that waits for them, because Artemis does not announce its limit on sessions, and closes
// a connection that exceeds it.

// routeChecks holds a connection's questions and answers.
type routeChecks struct {
	turn        chan struct{} // is full while questions are asked, so that there is only one reply queue
	hasAnswered atomic.Bool   // the service has answered, and has not been silent since

	mu        sync.Mutex
	answers   map[Destination]route
	questions map[Destination]chan struct{} // each is closed when its question has ended
	pause     time.Duration                 // 0 after an answer
	resumesAt time.Time
}

// A route is Artemis's answer about a name.
type route struct {
	address string     // of the queue of that name, or "" if there is none
	fault   routeFault // "" if the name reaches a queue
}

// A routeFault says why Artemis would drop the messages for a name, and what to do.
type routeFault string

func (f routeFault) Error() string { return "Artemis would drop the message: " + string(f) }

// maxAnswers bounds the memory of a program that sends to ever new queues.
const maxAnswers = 10_000

// awaitRoute is like await, but also fails if Artemis would drop the sender's messages. The attach comes first, because it can
// create the queue. A reply goes unchecked, because the requester chooses its queue, and must not be able to stall the responder.
func (s *sender) awaitRoute(ctx context.Context, isReply bool) error {
	if err := s.await(ctx); err != nil || !s.conn.checksRoutes || s.to.Kind != Queue || isReply {
		return err
	}
	answer, ended := s.conn.routes.begin(s.to)
	if ended != nil {
		if s.txSlot == 0 && !s.link.HasSession() { // no question could borrow it; a transaction has holdLiveSender
			s.conn.dropSender(s)
			return errLinkEnded
		}
		select {
		case s.asks <- struct{}{}:
		default:
		}
		select {
		case <-ended:
		case <-s.closed:
			return errLinkEnded
		case <-ctx.Done():
			return ctx.Err()
		}
		answer, _ = s.conn.routes.last(s.to)
	}
	if answer.fault != "" {
		return answer.fault
	}
	return nil
}

// begin returns the last answer about a queue. If a question is due, it also returns that question's channel.
func (r *routeChecks) begin(queue Destination) (route, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	answer, isKnown := r.answers[queue]
	if isKnown && answer.fault == "" || time.Now().Before(r.resumesAt) {
		return answer, nil
	}
	if r.questions[queue] == nil {
		r.questions[queue] = make(chan struct{})
	}
	return answer, r.questions[queue]
}

func (r *routeChecks) last(queue Destination) (answer route, isKnown bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	answer, isKnown = r.answers[queue]
	return answer, isKnown
}

func (r *routeChecks) waiting() []Destination {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.questions))
}

// end ends a question with its answer.
func (r *routeChecks) end(queue Destination, answer route) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.answers) >= maxAnswers {
		maps.DeleteFunc(r.answers, isRightName)
	}
	r.answers[queue], r.pause = answer, 0
	close(r.questions[queue])
	delete(r.questions, queue)
}

// maxPause is the longest pause of the questions.
const maxPause = time.Hour

// fail ends all questions, and pauses them for twice as long as the last time.
func (r *routeChecks) fail(err error) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pause = min(max(2*r.pause, 10*time.Second), maxPause)
	if mayNotAsk(err) { // the broker may audit each refusal
		r.pause = maxPause
	}
	r.resumesAt = time.Now().Add(r.pause)
	for _, ended := range r.questions {
		close(ended)
	}
	clear(r.questions)
	return r.pause
}

// mayNotAsk reports whether a question has failed for lack of a permission. Artemis refuses a reply queue as an internal error,
// and without the permission manage, it reports only the NullPointerException that its refusal causes.
func mayNotAsk(err error) bool {
	return isForbidden(err) || strings.Contains(err.Error(), "does not have permission") || strings.Contains(err.Error(), "markAsRollbackOnly")
}

func isRightName(_ Destination, answer route) bool { return answer.fault == "" }

// doubt makes the next message to a queue ask again.
func (r *routeChecks) doubt(queue Destination) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isRightName(queue, r.answers[queue]) {
		delete(r.answers, queue)
	}
}

// restart ends a pause, and keeps only the refusals of earlier, which is r itself or belongs to a lost connection. They hold on
// another host too, because a backup has the same queues.
func (r *routeChecks) restart(earlier *routeChecks) {
	earlier.mu.Lock() // a new connection has no other user yet
	defer earlier.mu.Unlock()
	maps.DeleteFunc(earlier.answers, isRightName)
	r.answers, r.resumesAt = maps.Clone(earlier.answers), time.Time{}
	r.hasAnswered.Store(earlier.hasAnswered.Load())
}

// askInTurn asks all waiting questions, on a session that lasts at least as long as ctx. ctx limits only the wait for its turn.
func (k *connection) askInTurn(ctx context.Context, session *amqp.Session) {
	r := &k.routes
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return
	}
	if len(r.waiting()) == 0 { // the previous turn has ended them
		return
	}
	m := management{conn: k}
	defer m.close()
	err := m.open(session)
	if err == nil {
		err = m.answer(r.waiting()...)
	}
	if err == nil || ctx.Err() != nil && errors.As(err, new(*amqp.SessionError)) { // the lender has left, so the next turn asks
		return
	}
	pause, level := r.fail(err), slog.LevelInfo
	if k.lost() || mayNotAsk(err) || isCondition(err, amqp.ErrCondNotImplemented) { // the last is from amqpjmstest
		level = slog.LevelDebug
	}
	k.log.Log(k.ctx, level, "amqpjms: cannot ask Artemis's management, so messages go without a check of their queue's name for a while",
		"address", k.address, "pause", pause, "error", err)
}

// A management is a pair of links to Artemis's management service.
type management struct {
	conn     *connection
	requests *sender         // nil unless attached
	replies  *clientReceiver // likewise
}

// open attaches the links. The address is the service's default. As a topic, it makes a broker with another address drop the
// requests, instead of creating a queue for them.
func (m *management) open(session *amqp.Session) error {
	k := m.conn
	var errRequests error
	var requests sync.WaitGroup
	requests.Go(func() {
		s := &sender{to: Destination{Kind: Topic, Address: "activemq.management"}, conn: k, close: func() {}}
		errRequests = m.attach(func(ctx context.Context) error { return k.attachSender(ctx, session, s) }, &management{conn: k, requests: s})
		if errRequests == nil {
			m.requests = s
		}
	})
	if !k.routes.hasAnswered.Load() { // so that a user who may not ask gets no second refusal
		requests.Wait()
		if errRequests != nil {
			return errRequests
		}
	}
	r := &clientReceiver{}
	err := m.attach(func(ctx context.Context) error { return k.attachReplyQueue(ctx, session, r) }, &management{conn: k, replies: r})
	if err == nil {
		m.replies = r
	}
	requests.Wait()
	return cmp.Or(errRequests, err)
}

func (k *connection) attachReplyQueue(ctx context.Context, session *amqp.Session, r *clientReceiver) error {
	from := k.withPeer(Consumer{Destination: Destination{Kind: TemporaryQueue}, PreSettled: true})
	from.Peer.TemporaryQueues = true // Artemis has them, even if ClientOptions.Peer does not list them
	r.session, r.Destination = session, from.Destination
	l, options, err := from.receiverOptions(1, -1)
	if err == nil {
		err = k.attach(ctx, func(ctx context.Context) error { return r.attach(ctx, l, options) })
	}
	if err == nil {
		r.follow(k, options)
	} else if r.Receiver != nil { // it is attached, but has no address
		(&management{conn: k, replies: r}).close()
	}
	return err
}

// attach waits for f as long as for any attach. If the broker answers later, attach closes late, which has the link of f. It
// cannot just cancel f, because go-amqp would leave that link open for as long as the borrowed session lasts.
func (m *management) attach(f func(context.Context) error, late *management) error {
	k, attached := m.conn, make(chan error)
	waiting, giveUp := context.WithTimeout(k.ctx, connectLimit+leaveLimit)
	defer giveUp()
	k.spawn(&k.goroutines, func() {
		ctx, cancel := context.WithTimeout(k.ctx, maxPause) // so that attaches without any answer do not pile up
		defer cancel()
		err := f(ctx)
		select {
		case attached <- err:
		case <-waiting.Done():
			if err == nil {
				late.close()
			}
		}
	})
	select {
	case err := <-attached:
		return err
	case <-waiting.Done():
		return errAttachUnanswered
	}
}

// close detaches the links at once, which deletes the reply queue. That queue counts toward the user's max-queues.
func (m *management) close() {
	defer m.conn.expectAnswer("detach")()
	var links sync.WaitGroup
	if m.requests != nil {
		links.Go(func() { _ = m.requests.attached.Close(m.conn.ctx) })
	}
	if m.replies != nil {
		links.Go(func() { _ = m.replies.Receiver.Close(m.conn.ctx) })
	}
	links.Wait()
}

// answer ends the questions about some queues. If all names are right, that usually takes one round trip.
func (m *management) answer(queues ...Destination) error {
	peer := &m.conn.peer
	var wanted []attribute
	for _, to := range queues {
		queue := "queue." + peer.withoutAddress(peer.plainName(to))
		wanted = append(wanted, attribute{queue, "address"}, attribute{queue, "routingType"})
	}
	values, err := readAttributes[string](m, wanted)
	for i := 0; err == nil && i < len(queues); i++ {
		var fault routeFault
		fault, err = m.faultOf(queues[i], values[2*i], values[2*i+1])
		switch {
		case err != nil:
		case fault != "" && len(queues) > 1: // the answers have no ids, so a refusal gets a question of its own
			err = m.answer(queues[i])
		default:
			m.conn.routes.end(queues[i], route{values[2*i], fault})
		}
	}
	return err
}

const multicast = "MULTICAST" // the routing type of a subscription's queue, which gets only the messages for a topic

// faultOf judges a bare or full name, given the address and the routing type of the queue that it names.
func (m *management) faultOf(to Destination, found, routing string) (routeFault, error) {
	peer := &m.conn.peer
	name := peer.plainName(to)
	plain, _, _ := strings.Cut(name, "::")
	written, _ := peer.Address(to)
	prefixed, _, isFull := strings.Cut(written, "::") // the address has the prefix, unless the acceptor removes that
	matches := wildcard.Artemis.Match(found, plain) || wildcard.Artemis.Match(found, prefixed)
	if found == "" || matches && routing != multicast {
		return "", nil
	}
	if !isFull || name == plain && !matches { // NAME::NAME counts as a bare name, unless it is a subscription
		if has, err := m.hasOwnRoute(plain, prefixed); has || err != nil {
			return "", err
		}
	}
	switch {
	case routing == multicast:
		return "it is a subscription (a multicast queue), so choose another queue, or send to a Topic of that name", nil
	case !peer.namesOneQueue(found):
		return routeFault(fmt.Sprintf("the queue's address is a wildcard, so name it ADDRESS::QUEUE, with an address that matches %q", found)), nil
	}
	return routeFault(fmt.Sprintf("the queue's address has another name, so name it %q", found+"::"+peer.withoutAddress(name))), nil
}

// hasOwnRoute reports whether one of the addresses has a divert, or a queue that is no subscription.
func (m *management) hasOwnRoute(addresses ...string) (bool, error) {
	addresses = slices.Compact(addresses)
	lists, err := readAttributes[[]string](m, attributes("address.", addresses, "bindingNames"))
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(lists, func(bindings []string) bool { return bindings != nil }) {
		routings, err := readAttributes[string](m, attributes("queue.", slices.Concat(lists...), "routingType"))
		return slices.ContainsFunc(routings, func(routing string) bool { return routing != multicast }), err
	}
	// An old release, such as 2.21, does not create the address of a divert.
	lists, errNames := readAttributes[[]string](m, []attribute{{"broker", "divertNames"}})
	diverted, err := readAttributes[string](m, attributes("divert.", slices.Concat(lists...), "address"))
	return slices.ContainsFunc(diverted, func(address string) bool { return slices.Contains(addresses, address) }), cmp.Or(errNames, err)
}

type attribute struct{ resource, name string }

func attributes(kind string, resources []string, name string) (all []attribute) {
	for _, resource := range resources {
		all = append(all, attribute{kind + resource, name})
	}
	return all
}

const errNoAnswer = reason("the service has not answered in time, as if the broker had another management address")

// readAttributes sends all requests before it reads their answers, which come in order. A value is zero if the broker has no
// such resource, or does not show it.
func readAttributes[T string | []string](m *management, wanted []attribute) (values []T, err error) {
	k := m.conn
	ctx, cancel := context.WithTimeout(k.ctx, connectLimit)
	defer cancel()
	m.replies.transport.IssueCredit(uint32(len(wanted)))
	m.requests.transferAll(ctx, len(wanted), func(i int) ([]byte, error) {
		return (&amqp.Message{
			Properties:            &amqp.MessageProperties{ReplyTo: &m.replies.Destination.Address},
			ApplicationProperties: map[string]any{"_AMQ_ResourceName": wanted[i].resource, "_AMQ_Attribute": wanted[i].name},
			Value:                 "[]",
		}).MarshalBinary()
	}, func(_ int, v verdict) bool {
		err = cmp.Or(err, v.cause)
		return err == nil
	})
	for err == nil && len(values) < len(wanted) {
		var value [1]T
		err = m.readAnswer(&value)
		values = append(values, value[0])
	}
	if err != nil {
		return nil, err
	}
	return values, nil
}

// readAnswer decodes the answer to a request that the broker has accepted. Artemis accepts a request only after it has routed
// the answer, so a busy broker has already had its time. A service that has just answered can only be slow, and gets more.
func (m *management) readAnswer(value any) error {
	k, limit := m.conn, m.conn.briefLimit()
	if k.routes.hasAnswered.Load() {
		limit = connectLimit
	}
	ctx, cancel := context.WithTimeout(k.ctx, limit)
	defer cancel()
	d, err := m.replies.transport.Receive(ctx)
	if err == context.DeadlineExceeded {
		k.routes.hasAnswered.Store(false)
		return errNoAnswer
	}
	if err != nil {
		return err
	}
	k.routes.hasAnswered.Store(true)
	reply, err := k.view(k.withPeer(Consumer{}), d)
	if succeeded, _ := reply.Property("_AMQ_OperationSucceeded").Bool(); err != nil || !succeeded {
		return err
	}
	text, _ := reply.Text() // another body is not valid JSON
	return json.Unmarshal([]byte(text.v), value)
}
