package clienttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// reports collects the calls of ConsumeOptions.Settled, each as the text of its message and its error.
type reports struct {
	mu    sync.Mutex
	lines []string
}

func (r *reports) settled(v amqpjms.View, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, fmt.Sprint(textIn(v), ": ", err))
}

func (r *reports) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.lines)
}

// asTextSays fails as the text of a message says. "back" is handed back at its first delivery.
func asTextSays(_ context.Context, v amqpjms.View) error {
	switch text := textIn(v); {
	case text == "bad":
		return amqpjms.Permanent(errors.New("is bad"))
	case text == "failing":
		return errors.New("has failed")
	case text == "back" && v.DeliveryCount() == 1:
		return amqpjms.ErrRedeliver
	}
	return nil
}

// A consumeCall runs one kind of Consume on "q", with a handler for single messages.
type consumeCall func(context.Context, *rig, *amqpjms.ConsumeOptions, func(context.Context, amqpjms.View) error) error

func kindsOfConsume() map[string]consumeCall {
	return map[string]consumeCall{
		"Consume": func(ctx context.Context, g *rig, o *amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) error {
			return g.Consume(ctx, fromQueue("q"), o, handle)
		},
		"ConsumeBatches": func(ctx context.Context, g *rig, o *amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) error {
			o.Batch = 1
			return g.ConsumeBatches(ctx, fromQueue("q"), o, func(ctx context.Context, batch []amqpjms.View) error { return handle(ctx, batch[0]) })
		},
		"ConsumeTx": func(ctx context.Context, g *rig, o *amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) error {
			return g.ConsumeTx(ctx, fromQueue("q"), o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				return errors.Join(relay(ctx, tx, v), handle(ctx, v))
			})
		},
	}
}

func TestSettledSaysWhatBecameOfEachDelivery(t *testing.T) {
	for name, dead := range map[string]amqpjms.Destination{"rejected": {}, "dead letters": amqpjms.Queue.Named("dead")} {
		t.Run(name, func(t *testing.T) {
			withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
				g.broker.Redeliver = counted
				g.dial()
				g.publish("q", "good", "bad", "failing", "back")
				var r reports
				o := &amqpjms.ConsumeOptions{Handlers: 2, Attempts: 3, DeadLetter: dead, UntilEmpty: true, Settled: r.settled}
				require.NoError(t, consume(g.within(time.Hour), g, o, asTextSays))
				require.ElementsMatch(t, []string{
					"good: <nil>", "bad: is bad", "failing: has failed", "back: amqpjms: handed back to the broker", "back: <nil>",
				}, r.all())
			})
		})
	}
}

func TestSettledSaysWhyAMessageIsSkipped(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		past := time.Now().Add(-time.Hour)
		g.broker.Publish("q", must((&amqp.Message{Value: "old", Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &past}}).MarshalBinary()))
		var r reports
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{SkipExpired: true, Settled: r.settled}, nil)
		require.Equal(t, []string{"old: amqpjms: the message has expired (ConsumeOptions.SkipExpired)"}, r.all())
		require.Empty(t, g.calls())
	})
}

func TestSettledReportsEachMessageOfASplitBatchOnce(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		var want []string
		for i := range 100 {
			text, err := strconv.Itoa(i), "<nil>"
			if i == 37 {
				text, err = "bad", "is bad"
			}
			g.publish("q", text)
			want = append(want, text+": "+err)
		}
		var r reports
		require.NoError(t, g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 100, Settled: r.settled},
			func(ctx context.Context, batch []amqpjms.View) (err error) {
				for _, v := range batch {
					err = cmp.Or(err, asTextSays(ctx, v))
				}
				return err
			}))
		require.Equal(t, want, r.all())
	})
}

func TestSettledWaitsForTheSocket(t *testing.T) {
	for name, cut := range map[string]bool{"the stall ends": false, "the connection is lost": true} {
		t.Run(name, func(t *testing.T) {
			withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
				g.broker.Redeliver = counted
				held, resumed := new(atomic.Bool), make(chan struct{})
				g.holdWrites(held, resumed)
				g.dial()
				g.publish("q", "1")
				var counts journal
				o := &amqpjms.ConsumeOptions{Settled: func(v amqpjms.View, err error) { fmt.Fprint(&counts, v.DeliveryCount(), " ", err) }}
				inBackground(func() error {
					return consume(t.Context(), g, o, func(context.Context, amqpjms.View) error {
						held.Store(true)
						return nil
					})
				})
				time.Sleep(3 * time.Second)
				require.Empty(t, counts.String())
				want := "1 <nil>"
				if cut {
					g.broker.Cut()
					want = "2 <nil>"
				}
				close(resumed)
				time.Sleep(time.Minute)
				require.Equal(t, want, counts.String())
			})
		})
	}
}

