package clienttest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCleanStopLeavesTimeForASlowSettled(t *testing.T) {
	for _, held := range []int{0, 500} {
		t.Run(fmt.Sprint("Held ", held), func(t *testing.T) {
			withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
				const count = 1000
				g.dial()
				g.publish("q", numbered("", count)...)
				var calls atomic.Int64
				o := &amqpjms.ConsumeOptions{Held: held, Grace: 5 * time.Second, Settled: func(amqpjms.View, error) {
					time.Sleep(50 * time.Millisecond)
					calls.Add(1)
				}}
				require.NoError(t, consume(g.within(20*time.Second), g, o, asTextSays))
				require.InDelta(t, 400, calls.Load(), 30, "20 s of calls, and up to a quarter of Grace")
				require.Len(t, g.queued("q"), count-int(calls.Load()))
			})
		})
	}
}

func TestSlowSettledShrinksTheWindow(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		g.publish("q", numbered("", 1000)...)
		ended := inBackground(func() error {
			return consume(g.within(20*time.Second), g, &amqpjms.ConsumeOptions{Settled: func(amqpjms.View, error) { time.Sleep(50 * time.Millisecond) }}, asTextSays)
		})
		time.Sleep(10 * time.Second)
		require.Less(t, g.consumer().Held, 10)
		require.NoError(t, <-ended)
	})
}

func TestJobReportsASettledThatOutlastsGraceAndItsContext(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		g.publish("q", "good")
		o := &amqpjms.ConsumeOptions{Limit: 1, Grace: time.Second, Settled: func(amqpjms.View, error) { time.Sleep(time.Minute) }}
		assert.ErrorIs(t, consume(g.within(10*time.Second), g, o, asTextSays), amqpjms.ErrGraceOverrun)
		time.Sleep(time.Minute)
	})
}

func TestSettledKeepsTheOrderOfEachGroup(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		want := map[string][]string{}
		for i := range 300 {
			group := "abc"[i%7%3:][:1]
			text := fmt.Sprint(group, "/", i)
			g.publish("q", text)
			want[group] = append(want[group], text)
		}
		var mu sync.Mutex
		got := map[string][]string{}
		o := &amqpjms.ConsumeOptions{Handlers: 4, Limit: 300, Settled: func(v amqpjms.View, _ error) {
			text := textIn(v)
			time.Sleep(time.Duration(text[len(text)-1]%5) * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			got[text[:1]] = append(got[text[:1]], text)
		}}
		require.NoError(t, consume(g.within(time.Hour), g, o, asTextSays))
		require.Equal(t, want, got)
	})
}

// A library that wraps the Client may keep a handler waiting until its user has seen an earlier report.
func TestSettledDoesNotWaitForTheNextHandler(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		const count = 100
		g.dial()
		g.publish("q", numbered("", count)...)
		reported := make(chan struct{}, 1)
		reported <- struct{}{}
		o := &amqpjms.ConsumeOptions{Limit: count, Settled: func(amqpjms.View, error) { reported <- struct{}{} }}
		require.NoError(t, consume(g.within(time.Hour), g, o, func(context.Context, amqpjms.View) error {
			<-reported
			return nil
		}))
	})
}

func TestSettledTellsAnExpiredMessageFromOneThatIsGivenUp(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		past := time.Now().Add(-time.Hour)
		g.broker.Publish("q", must((&amqp.Message{Value: "old", Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &past}}).MarshalBinary()))
		g.publish("q", "bad")
		errs := make(chan error, 2)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{SkipExpired: true, Settled: func(_ amqpjms.View, err error) { errs <- err }}, asTextSays)
		require.ErrorIs(t, <-errs, amqpjms.ErrExpired)
		require.NotErrorIs(t, <-errs, amqpjms.ErrExpired)
	})
}

func TestCleanStopLeavesTimeForASlowSettledOfOneGroup(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		g.publish("q", numbered("a/", 200)...)
		o := &amqpjms.ConsumeOptions{Handlers: 16, Grace: 2 * time.Second, Settled: func(amqpjms.View, error) { time.Sleep(200 * time.Millisecond) }}
		assert.NoError(t, consume(g.within(10*time.Second), g, o, asTextSays))
		time.Sleep(time.Minute)
	})
}

