package clienttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// afterEachFrame runs a test again and again, with an interruption one frame later each time, until it
// ends first. The interruption cuts the connection, cancels ctx, or closes the Client.
func afterEachFrame(t *testing.T, test func(ctx context.Context, t *testing.T, g *rig)) {
	for _, how := range []string{"cut", "cancel", "Close"} {
		for sender, ofClient := range map[string]bool{"client": true, "broker": false} {
			n := int32(1)
			for reached := true; reached; n++ {
				reached = false
				t.Run(fmt.Sprintf("%s after frame %d of the %s", how, n, sender), func(t *testing.T) {
					withTxRig(t, func(t *testing.T, g *rig) {
						ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
						defer cancel()
						var left atomic.Int32
						g.broker.MaxFrame = 512
						g.broker.CutsAfter = func(_ amqptest.Frame, fromClient bool) bool {
							switch {
							case fromClient != ofClient || left.Add(-1) != 0:
							case how == "cancel":
								cancel()
							case how == "Close":
								go func() { assert.NoError(t, g.Close(context.Background())) }()
							default:
								return true
							}
							return false
						}
						g.dialFar()
						synctest.Wait() // or the last frames of Dial could interrupt a call that has not begun
						left.Store(n)
						test(ctx, t, g)
						reached = left.Swap(0) <= 0
					})
				})
			}
		}
	}
}

func TestTransactInterrupted(t *testing.T) {
	text := strings.Repeat("x", 600) // of several frames
	afterEachFrame(t, func(ctx context.Context, t *testing.T, g *rig) {
		err := g.Transact(ctx, sending(text, "a", "b"))
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		if next := g.transact(sending("next", "a", "b")); next != nil { // must take over nothing of the first
			require.NotErrorIs(t, next, context.DeadlineExceeded)
		}
		time.Sleep(time.Minute)
		require.ElementsMatch(t, g.queued("a"), g.queued("b"))
		arrived := strings.Count(strings.Join(g.queued("a"), " "), text)
		switch {
		case err == nil:
			require.Equal(t, 1, arrived)
		case errors.Is(err, amqpjms.ErrOutcomeUnknown):
			requireFate(t, err, amqpjms.ErrOutcomeUnknown)
			require.ErrorContains(t, err, "commit")
			require.LessOrEqual(t, arrived, 1)
		default:
			requireFate(t, err, amqpjms.ErrNotSent)
			require.Zero(t, arrived)
		}
		require.NotContains(t, fmt.Sprint(err), "refused")
	})
}

// One message is given up, and with one attempt any other would be if an interruption counted.
func TestConsumeTxInterrupted(t *testing.T) {
	afterEachFrame(t, func(ctx context.Context, t *testing.T, g *rig) {
		g.outcomeAt("bad", amqptest.Rejected())
		g.publish("q", "a/1", "b/1", "c/1!", "a/2")
		o := deadAfter(1)
		require.NoError(t, g.ConsumeTx(ctx, fromQueue("q"), &o, relay))
		time.Sleep(time.Minute)
		if ctx.Err() == context.DeadlineExceeded { // it was not stopped early
			require.Empty(t, g.queued("q"))
		}
		all := slices.Concat(g.queued("out"), g.queued("dead"), g.queued("q"))
		require.ElementsMatch(t, []string{"a/1", "b/1", "c/1!", "a/2"}, all)
		require.Less(t, slices.Index(all, "a/1"), slices.Index(all, "a/2"))
		require.Subset(t, []string{"c/1!"}, g.queued("dead"))
		require.NotContains(t, g.queued("out"), "c/1!")
	})
}
