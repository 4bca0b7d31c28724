package clienttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A consumeKind consumes "q" in one of the Client's three ways, and calls handle for each message.
type consumeKind func(g *rig, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) error

func everyConsumeKind() map[string]consumeKind {
	const job = 48 * time.Hour
	return map[string]consumeKind{
		"Consume": func(g *rig, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) error {
			return g.Consume(g.within(job), fromQueue("q"), &o, func(_ context.Context, v amqpjms.View) error { return handle(v) })
		},
		"ConsumeTx": func(g *rig, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) error {
			return g.ConsumeTx(g.within(job), fromQueue("q"), &o, func(_ context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return handle(v) })
		},
		"ConsumeBatches": func(g *rig, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) error {
			o.Batch = 2
			return g.ConsumeBatches(g.within(job), fromQueue("q"), &o, func(_ context.Context, batch []amqpjms.View) (err error) {
				for _, v := range batch {
					err = errors.Join(err, handle(v))
				}
				return err
			})
		},
	}
}

func repeated(prefix string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, prefix+strconv.Itoa(i))
	}
	return texts
}

func TestRetryAfterSetsTheWait(t *testing.T) {
	const backoff, asked = 7 * time.Second, 10 * time.Minute
	for name, row := range map[string]struct {
		err  error
		wait time.Duration
	}{
		"plain":                {amqpjms.RetryAfter(asked, io.EOF), asked},
		"wrapped":              {fmt.Errorf("billing: %w", amqpjms.RetryAfter(asked, io.EOF)), asked},
		"without an error":     {amqpjms.RetryAfter(asked, nil), asked},
		"a nil pointer":        {amqpjms.RetryAfter(asked, (*net.OpError)(nil)), asked},
		"the outer of two":     {amqpjms.RetryAfter(asked, amqpjms.RetryAfter(time.Hour, io.EOF)), asked},
		"unsendable":           {amqpjms.RetryAfter(asked, amqpjms.ErrUnsendable), asked},
		"below Backoff":        {amqpjms.RetryAfter(time.Millisecond, io.EOF), time.Millisecond},
		"zero":                 {amqpjms.RetryAfter(0, io.EOF), backoff},
		"a date in the past":   {amqpjms.RetryAfter(-time.Hour, io.EOF), backoff},
		"seconds, but no unit": {amqpjms.RetryAfter(120, io.EOF), backoff},
	} {
		t.Run(name, func(t *testing.T) {
			withRigs(t, everyConsumeKind(), func(t *testing.T, g *rig, consume consumeKind) {
				g.dial()
				g.publish("q", "1")
				var kept []amqpjms.View
				var calls []time.Time
				var settled int
				require.NoError(t, consume(g, amqpjms.ConsumeOptions{
					Limit: 1, Backoff: func(int) time.Duration { return backoff },
					Settled: func(v amqpjms.View, _ error) { settled = v.Attempt() },
				}, func(v amqpjms.View) error {
					kept, calls = append(kept, v), append(calls, time.Now())
					if len(calls) < 3 {
						return row.err
					}
					return nil
				}))
				require.Equal(t, []time.Duration{row.wait, row.wait}, []time.Duration{calls[1].Sub(calls[0]), calls[2].Sub(calls[1])})
				for i, v := range kept {
					require.Equal(t, i+1, v.Attempt(), "a View that the handler has kept does not change")
					require.EqualValues(t, 1, v.DeliveryCount())
				}
				require.Equal(t, 3, settled)
				require.Empty(t, g.queued("q"))
			})
		})
	}
}

func TestRetryAfterWrapsItsError(t *testing.T) {
	err := amqpjms.RetryAfter(time.Minute, io.EOF)
	require.ErrorIs(t, err, io.EOF)
	require.EqualError(t, err, "EOF")
	require.NotErrorIs(t, err, amqpjms.ErrPermanent)
	require.Zero(t, amqpjms.View{}.Attempt())
}