func TestBlockedSettledOfOneGroupLeavesTheOthersRunning(t *testing.T) {
	calls := kindsOfConsume()
	delete(calls, "ConsumeTx") // whose calls come one at a time
	calls["full batches"] = func(ctx context.Context, g *rig, o *amqpjms.ConsumeOptions, _ func(context.Context, amqpjms.View) error) error {
		return g.ConsumeBatches(ctx, fromQueue("q"), o, func(context.Context, []amqpjms.View) error { return nil })
	}
	withTxRigs(t, calls, func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		var others atomic.Int64
		release := make(chan struct{})
		o := &amqpjms.ConsumeOptions{Handlers: 4, Held: 500, Limit: 300, Settled: func(v amqpjms.View, _ error) {
			if textIn(v)[0] == 'a' {
				<-release
			} else {
				others.Add(1)
			}
		}}
		ended := inBackground(func() error { return consume(g.within(time.Hour), g, o, asTextSays) })
		for _, group := range []string{"b/", "a/", "c/"} {
			g.publish("q", numbered(group, 100)...)
			time.Sleep(time.Minute)
		}
		assert.EqualValues(t, 200, others.Load())
		close(release)
		require.NoError(t, <-ended)
	})
}

func TestConsumeTxStopsWithinGraceAtAnyMoment(t *testing.T) {
	type row struct {
		handlers, held, every int // every so many calls are slow
		work, slow, stop      time.Duration
	}
	rows := map[string]row{}
	for _, stop := range testsize.Short([]int{10, 22}, []int{10, 14, 18, 22, 26}) {
		for name, r := range map[string]row{
			"many handlers":             {handlers: 16, every: 1, slow: 500 * time.Millisecond},
			"handlers that take longer": {handlers: 64, every: 1, work: time.Second, slow: 100 * time.Millisecond},
			"every 10th call":           {handlers: 1, every: 10, slow: 500 * time.Millisecond},
			"every 50th call":           {handlers: 1, every: 50, slow: 2500 * time.Millisecond},
			"every 50th, many held":     {handlers: 1, held: 500, every: 50, slow: 2500 * time.Millisecond},
		} {
			r.stop = time.Duration(stop) * time.Second
			rows[fmt.Sprint(name, ", after ", r.stop)] = r
		}
	}
	withTxRigs(t, rows, func(t *testing.T, g *rig, r row) {
		g.dial()
		g.publish("q", numbered("", 700)...)
		calls := 0
		o := &amqpjms.ConsumeOptions{Handlers: r.handlers, Held: r.held, Grace: 5 * time.Second, Settled: func(amqpjms.View, error) {
			calls++
			if calls%r.every == 0 {
				time.Sleep(r.slow)
			}
		}}
		stopped := time.Now().Add(r.stop)
		assert.NoError(t, kindsOfConsume()["ConsumeTx"](g.within(r.stop), g, o, func(context.Context, amqpjms.View) error {
			time.Sleep(max(r.work, time.Millisecond))
			return nil
		}))
		assert.WithinRange(t, time.Now(), stopped, stopped.Add(o.Grace), "the return of ConsumeTx")
		time.Sleep(time.Minute)
	})
}

func TestLongHandlersDoNotWaitForASettledThatIsIdle(t *testing.T) {
	withTxRigs(t, map[string]int{"4 handlers": 4, "16 handlers": 16}, func(t *testing.T, g *rig, handlers int) {
		g.dial()
		var calls, running atomic.Int64
		o := &amqpjms.ConsumeOptions{Handlers: handlers, Limit: 1 + handlers, Settled: func(amqpjms.View, error) {
			if calls.Add(1) == 1 {
				time.Sleep(10 * time.Second)
			}
		}}
		ended := inBackground(func() error {
			return kindsOfConsume()["ConsumeTx"](g.within(24*time.Hour), g, o, func(_ context.Context, v amqpjms.View) error {
				if textIn(v) != "quick" {
					running.Add(1)
					time.Sleep(time.Hour)
				}
				return nil
			})
		})
		g.publish("q", "quick")
		time.Sleep(time.Minute)
		g.publish("q", numbered("", handlers)...)
		time.Sleep(10 * time.Minute)
		assert.EqualValues(t, handlers, running.Load())
		require.NoError(t, <-ended)
	})
}

