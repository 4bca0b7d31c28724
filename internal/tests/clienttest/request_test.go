package clienttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/google/uuid"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/require"
)

// request sends m to the queue "q", and expects its own text as the reply.
func (g *rig) request(m *amqpjms.Message) <-chan error {
	return inBackground(func() error {
		reply, err := g.Request(g.within(time.Minute), toQueue("q"), m)
		if err == nil && textIn(reply) != m.Body.Value {
			return fmt.Errorf("got reply %q, want %q", textIn(reply), m.Body.Value)
		}
		return err
	})
}

func (g *rig) echo(ctx context.Context, v amqpjms.View) error {
	return g.Reply(ctx, v, amqpjms.NewText(textIn(v)))
}

func TestClientRequestsShareTemporaryQueue(t *testing.T) {
	withRigs(t, map[string]func(amqpjms.View) (amqpjms.ID, error){
		"by message id": amqpjms.View.MessageID, "by correlation id": amqpjms.View.CorrelationID,
	}, func(t *testing.T, g *rig, id func(amqpjms.View) (amqpjms.ID, error)) {
		g.dial()
		var results []<-chan error
		for i := range 10 {
			m := amqpjms.NewText(strconv.Itoa(i))
			if i%2 == 0 {
				m.CorrelationID = amqpjms.NewID()
			}
			results = append(results, g.request(m))
		}
		for i, m := range slices.Backward(g.stored("q")) {
			require.Equal(t, "temp-queue-1", *m.Properties.ReplyTo)
			require.Equal(t, i%2 == 1, m.Properties.CorrelationID == m.Properties.MessageID)
			reply := amqpjms.NewText(strconv.Itoa(i))
			reply.CorrelationID = must(id(viewAsReceived(m)))
			require.NoError(t, g.Reply(t.Context(), viewAsReceived(m), reply))
		}
		for _, result := range results {
			require.NoError(t, <-result)
		}
	})
}

func TestRequestTakesANamelessTemporaryReplyToForTheSharedQueue(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.consume(fromQueue("q"), nil, g.echo)
		m := amqpjms.NewText("1")
		m.ReplyTo = amqpjms.Destination{Kind: amqpjms.TemporaryQueue}
		require.NoError(t, <-g.request(m))
	})
}

func TestClientRequestRefusesIDInFlight(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		m := amqpjms.NewText("1")
		m.CorrelationID = amqpjms.NewID()
		first := g.request(m)
		for range 2 {
			require.ErrorContains(t, <-g.request(m), "already in flight")
		}
		g.consume(fromQueue("q"), nil, g.echo)
		require.NoError(t, <-first)
		require.NoError(t, <-g.request(m))
	})
}

func TestClientRequestDropsLateReplies(t *testing.T) {
	const replyCredit = 256
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		requireFate(t, <-g.request(amqpjms.NewText("late")), amqpjms.ErrOutcomeUnknown)
		g.publish("temp-queue-1", make([]string, replyCredit+1)...) // more than the link's credit
		second := g.request(amqpjms.NewText("in time"))
		g.consume(fromQueue("q"), nil, g.echo)
		require.NoError(t, <-second)
	})
}

func TestClientWarnsOfReplyWithoutCorrelationID(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		warnings := func() int { return strings.Count(g.logs.String(), "has no correlation id") }
		g.dial()
		requireFate(t, <-g.request(amqpjms.NewText("late")), amqpjms.ErrOutcomeUnknown)
		stop, cancel := context.WithCancel(t.Context())
		responder := inBackground(func() error { return g.Consume(stop, fromQueue("q"), nil, g.echo) })
		cancel()
		require.NoError(t, <-responder)
		require.Empty(t, g.queued("q"))
		require.Zero(t, warnings(), "a late reply has its id")
		g.broker.Publish("temp-queue-1", []byte("\x00\x53\x70\x3f"))
		require.Zero(t, warnings(), "a malformed reply may have one")

		g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error {
			_, err := g.Send(ctx, amqpjms.Producer{Destination: must(v.ReplyTo())}, amqpjms.NewText(privateBody))
			return err
		})
		for queues := 1; queues <= 2; queues++ {
			for range 3 {
				require.ErrorIs(t, <-g.request(amqpjms.NewText("apples")), context.DeadlineExceeded)
			}
			require.Equal(t, queues, warnings(), "one for each temporary queue")
			g.broker.Cut()
			time.Sleep(time.Second)
		}
	})
}