func TestWhatWinsOverRetryAfter(t *testing.T) {
	later := func(err error) error { return amqpjms.RetryAfter(time.Hour, err) }
	type row struct {
		err      error
		attempts int
		want     []int // what the handler sees as its attempts
		isLetter bool
		took     time.Duration
	}
	withRigs(t, map[string]row{
		"Permanent inside":    {err: later(amqpjms.Permanent(io.EOF)), want: []int{1}, isLetter: true},
		"Permanent outside":   {err: amqpjms.Permanent(later(io.EOF)), want: []int{1}, isLetter: true},
		"ErrUnsendable":       {err: later(amqpjms.ErrUnsendable), want: []int{1}, isLetter: true},
		"ErrRedeliver inside": {err: later(amqpjms.ErrRedeliver), want: []int{1, 1}},
		"ErrRedeliver beside": {err: errors.Join(later(io.EOF), amqpjms.ErrRedeliver), want: []int{1, 1}},
		"Attempts":            {err: later(io.EOF), attempts: 3, want: []int{1, 2, 3}, isLetter: true, took: 2 * time.Hour},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", "1")
		var seen []int
		began := time.Now()
		o := amqpjms.ConsumeOptions{Limit: 1, Attempts: row.attempts, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, everyConsumeKind()["Consume"](g, o, func(v amqpjms.View) error {
			if seen = append(seen, v.Attempt()); !row.isLetter && len(seen) > 1 {
				return nil
			}
			return row.err
		}))
		require.Equal(t, row.want, seen)
		require.Equal(t, row.isLetter, len(g.queued("dead")) == 1)
		require.Equal(t, row.took, time.Since(began).Truncate(time.Minute))
	})
}

// The last attempt has asked for an hour, but what is retried after that attempt is the dead letter.
func TestRetryAfterDoesNotDelayADeadLetter(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var isMissing atomic.Bool
		isMissing.Store(true)
		g.broker.Answer = func(a amqptest.Attach) (answer amqptest.Answer) {
			if a.Address == "dead" && isMissing.Load() {
				answer.Refuse = "amqp:not-found"
			}
			return answer
		}
		g.dial()
		g.publish("q", "1")
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")},
			func(context.Context, amqpjms.View) error { return amqpjms.RetryAfter(time.Hour, io.EOF) })
		synctest.Sleep(45 * time.Second)
		require.ErrorContains(t, g.Status().Err, "cannot be copied")
		isMissing.Store(false)
		synctest.Sleep(15 * time.Second)
		require.Equal(t, []string{"1"}, g.queued("dead"))
	})
}

func TestRetryAfterKeepsItsGroupInOrder(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a/1", "a/2", "b/1", "c")
		g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "a/1" && v.Attempt() == 1 {
				return amqpjms.RetryAfter(10*time.Minute, io.EOF)
			}
			return nil
		})
		synctest.Sleep(9 * time.Minute)
		require.Equal(t, "b/1 c", g.handled.String())
		require.NoError(t, g.Status().Err)
		require.Contains(t, g.logs.String(), "after=10m0s")
		synctest.Sleep(2 * time.Minute)
		require.Equal(t, "b/1 c a/1 a/2", g.handled.String())
	})
}

// Each call takes a second, and the first message is due again during the third.
func TestWhereADueMessageGoes(t *testing.T) {
	type row struct {
		first string
		batch int
		want  string
	}
	withRigs(t, map[string]row{
		"without a group":     {"w", 1, "w 1 2 3 4 5 6 7 w late"},
		"with a group":        {"g/w", 1, "g/w 1 2 g/w 3 4 5 6 7 late"},
		"a batch":             {"w", 2, "w,1 2,3 4,5 6,7 w,1 late"},
		"a batch's one group": {"g/w", 2, "g/w,1 2,3 4,5 g/w,1 6,7 late"},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", row.first, "1", "2", "3", "4", "5", "6", "7")
		inBackground(func() error {
			o := &amqpjms.ConsumeOptions{Held: 100, Batch: row.batch}
			return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error {
				var texts []string
				for _, v := range batch {
					texts = append(texts, textIn(v))
				}
				fmt.Fprint(&g.handled, strings.Join(texts, ","))
				time.Sleep(time.Second)
				if texts[0] == row.first && batch[0].Attempt() == 1 {
					return amqpjms.RetryAfter(1500*time.Millisecond, io.EOF)
				}
				return nil
			})
		})
		synctest.Sleep(3700 * time.Millisecond)
		g.publish("q", "late")
		synctest.Sleep(time.Minute)
		require.Equal(t, row.want, g.handled.String())
	})
}

