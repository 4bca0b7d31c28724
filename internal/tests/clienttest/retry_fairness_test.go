package clienttest

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Together the attempts take longer than the longest pause, so another retry is always due when a handler becomes free.
func TestGoodMessagesPassSlowRetries(t *testing.T) {
	type row struct {
		handlers, bad int
		each, wait    time.Duration
	}
	const slow, longest, ms = 11 * time.Second, 10 * time.Second, time.Millisecond
	rows := map[string]row{
		"two":                       {1, 2, slow, longest},
		"five":                      {1, 5, slow, longest},
		"two for each handler":      {4, 8, slow, longest},
		"many with a short timeout": {1, 25, 500 * ms, longest},
		"more with a shorter one":   {1, 120, 100 * ms, longest},
		"a short pause":             {1, 7, 100 * ms, 500 * ms},
		"no pause":                  {1, 2, 300 * ms, 0},
		"no pause, alone":           {1, 1, 300 * ms, 0},
		"no pause, four handlers":   {4, 7, 100 * ms, 0},
	}
	for name, consume := range everyConsume() {
		t.Run(name, func(t *testing.T) {
			withRigs(t, rows, func(t *testing.T, g *rig, row row) {
				g.dial()
				g.publish("q", numbered("bad", row.bad)...)
				var good, retries atomic.Int32
				o := amqpjms.ConsumeOptions{Handlers: row.handlers}
				if row.wait != longest { // which is the default
					o.Backoff = func(int) time.Duration { return row.wait }
				}
				if name == "ConsumeBatches" {
					o.Batch = 1
				}
				consume(g, fromQueue("q"), o, func(v amqpjms.View) error {
					if !strings.Contains(textIn(v), "bad") {
						good.Add(1)
						return nil
					}
					retries.Add(1)
					time.Sleep(row.each)
					return io.EOF
				})
				time.Sleep(3 * time.Minute)
				g.publish("q", numbered("good", 100)...)
				time.Sleep(2 * time.Minute)
				require.EqualValues(t, 100, good.Load())

				retries.Store(0)
				time.Sleep(5 * time.Minute)
				require.Greater(t, time.Duration(retries.Load())*row.each, 2*time.Minute*time.Duration(row.handlers), "retries still get about half of the time")
			})
		})
	}
}

func TestNewMessagesGetHalfOfTheTime(t *testing.T) {
	const ms = time.Millisecond
	withRigs(t, map[string]map[time.Duration]int{ // how many messages fail after each time
		"slow and quicker failures": {6 * time.Second: 2, 400 * ms: 20},
		"as long as the pause":      {400 * ms: 25},
		"many short ones":           {100 * ms: 100},
	}, func(t *testing.T, g *rig, failing map[time.Duration]int) {
		g.dial()
		for each, n := range failing {
			g.publish("q", slices.Repeat([]string{each.String()}, n)...)
		}
		g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			each, err := time.ParseDuration(textIn(v))
			if err != nil {
				time.Sleep(100 * ms)
				return nil
			}
			time.Sleep(each)
			return io.EOF
		})
		time.Sleep(3 * time.Minute)
		g.publish("q", numbered("good", 1000)...)
		time.Sleep(3 * time.Minute)
		require.Greater(t, g.consumer().Handled, int64(800), "half of the time is enough for 900")
	})
}