const unknownIDWarning = "its correlation id matches no request"

// The responder copies JMSMessageID, which the broker has replaced.
func TestClientWarnsOfReplyToAChangedID(t *testing.T) {
	withRigs(t, map[string]func(*rig){
		"in the first request": func(*rig) {},
		"after a timeout": func(g *rig) {
			_, err := g.Request(g.within(time.Second), toQueue("unserved"), amqpjms.NewText("a"))
			require.ErrorIs(g.t, err, context.DeadlineExceeded)
		},
		"after replies from another service": func(g *rig) {
			g.consume(fromQueue("healthy"), nil, g.echo)
			for range 100 {
				must(g.Request(g.within(time.Second), toQueue("healthy"), amqpjms.NewText("a")))
			}
		},
	}, func(t *testing.T, g *rig, before func(*rig)) {
		g.dial()
		before(g)
		g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error {
			reply := amqpjms.NewText(privateBody)
			reply.CorrelationID = amqpjms.NewID()
			return g.Reply(ctx, v, reply)
		})
		for range 5 {
			require.ErrorIs(t, <-g.request(amqpjms.NewText("apples")), context.DeadlineExceeded)
		}
		require.Equal(t, 1, strings.Count(g.logs.String(), unknownIDWarning))
	})
}

func TestLateAndRepeatedRepliesCauseNoWarning(t *testing.T) {
	asUUID := func(v amqpjms.View) amqpjms.ID { // as on Broker-J
		return must(amqpjms.IDFrom(uuid.MustParse(strings.TrimPrefix(must(v.MessageID()).JMSMessageID(), "ID:"))))
	}
	withRigs(t, map[string]func(amqpjms.View) amqpjms.ID{
		"correlation id": func(v amqpjms.View) amqpjms.ID { return must(v.CorrelationID()) },
		"message id":     func(v amqpjms.View) amqpjms.ID { return must(v.MessageID()) },
		"uuid":           asUUID,
	}, func(t *testing.T, g *rig, echoed func(amqpjms.View) amqpjms.ID) {
		request := func() error {
			m := amqpjms.NewText("apples")
			m.CorrelationID = amqpjms.NewID()
			return <-g.request(m)
		}
		g.dial()
		require.ErrorIs(t, request(), context.DeadlineExceeded) // its replies come during the next request
		waiting := g.request(amqpjms.NewText("apples"))
		g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error {
			reply := amqpjms.NewText(textIn(v))
			reply.CorrelationID = echoed(v)
			return errors.Join(g.Reply(ctx, v, reply), g.Reply(ctx, v, reply), g.Reply(ctx, v, reply))
		})
		require.NoError(t, <-waiting)
		require.NotContains(t, g.logs.String(), "level=WARN")

		g.broker.Cut()
		time.Sleep(time.Minute)
		require.NoError(t, request())
		require.NotContains(t, g.logs.String(), "reply dropped")
	})
}

func TestClientRequestFailsWithItsQueue(t *testing.T) {
	withRigs(t, map[string]func(*amqptest.Broker){
		"connection is lost": (*amqptest.Broker).Cut,
		"link is lost":       func(b *amqptest.Broker) { b.Detach("temp-queue-1") },
	}, func(t *testing.T, g *rig, fault func(*amqptest.Broker)) {
		g.dial()
		start, result := time.Now(), g.request(amqpjms.NewText("1"))
		fault(g.broker)
		requireFate(t, <-result, amqpjms.ErrOutcomeUnknown)
		require.Zero(t, time.Since(start))
		g.consume(fromQueue("q"), nil, g.echo)
		require.NoError(t, <-g.request(amqpjms.NewText("2")))
	})
}