// The retries alone could keep the handler busy forever.
func TestRequestedRetriesStarveNoNewMessage(t *testing.T) {
	for _, prefix := range []string{"waits", "waits/"} {
		for _, held := range []int{0, 1000} {
			t.Run(fmt.Sprint(prefix, held), func(t *testing.T) {
				withRigs(t, everyConsumeKind(), func(t *testing.T, g *rig, consume consumeKind) {
					g.dial()
					for i := range 40 {
						g.publish("q", strconv.Itoa(i)+prefix)
					}
					var good atomic.Int64
					inBackground(func() error {
						return consume(g, amqpjms.ConsumeOptions{Held: held}, func(v amqpjms.View) error {
							time.Sleep(53 * time.Millisecond)
							if strings.Contains(textIn(v), "waits") {
								return amqpjms.RetryAfter(100*time.Millisecond, io.EOF)
							}
							good.Add(1)
							return nil
						})
					})
					synctest.Sleep(40 * time.Second)
					g.publish("q", repeated("good", 20)...)
					synctest.Sleep(70 * time.Second)
					require.EqualValues(t, 20, good.Load())
				})
			})
		}
	}
}

func TestHealthDuringRequestedWaits(t *testing.T) {
	type row struct {
		options   amqpjms.ConsumeOptions
		inputs    []string
		isStalled bool
	}
	withRigs(t, map[string]row{
		"one waits":                        {inputs: []string{"waits"}},
		"many wait":                        {inputs: repeated("waits", 255)},
		"they keep failing":                {inputs: repeated("waits briefly", 20)},
		"a group waits":                    {inputs: []string{"g/waits", "g/2"}},
		"all that a job wants wait":        {options: amqpjms.ConsumeOptions{Limit: 2}, inputs: repeated("waits", 5)},
		"a new message is slow":            {inputs: append(repeated("waits briefly", 5), "slow")},
		"a backlog has its first attempts": {inputs: repeated("waits after a while", 200)},
		"one plain failure follows":        {options: amqpjms.ConsumeOptions{Handlers: 2}, inputs: []string{"waits briefly, then fails once, and hangs"}},
		"Held leaves room":                 {options: amqpjms.ConsumeOptions{Held: 1000}, inputs: repeated("waits", 600)},

		"the window is full":         {inputs: repeated("waits", 256), isStalled: true},
		"Held is full":               {options: amqpjms.ConsumeOptions{Held: 1}, inputs: []string{"waits"}, isStalled: true},
		"retries take every handler": {inputs: repeated("waits briefly, and hangs", 3), isStalled: true},
		"others fail plainly":        {inputs: []string{"waits", "fails", "fails too"}, isStalled: true},
		"it fails plainly later":     {inputs: repeated("waits briefly, then fails", 2), isStalled: true},
		"both kinds fill Held":       {options: amqpjms.ConsumeOptions{Held: 2}, inputs: repeated("alternates briefly", 2), isStalled: true},
		"it is handed back":          {inputs: repeated("is handed back", 2), isStalled: true},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", row.inputs...)
		over := make(chan struct{})
		defer close(over)
		g.consume(fromQueue("q"), &row.options, func(_ context.Context, v amqpjms.View) error {
			has := func(words string) bool { return strings.Contains(textIn(v), words) }
			switch {
			case has("slow"), has("hangs") && v.Attempt() > 2:
				<-over
				return nil
			case has("handed back"):
				return amqpjms.RetryAfter(time.Hour, amqpjms.ErrRedeliver)
			case has("alternates") && v.Attempt()%2 == 0, has("fails") && (!has("then") || v.Attempt() > 1):
				return io.EOF
			case has("briefly"):
				return amqpjms.RetryAfter(3*time.Second, io.EOF)
			case has("a while"):
				time.Sleep(900 * time.Millisecond)
			}
			return amqpjms.RetryAfter(50*time.Minute, io.EOF)
		})
		for second := range 300 {
			synctest.Sleep(1001 * time.Millisecond)
			switch err := g.Status().Err; {
			case !row.isStalled, second < 29:
				require.NoError(t, err, "after %d s", second)
			case second > 60:
				require.ErrorContains(t, err, "stalled", "after %d s", second)
			}
		}
	})
}

