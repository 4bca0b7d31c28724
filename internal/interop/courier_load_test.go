//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file calls Couriers as busy services do, and compares each call's result with what has arrived. TestSecured runs the
// same steps with limited permissions.

// A courierSite has three programs on plain go-amqp. Each has its own connection, and a link that must stay alive.
type courierSite struct {
	asker, worker, mover *client
	admin                service
	requests, dead       amqpjms.Destination
	forbidden            amqpjms.Destination // to the worker, if the broker has permissions

	toRequests, toDead *amqp.Sender // of the asker, and of the mover
	replyBox           replyBox     // of the asker
	served             textCount    // the requests that the worker has received
	parked             *mailbox     // lasts through all steps, because a consumer that leaves can change the order of the queue
}

// A textCount counts texts. Its methods are safe for concurrent use.
type textCount struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *textCount) add(texts ...string) *textCount {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	for _, text := range texts {
		c.counts[text]++
	}
	return c
}

// compare returns the wanted texts that are missing, and the number of duplicates among the others.
func (c *textCount) compare(want ...string) (missing []string, duplicates int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, text := range want {
		if c.counts[text] == 0 {
			missing = append(missing, text)
		}
		duplicates += max(0, c.counts[text]-1)
	}
	return missing, duplicates
}

func TestCourierUnderLoad(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		(&courierSite{
			asker: s.again(t), worker: s.again(t), mover: s.again(t), admin: s.service(t),
			requests: s.node(t, "requests").destination, dead: s.node(t, "dead").destination,
		}).run(t)
	}, installed()...)
}

func (s *securedSite) couriers(t *testing.T) {
	c := &courierSite{
		asker: s.plainAs(t, "asker"), worker: s.plainAs(t, "worker"), admin: s.as(t, "admin"),
		requests: amqpjms.Queue.Named("requests"),
	}
	if s.product == rabbit { // whose permissions to send are for exchanges, not for queues
		c.mover, c.dead, c.forbidden = s.plainAs(t, "sender"), amqpjms.Queue.Named("orders"), amqpjms.Topic.Named("news")
	} else {
		c.mover, c.dead, c.forbidden = s.plainAs(t, "mover"), amqpjms.Queue.Named("dead"), amqpjms.Queue.Named("forbidden")
	}
	c.run(t)
}

// plainAs returns a go-amqp connection that has logged in by password.
func (s *securedSite) plainAs(t *testing.T, user string) *client {
	t.Helper()
	url, o := s.byPassword(user, "secret")
	conn, err := amqp.Dial(patiently(t), url, &o.Conn)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return &client{broker: s.broker, conn: conn, session: must(conn.NewSession(patiently(t), nil)), courier: amqpjms.NewCourier(conn)}
}

func (s *courierSite) run(t *testing.T) {
	peer := s.asker.broker.peer
	s.toRequests = must(amqpjms.Producer{Peer: peer, Destination: s.requests}.Open(patiently(t), s.asker.session))
	s.toDead = must(amqpjms.Producer{Peer: peer, Destination: s.dead}.Open(patiently(t), s.mover.session))
	s.replyBox = s.asker.replyBox(t)
	s.parked = s.admin.mailbox(t, amqpjms.Consumer{Destination: s.dead})
	s.serve(t)

	step := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			test(t)
			s.requireOwnLinks(t)
		})
	}
	step("a thousand replies", s.thousandReplies)
	for _, c := range s.calls(t) {
		step("deadlines of "+c.name, c.passDeadlines)
		step("Close during "+c.name, c.closeMeanwhile)
	}
	if !s.forbidden.IsZero() {
		step("forbidden reply-to", s.forbiddenReplies)
	}
}

