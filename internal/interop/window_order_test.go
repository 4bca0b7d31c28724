//go:build interop

package interop

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
			j.auditOrder(j.sent)
		}, installedRabbitMQ(), installedActiveMQ())
	}
}

// A restarted consumer begins with a slow start even if Held is set, so each stop finds most returned messages at the broker.
func TestHeldKeepsOrderOverRestartsInOutage(t *testing.T) {
	t.Parallel()
	onAllAtOnce(t, func(t *testing.T, s *site) {
		j := &jobQueue{t: t, site: s, groups: 5}
		if s.broker.product == rabbit { // before 4.3, the default limit would end the test's messages at the 21st stop
			require.NoError(t, s.management.declare(t.Context(), s.name, map[string]any{"x-queue-type": "quorum", "x-delivery-limit": int32(100)}))
			j.node = s.broker.node(t, "queue", amqpjms.Queue.Named(s.name))
		} else {
			j.node = s.queue(t, s.name)
		}
		j.add(300)
		options := amqpjms.ConsumeOptions{Handlers: 2, Held: 1000, NoSafetyCopy: true}

		// Classic counts only the deliveries of a lost link, and the slow start needs two of those.
		proxy := startFaultProxy(t, s.hostPort, func() proxyTaps { return proxyTaps{} })
		for restart := range 30 {
			consumer := dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
			running, stop := context.WithCancel(t.Context())
			var consuming sync.WaitGroup
			consuming.Go(func() {
				assert.NoError(t, consumer.Consume(running, j.consumer(), &options, func(context.Context, amqpjms.View) error {
					time.Sleep(20 * time.Millisecond)
					return errors.New("the database is down")
				}))
			})
			if restart == 0 {
				for cuts := range int64(3) {
					j.await(func() bool {
						status := consumer.Status()
						return status.Reconnects == cuts && len(status.Consumers) == 1 && status.Consumers[0].Held == j.sent && status.Consumers[0].Err == nil
					})
					if cuts < 2 {
						proxy.cut()
					}
				}
			}
			time.Sleep(time.Duration(restart%5) * 25 * time.Millisecond)
			stop()
			consuming.Wait()
			consumer.close(t)
		}
		s.service(t).start(t, j.consumer(), options, j.handle)
		j.audit()
		j.auditOrder(j.sent)
	}, installedRabbitMQ(), installedActiveMQ())
}

// ActiveMQ Classic does not mark the messages that a replica releases. Another that has run for long
// takes over their groups, and must not return only some of them, even if one of its handlers hangs during the stop.
//
// On Classic or a quorum queue, a group can be reordered if a consumer crashes or loses its connection while an earlier
// consumer's messages are being redelivered. A small Held, such as 16, usually makes that rare, but ConsumeTx on Classic
// can need a large Held.
func TestWindowKeepsOrderAfterTakeover(t *testing.T) {
	const inherited, own = 256, 344
	for _, interruption := range []string{"stop", "hang", "cut"} {
		onShapes(t, interruption, []int{5}, func(t *testing.T, s *site, handlers, groups int) {
			j, options := s.jobs(t, groups), amqpjms.ConsumeOptions{Handlers: handlers}
			proxy := startFaultProxy(t, s.hostPort, func() proxyTaps { return proxyTaps{} })

			// replica handles jobs while allowed returns true, and otherwise waits for its stop or a cut. If hangs is set, one
			// handler waits until Grace is over.
			replica := func(allowed func() bool, hangs bool) (_ service, stop func()) {
				options := options
				var want error
				if hangs {
					options.Grace, want = 4*time.Second, amqpjms.ErrGraceOverrun
				}
				var hasHung atomic.Bool
				consumer := dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
				running, cancel := context.WithCancel(t.Context())
				var consuming sync.WaitGroup
				consuming.Go(func() {
					err := consumer.Consume(running, j.consumer(), &options, func(ctx context.Context, v amqpjms.View) error {
						if allowed() {
							time.Sleep(5 * time.Millisecond) // which keeps the window small
							return j.handle(ctx, v)
						}
						if hangs && hasHung.CompareAndSwap(false, true) {
							<-ctx.Done()
						}
						select {
						case <-ctx.Done():
						case <-running.Done():
						}
						return context.Canceled
					})
					assert.ErrorIs(t, err, want)
				})
				t.Cleanup(consuming.Wait)
				return consumer, func() { cancel(); consuming.Wait(); consumer.close(t) }
			}

			j.add(inherited)
			slow, stopSlow := replica(func() bool { return false }, false)
			j.await(func() bool { c := slow.Status().Consumers; return len(c) == 1 && c[0].Held == inherited })

			var permits atomic.Int64
			permits.Store(own + 10)
			_, stopHeir := replica(func() bool { return permits.Add(-1) >= 0 }, interruption == "hang")
			j.series = "own"
			j.add(own)
			j.await(func() bool { return j.count() == own })
			stopSlow()
			j.await(func() bool { return j.count() == own+10 })
			time.Sleep(4 * prefetchTime)
			if interruption == "cut" {
				permits.Store(int64(j.sent) * 2)
				proxy.cut()
			} else {
				stopHeir()
				replica(func() bool { return true }, false)
			}
			j.audit()
			j.auditOrder(inherited)
		}, installedActiveMQ())
	}
}
