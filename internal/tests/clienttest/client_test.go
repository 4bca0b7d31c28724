package clienttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientReconnectsWithBackoffAndJitter(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		dial, dialed := g.options.DialContext, make(chan time.Time, 100)
		g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			dialed <- time.Now()
			return dial(ctx, network, address)
		}
		g.dial()
		g.crash()
		require.False(t, g.Connected())
		var pauses []time.Duration
		for last := <-dialed; len(pauses) < 12; last = time.Now() {
			pauses = append(pauses, (<-dialed).Sub(last))
		}
		require.LessOrEqual(t, pauses[0], 100*time.Millisecond)
		require.IsIncreasing(t, pauses[:6])
		require.LessOrEqual(t, slices.Max(pauses), 5*time.Second)
		require.NotEqual(t, pauses[10], pauses[11])
		g.down.Store(false)
		require.NoError(t, g.sendText("q", "1"))
		require.True(t, g.Connected())
	})
}

func TestClientFailsOver(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		first, second := g.options.DialContext, &amqptest.Broker{Product: "ActiveMQ", Password: rigPassword}
		g.options.Failover = []string{"amqp://127.0.0.1:2"}
		g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == "127.0.0.1:2" {
				return second.Dial(), nil
			}
			return first(ctx, network, address)
		}
		g.dial()
		require.Equal(t, amqpjms.Artemis(), g.Peer())
		g.consume(fromQueue("q"), nil, nil)
		g.crash()
		require.NoError(t, g.sendText("q", "1"))
		require.Equal(t, "1", g.handled.String())
		require.Equal(t, amqpjms.ActiveMQ(), g.Peer())
	})
}

func TestClientNoticesSilentConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.IdleTimeout = 0
		g.dial()
		time.Sleep(29 * time.Second)
		require.Equal(t, 1, g.frames("open", ""))
		time.Sleep(3 * time.Second)
		require.Equal(t, 2, g.frames("open", ""))
		require.Contains(t, g.logs.String(), "connection lost")
	})
}

func TestIdleTimeoutCountsFromLastByte(t *testing.T) {
	const timeout = 30 * time.Second
	type row struct{ tls, scram bool }
	withRigs(t, map[string]row{"plain": {}, "TLS": {tls: true}, "SCRAM": {scram: true}, "both": {true, true}}, func(t *testing.T, g *rig, row row) {
		url := rigURL
		if row.tls {
			url, g.options.Conn.TLSConfig = strings.Replace(url, "amqp", "amqps", 1), g.serveTLS()
		}
		if row.scram {
			g.guard(doorman{})
		}
		g.options.Conn.IdleTimeout = timeout
		require.NoError(t, g.dialURL(url))
		g.consume(fromQueue("q"), nil, func(context.Context, amqpjms.View) error {
			time.Sleep(2 * timeout)
			return nil
		})
		g.publish("q", "slow")
		for range 5 {
			time.Sleep(timeout - time.Nanosecond)
			g.broker.Heartbeat()
		}
		time.Sleep(timeout - time.Nanosecond)
		require.Equal(t, "slow", g.handled.String())
		require.NotContains(t, g.logs.String(), "connection lost")
		time.Sleep(time.Nanosecond)
		require.Contains(t, g.logs.String(), "connection lost")
	})
}

func TestClientEndsWhenCredentialsAreRevoked(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		ended := g.consume(fromQueue("q"), nil, nil)
		g.broker.Password = "changed"
		g.broker.Cut()
		require.ErrorContains(t, <-ended, "refused the credentials")
		require.ErrorContains(t, g.sendText("q", "1"), "refused the credentials")
		require.ErrorContains(t, <-g.consume(fromQueue("q"), nil, nil), "refused the credentials")
	})
}

func TestClientCloseLetsHandlersFinishAndSend(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2", "3")
		ended := g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error {
			time.Sleep(10 * time.Second)
			return g.Forward(ctx, amqpjms.Queue.Named("out"), v)
		})
		require.NoError(t, g.Close(t.Context()))
		require.NoError(t, <-ended)
		require.Len(t, g.stored("out"), 1)
		require.Equal(t, []*amqp.Message{{Value: "2"}, {Value: "3"}}, g.stored("q"))
		require.Equal(t, 1, g.frames("close", ""))
	})
}

func TestClientIsNotConnectedWhileCloseWaitsForAnOutcome(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.NeverSettles = true
		g.dial()
		sent := inBackground(func() error { return g.sendText("q", "1") })
		closed := inBackground(func() error { return g.Close(t.Context()) })
		require.Empty(t, closed)
		require.ErrorIs(t, g.sendText("q", "2"), net.ErrClosed)
		require.False(t, g.Connected())
		require.NoError(t, <-closed)
		requireFate(t, <-sent, amqpjms.ErrOutcomeUnknown)
	})
}