func TestClientRequestSelectsFromReplyTo(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		m := amqpjms.NewText("1")
		m.ReplyTo, m.MessageID = amqpjms.Queue.Named("replies"), must(amqpjms.ParseID("ID:mine"))
		result := g.request(m)
		g.broker.Cut()
		g.consume(fromQueue("q"), nil, g.echo)
		require.NoError(t, <-result)
		require.Equal(t, 2, g.frames("attach", "'ID:mine'"))
		require.Equal(t, "1", g.handled.String())
		require.Empty(t, g.stored("replies"))
	})
}

// The broker stores the request, and the connection drops before its outcome.
func TestRequestWithUnknownOutcomeIsNotSentAgain(t *testing.T) {
	withRigs(t, map[string]amqpjms.Destination{
		"temporary queue": {},
		"named queue":     amqpjms.Queue.Named("replies"),
	}, func(t *testing.T, g *rig, replyTo amqpjms.Destination) {
		g.broker.NeverSettles = true
		g.dial()
		m := amqpjms.NewText("apples")
		m.ReplyTo = replyTo
		result := g.request(m)
		g.broker.Cut()
		time.Sleep(30 * time.Second)
		require.EqualValues(t, 1, g.Status().Reconnects)
		require.Equal(t, []string{"apples"}, g.queued("q"))
		if replyTo.IsZero() {
			requireFate(t, <-result, amqpjms.ErrOutcomeUnknown)
			return
		}
		reply := amqp.Message{Value: "apples", Properties: &amqp.MessageProperties{CorrelationID: g.stored("q")[0].Properties.MessageID}}
		g.broker.Publish("replies", must(reply.MarshalBinary()))
		require.NoError(t, <-result, "the call still waits for its reply")
	})
}

// A process that exits after the call must not leave the reply in its queue.
func TestClientRequestWaitsUntilItsAcceptanceIsWritten(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var held atomic.Bool
		resumed := make(chan struct{})
		g.holdWrites(&held, resumed)
		g.dial()
		m := amqpjms.NewText("1")
		m.ReplyTo = amqpjms.Queue.Named("replies")
		result := g.request(m)
		held.Store(true)
		g.publish("replies", "1")
		time.Sleep(100 * time.Millisecond)
		early := len(result) > 0
		close(resumed)
		require.False(t, early, "Request has returned before its acceptance was written")
		require.NoError(t, <-result)
		require.Equal(t, 1, g.outcomes(""))
		g.broker.Cut()
		require.Empty(t, g.queued("replies"))
	})
}

// Ending the session is not enough, because Artemis would keep a queue for each request that has a topic as its ReplyTo.
func TestClientRequestDetachesFromReplyTo(t *testing.T) {
	type row struct {
		replyTo amqpjms.Destination
		want    error
	}
	withRigs(t, map[string]row{
		"queue":    {amqpjms.Queue.Named("replies"), nil},
		"topic":    {amqpjms.Topic.Named("replies"), nil},
		"no reply": {amqpjms.Topic.Named("silence"), context.DeadlineExceeded},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		m := amqpjms.NewText("1")
		m.ReplyTo = row.replyTo
		result := g.request(m)
		g.publish("replies", "1")
		require.ErrorIs(t, <-result, row.want)
		require.Equal(t, 1, g.frames("detach", "\x43\x41"), "closing detaches") // handle 0, and true
	})
}

// A reply that was delivered to a call that is still sending would return to its queue with a higher delivery count.
func TestClientRequestTakesNoReplyBeforeItIsSent(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{Blocked: true})
		g.broker.Redeliver = func(message []byte, _ bool) []byte {
			t.Error("the reply was delivered")
			return message
		}
		g.dial()
		g.publish("replies", "1")
		for _, m := range []*amqpjms.Message{{MessageID: amqpjms.NewID()}, {CorrelationID: amqpjms.NewID()}} { // no reply can await an id that Request makes
			m.ReplyTo = amqpjms.Queue.Named("replies")
			_, err := g.Request(g.canceledAfter(time.Second), toQueue("q"), m)
			requireFate(t, err, amqpjms.ErrNotSent)
			require.Equal(t, []string{"1"}, g.queued("replies"))
		}
	})
}

