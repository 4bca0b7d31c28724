//go:build interop

package interop

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
)

// A quorum queue and ActiveMQ Classic put a message that returns again behind those that returned
// before. A consumer that takes only some of the returned messages can therefore reorder a group.
func TestWindowKeepsOrderOfSending(t *testing.T) {
	for name, interruptions := range map[string][]string{
		"cuts":  {"cut", "cut", "cut", "cut", "cut"},
		"stops": {"stop", "stop", "stop", "stop", "stop"},
		"mixed": {"stop", "cut", "stop", "cut", "cut"},
	} {
		onShapes(t, name, []int{1, 10}, func(t *testing.T, s *site, handlers, groups int) {
			j := s.jobs(t, groups)
			j.add(500)
			var lastRead atomic.Int64
			proxy := startFaultProxy(t, s.hostPort, func() proxyTaps {
				return proxyTaps{toClient: func([]byte) { lastRead.Store(time.Now().UnixNano()) }}
			})
			permits := make(chan struct{}, j.sent) // each lets one handler succeed
			start := func() (stop func()) {
				consumer := dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
				running, cancel := context.WithCancel(t.Context())
				var consuming sync.WaitGroup
				consuming.Go(func() {
					assert.NoError(t, consumer.Consume(running, j.consumer(), &amqpjms.ConsumeOptions{Handlers: handlers}, func(ctx context.Context, v amqpjms.View) error {
						select {
						case <-permits:
							return j.handle(ctx, v)
						case <-ctx.Done():
						case <-running.Done():
						}
						return context.Canceled
					}))
				})
				t.Cleanup(consuming.Wait)
				return func() { cancel(); consuming.Wait(); consumer.close(t) }
			}
			stop := start()
			count := 150 // a long first run opens the window, and short ones follow
			for _, interruption := range interruptions {
				for range count {
					permits <- struct{}{}
				}
				count = 5
				j.await(func() bool { return len(permits) == 0 && time.Since(time.Unix(0, lastRead.Load())) > 4*prefetchTime })
				if interruption == "cut" {
					proxy.cut()
				} else {
					stop()
					stop = start()
				}
				time.Sleep(prefetchTime)
			}
			close(permits)
			j.audit()
			stop()
			last := map[int]int{}
			for _, n := range j.handled {
				if n < last[n%groups] {
					t.Fatalf("job %d was first handled after job %d of its group; the order was %v", n, last[n%groups], ranges(j.handled))
				}
				last[n%groups] = n
			}
		}, installedRabbitMQ(), installedActiveMQ())
	}
}