func TestGoodMessagesPassThousandsThatWait(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", slices.Concat(repeated("waits", 3000), repeated("good", 100))...)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 5000}, func(_ context.Context, v amqpjms.View) error {
			if strings.HasPrefix(textIn(v), "waits") && v.Attempt() == 1 {
				return amqpjms.RetryAfter(10*time.Minute, io.EOF)
			}
			return nil
		})
		synctest.Sleep(9 * time.Minute)
		require.Equal(t, strings.Join(repeated("good", 100), " "), g.handled.String())
		synctest.Sleep(2 * time.Minute)
		require.EqualValues(t, 3100, g.Status().Consumers[0].Handled)
	})
}

// One message still waits, and one is due but has yielded to a third, which is in the handler.
func TestStopAndReconnectEndARequestedWait(t *testing.T) {
	withRigs(t, map[string]bool{"a stop": true, "a reconnect": false}, func(t *testing.T, g *rig, stops bool) {
		g.dial()
		g.publish("q", "forever", "briefly", "slow", "new")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := inBackground(func() error {
			return g.Consume(ctx, fromQueue("q"), &amqpjms.ConsumeOptions{Held: 10}, func(ctx context.Context, v amqpjms.View) error {
				switch text := textIn(v); {
				case g.Status().Reconnects > 0:
					fmt.Fprint(&g.handled, text, v.Attempt())
				case text == "forever":
					return amqpjms.RetryAfter(math.MaxInt64, io.EOF)
				case text == "briefly":
					return amqpjms.RetryAfter(time.Second, io.EOF)
				default:
					time.Sleep(3 * time.Second)
				}
				return nil
			})
		})
		synctest.Sleep(2 * time.Second)
		if stops {
			began := time.Now()
			cancel()
			require.NoError(t, <-ended)
			require.Less(t, time.Since(began), 2*time.Second)
			require.Equal(t, []string{"forever", "briefly", "new"}, g.queued("q"))
			return
		}
		g.broker.Cut()
		synctest.Sleep(15 * time.Second)
		require.Equal(t, "forever1 briefly1 slow1 new1", g.handled.String())
	})
}

// A refused commit returns the message to the broker, but counts toward Attempts, so a handler that gives up by the count must
// see it rise.
func TestAttemptCountsRefusedCommits(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = refuseCommits
		g.dial()
		g.publish("q", "poison")
		var seen []int
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{Limit: 1, Attempts: 4}, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			seen = append(seen, v.Attempt())
			return relay(ctx, tx, v)
		}))
		require.Equal(t, []int{1, 2, 3, 4}, seen)
	})
}

func TestAttemptInASplitBatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "good", "bad")
		var seen []string
		require.NoError(t, everyConsumeKind()["ConsumeBatches"](g, amqpjms.ConsumeOptions{Limit: 2}, func(v amqpjms.View) error {
			if seen = append(seen, fmt.Sprint(textIn(v), v.Attempt())); textIn(v) == "bad" {
				return amqpjms.Permanent(io.EOF)
			}
			return nil
		}))
		require.Equal(t, []string{"good1", "bad1", "good2", "bad2"}, seen)
	})
}

// Each refused commit returns the waiting message to the broker too.
func TestRequestedWaitOutlastsRefusedCommitsOfOthers(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = refuseCommits
		g.dial()
		g.publish("q", "waits", "poison")
		began := time.Now()
		var calls []string
		settled := map[string]int{}
		o := amqpjms.ConsumeOptions{Limit: 2, Attempts: 3, Settled: func(v amqpjms.View, _ error) { settled[textIn(v)] = v.Attempt() }}
		require.NoError(t, <-g.consumeTx(o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "waits" {
				if calls = append(calls, fmt.Sprint(v.Attempt(), " at ", time.Since(began).Truncate(time.Minute))); v.Attempt() < 3 {
					return amqpjms.RetryAfter(10*time.Minute, io.EOF)
				}
			}
			return relay(ctx, tx, v)
		}))
		require.Equal(t, []string{"1 at 0s", "2 at 10m0s", "3 at 20m0s"}, calls)
		require.Equal(t, []string{"waits"}, g.queued("out"))
		require.Equal(t, map[string]int{"waits": 3, "poison": 3}, settled)
	})
}

