package clienttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// handingBack returns a handler that hands each message back until it has been delivered n times.
func handingBack(n int32) func(context.Context, amqpjms.View) error {
	return func(_ context.Context, v amqpjms.View) error {
		if v.DeliveryCount() < n {
			return fmt.Errorf("no database: %w", amqpjms.ErrRedeliver)
		}
		return nil
	}
}

func TestRedeliverIsAFailedDeliveryAndNoAttempt(t *testing.T) {
	withRigs(t, map[string]amqpjms.ConsumeOptions{
		"Limit":      {Attempts: 1, Limit: 2},
		"UntilEmpty": {Attempts: 1, UntilEmpty: true},
	}, func(t *testing.T, g *rig, o amqpjms.ConsumeOptions) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "1", "2")
		require.NoError(t, <-g.consume(fromQueue("q"), &o, handingBack(30)))
		require.ElementsMatch(t, []string{"1", "2"}, g.calls())
		require.Empty(t, g.queued("q"))
		require.Contains(t, g.logs.String(), "no database")
	})
}

func TestRedeliverDoesNotSpinOrHoldUpOthers(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a/sick", "a/1", "2")
		var calls atomic.Int64
		g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) != "a/sick" {
				return nil
			}
			calls.Add(1)
			return amqpjms.ErrRedeliver
		})
		time.Sleep(time.Minute)
		require.InDelta(t, 70, calls.Load(), 2, "steps of 25 ms add up to a minute after 69 returns")
		require.ElementsMatch(t, []string{"a/1", "2"}, g.calls())
		s := g.consumer()
		require.NoError(t, s.Err)
		require.Equal(t, [3]int64{2, 0, 0}, [3]int64{s.Handled, s.Retried, s.GivenUp})
	})
}

// A broker raises the delivery count, so the Client must recognize a message whose bytes have changed.
func TestRedeliverWaitsAnotherStepEachTime(t *testing.T) {
	withRigs(t, map[string]amqpjms.Peer{
		"Artemis": amqpjms.Artemis(), "Classic": amqpjms.ActiveMQ(), "Broker-J": amqpjms.BrokerJ(), "RabbitMQ": amqpjms.RabbitMQ(),
	}, func(t *testing.T, g *rig, peer amqpjms.Peer) {
		g.standFor(peer)
		g.broker.Redeliver = counted
		g.dial()
		g.publish(must(peer.Address(amqpjms.Queue.Named("q"))), "again")
		var waits []int64 // in milliseconds
		last := time.Now()
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, func(ctx context.Context, v amqpjms.View) error {
			waits, last = append(waits, time.Since(last).Milliseconds()), time.Now()
			return handingBack(9)(ctx, v)
		}))
		require.Equal(t, []int64{0, 25, 50, 75, 100, 125, 150, 175}, waits[1:])
	})
}

func TestRedeliverHandsBackAWholeBatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "1", "2", "3", "4")
		var batches []string
		o := &amqpjms.ConsumeOptions{Batch: 4, Attempts: 1, Limit: 4}
		require.NoError(t, g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(ctx context.Context, batch []amqpjms.View) error {
			var counts []string
			for _, v := range batch {
				counts = append(counts, fmt.Sprint(v.DeliveryCount()))
			}
			batches = append(batches, strings.Join(counts, ""))
			return handingBack(3)(ctx, batch[0])
		}))
		require.Equal(t, []string{"1111", "2222", "3333"}, batches)
		require.Empty(t, g.queued("q"))
	})
}

func TestRedeliverDropsTheOutputsOfATransaction(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "1")
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{Attempts: 1, Limit: 1}, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return errors.Join(relay(ctx, tx, v), handingBack(3)(ctx, v))
		}))
		require.Equal(t, []string{"1", "1", "1"}, g.calls())
		require.Equal(t, []string{"1"}, g.queued("out"))
	})
}

func TestRedeliverCountsDuringAStop(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "1")
		ctx, cancel := context.WithCancel(t.Context())
		require.NoError(t, g.Consume(ctx, fromQueue("q"), nil, func(context.Context, amqpjms.View) error {
			cancel()
			return amqpjms.ErrRedeliver
		}))
		require.EqualValues(t, 1, g.stored("q")[0].Header.DeliveryCount)
	})
}

func TestRedeliverIsAPlainErrorWhereNothingComesBack(t *testing.T) {
	type row struct {
		from   amqpjms.Consumer
		answer amqptest.Answer
		err    error
		calls  int
	}
	q := amqpjms.Queue.Named("q")
	withRigs(t, map[string]row{
		"browser":                   {from: amqpjms.Consumer{Destination: q, Browse: true}, err: amqpjms.ErrRedeliver, calls: 3},
		"pre-settled":               {from: amqpjms.Consumer{Destination: q, PreSettled: true}, err: amqpjms.ErrRedeliver, calls: 3},
		"pre-settled by the broker": {from: fromQueue("q"), answer: amqptest.Answer{PreSettles: true}, err: amqpjms.ErrRedeliver, calls: 3},
		"Permanent outranks it":     {from: fromQueue("q"), err: amqpjms.Permanent(amqpjms.ErrRedeliver), calls: 1},
	}, func(t *testing.T, g *rig, row row) {
		g.answer("q", row.answer)
		g.dial()
		g.publish("q", "1")
		calls := 0
		require.NoError(t, <-g.consume(row.from, &amqpjms.ConsumeOptions{Attempts: 3, Limit: 1}, func(context.Context, amqpjms.View) error {
			calls++
			return row.err
		}))
		require.Equal(t, row.calls, calls)
		require.Contains(t, g.logs.String(), "given up")
		require.NotContains(t, g.logs.String(), "message handed back")
	})
}