// All handlers start before the first call has shown how slow Settled is.
func TestConsumeTxStopsWithinGraceSoonAfterItsStart(t *testing.T) {
	rows := map[string]time.Duration{}
	for stop := 20 * time.Millisecond; stop < 4*time.Second; stop += 330 * time.Millisecond {
		rows[stop.String()] = stop
	}
	withTxRigs(t, rows, func(t *testing.T, g *rig, stop time.Duration) {
		const count = 100
		g.dial()
		g.publish("q", numbered("", count)...)
		calls := 0
		o := &amqpjms.ConsumeOptions{Handlers: 32, Grace: time.Second, Settled: func(amqpjms.View, error) {
			time.Sleep(100 * time.Millisecond)
			calls++
		}}
		err := g.ConsumeTx(g.within(stop), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(50 * time.Millisecond)
			return relay(ctx, tx, v)
		})
		assert.NoError(t, err)
		time.Sleep(time.Minute)
		assert.Len(t, g.queued("out"), calls)
		assert.Len(t, g.queued("q"), count-calls)
	})
}

func TestConsumeTxCommitsAHandlerThatEndsLateInGraceIfSettledIsQuick(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a/quick", "a/long")
		o := &amqpjms.ConsumeOptions{Grace: time.Second, Settled: func(amqpjms.View, error) { time.Sleep(time.Millisecond) }}
		require.NoError(t, g.ConsumeTx(g.within(time.Second), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "a/long" {
				time.Sleep(1990 * time.Millisecond)
			}
			return relay(ctx, tx, v)
		}))
		require.Equal(t, []string{"a/quick", "a/long"}, g.queued("out"))
	})
}

func TestAllHandlersOfConsumeTxRunWhileASlowSettledKeepsUp(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", numbered("", 1000)...)
		var calls atomic.Int64
		o := &amqpjms.ConsumeOptions{Handlers: 64, Held: 200, Settled: func(amqpjms.View, error) {
			calls.Add(1)
			time.Sleep(100 * time.Millisecond)
		}}
		o.Grace = 12 * time.Second // a quarter of it is the time for 30 calls
		require.NoError(t, g.ConsumeTx(g.within(100*time.Second), fromQueue("q"), o, func(context.Context, *amqpjms.Tx, amqpjms.View) error {
			time.Sleep(10 * time.Second)
			return nil
		}))
		require.Greater(t, calls.Load(), int64(9*64))
	})
}

func TestConsumeTxMeasuresSettledAlthoughTheFirstCommitFails(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.dial()
		g.publish("q", "first!")
		g.publish("q", numbered("", 31)...)
		o := &amqpjms.ConsumeOptions{Handlers: 32, Grace: 5 * time.Second, Settled: func(amqpjms.View, error) { time.Sleep(2 * time.Second) }}
		assert.NoError(t, g.ConsumeTx(g.within(30*time.Second), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) != "first!" {
				time.Sleep(time.Second)
			}
			time.Sleep(time.Second)
			return relay(ctx, tx, v)
		}))
		time.Sleep(time.Minute)
	})
}

func TestConsumeTxWithSettledStopsWithinGraceAtAFullQueue(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("out", amqptest.Answer{Blocked: true})
		g.dial()
		g.publish("q", numbered("", 32)...)
		o := &amqpjms.ConsumeOptions{Handlers: 32, Grace: 15 * time.Second, Settled: func(amqpjms.View, error) {}}
		assert.NoError(t, g.ConsumeTx(g.within(2*time.Second), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(time.Second)
			return relay(ctx, tx, v)
		}))
		require.Len(t, g.queued("q"), 32)
	})
}

// A user may take several messages from a library that wraps the Client before it reads their reports.
func TestHandlersOfConsumeTxGoOnWhileSettledWaitsForThem(t *testing.T) {
	const grace = 30 * time.Second
	type row struct {
		handlers, held int
		takes          time.Duration // each call
		awaits         map[int]int64 // by call, how many handled messages
		within         time.Duration // for each call
	}
	withTxRigs(t, map[string]row{
		"the first call":           {awaits: map[int]int64{1: 10}, within: 2 * time.Second},
		"eight handlers":           {handlers: 8, awaits: map[int]int64{1: 15}, within: 2 * time.Second},
		"the whole window":         {held: 100, awaits: map[int]int64{1: 100}, within: 2 * time.Second},
		"the third call":           {awaits: map[int]int64{3: 15}, within: grace + time.Second},
		"a window that has shrunk": {takes: 600 * time.Millisecond, awaits: map[int]int64{30: 100}, within: grace + time.Second},
		"two calls":                {held: 100, awaits: map[int]int64{1: 20, 2: 102}, within: grace + time.Second},
	}, func(t *testing.T, g *rig, r row) {
		const count = 120
		g.dial()
		g.publish("q", numbered("", count)...)
		var handled atomic.Int64
		calls := 0
		o := &amqpjms.ConsumeOptions{Handlers: r.handlers, Held: r.held, Limit: count, Grace: grace, Settled: func(amqpjms.View, error) {
			calls++
			time.Sleep(r.takes)
			for since := time.Now(); handled.Load() < r.awaits[calls] && time.Since(since) < r.within; {
				time.Sleep(10 * time.Millisecond)
			}
			assert.GreaterOrEqual(t, handled.Load(), r.awaits[calls], "handled during call %d", calls)
		}}
		require.NoError(t, g.ConsumeTx(g.within(time.Hour), fromQueue("q"), o, func(context.Context, *amqpjms.Tx, amqpjms.View) error {
			handled.Add(1)
			return nil
		}))
		require.Equal(t, count, calls)
	})
}

