package clienttest

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientKeepsToChannelMax(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.dial()
		g.consume(fromQueue("a"), nil, nil)
		g.consume(fromQueue("b"), nil, nil)
		require.ErrorContains(t, <-g.consume(fromQueue("c"), nil, nil), "dial another Client")
		sent := make(chan error, 20)
		for i := range cap(sent) {
			go func() { sent <- g.sendText(strconv.Itoa(i), "1") }()
		}
		for range cap(sent) {
			require.NoError(t, <-sent)
		}
		require.Equal(t, 1, g.frames("open", ""))
	})
}

// Replies take a session too, which must not cost a consumer its place after a reconnect.
func TestClientKeepsConsumersAtChannelMax(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.dial()
		g.publish("slow", "1")
		g.consume(fromQueue("q"), nil, g.echo)
		ended := g.consume(fromQueue("slow"), nil, func(context.Context, amqpjms.View) error {
			time.Sleep(5 * time.Second)
			return nil
		})
		g.broker.Cut()
		time.Sleep(time.Second)
		require.NoError(t, <-g.request(amqpjms.NewText("2")))
		time.Sleep(time.Minute)
		require.NoError(t, g.Close(t.Context()))
		require.NoError(t, <-ended)
		require.Empty(t, g.stored("slow"))
	})
}

func TestClientRequestsWaitForSession(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.dial()
		g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error {
			time.Sleep(time.Second)
			return g.echo(ctx, v)
		})
		var results []<-chan error
		for i := range 5 {
			m := amqpjms.NewText("1")
			m.ReplyTo = amqpjms.Queue.Named(strconv.Itoa(i))
			results = append(results, g.request(m))
		}
		for _, result := range results {
			require.NoError(t, <-result)
		}
	})
}

func TestConsumeStopsWhileItWaitsForSession(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer { return amqptest.Answer{Blocked: true} }
		g.dial()
		for _, queue := range numbered("full", 4) {
			inBackground(func() error { return g.sendText(queue, "1") })
		}
		begins, start := g.frames("begin", ""), time.Now()
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), nil, func(context.Context, amqpjms.View) error { return nil }))
		require.Equal(t, time.Second, time.Since(start))
		time.Sleep(2 * time.Minute)
		require.Equal(t, begins, g.frames("begin", ""))
	})
}

func TestTransactIsCanceledWhileItWaitsForSessions(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 3
		g.answer("full", amqptest.Answer{Blocked: true})
		g.dial()
		first := inBackground(func() error { return g.transact(sending("1", "full")) })
		err := g.Transact(g.canceledAfter(time.Second), sending("2", "q"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorAs(t, err, new(*amqp.ConnError))
		g.broker.Unblock("full")
		require.NoError(t, <-first)
	})
}

// Service Bus also refuses an attach with amqp:not-allowed, if its queue has sessions. Only that refusal is permanent.
func TestConsumeOutlastsAnEndDuringItsFirstAttach(t *testing.T) {
	notAllowed := hexList(codeError, hexSymbol("amqp:not-allowed"))
	type row struct {
		code     byte
		fields   []string
		attaches int
	}
	for name, row := range map[string]row{
		"session, without an error": {codeEnd, nil, 2},
		"session":                   {codeEnd, []string{notAllowed}, 2},
		"connection":                {codeClose, []string{notAllowed}, 1}, // the peer then stays down
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.options.Peer = amqpjms.ServiceBus()
				p.dial()
				p.began.Store(codeAttach) // so that it gets no answer
				_, ended := p.consume("q", nil)
				p.began.Store(uint64(row.code))
				p.say(0, hexList(row.code, row.fields...))
				time.Sleep(10 * time.Second)
				require.Empty(t, ended)
				require.Len(t, p.heard(codeAttach), row.attaches)
			})
		})
	}
}

func TestTransactionRepeatsAnOutputWhoseLinkEndsOnce(t *testing.T) {
	withTxRigs(t, map[string]func(*rig) error{
		"Transact": func(g *rig) error { return g.transact(sending("1", "out")) },
		"ConsumeTx": func(g *rig) error {
			g.publish("q", "1")
			return <-g.consumeTx(deadAfter(1), relay)
		},
	}, func(t *testing.T, g *rig, run func(*rig) error) {
		var detached atomic.Bool
		g.broker.Outcome = func(to string, _ []byte) []byte {
			if to != "out" || detached.Swap(true) {
				return amqptest.Accepted()
			}
			go g.broker.Detach("out")
			return amqptest.NoAnswer()
		}
		g.dial()
		require.NoError(t, run(g))
		require.Empty(t, g.queued("dead"))
		require.Equal(t, []string{"1"}, g.queued("out"))
	})
}

func TestConsumeJoinsATemporaryTopicThatHasAName(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		topic := amqpjms.TemporaryTopic.Named("news")
		g.consume(amqpjms.Consumer{Destination: topic}, nil, nil)
		must(g.Send(t.Context(), amqpjms.Producer{Destination: topic}, amqpjms.NewText("1")))
		require.Equal(t, "1", g.handled.String())
	})
}