func TestDueMessageDoesNotWaitForABatchToFill(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "waits", "waits too")
		inBackground(func() error {
			return everyConsumeKind()["ConsumeBatches"](g, amqpjms.ConsumeOptions{Held: 10, BatchWait: time.Hour}, func(v amqpjms.View) error {
				if strings.HasPrefix(textIn(v), "waits") && v.Attempt() == 1 {
					return amqpjms.RetryAfter(5*time.Second, io.EOF)
				}
				fmt.Fprint(&g.handled, textIn(v))
				return nil
			})
		})
		g.publish("q", "new")
		synctest.Sleep(4 * time.Second)
		require.Empty(t, g.handled.String())
		synctest.Sleep(2 * time.Second)
		require.Equal(t, "new waits waits too", g.handled.String())
	})
}

func TestFailureAfterARequestedWaitStartsItsOwnTime(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2")
		g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			if v.Attempt() == 1 {
				return amqpjms.RetryAfter(10*time.Minute, io.EOF)
			}
			return io.EOF
		})
		synctest.Sleep(10*time.Minute + 25*time.Second)
		require.NoError(t, g.Status().Err)
		synctest.Sleep(10 * time.Second)
		require.ErrorContains(t, g.Status().Err, "stalled")
	})
}

// The broker no longer has the message, so waiting beyond Grace would lose it.
func TestStopRetriesAWaitingPreSettledMessage(t *testing.T) {
	type row struct{ wait, took time.Duration }
	withRigs(t, map[string]row{
		"long waits end early":                       {time.Hour, 7 * time.Second},
		"so do those that leave the handler no time": {36 * time.Second, 7 * time.Second},
		"others are kept":                            {9 * time.Second, 18 * time.Second},
	}, func(t *testing.T, g *rig, row row) {
		began := time.Now()
		g.dial()
		g.publish("q", "1")
		from := fromQueue("q")
		from.PreSettled = true
		var seen []int
		require.NoError(t, g.Consume(g.within(7*time.Second), from, nil, func(_ context.Context, v amqpjms.View) error {
			if seen = append(seen, v.Attempt()); v.Attempt() < 3 {
				return amqpjms.RetryAfter(row.wait, io.EOF)
			}
			return nil
		}))
		require.Equal(t, []int{1, 2, 3}, seen)
		require.Equal(t, row.took, time.Since(began).Truncate(time.Second))
	})
}

func TestOthersPassRequestedWaitsAtOnce(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", append(repeated("waits", 255), "good")...)
		g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) != "good" {
				return amqpjms.RetryAfter(time.Minute, io.EOF)
			}
			return nil
		})
		synctest.Sleep(300 * time.Millisecond)
		require.Equal(t, "good", g.handled.String())
	})
}

func TestConsumeTxDropsTheOutputsOfAFailedAttempt(t *testing.T) {
	withTxRigs(t, map[string]error{
		"an error":                    io.EOF,
		"RetryAfter":                  amqpjms.RetryAfter(time.Minute, io.EOF),
		"RetryAfter without a reason": amqpjms.RetryAfter(time.Minute, nil),
	}, func(t *testing.T, g *rig, failure error) {
		g.dial()
		g.publish("q", "succeeds", "never does")
		o := deadAfter(3)
		o.Limit = 2
		require.NoError(t, <-g.consumeTx(o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			err := sending(fmt.Sprint(textIn(v), " in attempt ", v.Attempt()), "out")(tx)
			if err == nil && (textIn(v) != "succeeds" || v.Attempt() < 3) {
				return failure
			}
			return err
		}))
		require.Equal(t, []string{"succeeds in attempt 3"}, g.queued("out"))
		require.Equal(t, []string{"never does"}, g.queued("dead"))
	})
}