func TestClientRequestNeedsFeature(t *testing.T) {
	withRigs(t, map[string]amqpjms.Destination{"temporary queues": {}, "selectors": amqpjms.Queue.Named("replies")}, func(t *testing.T, g *rig, replyTo amqpjms.Destination) {
		g.standFor(amqpjms.RabbitMQ())
		g.dial()
		err := <-g.request(&amqpjms.Message{ReplyTo: replyTo})
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.EqualValues(t, 1, g.Status().NotSent)
	})
}

func TestClientCountsFailedRequestOnce(t *testing.T) {
	type row struct {
		message *amqpjms.Message
		prepare func(*rig)
	}
	replyTo := &amqpjms.Message{ReplyTo: amqpjms.Queue.Named("replies")}
	withID := &amqpjms.Message{CorrelationID: amqpjms.NewID()}
	refusing := func(address string) func(*rig) {
		return func(g *rig) { g.answer(address, amqptest.Answer{Refuse: "amqp:not-found"}) }
	}
	withRigs(t, map[string]row{
		"nil message":                {nil, func(*rig) {}},
		"id in flight":               {withID, func(g *rig) { g.request(withID) }},
		"no connection":              {&amqpjms.Message{}, (*rig).crash},
		"no connection for reply-to": {replyTo, (*rig).crash},
		"reply-to is refused":        {replyTo, refusing("replies")},
		"request is refused":         {replyTo, refusing("q")},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		row.prepare(g)
		requireFate(t, <-g.request(row.message), amqpjms.ErrNotSent)
		require.EqualValues(t, 1, g.Status().NotSent)
	})
}

func requestWithHeader(h amqp.MessageHeader) amqpjms.View {
	to := "replies"
	return viewAsReceived(&amqp.Message{Header: &h, Properties: &amqp.MessageProperties{MessageID: "ID:1", ReplyTo: &to}, Value: privateBody})
}

func TestClientReplyKeepsModeAndPriority(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for i, h := range []amqp.MessageHeader{{Durable: true, Priority: 9}, {}} {
			require.NoError(t, g.echo(t.Context(), requestWithHeader(h)))
			require.Equal(t, &h, g.stored("replies")[i].Header)
		}
	})
}

func TestClientReplyNeedsReplyTo(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		err := g.echo(t.Context(), viewAsReceived(&amqp.Message{Value: "1"}))
		require.ErrorIs(t, err, amqpjms.ErrNoReplyTo)
		permanent := reflect.TypeOf(amqpjms.Permanent(io.EOF))
		require.ErrorAs(t, err, reflect.New(permanent).Interface())
	})
}

func TestClientReplyNeedsMessage(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		request := viewAsReceived(requestFrom("requester"))
		for _, err := range []error{g.Reply(t.Context(), request, nil), g.transact(func(tx *amqpjms.Tx) error { return tx.Reply(request, nil) })} {
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorAs(t, err, new(*amqpjms.ValueError))
		}
		require.Empty(t, g.stored("requester"))
	})
}

func TestClientReplyToRequesterThatLeft(t *testing.T) {
	type row struct {
		peer   amqpjms.Peer
		refuse string
		state  []byte
		want   error
	}
	withRigs(t, map[string]row{
		"link refused":  {refuse: "amqp:not-found"},
		"unroutable":    {peer: amqpjms.RabbitMQ(), state: amqptest.Released()},
		"only released": {state: amqptest.Released(), want: amqpjms.ErrReleased},
		"deleted":       {state: amqptest.RejectedWith("amqp:resource-deleted")},
		"only full":     {state: amqptest.RejectedWith("amqp:resource-limit-exceeded"), want: amqpjms.ErrNotAccepted},
	}, func(t *testing.T, g *rig, row row) {
		g.answer("replies", amqptest.Answer{Refuse: row.refuse})
		g.broker.Outcome = func(string, []byte) []byte { return row.state }
		g.standFor(row.peer)
		g.dial()
		require.ErrorIs(t, g.echo(t.Context(), requestWithHeader(amqp.MessageHeader{})), row.want)
		require.Equal(t, row.want == nil, strings.Contains(g.logs.String(), "the requester has left"))
	})
}