func TestFlakyJobKeepsItsHandlersBusy(t *testing.T) {
	const attempts = 4
	type row struct {
		options amqpjms.ConsumeOptions
		each    time.Duration
	}
	withRigs(t, map[string]row{
		"16 handlers, quick": {amqpjms.ConsumeOptions{Handlers: 16, Limit: 320}, 100 * time.Millisecond},
		"16 handlers, slow":  {amqpjms.ConsumeOptions{Handlers: 16, Limit: 320}, 5 * time.Second},
		"one handler":        {amqpjms.ConsumeOptions{Handlers: 1, Limit: 100}, 500 * time.Millisecond},
		"a small window":     {amqpjms.ConsumeOptions{Handlers: 2, Limit: 100, Held: 10}, 500 * time.Millisecond},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", numbered("", row.options.Limit)...)
		var mu sync.Mutex
		tried := map[string]int{}
		start := time.Now()
		require.NoError(t, <-g.consume(fromQueue("q"), &row.options, func(_ context.Context, v amqpjms.View) error {
			time.Sleep(row.each)
			mu.Lock()
			defer mu.Unlock()
			tried[textIn(v)]++
			if tried[textIn(v)] < attempts {
				return io.EOF
			}
			return nil
		}))
		ideal := row.each * time.Duration(row.options.Limit*attempts/row.options.Handlers)
		require.Less(t, time.Since(start), ideal*11/10+5*time.Second)
	})
}

func TestQuickRetriesDoNotRestWithSlowOnes(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "bad", "bad too")
		var first time.Time
		failures := 0
		g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) != "flaky" {
				time.Sleep(11 * time.Second)
				return io.EOF
			}
			time.Sleep(50 * time.Millisecond)
			first = cmp.Or(first, time.Now())
			failures++
			if failures < 4 {
				return io.EOF
			}
			assert.Less(t, time.Since(first), 12*time.Second, "at most one slow attempt comes between")
			return nil
		})
		time.Sleep(3 * time.Minute)
		g.publish("q", "flaky")
		time.Sleep(2 * time.Minute)
		require.Equal(t, "flaky", g.handled.String())
	})
}

// The two messages have taken turns at timing out, so the handler rests when the stop begins. The broker no longer has them.
func TestStopEndsAHandlersRest(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2")
		ctx, stop := context.WithCancel(g.within(time.Hour))
		defer stop()
		defer time.Sleep(time.Minute) // if the test fails, a handler is still running
		timeouts := 0
		err := g.Consume(ctx, preSettledQueue(), nil, func(_ context.Context, v amqpjms.View) error {
			if ctx.Err() != nil {
				time.Sleep(5 * time.Second)
				_, err := io.WriteString(&g.handled, textIn(v))
				return err
			}
			time.Sleep(30 * time.Second)
			timeouts++
			if timeouts == 4 {
				time.AfterFunc(time.Millisecond, stop)
			}
			return io.EOF
		})
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"1", "2"}, g.calls())
	})
}

// The stop has ended the rest, but a message that has had no attempt yet still gets its turn before Grace is over.
func TestStopHandlesANewPreSettledMessageBetweenSlowRetries(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "bad", "bad too")
		ctx, stop := context.WithCancel(g.within(time.Hour))
		defer stop()
		defer time.Sleep(time.Minute) // for the handler that outlasts Grace
		timeouts := 0
		err := g.Consume(ctx, preSettledQueue(), nil, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "good" {
				_, err := io.WriteString(&g.handled, textIn(v))
				return err
			}
			timeouts++
			if timeouts == 6 {
				g.publish("q", "good")
				stop()
			}
			time.Sleep(11 * time.Second)
			return io.EOF
		})
		require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
		require.Equal(t, "good", g.handled.String())
	})
}

