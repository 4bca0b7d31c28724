package clienttest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestBackoffDuringOutageOfADay(t *testing.T) {
	type row struct {
		backoff     func(int) time.Duration
		least, most int64 // retries
		logs        bool
	}
	const day = 24 * time.Hour
	withRigs(t, map[string]row{
		// Almost all waits are the default of 10 s.
		"overflows": {func(n int) time.Duration { return rand.N(min(100*time.Millisecond<<n, time.Minute)) }, 8400, 8700, true},
		// The mean wait is 25.6 s.
		"as in the reference": {func(n int) time.Duration { return rand.N(100 * time.Millisecond << min(n, 9)) }, 3100, 3700, false},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", "x")
		end := time.Now().Add(day)
		inBackground(func() error {
			return g.Consume(g.within(2*day), fromQueue("q"), &amqpjms.ConsumeOptions{Backoff: row.backoff}, func(context.Context, amqpjms.View) error {
				if time.Now().Before(end) {
					return errors.New("database is down")
				}
				return nil
			})
		})
		time.Sleep(day + time.Minute)
		require.EqualValues(t, 1, g.consumer().Handled)
		require.InDelta(t, (row.least+row.most)/2, g.consumer().Retried, float64(row.most-row.least)/2)
		logged := strings.Count(g.logs.String(), "Backoff has failed")
		require.Equal(t, row.logs, logged > 0)
		require.LessOrEqual(t, logged, int(day/time.Minute))
	})
}

func TestBackoffOfZeroOrLessRetriesAtOnce(t *testing.T) {
	withRigs(t, map[string]time.Duration{"zero": 0, "negative": -time.Second}, func(t *testing.T, g *rig, wait time.Duration) {
		g.publish("q", "x")
		start := time.Now()
		var took time.Duration
		o := &amqpjms.ConsumeOptions{Limit: 1, Attempts: 50, Backoff: func(int) time.Duration { took = time.Since(start); return wait }}
		require.NoError(t, g.dialAndConsume(rigURL, o, failAlways))
		require.Zero(t, took)
	})
}

// nilPointerErrors returns errors that panic when they are printed or unwrapped.
func nilPointerErrors() map[string]error {
	var missing *fs.PathError
	return map[string]error{
		"bare":                 missing,
		"wrapped":              fmt.Errorf("open: %w", missing),
		"wrapped in two lines": fmt.Errorf("open:\n%w", missing),
		"joined":               errors.Join(errors.New("open"), missing),
	}
}

// callsError makes the log handler call Error itself, as some do.
func (g *rig) callsError() {
	g.options.Logger = slog.New(slog.NewTextHandler(&g.logs, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if err, ok := a.Value.Any().(error); ok {
			return slog.String(a.Key, err.Error())
		}
		return a
	}}))
}

func TestNilPointerErrorFailsMessage(t *testing.T) {
	type row struct {
		err           error
		inKey, reject bool
		calls         int
	}
	rows := map[string]row{}
	for name, err := range nilPointerErrors() {
		rows[name] = row{err: err, calls: 3}
		rows[name+", rejected"] = row{err: err, reject: true, calls: 3}
		rows[name+", permanent"] = row{err: amqpjms.Permanent(err), calls: 1}
		rows[name+", from Key"] = row{err: err, inKey: true}
	}
	withRigs(t, rows, func(t *testing.T, g *rig, row row) {
		g.callsError()
		g.publish("q", "x")
		var calls int
		var settled error
		o := &amqpjms.ConsumeOptions{Limit: 1, Attempts: 3, Settled: func(_ amqpjms.View, err error) { settled = err }}
		if !row.reject {
			o.DeadLetter = amqpjms.Queue.Named("dead")
		}
		if row.inKey {
			o.Key = func(amqpjms.View) (k amqpjms.GroupKey, _ error) { return k, row.err }
		}
		require.NoError(t, g.dialAndConsume(rigURL, o, func(context.Context, amqpjms.View) error { calls++; return row.err }))
		require.Equal(t, row.calls, calls)
		require.True(t, settled == row.err, "Settled got %T", settled)
		require.Contains(t, g.logged("message given up"), "nil pointer")
		require.Equal(t, row.reject, len(g.stored("dead")) == 0)
		require.Empty(t, g.stored("q"))
	})
}