// rejectedByArtemis returns a rejection that has no standard condition.
func rejectedByArtemis(description string) []byte {
	return protocol.State{Outcome: protocol.Rejected, Condition: "failed", Description: description}.Encode()
}

// artemisLacksAddress is what Artemis 2.55.0 says of a message for a deleted queue.
const artemisLacksAddress = "AMQ119002: target address replies does not exist"

func TestClientReplyToDeletedQueueAtArtemis(t *testing.T) {
	type row struct {
		request     amqpjms.View
		description string
		want        error
	}
	temporary := viewAsReceived(requestFrom("replies"))
	withRigs(t, map[string]row{
		"temporary":               {temporary, artemisLacksAddress, nil},
		"not marked as temporary": {requestWithHeader(amqp.MessageHeader{}), artemisLacksAddress, amqpjms.ErrNotAccepted},
		"another failure":         {temporary, "cannot store the message for AMQ119002: x", amqpjms.ErrNotAccepted},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Outcome = func(string, []byte) []byte { return rejectedByArtemis(row.description) }
		g.dial()
		require.ErrorIs(t, g.echo(t.Context(), row.request), row.want)
		require.Equal(t, row.want == nil, strings.Contains(g.logs.String(), "the requester has left"))
	})
}

// Classic has no condition for a deleted destination, and gives only its name.
func TestClientReplyToDeletedQueueAtClassic(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = classicProduct
		g.broker.Outcome = func(string, []byte) []byte {
			return protocol.State{Outcome: protocol.Rejected, Condition: "failed", Description: "replies"}.Encode()
		}
		g.dial()
		require.NoError(t, g.echo(t.Context(), viewAsReceived(requestFrom("replies"))))
		require.Contains(t, g.logs.String(), "the requester has left")
	})
}

// A mutedConn drops what is written once muted is set.
type mutedConn struct {
	net.Conn
	muted atomic.Bool
}

func (c *mutedConn) Write(b []byte) (int, error) {
	if c.muted.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestClientCallEndsWithContextAtSilentBroker(t *testing.T) {
	withRigs(t, map[string]func(context.Context, *rig) error{
		"Request": func(ctx context.Context, g *rig) error {
			_, err := g.Request(ctx, toQueue("q"), &amqpjms.Message{ReplyTo: amqpjms.Queue.Named("replies")})
			return err
		},
		"Unsubscribe": func(ctx context.Context, g *rig) error { return g.Unsubscribe(ctx, newsSubscriber()) },
	}, func(t *testing.T, g *rig, call func(context.Context, *rig) error) {
		conn := new(mutedConn)
		defer conn.muted.Store(false) // or go-amqp waits on a mutex at Close, which stops the bubble's clock
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer {
			conn.muted.Store(true)
			return amqptest.Answer{}
		}
		conn.Conn = g.broker.Dial()
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
		g.dial()
		start := time.Now()
		require.ErrorIs(t, call(g.within(time.Second), g), context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(start))
	})
}

func TestClientRequestRecoversFromUnansweredAttach(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		start := time.Now()
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Silence: a.Dynamic && time.Since(start) < time.Second}
		}
		g.dial()
		g.consume(fromQueue("q"), nil, g.echo)
		requireFate(t, <-g.request(amqpjms.NewText("1")), amqpjms.ErrNotSent)
		require.NoError(t, <-g.request(amqpjms.NewText("2")))
	})
}

