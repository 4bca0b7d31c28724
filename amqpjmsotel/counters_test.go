package amqpjmsotel_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmsotel"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCountersDoNotFallWhenAConsumerEnds(t *testing.T) {
	withRig(t, amqpjmsotel.Options{Template: func(amqpjms.Destination) string { return "all" }}, func(t *testing.T, r *rig) {
		ctx, stop := context.WithCancel(r.ctx)
		defer stop()
		accept := func(context.Context, amqpjms.View) error { return nil }
		go r.Consume(ctx, from("ends"), nil, accept)
		go r.Consume(r.ctx, from("stays"), nil, accept)
		handled := func() float64 {
			synctest.Sleep(time.Minute)
			return r.metric("amqpjms.consumer.handled")["all"]
		}
		r.send("ends")
		r.send("stays")
		require.Equal(t, 2.0, handled())
		stop()
		require.Equal(t, 2.0, handled())
		r.send("stays")
		require.Equal(t, 3.0, handled())
	})
}

// A counter that grew with each collection would make an alert such as SendsFailOrWait fire for good after one failure. Each
// kind of event happens a different number of times, so that no counter can stand in for another.
func TestEveryCounterHasItsValueInEveryCollection(t *testing.T) {
	withRig(t, amqpjmsotel.Options{}, func(t *testing.T, r *rig) {
		go r.Consume(r.ctx, from("orders"), &amqpjms.ConsumeOptions{Attempts: 6}, func(_ context.Context, v amqpjms.View) error {
			if text, _ := v.Text(); text.Or("") == "poison" {
				return io.EOF
			}
			return nil
		})
		r.broker.Fail(queue("missing"), amqpjmstest.Missing)
		for round := 1.0; round <= 3; round++ {
			r.broker.Cut()
			synctest.Sleep(time.Minute)
			for _, text := range strings.Fields("poison poison a b c") {
				_, err := r.Send(r.ctx, to("orders"), amqpjms.NewText(text))
				require.NoError(t, err)
			}
			for range 3 {
				_, err := r.Send(r.ctx, to("missing"), amqpjms.NewText("a"))
				require.ErrorIs(t, err, amqpjms.ErrNotSent)
			}
			for range 4 {
				require.ErrorIs(t, r.sendWithoutAnswer("orders"), amqpjms.ErrOutcomeUnknown)
			}
			synctest.Sleep(time.Minute)
			for range 2 {
				for name, inEachRound := range map[string]float64{"reconnects": 1, "sent": 5, "not_sent": 3, "outcome_unknown": 4} {
					require.Equal(t, map[string]float64{"": round * inEachRound}, r.metric("amqpjms.client."+name), name)
				}
				for name, inEachRound := range map[string]float64{"handled": 3 + 4, "retried": 10, "given_up": 2} {
					require.Equal(t, map[string]float64{"orders": round * inEachRound}, r.metric("amqpjms.consumer."+name), name)
				}
			}
		}
	})
}

func TestCountersOutlastTheLastConsumer(t *testing.T) {
	withRig(t, amqpjmsotel.Options{}, func(t *testing.T, r *rig) {
		for _, want := range []float64{1, 2} {
			ctx, stop := context.WithCancel(r.ctx)
			go r.Consume(ctx, from("orders"), nil, func(context.Context, amqpjms.View) error { return nil })
			r.send("orders")
			synctest.Sleep(time.Minute)
			require.Equal(t, map[string]float64{"orders": want}, r.metric("amqpjms.consumer.handled"))
			stop()
			synctest.Sleep(time.Minute)
			require.Equal(t, map[string]float64{"orders": want}, r.metric("amqpjms.consumer.handled"))
			require.Empty(t, r.metric("amqpjms.consumer.healthy"))
		}
	})
}

