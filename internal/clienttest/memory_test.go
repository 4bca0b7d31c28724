package clienttest

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestBatchesKeepNoSettledMessage(t *testing.T) {
	const count, batch = 500, 10
	withRigs(t, map[string]func(*amqp.ReceiverOptions){
		"default": nil,
		"OnDeliveryStateChanged": func(o *amqp.ReceiverOptions) {
			o.OnDeliveryStateChanged = func(*amqp.Message, amqp.DeliveryState) {}
		},
	}, func(t *testing.T, g *rig, link func(*amqp.ReceiverOptions)) {
		g.dial()
		g.publish("q", slices.Repeat([]string{"a text that is too long to share its allocation"}, count)...)
		handled := make(chan weak.Pointer[byte], count)
		inBackground(func() error {
			return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), &amqpjms.ConsumeOptions{Batch: batch, Link: link}, func(_ context.Context, vs []amqpjms.View) error {
				for _, v := range vs {
					handled <- weak.Make(&v.Encoded()[0])
				}
				return nil
			})
		})
		time.Sleep(time.Minute)
		require.Len(t, handled, count)
		runtime.GC()
		kept := 0
		for range count {
			if (<-handled).Value() != nil {
				kept++
			}
		}
		require.Less(t, kept, count/5, "messages in memory while the link is attached")
	})
}