// Without the capability "queue", Artemis creates a topic in place of a temporary queue that is missing.
func TestOnlyArtemisIsToldThatANamedTemporaryQueueIsAQueue(t *testing.T) {
	type row struct {
		peer amqpjms.Peer
		name string
		want []string
	}
	withRigs(t, map[string]row{
		"Artemis":              {amqpjms.Artemis(), "replies", []string{"temporary-queue", "queue"}},
		"Artemis, a new queue": {amqpjms.Artemis(), "", []string{"temporary-queue"}},
		"Broker-J":             {amqpjms.BrokerJ(), "replies", []string{"temporary-queue"}},
	}, func(t *testing.T, g *rig, row row) {
		asked := make(chan []string, 1)
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			asked <- a.Capabilities
			return amqptest.Answer{}
		}
		conn := must(amqp.NewConn(t.Context(), g.broker.Dial(), nil))
		defer conn.Close()
		must(amqpjms.Consumer{Peer: row.peer, Destination: amqpjms.TemporaryQueue.Named(row.name)}.Open(t.Context(), conn, 1, 1))
		require.Equal(t, row.want, <-asked)
	})
}

func TestClientCachesLinksUpToBound(t *testing.T) {
	const maxSenders = 128 // idle links that a connection keeps
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for i := range maxSenders + 5 {
			require.NoError(t, errors.Join(g.sendText("busy", "1"), g.sendText(strconv.Itoa(i), "1")))
		}
		require.Equal(t, 1, g.frames("attach", "busy"))
		require.Equal(t, maxSenders, g.frames("begin", "")-g.frames("end", ""))
	})
}

func TestClientWithOneSession(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 1
		g.dial()
		start := time.Now()
		require.ErrorContains(t, <-g.request(amqpjms.NewText("0")), "only one session")
		require.NoError(t, errors.Join(g.sendText("q", "1"), g.sendText("other", "1")))
		ended := g.consume(fromQueue("q"), nil, nil)
		require.Equal(t, "1", g.handled.String())
		err := g.sendText("q", "2")
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.Zero(t, time.Since(start))
		require.NoError(t, <-ended)
		require.NoError(t, g.sendText("q", "3"))
	})
}

// dialAndIgnoreBegins dials, and uses up the session that Dial has begun. After that the broker asks ignores about each
// begin.
func (g *rig) dialAndIgnoreBegins(ignores func(connection int) bool) {
	var dialed atomic.Bool
	g.broker.IgnoresBegin = func(connection, _ int) bool { return dialed.Load() && ignores(connection) }
	g.dial()
	ctx, leave := context.WithCancel(g.t.Context())
	defer leave()
	_ = g.Consume(ctx, fromQueue("first"), &amqpjms.ConsumeOptions{Attached: leave}, accept)
	dialed.Store(true)
}

func TestClientReplacesConnectionThatIgnoresBegins(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 3
		g.dialAndIgnoreBegins(func(connection int) bool { return connection == 0 })
		g.consume(fromQueue("q"), nil, nil)
		err := g.sendText("q", "1")
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "did not answer the begin")
		time.Sleep(time.Minute)
		require.NoError(t, g.sendText("q", "2"))
		require.Equal(t, "2", g.handled.String())
		require.Contains(t, g.logs.String(), "no answer from the peer")
	})
}

// The Client reconnects if the broker leaves a protocol request, such as closing a link, unanswered for a minute. While
// messages are flowing, it waits up to 5 minutes instead. Send returns ErrNotSent if the broker does not open a link within
// about 20 s.
func TestClientWaitsLongerForAnAnswerWhileMessagesFlow(t *testing.T) {
	type row struct {
		size, minutes int // a message of that size in each of the first minutes
		want          time.Duration
	}
	withRigs(t, map[string]row{
		"a trickle":        {100, 10, time.Minute},
		"a flow that ends": {100_000, 2, 3 * time.Minute},
		"a steady flow":    {100_000, 10, 5 * time.Minute},
	}, func(t *testing.T, g *rig, row row) {
		var ignores atomic.Bool
		g.broker.IgnoresBegin = func(int, int) bool { return ignores.Swap(false) }
		g.dial()
		text := strings.Repeat("x", row.size)
		require.NoError(t, g.sendText("busy", text))
		ignores.Store(true)
		inBackground(func() error { return g.sendText("q", "1") })
		for minute := range int(row.want / time.Minute) {
			time.Sleep(59 * time.Second)
			if minute < row.minutes {
				require.NoError(t, g.sendText("busy", text))
			}
			require.Equal(t, 1, g.frames("open", ""), "in minute %d", minute)
			time.Sleep(time.Second)
		}
		time.Sleep(5 * time.Second)
		require.Equal(t, 2, g.frames("open", ""))
	})
}

func TestClientReplacesConnectionThatIgnoresLeaving(t *testing.T) {
	withRigs(t, map[string]amqpjms.Consumer{"detach": fromQueue("q"), "end": newsSubscriber()}, func(t *testing.T, g *rig, from amqpjms.Consumer) {
		var last atomic.Pointer[mutedConn]
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			last.Store(&mutedConn{Conn: g.broker.Dial()})
			return last.Load(), nil
		}
		g.dial()
		ended := g.consume(from, nil, nil)
		last.Load().muted.Store(true)
		require.NoError(t, <-ended)
		time.Sleep(2 * time.Minute)
		last.Load().muted.Store(false)
		require.EqualValues(t, 1, g.Status().Reconnects)
	})
}