// Before 4.1, only a message's offset suggests that its source is a stream, which would not deliver it again.
func TestRedeliverIsAPlainErrorInAStream(t *testing.T) {
	type row struct {
		version   string // "" for a broker that says that the source is a stream
		peer      amqpjms.Peer
		offset    bool
		handsBack bool
	}
	withRigs(t, map[string]row{
		"a known stream":                 {},
		"a known queue, with an offset":  {version: "4.2.0", offset: true, handsBack: true},
		"RabbitMQ 3":                     {version: "3.13.7", handsBack: true},
		"RabbitMQ 3, with an offset":     {version: "3.13.7", offset: true},
		"a Peer that is without streams": {version: "3.13.7", peer: amqpjms.Peer{QueuePrefix: "/amq/queue/"}, offset: true, handsBack: true},
	}, func(t *testing.T, g *rig, r row) {
		g.options.Peer = r.peer
		g.announce("RabbitMQ", r.version)
		if r.version == "" {
			g.serveStreams()
		}
		g.dial()
		m := amqp.Message{Value: "1"}
		if r.offset {
			m.Annotations = amqp.Annotations{"x-stream-offset": int64(7)}
		}
		g.broker.Publish(must(g.Peer().Address(amqpjms.Queue.Named("q"))), must(m.MarshalBinary()))
		var failed atomic.Bool
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, func(context.Context, amqpjms.View) error {
			if failed.Swap(true) {
				return nil
			}
			return amqpjms.ErrRedeliver
		}))
		require.Equal(t, "1", g.handled.String())
		require.Equal(t, r.handsBack, g.outcomes("\x00\x53\x27") == 1, "settled as modified")
	})
}

func TestRedeliverHoldsAMessageForTenSecondsAtMost(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1")
		failures, held := make(chan time.Time, 100), make(chan time.Duration, 100)
		o := &amqpjms.ConsumeOptions{Settled: func(amqpjms.View, error) { held <- time.Since(<-failures) }}
		require.NoError(t, g.Consume(g.within(20*time.Minute), fromQueue("q"), o, func(context.Context, amqpjms.View) error {
			time.Sleep(20 * time.Second)
			failures <- time.Now()
			return amqpjms.ErrRedeliver
		}))
		require.Greater(t, len(held), 30)
		for range len(held) {
			require.LessOrEqual(t, <-held, 10*time.Second)
		}
	})
}

func TestRedeliverNeedsNoFreeHandler(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "sick")
		var r reports
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Settled: r.settled}, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "sick" {
				return amqpjms.ErrRedeliver
			}
			time.Sleep(10 * time.Minute)
			return nil
		})
		g.publish("q", "slow") // while the second delivery is held for 25 ms
		time.Sleep(9 * time.Minute)
		got := r.all()
		time.Sleep(2 * time.Minute)
		require.Len(t, got, 2)
	})
}

func TestRedeliverWaitsForNoOtherBatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "1", "2")
		var r reports
		inBackground(func() error {
			o := &amqpjms.ConsumeOptions{Batch: 2, Held: 10, BatchWait: time.Second, Settled: r.settled}
			return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error {
				if textIn(batch[0]) == "failing" {
					return errors.New("has failed")
				}
				return amqpjms.ErrRedeliver
			})
		})
		g.publish("q", "failing") // while the second deliveries are held for 25 ms
		time.Sleep(10 * time.Minute)
		n := map[string]int{}
		for _, line := range r.all() {
			n[line[:1]]++
		}
		require.Greater(t, min(n["1"], n["2"]), 1, "%v", n)
	})
}

func TestLimitCountsAMessageThatIsGivenUpAfterRedeliver(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.broker.RequeuesRejected, g.broker.Redeliver = brokerJProduct, true, counted
		g.dial()
		g.publish("q", "1", "2")
		var r reports
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1, Settled: r.settled}, func(_ context.Context, v amqpjms.View) error {
			switch {
			case textIn(v) == "2":
				return nil
			case v.DeliveryCount() == 1:
				return amqpjms.ErrRedeliver
			}
			return amqpjms.Permanent(errors.New("is bad"))
		}))
		require.Equal(t, []string{"1: amqpjms: handed back to the broker", "1: is bad"}, r.all())
	})
}

func TestStatusShowsThatHandedBackMessagesKeepComingBack(t *testing.T) {
	type row struct {
		held, sick int
		takes      time.Duration
		stalled    bool
	}
	withRigs(t, map[string]row{
		"Held 1":                       {1, 1, 0, true},
		"Held 1, slow handler":         {1, 1, 10 * time.Second, true},
		"Held 4, slow handler":         {4, 4, 5 * time.Second, true},
		"one message in a free window": {0, 1, 10 * time.Second, true},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", slices.Repeat([]string{"sick"}, row.sick)...)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: row.held}, func(context.Context, amqpjms.View) error {
			time.Sleep(row.takes)
			return amqpjms.ErrRedeliver
		})
		time.Sleep(2*time.Minute + time.Millisecond)
		for range 100 {
			time.Sleep(time.Second)
			err := g.consumer().Err
			require.Equal(t, row.stalled, err != nil, "%v", err)
		}
	})
}

func TestASlowSecondDeliveryIsNoStall(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "1")
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 1}, func(ctx context.Context, v amqpjms.View) error {
			time.Sleep(time.Duration(v.DeliveryCount()-1) * 2 * time.Minute)
			return handingBack(2)(ctx, v)
		})
		time.Sleep(time.Minute)
		require.NoError(t, g.consumer().Err)
		time.Sleep(2 * time.Minute)
		require.Equal(t, []string{"1"}, g.calls())
	})
}