func TestSettledOfABrowserDoesNotWaitForTheSocket(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		held, resumed := new(atomic.Bool), make(chan struct{})
		defer close(resumed)
		g.holdWrites(held, resumed)
		g.dial()
		g.publish("q", "1")
		var r reports
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}
		g.consume(from, &amqpjms.ConsumeOptions{Settled: r.settled}, func(context.Context, amqpjms.View) error {
			held.Store(true)
			return nil
		})
		require.Equal(t, []string{"1: <nil>"}, r.all())
	})
}

// The expired message is in the same batch as the one whose handler stops the consumer.
func TestSettledReportsAMessageThatIsSkippedAtAStop(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "good")
		past := time.Now().Add(-time.Hour)
		g.broker.Publish("q", must((&amqp.Message{Value: "old", Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &past}}).MarshalBinary()))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var errs []error
		o := &amqpjms.ConsumeOptions{Batch: 2, Held: 2, SkipExpired: true, Settled: func(_ amqpjms.View, err error) { errs = append(errs, err) }}
		require.NoError(t, g.ConsumeBatches(ctx, fromQueue("q"), o, func(context.Context, []amqpjms.View) error {
			stop()
			return nil
		}))
		require.Len(t, errs, 2)
		require.ErrorIs(t, errs[1], amqpjms.ErrExpired)
	})
}

func TestSettledIsNotCalledForMessagesThatReturnByAStop(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		g.publish("q", "failing", "good", "waiting")
		var r reports
		ctx, cancel := context.WithCancel(t.Context())
		o := &amqpjms.ConsumeOptions{Held: 10, Settled: func(v amqpjms.View, err error) {
			time.Sleep(time.Second) // Consume must wait for this
			r.settled(v, err)
		}}
		require.NoError(t, consume(ctx, g, o, func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "good" {
				cancel()
			}
			return asTextSays(ctx, v)
		}))
		require.Equal(t, []string{"good: <nil>"}, r.all())
		require.Equal(t, []string{"failing", "waiting"}, g.queued("q"))
	})
}

func TestSettledReportsAMessageThatIsPacedAtAStop(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1")
		var r reports
		calls := 0
		require.NoError(t, g.Consume(g.within(time.Minute), fromQueue("q"), &amqpjms.ConsumeOptions{Settled: r.settled}, func(context.Context, amqpjms.View) error {
			calls++
			return amqpjms.ErrRedeliver
		}))
		require.Len(t, r.all(), calls)
	})
}

func TestSettledIsNotCalledForACommitInDoubt(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = func([][]byte) []byte { return amqptest.NoAnswer() }
		g.dial()
		g.publish("q", "1")
		var r reports
		g.consumeTx(amqpjms.ConsumeOptions{Settled: r.settled}, relay)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Equal(t, []string{"1"}, g.queued("out"))
		require.Empty(t, r.all())
	})
}

func TestSettledReportsMessagesWithoutAnOutcomeAfterTheirHandler(t *testing.T) {
	q := amqpjms.Queue.Named("q")
	withRigs(t, map[string]amqpjms.Consumer{
		"browser":     {Destination: q, Browse: true},
		"pre-settled": {Destination: q, PreSettled: true},
	}, func(t *testing.T, g *rig, from amqpjms.Consumer) {
		g.dial()
		g.publish("q", "good", "bad", "outlives its link")
		var r reports
		g.consume(from, &amqpjms.ConsumeOptions{Settled: r.settled}, func(ctx context.Context, v amqpjms.View) error {
			if strings.HasPrefix(textIn(v), "outlives") {
				<-ctx.Done()
			}
			return asTextSays(ctx, v)
		})
		require.Equal(t, []string{"good: <nil>", "bad: is bad"}, r.all())
		g.crash()
		require.Equal(t, []string{"good: <nil>", "bad: is bad", "outlives its link: <nil>"}, r.all())
	})
}

func TestSettledMayFailOrUseTheClient(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		g.publish("q", "panic", "exit", "send")
		o := &amqpjms.ConsumeOptions{Limit: 3, Settled: func(v amqpjms.View, _ error) {
			switch textIn(v) {
			case "panic":
				panic("no metrics")
			case "exit":
				runtime.Goexit()
			}
			_ = g.sendText("counts", fmt.Sprint(g.Status().Consumers[0].Handled))
		}}
		require.NoError(t, consume(g.within(time.Hour), g, o, asTextSays))
		require.Equal(t, []string{"3"}, g.queued("counts"))
		require.Contains(t, g.logs.String(), "no metrics")
	})
}