func TestWorkersPassNilPointerErrorToFailed(t *testing.T) {
	withRigs(t, nilPointerErrors(), func(t *testing.T, g *rig, own error) {
		g.publish("q", "x")
		var got error
		w := &amqpjms.Workers{Handlers: 1, Held: 1, Failed: func(_ amqpjms.View, err error) amqpjms.Outcome { got = err; return amqpjms.Rejected }}
		g.runWorkers(w, func() error { return own })
		require.True(t, got == own, "Failed got %T", got)
		require.Equal(t, 1, g.frames("disposition", "nil pointer"))
	})
}

func TestBadResultFailsConnectionAttempt(t *testing.T) {
	type row struct {
		install func(g *rig, fails *atomic.Bool)
		want    string
	}
	dialReturning := func(err error) func(*rig, *atomic.Bool) {
		return func(g *rig, fails *atomic.Bool) {
			dial := g.options.DialContext
			g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				if fails.Load() {
					return nil, err
				}
				return dial(ctx, network, address)
			}
		}
	}
	rows := map[string]row{"DialContext returns nil, nil": {dialReturning(nil), "neither a connection nor an error"}}
	errs := nilPointerErrors()
	errs["go-amqp's"] = (*amqp.Error)(nil) // its methods work, but it has no fields to read
	for name, err := range errs {
		errIf := func(fails *atomic.Bool) error {
			if fails.Load() {
				return err
			}
			return nil
		}
		rows["DialContext, "+name] = row{dialReturning(err), "nil"}
		rows["Credentials, "+name] = row{func(g *rig, fails *atomic.Bool) {
			g.options.Credentials = func(context.Context) (string, string, error) { return "user", rigPassword, errIf(fails) }
		}, "nil"}
		rows["VerifyConnection, "+name] = row{func(g *rig, fails *atomic.Bool) {
			g.options.Conn.TLSConfig.VerifyConnection = func(tls.ConnectionState) error { return errIf(fails) }
		}, "nil"}
	}
	withRigs(t, rows, func(t *testing.T, g *rig, row row) {
		const url = "amqps://user:" + rigPassword + "@127.0.0.1"
		g.callsError()
		g.options.Conn.TLSConfig = g.serveTLS()
		var fails atomic.Bool
		row.install(g, &fails)
		fails.Store(true)
		err := g.dialURL(url)
		require.ErrorContains(t, err, row.want)
		require.NotErrorIs(t, err, amqpjms.ErrUnauthorized)
		fails.Store(false)
		g.dialed(url)
		fails.Store(true)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.ErrorContains(t, g.Status().Err, row.want)
		requireFate(t, g.sendText("q", "x"), amqpjms.ErrNotSent)
		fails.Store(false)
		require.NoError(t, g.sendText("q", "x"))
	})
}

// An errgroup cancels the context of all its calls with the first error as the cause.
func TestConsumeIgnoresCauseOfItsContext(t *testing.T) {
	causes := map[string]func(*rig) error{
		"unsupported": func(*rig) error { return fmt.Errorf("the other consumer: %w", amqpjms.ErrUnsupported) },
		"nil pointer": func(*rig) error { return nilPointerErrors()["bare"] },
		"too large": func(g *rig) error {
			g.publish("large", strings.Repeat("x", 2000))
			err := g.Consume(g.within(time.Hour), fromQueue("large"), nil, accept)
			require.ErrorContains(g.t, err, "MaxMessageSize")
			return err
		},
	}
	withRigs(t, causes, func(t *testing.T, g *rig, cause func(*rig) error) {
		g.options.MaxMessageSize = 1000
		g.dial()
		ctx, cancel := context.WithCancelCause(t.Context())
		result := inBackground(func() error { return g.Consume(ctx, fromQueue("q"), nil, accept) })
		cancel(cause(g))
		require.NoError(t, <-result)
	})
}