// No collection comes between the end of one call and the work of the next.
func TestEndedConsumerCancelsNoCountsOfOthers(t *testing.T) {
	withRig(t, amqpjmsotel.Options{Template: func(amqpjms.Destination) string { return "all" }}, func(t *testing.T, r *rig) {
		giveUp := func(name string, n int) (stop func()) {
			ctx, stop := context.WithCancel(r.ctx)
			go r.Consume(ctx, from(name), nil, func(context.Context, amqpjms.View) error { return amqpjms.Permanent(io.EOF) })
			for range n {
				r.send(name)
			}
			synctest.Sleep(time.Minute)
			return stop
		}
		requireGivenUp := func(want float64) {
			t.Helper()
			require.Equal(t, map[string]float64{"all": want}, r.metric("amqpjms.consumer.given_up"))
		}
		stopFirst := giveUp("first", 5)
		requireGivenUp(5)
		stopFirst()
		stopSecond := giveUp("second", 3)
		requireGivenUp(8)
		defer giveUp("third", 20)()
		requireGivenUp(28)
		stopSecond()
		r.send("third")
		synctest.Sleep(time.Minute)
		requireGivenUp(29)
	})
}

// No collection sees the job running.
func TestShortJobsAreCounted(t *testing.T) {
	withRig(t, amqpjmsotel.Options{}, func(t *testing.T, r *rig) {
		for i, o := range []*amqpjms.ConsumeOptions{{Limit: 1, Attempts: 2}, {UntilEmpty: true, Attempts: 2}} {
			r.send("orders")
			require.NoError(t, r.Consume(r.ctx, from("orders"), o, func(context.Context, amqpjms.View) error { return io.EOF }))
			want := map[string]float64{"orders": float64(i + 1)}
			require.Equal(t, want, r.metric("amqpjms.consumer.given_up"))
			require.Equal(t, want, r.metric("amqpjms.consumer.retried"))
		}
	})
}

func TestCountsAreExactWhileJobsAndCollectionsOverlap(t *testing.T) {
	withRig(t, amqpjmsotel.Options{Template: func(amqpjms.Destination) string { return "all" }}, func(t *testing.T, r *rig) {
		var running sync.WaitGroup
		var calls atomic.Int64
		for worker := range 4 {
			running.Go(func() {
				for job := range 25 {
					name, n := fmt.Sprint("q", worker, ".", job), 1+job%3
					for range n {
						r.send(name)
					}
					assert.NoError(t, r.Consume(r.ctx, from(name), &amqpjms.ConsumeOptions{Limit: n}, func(context.Context, amqpjms.View) error {
						time.Sleep(time.Second)
						calls.Add(1)
						return nil
					}))
				}
			})
		}
		running.Go(func() {
			for range 60 {
				time.Sleep(time.Second)
				r.collect()
			}
		})
		running.Wait()
		require.Equal(t, map[string]float64{"all": float64(calls.Load())}, r.metric("amqpjms.consumer.handled"))
	})
}

func TestUnregisterCountsALastTime(t *testing.T) {
	withRig(t, amqpjmsotel.Options{}, func(t *testing.T, r *rig) {
		r.send("orders")
		require.NoError(t, r.status.Unregister())
		r.send("orders")
		require.NoError(t, r.Consume(r.ctx, from("orders"), &amqpjms.ConsumeOptions{Limit: 2}, func(context.Context, amqpjms.View) error { return nil }))
		require.NoError(t, r.status.Unregister())
		require.Equal(t, map[string]float64{"": 1}, r.metric("amqpjms.client.sent"))
		require.Empty(t, r.metric("amqpjms.consumer.handled"))
	})
}

// The SDK keeps 2,000 series of a metric, and adds up the others in one.
func TestNoCounterFallsOrVanishesBeyondTheLimitOfSeries(t *testing.T) {
	withRig(t, amqpjmsotel.Options{}, func(t *testing.T, r *rig) {
		accept := func(context.Context, amqpjms.View) error { return nil }
		go r.Consume(r.ctx, from("orders"), nil, accept)
		var earlier map[string]float64
		for round := range 6 {
			r.send("orders")
			for job := range 500 {
				name := fmt.Sprint("q", round, ".", job)
				r.send(name)
				require.NoError(t, r.Consume(r.ctx, from(name), &amqpjms.ConsumeOptions{Limit: 1}, accept))
			}
			synctest.Sleep(time.Second)
			handled := r.metric("amqpjms.consumer.handled")
			var sum float64
			for _, n := range handled {
				sum += n
			}
			require.EqualValues(t, 501*(round+1), sum)
			for series, n := range earlier {
				require.GreaterOrEqual(t, handled[series], n, series)
			}
			earlier = handled
		}
		require.Len(t, earlier, 2000)
	})
}