func TestRequestSaysWhatItsTemporaryQueueWaitedFor(t *testing.T) {
	const forSession = "timed out waiting for a session for the temporary queue"
	type row struct {
		dial     func(*rig)
		want     string
		attaches int
	}
	withRigs(t, map[string]row{
		"blocked sends have all sessions": {func(g *rig) {
			g.broker.Sessions = 2
			g.broker.Answer = func(a amqptest.Attach) amqptest.Answer { return amqptest.Answer{Blocked: !a.Dynamic} }
			g.dial()
			inBackground(func() error { return g.sendText("a", "1") })
			inBackground(func() error { return g.sendText("b", "1") })
		}, forSession, 0},
		"consumers leave only the session for sending": {func(g *rig) {
			g.broker.Sessions = 2
			g.dial()
			g.consume(fromQueue("a"), nil, nil)
		}, forSession, 0},
		"unanswered attach": {func(g *rig) {
			g.broker.Answer = func(a amqptest.Attach) amqptest.Answer { return amqptest.Answer{Silence: a.Dynamic} }
			g.dial()
		}, "the peer did not answer the attach", 1},
	}, func(t *testing.T, g *rig, r row) {
		r.dial(g)
		before, start := g.frames("attach", ""), time.Now()
		err := <-g.request(amqpjms.NewText("1"))
		require.Equal(t, 15*time.Second, time.Since(start))
		require.Equal(t, r.attaches, g.frames("attach", "")-before)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, amqpjms.ErrUnsendable)
		require.ErrorContains(t, err, r.want)
	})
}

// requestFrom returns a request whose reply-to is a temporary queue.
func requestFrom(address string) *amqp.Message {
	const temporaryQueue = int8(2)
	return &amqp.Message{Annotations: amqp.Annotations{"x-opt-jms-reply-to": temporaryQueue},
		Properties: &amqp.MessageProperties{MessageID: "ID:1", ReplyTo: &address}, Value: address}
}

func TestClientServesOthersBehindStuckRequester(t *testing.T) {
	type row struct {
		answer amqptest.Answer
		limit  time.Duration // of each call of Reply
	}
	withRigs(t, map[string]row{
		"no credit":         {amqptest.Answer{Blocked: true}, time.Hour},
		"impatient handler": {amqptest.Answer{Blocked: true}, time.Second},
		"unanswered attach": {amqptest.Answer{Silence: true}, time.Hour},
		"failing attach":    {amqptest.Answer{Refuse: "amqp:internal-error"}, time.Hour},
	}, func(t *testing.T, g *rig, row row) {
		g.answer("stuck", row.answer)
		g.dial()
		for _, address := range append(slices.Repeat([]string{"stuck"}, 300), "alive") {
			g.broker.Publish("q", must(requestFrom(address).MarshalBinary()))
		}
		o := &amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return 10 * time.Second }}
		g.consume(fromQueue("q"), o, func(_ context.Context, v amqpjms.View) error { return g.echo(g.within(row.limit), v) })
		time.Sleep(29 * time.Second)
		require.Zero(t, strings.Count(g.logs.String(), "given up"))
		time.Sleep(16 * time.Second)
		require.Equal(t, "alive", g.handled.String())
		require.Equal(t, 300, strings.Count(g.logs.String(), "given up"))
	})
}

func TestReplyGivesUpOnAStuckRequesterThatHasTheLastSession(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 2
		g.answer("stuck", amqptest.Answer{Blocked: true})
		g.dial()
		g.consume(fromQueue("q"), nil, nil)
		start := time.Now()
		require.ErrorIs(t, g.echo(g.within(time.Minute), viewAsReceived(requestFrom("stuck"))), amqpjms.ErrPermanent)
		require.Equal(t, 30*time.Second, time.Since(start))
	})
}

func TestClientRepliesAgainToRequesterThatRecovers(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("stuck", amqptest.Answer{Blocked: true})
		g.dial()
		start, request := time.Now(), viewAsReceived(requestFrom("stuck"))
		for range 3 {
			err := g.echo(g.within(time.Hour), request)
			require.ErrorIs(t, err, amqpjms.ErrPermanent)
			require.NotErrorIs(t, err, context.Canceled)
			require.Equal(t, 30*time.Second, time.Since(start))
		}
		requireFate(t, g.echo(t.Context(), request), amqpjms.ErrNotSent)
		g.broker.Unblock("stuck")
		time.Sleep(5 * time.Second)
		require.NoError(t, g.echo(t.Context(), request))
	})
}

