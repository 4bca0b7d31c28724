package clienttest

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The halves of a batch would otherwise call a service at once that has just asked for a pause.
func TestSplitBatchKeepsARequestedWait(t *testing.T) {
	const asked = 7 * time.Minute
	type row struct {
		err  error
		wait time.Duration
	}
	withRigs(t, map[string]row{
		"the last attempt":     {amqpjms.RetryAfter(asked, io.EOF), asked},
		"no wait is requested": {io.EOF, 0},
		"Permanent":            {amqpjms.RetryAfter(asked, amqpjms.Permanent(io.EOF)), 0},
		"ErrUnsendable":        {amqpjms.RetryAfter(asked, amqpjms.ErrUnsendable), 0},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", "1", "2")
		var sizes []int
		var calls []time.Time
		o := &amqpjms.ConsumeOptions{Limit: 2, Batch: 2, Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error {
			sizes, calls = append(sizes, len(batch)), append(calls, time.Now())
			if len(batch) > 1 {
				return row.err
			}
			return nil
		}))
		require.Equal(t, []int{2, 1, 1}, sizes)
		require.Equal(t, row.wait, calls[1].Sub(calls[0]))
		require.Empty(t, g.queued("dead"))
	})
}
