package clienttest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func withoutTransactions() map[string]consumeCall {
	calls := kindsOfConsume()
	delete(calls, "ConsumeTx")
	return calls
}

// The map has no lock, which the race detector would notice.
func TestHandlerTakesItsNextMessageOnlyAfterSettled(t *testing.T) {
	withTxRigs(t, withoutTransactions(), func(t *testing.T, g *rig, consume consumeCall) {
		const count = 300
		g.dial()
		g.publish("q", numbered("", count)...)
		spans, mostOpen := map[string]bool{}, 0
		o := &amqpjms.ConsumeOptions{Limit: count, Settled: func(v amqpjms.View, _ error) {
			time.Sleep(time.Microsecond)
			delete(spans, textIn(v))
		}}
		require.NoError(t, consume(g.within(time.Hour), g, o, func(_ context.Context, v amqpjms.View) error {
			spans[textIn(v)] = true
			mostOpen = max(mostOpen, len(spans))
			return nil
		}))
		require.Equal(t, 1, mostOpen)
		require.Empty(t, spans)
	})
}

func TestSettledCanStopAtTheFirstMessageThatIsGivenUp(t *testing.T) {
	withTxRigs(t, withoutTransactions(), func(t *testing.T, g *rig, consume consumeCall) {
		g.dial()
		g.publish("q", numbered("", 100)...)
		for range 50 {
			g.publish("q", "bad")
		}
		ctx, stop := context.WithCancel(g.within(time.Hour))
		defer stop()
		var givenUp atomic.Int64
		require.NoError(t, consume(ctx, g, &amqpjms.ConsumeOptions{Settled: func(_ amqpjms.View, err error) {
			time.Sleep(time.Microsecond)
			if err != nil {
				givenUp.Add(1)
				stop()
			}
		}}, asTextSays))
		require.EqualValues(t, 1, givenUp.Load())
	})
}

func TestConsumeTxGoesOnWhileCommitsAreReportedOneAtATime(t *testing.T) {
	withTxRigs(t, map[string]int{"one handler": 1, "several handlers": 4}, func(t *testing.T, g *rig, handlers int) {
		const count = 200
		g.dial()
		g.publish("q", numbered("", count)...)
		var handled, calls, running atomic.Int64
		o := &amqpjms.ConsumeOptions{Handlers: handlers, Held: 50, Limit: count, Settled: func(amqpjms.View, error) {
			assert.EqualValues(t, 1, running.Add(1), "calls at once")
			time.Sleep(time.Millisecond)
			if calls.Add(1) == 1 {
				assert.Greater(t, handled.Load(), int64(1), "messages handled during the first call")
			}
			running.Add(-1)
		}}
		require.NoError(t, kindsOfConsume()["ConsumeTx"](g.within(time.Hour), g, o, func(context.Context, amqpjms.View) error {
			handled.Add(1)
			return nil
		}))
		require.EqualValues(t, count, calls.Load())
	})
}

// Every third message fails. One that is handed back comes twice more, and waits before it returns the second time.
func TestSettledKeepsAGroupInOrderWhenMessagesFail(t *testing.T) {
	for name, failure := range map[string]error{"given up": amqpjms.Permanent(errors.New("is bad")), "handed back": amqpjms.ErrRedeliver} {
		t.Run(name, func(t *testing.T) {
			withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
				g.broker.Redeliver = counted
				g.dial()
				want := map[string][]string{}
				for i := range 120 {
					group := "ab"[i%2:][:1]
					text := fmt.Sprint(group, "/", i)
					g.publish("q", text)
					want[group] = append(want[group], text)
				}
				var mu sync.Mutex
				got, running := map[string][]string{}, map[string]int{}
				o := &amqpjms.ConsumeOptions{Handlers: 4, Settled: func(v amqpjms.View, _ error) {
					text := textIn(v)
					mu.Lock()
					running[text[:1]]++
					assert.Equal(t, 1, running[text[:1]], "calls at once, at %s", text)
					if v.DeliveryCount() == 1 {
						got[text[:1]] = append(got[text[:1]], text)
					}
					mu.Unlock()
					time.Sleep(7 * time.Millisecond)
					mu.Lock()
					running[text[:1]]--
					mu.Unlock()
				}}
				require.NoError(t, consume(g.within(time.Minute), g, o, func(_ context.Context, v amqpjms.View) error {
					_, number, _ := strings.Cut(textIn(v), "/")
					if must(strconv.Atoi(number))%3 == 2 && v.DeliveryCount() < 3 {
						return failure
					}
					return nil
				}))
				require.Equal(t, want, got)
			})
		})
	}
}