func TestClientReplyWithoutOutcomeMayHaveArrived(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.NeverSettles = true
		g.dial()
		err := g.echo(g.within(time.Hour), viewAsReceived(requestFrom("stuck")))
		require.ErrorIs(t, err, amqpjms.ErrPermanent)
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
	})
}

func TestClientNeverRepeatsReplyToStuckRequester(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.NeverSettles = true
		g.dial()
		reply := func() error { return g.echo(g.within(time.Hour), viewAsReceived(requestFrom("stuck"))) }
		require.ErrorIs(t, reply(), amqpjms.ErrPermanent)
		time.Sleep(10 * time.Second) // until the requester gets another trial
		result := inBackground(reply)
		g.broker.Cut()
		err := <-result
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		require.NotErrorIs(t, err, amqpjms.ErrPermanent, "the requester is not to blame for the connection")
		require.Len(t, g.stored("stuck"), 2)
	})
}

func TestClientReplyWaitsForOrdinaryQueue(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("replies", amqptest.Answer{Blocked: true})
		g.dial()
		time.AfterFunc(time.Hour, func() { g.broker.Unblock("replies") })
		require.NoError(t, g.echo(t.Context(), requestWithHeader(amqp.MessageHeader{})))
	})
}

func TestClientReplyWaitsThroughOutage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dialAndIgnoreBegins(func(connection int) bool { return connection == 0 })
		result := inBackground(func() error { return g.echo(t.Context(), viewAsReceived(requestFrom("alive"))) })
		g.crash()
		time.Sleep(2 * time.Minute)
		g.down.Store(false)
		require.NoError(t, <-result)
		require.Len(t, g.stored("alive"), 1)
		require.Equal(t, amqpjms.Status{Address: "127.0.0.1:5672", Reconnects: 1, Sent: 1}, g.Status())
	})
}

func TestReplyToTemporaryQueueWithoutConnectionIsNotSent(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.crash()
		request := viewAsReceived(requestFrom("alive"))
		err := g.echo(g.within(time.Hour), request)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, amqpjms.ErrPermanent, "the requester is not to blame for the outage")

		g.down.Store(false)
		require.NoError(t, g.echo(g.within(time.Minute), request))
		require.Len(t, g.stored("alive"), 1)
	})
}

// Only a temporary destination is known to have ended with its requester.
func TestClientLogsWhyReplyIsDropped(t *testing.T) {
	type row struct{ replyTo, want string }
	withRigs(t, map[string]row{
		"exchange and key of Spring": {"/queues/replies%2Fk", `reply dropped, no queue has that name; the address of an exchange is /exchanges/NAME/KEY"`},
		"queue":                      {"/queues/replies", `reply dropped, no queue has that name: the reply-to is wrong, or the requester has left"`},
		"exchange":                   {"/exchanges/replies/k", `reply dropped, no queue takes it: the reply-to is wrong, or the requester has left"`},
	}, func(t *testing.T, g *rig, row row) {
		g.answer(row.replyTo, amqptest.Answer{Refuse: "amqp:not-found"})
		g.standFor(amqpjms.RabbitMQ())
		g.dial()
		request := &amqp.Message{Properties: &amqp.MessageProperties{MessageID: "ID:1", ReplyTo: &row.replyTo}, Value: privateBody}
		require.NoError(t, g.echo(t.Context(), amqpjms.Consumer{Peer: g.options.Peer}.View(request, time.Now())))
		require.Contains(t, g.logs.String(), row.want)
	})
}

