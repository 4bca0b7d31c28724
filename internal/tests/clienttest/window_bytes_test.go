package clienttest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// publishLarge stores n messages, of which perLimit fit in the byte limit of 64 MiB.
func (g *rig) publishLarge(address string, n, perLimit int) {
	encoded := must(amqp.NewMessage(make([]byte, 64<<20/perLimit-100)).MarshalBinary())
	for range n {
		g.broker.Publish(address, encoded)
	}
}

func TestReadingPastKeepsToByteLimit(t *testing.T) {
	const failing, perLimit = 140, 32
	withRigs(t, map[string]string{"Consume": "Consume", "ConsumeBatches": "ConsumeBatches", "ConsumeTx": "ConsumeTx"}, func(t *testing.T, g *rig, call string) {
		g.dial()
		g.publish("q", slices.Repeat([]string{"small"}, failing)...)
		o := amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Hour }}
		inBackground(func() error {
			return g.consumeBy(call, fromQueue("q"), o, func(context.Context, amqpjms.View) error { return errors.New("the database is down") })
		})
		time.Sleep(time.Minute)
		require.Equal(t, failing, g.Status().Consumers[0].Held)
		g.publishLarge("q", 2*perLimit, perLimit)
		time.Sleep(time.Minute)
		require.InDelta(t, failing+perLimit, g.Status().Consumers[0].Held, 2)
	})
}

func TestEachHandlerGetsBatchWithinByteLimit(t *testing.T) {
	const perLimit = 8
	type row struct {
		handlers, held int
		want           []int
	}
	withRigs(t, map[string]row{
		"one handler":   {handlers: 1, want: []int{perLimit}},
		"four handlers": {handlers: 4, want: []int{perLimit, perLimit, perLimit, perLimit}},
		"Held":          {handlers: 1, held: 12, want: []int{12}},
	}, func(t *testing.T, g *rig, r row) {
		g.dial()
		g.publishLarge("q", 5*perLimit, perLimit)
		ctx, stop := context.WithCancel(t.Context())
		sizes := make(chan int, 5*perLimit)
		o := &amqpjms.ConsumeOptions{Handlers: r.handlers, Held: r.held, Batch: 12, BatchWait: time.Hour}
		ended := inBackground(func() error {
			return g.ConsumeBatches(ctx, fromQueue("q"), o, func(_ context.Context, vs []amqpjms.View) error {
				sizes <- len(vs)
				<-ctx.Done()
				return nil
			})
		})
		time.Sleep(time.Minute)
		held := g.Status().Consumers[0].Held
		stop()
		require.NoError(t, <-ended)
		close(sizes)
		var got []int
		for n := range sizes {
			got, held = append(got, n), held-n
		}
		require.Equal(t, r.want, got)
		require.Zero(t, held, "messages held beyond those batches")
	})
}