// The first call takes over a second, so the handlers run ahead, and it is quicker than others.
func TestConsumeTxStopsWithinGraceAfterItsHandlersHaveRunAhead(t *testing.T) {
	rows := map[string]time.Duration{}
	for stop := 250 * time.Millisecond; stop < 20*time.Second; stop += 970 * time.Millisecond {
		rows[stop.String()] = stop
	}
	withTxRigs(t, rows, func(t *testing.T, g *rig, stop time.Duration) {
		const count = 100
		g.dial()
		g.publish("q", numbered("", count)...)
		calls, takes := 0, []time.Duration{1100 * time.Millisecond, 3 * time.Second}
		o := &amqpjms.ConsumeOptions{Settled: func(amqpjms.View, error) {
			time.Sleep(takes[calls%2])
			calls++
		}}
		assert.NoError(t, g.ConsumeTx(g.within(stop), fromQueue("q"), o, relay))
		time.Sleep(time.Minute)
		assert.Len(t, g.queued("out"), calls)
		assert.Len(t, g.queued("q"), count-calls)
	})
}

func TestCleanStopOfConsumeTxCommitsAllFinishedWorkIfEachCallTakesUnderASecond(t *testing.T) {
	rows := map[string]time.Duration{}
	for stop := 100 * time.Millisecond; stop < 5*time.Second; stop += 430 * time.Millisecond {
		rows[stop.String()] = stop
	}
	withTxRigs(t, rows, func(t *testing.T, g *rig, stop time.Duration) {
		g.dial()
		g.publish("q", numbered("", 100)...)
		handled := 0
		o := &amqpjms.ConsumeOptions{Held: 100, Grace: 2 * time.Second, Settled: func(amqpjms.View, error) { time.Sleep(400 * time.Millisecond) }}
		require.NoError(t, g.ConsumeTx(g.within(stop), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			handled++
			return relay(ctx, tx, v)
		}))
		require.Len(t, g.queued("out"), handled)
	})
}

// discharge starts the body of a commit or rollback.
const discharge = "\x00\x53\x32"

func TestConsumeTxWithSettledStartsNoCommitThatWouldOutlastGrace(t *testing.T) {
	type row struct{ commit, stop time.Duration }
	rows := map[string]row{}
	for stop := time.Second; stop < 6*time.Second; stop += 307 * time.Millisecond {
		for _, r := range []row{{600 * time.Millisecond, stop}, {2 * time.Second, stop + 10*time.Second}} {
			rows[fmt.Sprint("commits of ", r.commit, ", after ", r.stop)] = r
		}
	}
	withTxRigs(t, rows, func(t *testing.T, g *rig, r row) {
		const count = 150
		g.delayWrites(discharge, r.commit)
		g.dial()
		g.publish("q", numbered("", count)...)
		calls := 0
		o := &amqpjms.ConsumeOptions{Handlers: 64, Grace: 5 * time.Second, Settled: func(amqpjms.View, error) {
			time.Sleep(100 * time.Millisecond)
			calls++
		}}
		assert.NoError(t, g.ConsumeTx(g.within(r.stop), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(50 * time.Millisecond)
			return relay(ctx, tx, v)
		}))
		time.Sleep(time.Minute)
		assert.Len(t, g.queued("out"), calls)
		assert.Len(t, g.queued("q"), count-calls)
	})
}