// Broker-J turns the string "ID:<uuid>" into a uuid if the responder speaks AMQP 0-9-1.
func TestRequestFindsAReplyWhoseIDHasBecomeAUUID(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		result := g.request(amqpjms.NewText("mine"))
		sent := g.stored("q")[0].Properties
		reply := func(id uuid.UUID, text string) {
			m := amqp.Message{Value: text, Properties: &amqp.MessageProperties{CorrelationID: amqp.UUID(id)}}
			g.broker.Publish(*sent.ReplyTo, must(m.MarshalBinary()))
		}
		reply(uuid.UUID{1}, "for another request")
		reply(uuid.MustParse(strings.TrimPrefix(sent.MessageID.(string), "ID:")), "mine")
		require.NoError(t, <-result)
	})
}

func TestRequestTellsAUUIDFromABinaryWithItsBytes(t *testing.T) {
	id := uuid.UUID{1}
	withRigs(t, map[string]any{"a uuid": id, "a uuid's string": "ID:" + id.String()}, func(t *testing.T, g *rig, sent any) {
		g.dial()
		m := amqpjms.NewText("mine")
		m.CorrelationID = must(amqpjms.IDFrom(sent))
		result := g.request(m)
		reply := func(id any, text string) {
			m := amqp.Message{Value: text, Properties: &amqp.MessageProperties{CorrelationID: id}}
			g.broker.Publish("temp-queue-1", must(m.MarshalBinary()))
		}
		reply(id[:], "for another request")
		reply(amqp.UUID(id), "mine")
		require.NoError(t, <-result)
	})
}

func TestRequestAtBrokerJSelectsAUUIDOnlyForAnIDThatCanBecomeOne(t *testing.T) {
	const id = "01000000-0000-0000-0000-00000000000a"
	type row struct{ id, want string }
	withRigs(t, map[string]row{
		"a uuid after the prefix": {"ID:" + id, "JMSCorrelationID = 'ID:" + id + "' OR JMSCorrelationID = '" + id + "'"},
		"other text":              {"ID:mine", "JMSCorrelationID = 'ID:mine'"},
		"a uuid without a prefix": {strings.ToUpper(id), "JMSCorrelationID = '" + strings.ToUpper(id) + "'"},
	}, func(t *testing.T, g *rig, row row) {
		var selectors journal
		g.broker.Product = brokerJProduct
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			if a.Receiver {
				fmt.Fprint(&selectors, a.Selector)
			}
			return amqptest.Answer{}
		}
		g.dial()
		m := amqpjms.NewText("1")
		m.ReplyTo, m.MessageID = amqpjms.Queue.Named("replies"), must(amqpjms.IDFrom(row.id))
		result := g.request(m)
		g.publish("replies", "1")
		require.NoError(t, <-result)
		require.Equal(t, row.want, selectors.String())
	})
}

// Artemis loses a reply whose link or annotation states the wrong kind.
func TestReplyStatesNoGuessedTopicOnArtemis(t *testing.T) {
	replies := map[string]func(*rig, amqpjms.View) error{
		"Reply": func(g *rig, v amqpjms.View) error { return g.Reply(g.t.Context(), v, amqpjms.NewText("re")) },
		"Tx.Reply": func(g *rig, v amqpjms.View) error {
			return g.transact(func(tx *amqpjms.Tx) error { return tx.Reply(v, amqpjms.NewText("re")) })
		},
	}
	withTxRigs(t, replies, func(t *testing.T, g *rig, reply func(*rig, amqpjms.View) error) {
		g.dial()
		address := "replies"
		request := &amqp.Message{Properties: &amqp.MessageProperties{MessageID: "1", ReplyTo: &address}}
		require.NoError(t, reply(g, amqpjms.Consumer{Peer: amqpjms.Artemis(), Destination: amqpjms.Topic.Named("news")}.View(request, time.Now())))
		require.Zero(t, g.frames("attach", "topic")+g.frames("attach", "queue"))
		stored := g.stored(address)
		require.Len(t, stored, 1)
		require.NotContains(t, stored[0].Annotations, "x-opt-jms-dest")
		require.Equal(t, "1", stored[0].Properties.CorrelationID)
	})
}
