package amqpjms

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// request sends m to the queue "q", and expects its own text as the reply.
func (g *rig) request(m *Message) <-chan error {
	return inBackground(func() error {
		reply, err := g.Request(g.within(time.Minute), toQueue("q"), m)
		if err == nil && textIn(reply) != m.Body.Value {
			return fmt.Errorf("got reply %q, want %q", textIn(reply), m.Body.Value)
		}
		return err
	})
}

func (g *rig) echo(ctx context.Context, v View) error { return g.Reply(ctx, v, NewText(textIn(v))) }

func TestClientRequestsShareTemporaryQueue(t *testing.T) {
	withRigs(t, map[string]func(View) (ID, error){
		"by message id": View.MessageID, "by correlation id": View.CorrelationID,
	}, func(t *testing.T, g *rig, id func(View) (ID, error)) {
		g.dial()
		var results []<-chan error
		for i := range 10 {
			m := NewText(strconv.Itoa(i))
			if i%2 == 0 {
				m.CorrelationID = NewID()
			}
			results = append(results, g.request(m))
		}
		for i, m := range slices.Backward(g.stored("q")) {
			require.Equal(t, "temp-queue-1", *m.Properties.ReplyTo)
			require.Equal(t, i%2 == 1, m.Properties.CorrelationID == m.Properties.MessageID)
			reply := NewText(strconv.Itoa(i))
			reply.CorrelationID = must(id(viewAsReceived(m)))
			require.NoError(t, g.Reply(t.Context(), viewAsReceived(m), reply))
		}
		for _, result := range results {
			require.NoError(t, <-result)
		}
	})
}

func TestClientRequestRefusesIDInFlight(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		m := NewText("1")
		m.CorrelationID = NewID()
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
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		requireFate(t, <-g.request(NewText("late")), ErrOutcomeUnknown)
		g.publish("temp-queue-1", make([]string, defaultHeld+1)...) // more than the link's credit
		second := g.request(NewText("in time"))
		g.consume(fromQueue("q"), nil, g.echo)
		require.NoError(t, <-second)
	})
}

func TestClientRequestFailsWithItsQueue(t *testing.T) {
	withRigs(t, map[string]func(*amqptest.Broker){
		"connection is lost": (*amqptest.Broker).Cut,
		"link is lost":       func(b *amqptest.Broker) { b.Detach("temp-queue-1") },
	}, func(t *testing.T, g *rig, fault func(*amqptest.Broker)) {
		g.dial()
		start, result := time.Now(), g.request(NewText("1"))
		fault(g.broker)
		requireFate(t, <-result, ErrOutcomeUnknown)
		require.Zero(t, time.Since(start))
		g.consume(fromQueue("q"), nil, g.echo)
		require.NoError(t, <-g.request(NewText("2")))
	})
}

func TestClientRequestSelectsFromReplyTo(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		m := NewText("1")
		m.ReplyTo, m.MessageID = Queue.Named("replies"), must(ParseID("ID:mine"))
		result := g.request(m)
		g.broker.Cut()
		g.consume(fromQueue("q"), nil, g.echo)
		require.NoError(t, <-result)
		require.Equal(t, 2, g.frames("attach", "'ID:mine'"))
		require.Equal(t, "1", g.handled.String())
		require.Empty(t, g.stored("replies"))
	})
}

func TestClientRequestNeedsFeature(t *testing.T) {
	withRigs(t, map[string]Destination{"temporary queues": {}, "selectors": Queue.Named("replies")}, func(t *testing.T, g *rig, replyTo Destination) {
		g.options.Peer = RabbitMQ()
		g.dial()
		err := <-g.request(&Message{ReplyTo: replyTo})
		requireFate(t, err, ErrNotSent)
		require.ErrorIs(t, err, ErrUnsupported)
	})
}

func requestWithHeader(h amqp.MessageHeader) View {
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
		require.ErrorIs(t, err, ErrNoReplyTo)
		require.ErrorAs(t, err, new(*permanentError))
	})
}

func TestClientReplyToRequesterThatLeft(t *testing.T) {
	type row struct {
		peer   Peer
		refuse string
		state  []byte
		want   error
	}
	withRigs(t, map[string]row{
		"link refused":  {refuse: "amqp:not-found"},
		"unroutable":    {peer: RabbitMQ(), state: amqptest.Released()},
		"only released": {state: amqptest.Released(), want: ErrReleased},
		"deleted":       {state: amqptest.RejectedWith("amqp:resource-deleted")},
		"only full":     {state: amqptest.RejectedWith("amqp:resource-limit-exceeded"), want: ErrNotAccepted},
	}, func(t *testing.T, g *rig, row row) {
		g.answer("replies", amqptest.Answer{Refuse: row.refuse})
		g.broker.Outcome = func(string, []byte) []byte { return row.state }
		g.options.Peer = row.peer
		g.dial()
		require.ErrorIs(t, g.echo(t.Context(), requestWithHeader(amqp.MessageHeader{})), row.want)
		require.Equal(t, row.want == nil, strings.Contains(g.logs.String(), "the requester has left"))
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
			_, err := g.Request(ctx, toQueue("q"), &Message{ReplyTo: Queue.Named("replies")})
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
		requireFate(t, <-g.request(NewText("1")), ErrNotSent)
		require.NoError(t, <-g.request(NewText("2")))
	})
}