func TestCleanStopOfConsumeTxCommitsAllFinishedWorkAfterItsFirstCommitsWereBlocked(t *testing.T) {
	type row struct{ takes, grace, blocked, failsUntil, stop time.Duration }
	withTxRigs(t, map[string]row{
		"they failed, so the first calls are several": {400 * time.Millisecond, 30 * time.Second, 9 * time.Second, 9 * time.Second, 23 * time.Second},
		"the only commit so far was slow":             {time.Microsecond, 5 * time.Second, 4 * time.Second, 0, 2 * time.Second},
	}, func(t *testing.T, g *rig, r row) {
		g.answer("out", amqptest.Answer{Blocked: true})
		g.dial()
		g.publish("q", numbered("", 300)...)
		time.AfterFunc(r.blocked, func() {
			synctest.Wait() // which orders the broker's earlier reads of its Answer
			g.answer("out", amqptest.Answer{})
			g.broker.Unblock("out")
		})
		var handled sync.Map
		start := time.Now()
		o := &amqpjms.ConsumeOptions{Handlers: 32, Grace: r.grace, Settled: func(amqpjms.View, error) { time.Sleep(r.takes) }}
		require.NoError(t, g.ConsumeTx(g.within(r.stop), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(50 * time.Millisecond)
			if time.Since(start) > r.failsUntil {
				handled.Store(textIn(v), true)
			}
			return relay(ctx, tx, v)
		}))
		out := g.queued("out")
		require.NotEmpty(t, out)
		for text := range handled.Range {
			require.Contains(t, out, text)
		}
	})
}

// After a failure the first commit has several messages, but its time is still a single sample.
func TestCleanStopOfConsumeTxDoesNotTrustTheTimeOfItsOnlyCommit(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			return map[string]amqptest.Answer{"out": {Blocked: true}, "bad": {Refuse: "amqp:not-found"}}[a.Address]
		}
		g.delayWrites("bad", 20*time.Millisecond)
		g.dial()
		g.publish("q", "first")
		g.publish("q", numbered("", 20)...)
		time.AfterFunc(4*time.Second, func() {
			synctest.Wait() // which orders the broker's earlier reads of its Answer
			g.answer("out", amqptest.Answer{})
			g.broker.Unblock("out")
		})
		o := &amqpjms.ConsumeOptions{Handlers: 32, Grace: 5 * time.Second, Settled: func(amqpjms.View, error) { time.Sleep(time.Microsecond) }}
		require.NoError(t, g.ConsumeTx(g.within(2*time.Second), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(50 * time.Millisecond)
			if textIn(v) == "first" {
				return sending("refused", "bad")(tx)
			}
			time.Sleep(5 * time.Millisecond)
			return relay(ctx, tx, v)
		}))
		require.Len(t, g.queued("out"), 20)
	})
}

func TestConsumeTxKeepsItsCommitsLargeIfNoneCouldFitIntoGrace(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		const count = 800
		commits := 0
		g.broker.Commit = func([][]byte) []byte {
			commits++
			return amqptest.Accepted()
		}
		g.delayWrites(discharge, 100*time.Millisecond)
		g.dial()
		g.publish("q", numbered("", count)...)
		o := amqpjms.ConsumeOptions{Handlers: 64, Limit: count, Grace: 100 * time.Millisecond, Settled: func(amqpjms.View, error) { time.Sleep(time.Millisecond) }}
		require.NoError(t, <-g.consumeTx(o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(5 * time.Millisecond)
			return relay(ctx, tx, v)
		}))
		require.Less(t, commits, count/25, "a commit should have more calls than fit into a quarter of Grace")
	})
}

func TestStopOfConsumeTxStartsNoCommitThatCannotEndWithinGrace(t *testing.T) {
	const grace = 5 * time.Second
	type row struct{ commit, stop time.Duration }
	rows := map[string]row{}
	for _, commit := range []time.Duration{grace * 9 / 10, grace} {
		for stop := 12*time.Second + 7*time.Millisecond; stop < 18*time.Second; stop += 500 * time.Millisecond { // all through a commit
			rows[fmt.Sprintf("commits of %v, stop at %v", commit, stop)] = row{commit, stop}
		}
	}
	withTxRigs(t, rows, func(t *testing.T, g *rig, row row) {
		g.delayWrites(discharge, row.commit)
		g.dial()
		g.publish("q", numbered("", 400)...)
		o := &amqpjms.ConsumeOptions{Handlers: 8, Held: 400, Grace: grace, Settled: func(amqpjms.View, error) { time.Sleep(time.Millisecond) }}
		assert.NoError(t, g.ConsumeTx(g.within(row.stop), fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(time.Second)
			return relay(ctx, tx, v)
		}))
	})
}
