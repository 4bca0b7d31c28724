package clienttest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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