// The good messages use the credit that the stop is withdrawing. A slow retry that began before them would take all of Grace.
func TestStopKeepsAHandlerAtRestForMessagesInFlight(t *testing.T) {
	type handler = func(context.Context, amqpjms.View) error
	withRigs(t, map[string]func(context.Context, *rig, handler) error{
		"Client": func(ctx context.Context, g *rig, handle handler) error {
			g.wrapSockets(newDelayedConn)
			g.dial()
			return g.Consume(ctx, preSettledQueue(), nil, handle)
		},
		"Workers": func(ctx context.Context, g *rig, handle handler) error {
			options := &amqp.ConnOptions{IdleTimeout: -1, SASLType: amqp.SASLTypePlain("user", rigPassword)}
			conn := must(amqp.NewConn(ctx, newDelayedConn(g.broker.Dial()), options))
			defer conn.Close()
			w := &amqpjms.Workers{Consumer: preSettledQueue(), Handlers: 1, Held: 10, Retries: 100, Grace: 30 * time.Second, Logger: g.options.Logger}
			return w.Run(ctx, must(w.Consumer.Open(ctx, conn, 1, -1)).Receiver, func(ctx context.Context, v amqpjms.View) (amqpjms.Outcome, error) {
				return 0, handle(ctx, v)
			})
		},
	}, func(t *testing.T, g *rig, consume func(context.Context, *rig, handler) error) {
		g.publish("q", "bad", "bad too")
		ctx, stop := context.WithCancel(g.within(time.Hour))
		defer stop()
		defer time.Sleep(time.Minute) // for the handler that outlasts Grace
		timeouts := 0
		err := consume(ctx, g, func(_ context.Context, v amqpjms.View) error {
			if !strings.HasPrefix(textIn(v), "bad") {
				_, err := io.WriteString(&g.handled, textIn(v))
				return err
			}
			time.Sleep(31 * time.Second)
			timeouts++
			if timeouts == 4 {
				time.AfterFunc(time.Second, stop)
				time.AfterFunc(time.Second+oneTrip/2, func() { g.publish("q", "1", "2", "3") })
			}
			return io.EOF
		})
		require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
		require.Equal(t, []string{"1", "2", "3"}, g.calls())
	})
}

// The stop shortens the wait of one message, whose retry then takes all of Grace. Key is still running for a good message.
func TestStopQueuesWhatHasArrivedBeforeItEndsAWait(t *testing.T) {
	type row struct {
		keyTakes time.Duration
		calls    []string
	}
	withRigs(t, map[string]row{
		"within Grace": {2 * time.Second, []string{"later", "good", "later"}},
		"after Grace":  {40 * time.Second, []string{"later", "good"}},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", "later")
		time.AfterFunc(time.Second, func() { g.publish("q", "good") })
		o := &amqpjms.ConsumeOptions{Key: func(v amqpjms.View) (amqpjms.GroupKey, error) {
			if textIn(v) == "good" {
				time.Sleep(row.keyTakes)
			}
			return amqpjms.GroupKey{}, nil
		}}
		err := g.Consume(g.canceledAfter(2*time.Second), preSettledQueue(), o, func(_ context.Context, v amqpjms.View) error {
			_, err := io.WriteString(&g.handled, textIn(v))
			if textIn(v) == "good" {
				return err
			}
			if v.Attempt() > 1 {
				time.Sleep(31 * time.Second)
			}
			return amqpjms.RetryAfter(time.Hour, io.EOF)
		})
		require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
		time.Sleep(time.Minute)
		require.Equal(t, row.calls, g.calls())
	})
}

func TestJobDoesNotRestWhileItsQueueIsEmpty(t *testing.T) {
	const attempts, each = 5, 30 * time.Second
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2")
		start := time.Now()
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), func(_ context.Context, v amqpjms.View) error {
			time.Sleep(each)
			if v.Attempt() < attempts {
				return io.EOF
			}
			return nil
		}))
		require.Equal(t, "1 2", g.handled.String())
		require.Less(t, time.Since(start), 2*attempts*each+5*time.Second)
	})
}

// The job has found its queue empty, so its slow retries have the handler all the time until the good messages arrive.
func TestGoodMessagesPassSlowRetriesInAJobWhoseQueueWasEmpty(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "bad", "bad too")
		g.consume(fromQueue("q"), untilEmpty(), func(_ context.Context, v amqpjms.View) error {
			if strings.HasPrefix(textIn(v), "bad") {
				time.Sleep(11 * time.Second)
				return io.EOF
			}
			time.Sleep(100 * time.Millisecond)
			return nil
		})
		time.Sleep(3 * time.Minute)
		g.publish("q", numbered("good", 1000)...)
		time.Sleep(3 * time.Minute)
		require.Greater(t, g.consumer().Handled, int64(800), "half of the time is enough for 900")
	})
}