func TestClientCloseCancelsSlowHandler(t *testing.T) {
	type row struct {
		limit              time.Duration
		ofClose, ofConsume error
	}
	withRigs(t, map[string]row{
		"context has ended": {0, context.DeadlineExceeded, nil},
		"context ends":      {time.Second, context.DeadlineExceeded, nil},
		"grace ends":        {time.Minute, nil, amqpjms.ErrGraceOverrun},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", "1")
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 1}, func(ctx context.Context, _ amqpjms.View) error {
			<-ctx.Done()
			return ctx.Err()
		})
		start := time.Now()
		require.ErrorIs(t, g.Close(g.within(row.limit)), row.ofClose)
		require.ErrorIs(t, <-ended, row.ofConsume)
		require.Equal(t, min(row.limit, 30*time.Second), time.Since(start).Truncate(time.Second))
		require.Len(t, g.stored("q"), 1)
	})
}

// A frozenConn blocks writes until it is closed, once frozen is set.
type frozenConn struct {
	net.Conn
	frozen *atomic.Bool
	closed <-chan struct{}
	close  func()
}

func (c frozenConn) Write(b []byte) (int, error) {
	if c.frozen.Load() {
		<-c.closed
	}
	return c.Conn.Write(b)
}

func (c frozenConn) Close() error {
	defer c.close()
	return c.Conn.Close()
}

func TestClientCloseInEveryState(t *testing.T) {
	type row struct {
		answer            amqptest.Answer
		frozen, cut, down bool
		want              error
	}
	withRigs(t, map[string]row{
		"waiting for outcomes": {},
		"waiting for credit":   {answer: amqptest.Answer{Blocked: true}},
		"attaching":            {answer: amqptest.Answer{Silence: true}},
		"writes block":         {frozen: true, want: context.DeadlineExceeded},
		"in a handshake":       {frozen: true, cut: true},
		"disconnected":         {down: true, cut: true},
	}, func(t *testing.T, g *rig, row row) {
		g.answer("q", row.answer)
		g.broker.NeverSettles = true
		var frozen atomic.Bool
		dial := g.options.DialContext
		g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			open, cancel := context.WithCancel(context.Background())
			return frozenConn{conn, &frozen, open.Done(), cancel}, err
		}
		g.dial()
		attached := g.consume(newsSubscriber(), nil, nil)
		frozen.Store(row.frozen)
		g.down.Store(row.down)
		if row.cut {
			g.broker.Cut()
		}
		time.Sleep(time.Second)
		consumed, requested := g.consume(fromQueue("q"), nil, nil), g.request(amqpjms.NewText("1"))
		sent := inBackground(func() error { return g.sendText("q", "2") })

		start := time.Now()
		limit := g.within(6 * time.Second) // later, go-amqp would wait for blocked writes in a mutex, which stops the bubble's clock
		closed := inBackground(func() error { return g.Close(limit) })
		require.ErrorIs(t, g.Close(limit), row.want)
		require.ErrorIs(t, <-closed, row.want)
		require.NoError(t, errors.Join(<-attached, <-consumed))
		for _, err := range []error{<-sent, <-requested} {
			require.NotEqual(t, errors.Is(err, amqpjms.ErrNotSent), errors.Is(err, amqpjms.ErrOutcomeUnknown), "%v", err)
		}
		require.LessOrEqual(t, time.Since(start), 6*time.Second)
		require.False(t, g.Connected())
		for _, err := range []error{g.sendText("q", "3"), <-g.request(amqpjms.NewText("4")), <-g.consume(fromQueue("q"), nil, nil), g.Unsubscribe(t.Context(), newsSubscriber())} {
			require.ErrorIs(t, err, net.ErrClosed)
		}
		require.Equal(t, []string{"billing/all"}, g.broker.Subscriptions())
	})
}

// The faults strike while other goroutines send and settle, so each run interleaves differently.
func TestClientLosesNothingAmidFaults(t *testing.T) {
	withRigs(t, map[string]func(*amqptest.Broker){
		"connection is lost": (*amqptest.Broker).Cut,
		"links are lost":     func(b *amqptest.Broker) { b.Detach("q") },
	}, func(t *testing.T, g *rig, fault func(*amqptest.Broker)) {
		g.dial()
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Handlers: 4}, nil)
		var results [4][30]error
		var senders sync.WaitGroup
		for group := range results {
			senders.Go(func() {
				for n := range results[group] {
					if n == 5+6*group {
						fault(g.broker)
					}
					m := amqpjms.NewText(fmt.Sprintf("%d/%d", group, n))
					m.GroupID = amqpjms.Some(fmt.Sprint(group))
					_, results[group][n] = g.Send(g.within(time.Minute), toQueue("q"), m)
				}
			})
		}
		senders.Wait()
		require.NoError(t, <-ended)
		handled := strings.Fields(g.handled.String())
		for group := range results {
			last := -1
			for n, err := range results[group] {
				require.NotErrorIs(t, err, context.DeadlineExceeded)
				switch at := slices.Index(handled, fmt.Sprintf("%d/%d", group, n)); {
				case err == nil:
					require.Greater(t, at, last, "%d/%d is lost or out of order", group, n)
					last = at
				case !errors.Is(err, amqpjms.ErrOutcomeUnknown):
					require.Negative(t, at, "%d/%d arrived after %v", group, n, err)
				}
			}
		}
	})
}