func TestASlowSettledSlowsTheConsumer(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		g.publish("q", slices.Repeat([]string{"good"}, 100)...)
		var calls atomic.Int64
		release := make(chan struct{})
		o := &amqpjms.ConsumeOptions{Handlers: 2, Held: 10, Limit: 100, Settled: func(amqpjms.View, error) {
			calls.Add(1)
			<-release
		}}
		done := inBackground(func() error { return consume(g.within(time.Hour), g, o, asTextSays) })
		synctest.Sleep(time.Minute)
		require.LessOrEqual(t, calls.Load(), int64(2))
		require.GreaterOrEqual(t, len(g.queued("q")), 80)
		close(release)
		require.NoError(t, <-done)
		require.EqualValues(t, 100, calls.Load())
	})
}

func TestSettledIsNotCalledForAPreSettledMessageThatMissesItsCommit(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		g.publish("q", "1")
		var r reports
		done := g.consumeTx(amqpjms.ConsumeOptions{Settled: r.settled}, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			defer time.Sleep(time.Second)
			return relay(ctx, tx, v)
		})
		g.broker.Cut()
		<-done
		require.Empty(t, g.queued("out"))
		require.NotContains(t, r.all(), "1: <nil>")
	})
}

func TestSettledReportsAPreSettledMessageThatIsLostBeforeItsRetry(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "failing")
		var r reports
		g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}, &amqpjms.ConsumeOptions{Settled: r.settled}, asTextSays)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Empty(t, g.queued("q"))
		require.Equal(t, []string{"failing: amqpjms: the link ended before the message was tried again"}, r.all())
	})
}

func TestSettledLeavesOutALostPreSettledMessageThatNoHandlerHasSeen(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a/failing", "a/waiting")
		var seen journal
		o := &amqpjms.ConsumeOptions{Settled: func(v amqpjms.View, _ error) { fmt.Fprint(&seen, textIn(v)) }}
		g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}, o, failAlways)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Equal(t, "a/failing", seen.String())
	})
}

func TestAJobWaitsForItsLastSettled(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "sick", "good")
		var running atomic.Int64
		o := &amqpjms.ConsumeOptions{Limit: 1, Grace: time.Second, Settled: func(v amqpjms.View, _ error) {
			running.Add(1)
			if v.DeliveryCount() == 2 {
				time.Sleep(time.Minute)
			}
			running.Add(-1)
		}}
		err := <-g.consume(fromQueue("q"), o, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "sick" {
				return amqpjms.ErrRedeliver
			}
			return nil
		})
		n := running.Load()
		time.Sleep(2 * time.Minute)
		require.True(t, n == 0 || errors.Is(err, amqpjms.ErrGraceOverrun), "running %d, error %v", n, err)
	})
}

func TestSettledGetsAMalformedMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.broker.Publish("q", []byte("\x00\x53\x73\xc0\xff"))
		var r reports
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Settled: func(v amqpjms.View, err error) {
			_, _ = v.MessageID()
			_, _ = v.Payload()
			r.settled(v, err)
		}}, nil)
		require.Len(t, r.all(), 1)
	})
}

func TestASlowSettledSlowsHandingBack(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "sick")
		var calls atomic.Int64
		release := make(chan struct{})
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Settled: func(v amqpjms.View, _ error) {
			if v.DeliveryCount() > 1 {
				calls.Add(1)
				<-release
			}
		}}, func(context.Context, amqpjms.View) error { return amqpjms.ErrRedeliver })
		time.Sleep(30 * time.Minute)
		n, s := calls.Load(), g.consumer()
		close(release)
		require.Less(t, n, int64(5), "about one for each place in the window, which holds %d", s.Held)
	})
}

func TestSettledReportsAllOfALostPreSettledBatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2", "3", "4")
		var r reports
		inBackground(func() error {
			from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}
			return g.ConsumeBatches(g.within(time.Hour), from, &amqpjms.ConsumeOptions{Batch: 4, Attempts: 1, Settled: r.settled}, func(ctx context.Context, batch []amqpjms.View) error {
				if len(batch) == 4 {
					return errors.New("has failed")
				}
				<-ctx.Done()
				return nil
			})
		})
		time.Sleep(10 * time.Second)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Len(t, r.all(), 4)
	})
}

func TestSettledLeavesOutABrowsedMessageThatComesAgain(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "failing")
		var r reports
		g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}, &amqpjms.ConsumeOptions{Settled: r.settled}, asTextSays)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Empty(t, r.all())
	})
}