// serve lets the worker answer requests until the test ends.
func (s *courierSite) serve(t *testing.T) {
	from := amqpjms.Consumer{Peer: s.worker.broker.peer, Destination: s.requests}
	requests := must(from.Open(patiently(t), s.worker.conn, 1, 100)).Receiver
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for {
			m, err := requests.Receive(t.Context(), nil)
			if err == nil {
				err = requests.AcceptMessage(t.Context(), m)
			}
			if t.Context().Err() != nil || !assert.NoError(t, err, "the worker's own receiver") {
				return
			}
			s.served.add(plainBody(m))
			running.Go(func() {
				// A secured broker can refuse the reply to a requester that has left. One that still waits notices a failure.
				_ = s.worker.courier.Reply(t.Context(), from.View(m, time.Now()), &amqp.Message{Value: "re: " + plainBody(m)})
			})
		}
	})
}

func (s *courierSite) requireOwnLinks(t *testing.T) {
	t.Helper()
	require.NoError(t, s.ask(patiently(t), s.asker.courier, "alive"))
	require.Empty(t, s.letters(t))
}

// letters empties the dead-letter queue. A message on the mover's own link marks the end.
func (s *courierSite) letters(t *testing.T) (texts []string) {
	t.Helper()
	end := &amqp.Message{Header: &amqp.MessageHeader{Durable: true, Priority: amqpjms.DefaultPriority}, Value: "end " + rand.Text()}
	require.NoError(t, amqpjms.Send(patiently(t), s.toDead, end))
	for text := textIn(s.parked.next(t)); text != end.Value; text = textIn(s.parked.next(t)) {
		texts = append(texts, text)
	}
	return texts
}

func (s *courierSite) ask(ctx context.Context, c *amqpjms.Courier, text string) error {
	reply, err := c.Request(ctx, s.toRequests, &amqp.Message{Value: text})
	if err == nil && plainBody(reply) != "re: "+text {
		return fmt.Errorf("got the reply %q to %q", plainBody(reply), text)
	}
	return err
}

func (s *courierSite) thousandReplies(t *testing.T) {
	boxes := []replyBox{s.replyBox}
	for range testsize.Pick(0, 9) { // most replies then need a new link, which is slow on Broker-J
		in := s.asker.replyBox(t)
		defer in.Leave(patiently(t))
		boxes = append(boxes, in)
	}
	texts := serialTexts("", 1000/len(boxes))
	var calls sync.WaitGroup
	for _, text := range texts {
		for _, in := range boxes {
			request := amqpjms.View{Message: in.request(t, text)}
			calls.Go(func() {
				assert.NoError(t, s.worker.courier.Reply(limitedTo(t, 12*patience), request, &amqp.Message{Value: text}))
			})
		}
	}
	calls.Wait()
	for _, in := range boxes {
		assert.ElementsMatch(t, texts, in.texts(t, s.worker))
	}
}

// RabbitMQ and Broker-J end the session of each forbidden reply, while the Courier begins others.
func (s *courierSite) forbiddenReplies(t *testing.T) {
	good := amqpjms.View{Message: s.replyBox.request(t, "good")}
	forbidden := amqpjms.View{Message: requestWithReplyTo(t, s.replyBox.peer, s.forbidden, "forbidden")}
	count := testsize.Pick(100, 1000)
	if s.worker.broker.product == brokerJ().product { // where a Courier pauses after the end of each session
		count /= 5
	}
	texts := serialTexts("", count)
	var calls sync.WaitGroup
	for _, text := range texts {
		calls.Go(func() {
			err := s.worker.courier.Reply(limitedTo(t, 12*patience), forbidden, &amqp.Message{Value: text})
			assert.Regexp(t, "amqp:(unauthorized-access|not-allowed)", err)
		})
		calls.Go(func() {
			assert.NoError(t, s.worker.courier.Reply(limitedTo(t, 12*patience), good, &amqp.Message{Value: text}))
		})
	}
	calls.Wait()
	assert.ElementsMatch(t, texts, s.replyBox.texts(t, s.worker))
}

// A courierCall is one of the three methods that send.
type courierCall struct {
	name    string
	conn    *amqp.Conn
	call    func(ctx context.Context, c *amqpjms.Courier, text string) error
	arrived func(t *testing.T) *textCount
}

