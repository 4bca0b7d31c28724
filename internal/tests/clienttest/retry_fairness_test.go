package clienttest

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Together the attempts take longer than the longest pause, so another retry is always due when a handler becomes free.
func TestGoodMessagesPassSlowRetries(t *testing.T) {
	type row struct {
		handlers, bad int
		each          time.Duration
	}
	const slow = 11 * time.Second
	rows := map[string]row{
		"two": {1, 2, slow}, "five": {1, 5, slow}, "two for each handler": {4, 8, slow},
		"many with a short timeout": {1, 25, 500 * time.Millisecond}, "more with a shorter one": {1, 120, 100 * time.Millisecond},
	}
	for name, consume := range everyConsume() {
		t.Run(name, func(t *testing.T) {
			withRigs(t, rows, func(t *testing.T, g *rig, row row) {
				g.dial()
				g.publish("q", numbered("bad", row.bad)...)
				var good, retries atomic.Int32
				o := amqpjms.ConsumeOptions{Handlers: row.handlers}
				if name == "ConsumeBatches" {
					o.Batch = 1
				}
				consume(g, fromQueue("q"), o, func(v amqpjms.View) error {
					if !strings.Contains(textIn(v), "bad") {
						good.Add(1)
						return nil
					}
					retries.Add(1)
					time.Sleep(row.each)
					return io.EOF
				})
				time.Sleep(3 * time.Minute)
				g.publish("q", numbered("good", 100)...)
				time.Sleep(2 * time.Minute)
				require.EqualValues(t, 100, good.Load())

				retries.Store(0)
				time.Sleep(5 * time.Minute)
				require.Greater(t, time.Duration(retries.Load())*row.each, 2*time.Minute*time.Duration(row.handlers), "retries still get about half of the time")
			})
		})
	}
}

func TestFlakyJobKeepsItsHandlersBusy(t *testing.T) {
	const handlers, messages, attempts = 16, 320, 3
	withRigs(t, map[string]time.Duration{"quick": 100 * time.Millisecond, "slow": 5 * time.Second}, func(t *testing.T, g *rig, each time.Duration) {
		g.dial()
		g.publish("q", numbered("", messages)...)
		var mu sync.Mutex
		tried := map[string]int{}
		start := time.Now()
		o := &amqpjms.ConsumeOptions{Handlers: handlers, Limit: messages}
		require.NoError(t, <-g.consume(fromQueue("q"), o, func(_ context.Context, v amqpjms.View) error {
			time.Sleep(each)
			mu.Lock()
			defer mu.Unlock()
			tried[textIn(v)]++
			if tried[textIn(v)] < attempts {
				return io.EOF
			}
			return nil
		}))
		ideal := messages * attempts * each / handlers
		require.Less(t, time.Since(start), ideal*5/4+3*time.Second)
	})
}