func (s *courierSite) calls(t *testing.T) []courierCall {
	request := amqpjms.View{Message: s.replyBox.request(t, "apples")}
	source := amqpjms.Consumer{Destination: amqpjms.Queue.Named("in")}
	return []courierCall{
		{"Reply", s.worker.conn, func(ctx context.Context, c *amqpjms.Courier, text string) error {
			return c.Reply(ctx, request, &amqp.Message{Value: text})
		}, func(t *testing.T) *textCount {
			return new(textCount).add(s.replyBox.texts(t, s.worker)...)
		}},
		{"Request", s.asker.conn, s.ask, func(t *testing.T) *textCount {
			require.NoError(t, s.ask(patiently(t), s.asker.courier, "end"))
			return &s.served
		}},
		{"DeadLetter", s.mover.conn, func(ctx context.Context, c *amqpjms.Courier, text string) error {
			return c.DeadLetter(ctx, source.View(&amqp.Message{Value: text}, time.Now()), s.dead, errOutOfStock)
		}, func(t *testing.T) *textCount {
			return new(textCount).add(s.letters(t)...)
		}},
	}
}

// callResults holds the result of each call by its text.
type callResults struct{ sync.Map }

// check asserts that each message has arrived if its call has succeeded, and has not if its call has said so. The only
// allowed failure is cause.
func (r *callResults) check(t *testing.T, arrived *textCount, cause error) {
	t.Helper()
	var sent, unsent, unknown int
	for text, result := range r.Range {
		err, _ := result.(error)
		missing, duplicates := arrived.compare(text.(string))
		assert.Zero(t, duplicates, "duplicates of %q, whose call returned %v", text, err)
		switch {
		case err == nil:
			sent++
			assert.Empty(t, missing, "lost without an error")
		case !assert.ErrorIs(t, err, cause):
		case errors.Is(err, amqpjms.ErrNotSent):
			unsent++
			assert.NotEmpty(t, missing, "%q has arrived after: %v", text, err)
		default:
			unknown++
			assert.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		}
	}
	t.Logf("%d sent, %d not sent, %d unknown", sent, unsent, unknown)
	assert.NotZero(t, unsent+unknown, "no call has failed")
}

// passDeadlines makes calls whose deadlines pass at each step. Each caller's last call has time enough, and must succeed.
func (c courierCall) passDeadlines(t *testing.T) {
	courier := amqpjms.NewCourier(c.conn)
	var results callResults
	var callers sync.WaitGroup
	for _, caller := range serialTexts("deadline ", 8) {
		callers.Go(func() {
			for i, text := range serialTexts(caller+".", testsize.Pick(30, 500)) {
				results.Store(text, c.call(limitedTo(t, time.Duration(i%30*(i%30))*20*time.Microsecond), courier, text))
			}
			assert.NoError(t, c.call(patiently(t), courier, caller))
			results.Store(caller, nil)
		})
	}
	callers.Wait()
	require.NoError(t, courier.Close(patiently(t)))
	results.check(t, c.arrived(t), context.DeadlineExceeded)
}

// closeMeanwhile closes Couriers while they open their links, and while they send.
func (c courierCall) closeMeanwhile(t *testing.T) {
	var results callResults
	for round := range testsize.Pick(3, 30) {
		const count = 12 // more than a Courier has links
		courier, closeAt := amqpjms.NewCourier(c.conn), []int64{count / 2, count + 1, 3 * count}[round%3]
		var begun atomic.Int64
		var running sync.WaitGroup
		for _, caller := range serialTexts(fmt.Sprintf("close %d.", round), count) {
			running.Go(func() {
				var err error
				for i := 0; err == nil; i++ {
					if begun.Add(1) == closeAt {
						running.Go(func() { assert.NoError(t, courier.Close(patiently(t))) })
					}
					text := fmt.Sprint(caller, ".", i)
					err = c.call(patiently(t), courier, text)
					results.Store(text, err)
				}
			})
		}
		running.Wait()
	}
	results.check(t, c.arrived(t), amqpjms.ErrClosed)
}
