//go:build interop

package interop

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
)

// prefetchTime is how long tests let a consumer fill its window before they interrupt it.
const prefetchTime = 50 * time.Millisecond

// A quorum queue counts each return of a prefetched message, and gives it up after 20.
//
// Before RabbitMQ 4.3, a quorum queue counts a graceful shutdown as a delivery of each returned message. After 21 restarts
// with failing handlers, even good messages therefore leave the queue, and are among the safety copies or the policy's dead
// letters. On those versions, a stop can also reorder a group if one of its messages has had 16 or more deliveries.
//
// Quorum queues before RabbitMQ 4.3 count even a graceful shutdown as a delivery, although DeliveryCount does not show it.
// Classic counts one only for a durable subscriber, and Artemis and Broker-J never do. Artemis counts only some dropped
// connections.
func TestWindowCleanRestartsLoseNothing(t *testing.T) {
	for _, c := range []struct {
		name     string
		inside   bool // a handler stops the consumer
		firstRun int
	}{
		{"inside", true, 2},
		{"outside", false, 2},
		{"inside after a long run", true, 600},
		{"outside after a long run", false, 600},
	} {
		onShapes(t, c.name, []int{0, 1, 30}, func(t *testing.T, s *site, handlers, groups int) {
			j := s.jobs(t, groups)
			j.add(c.firstRun + 300)
			j.runAndStop(s.service(t), handlers, c.firstRun, 0, c.inside)
			for range 24 {
				j.runAndStop(s.service(t), handlers, 2, 10*time.Millisecond, c.inside)
			}
			s.service(t).start(t, j.consumer(), amqpjms.ConsumeOptions{Handlers: handlers}, j.handle)
			j.audit()
		}, installedRabbitMQ())
	}
}

// runAndStop handles count jobs, and closes the service. The stop interrupts any further handlers.
func (j *jobQueue) runAndStop(s service, handlers, count int, work time.Duration, inside bool) {
	defer s.close(j.t)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(j.t.Context())
	defer stop()
	var begun, done atomic.Int64
	running.Go(func() {
		assert.NoError(j.t, s.Consume(ctx, j.consumer(), &amqpjms.ConsumeOptions{Handlers: handlers}, func(_ context.Context, v amqpjms.View) error {
			if begun.Add(1) > int64(count) {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(work)
			if done.Add(1) == int64(count) && inside {
				stop()
			}
			return j.handle(ctx, v)
		}))
	})
	j.await(func() bool { return done.Load() == int64(count) })
	if !inside {
		time.Sleep(prefetchTime)
	}
}

func TestWindowSharesSlowJobs(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		j := s.jobs(t, 0)
		j.add(24)
		var replicas []*mailbox
		for _, replica := range []service{s.service(t), s.service(t), s.service(t)} {
			replicas = append(replicas, replica.start(t, j.consumer(), amqpjms.ConsumeOptions{}, func(ctx context.Context, v amqpjms.View) error {
				time.Sleep(time.Duration(testsize.Pick(400, 1000)) * time.Millisecond)
				return j.handle(ctx, v)
			}).attached(t, 1))
			time.Sleep(prefetchTime)
		}
		j.audit()
		var shares []int
		for _, replica := range replicas {
			replica.stop()
			shares = append(shares, len(replica.views))
		}
		assert.GreaterOrEqual(t, slices.Min(shares), 5, "the replicas handled %v jobs, want about 8 each", shares)
	}, installed()...)
}

// What is held is what the broker has sent, less what was handled. The two brokers here keep large
// messages on disk.
func TestWindowLimitsBytes(t *testing.T) {
	const size, limit = 5_000_000, 100_000_000
	run := func(name string, watch time.Duration, result error) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			on(t, func(t *testing.T, s *site) {
				q, producer := s.node(t, "large"), s.service(t)
				m := &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, size)), GroupID: amqpjms.Some("one")}
				for range testsize.Pick(32, 300) {
					producer.send(t, q.producer(), m)
				}
				var held atomic.Int64
				proxy := startFaultProxy(t, s.hostPort, func() proxyTaps {
					return proxyTaps{toClient: func(b []byte) { held.Add(int64(len(b))) }}
				})
				consumer := dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
				consumer.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
					if result == nil {
						time.Sleep(time.Second)
						held.Add(-size)
					}
					return result
				}).next(t)
				assert.Never(t, func() bool { return held.Load() > limit }, watch, 10*time.Millisecond, "more than %d bytes are held", limit)
			}, installedArtemis(), installedRabbitMQ())
		})
	}
	run("slow handler", 4*time.Second, nil)
	run("stuck group", 8*time.Second, errors.New("stuck"))
}

func TestWindowOvertakesStuckGroup(t *testing.T) {
	onShapes(t, "stuck", []int{1}, func(t *testing.T, s *site, handlers, groups int) {
		j := s.jobs(t, groups)
		j.add(200)
		j.groups = 1000 // each further job has a group of its own
		j.add(5)
		var others atomic.Int32
		s.service(t).start(t, j.consumer(), amqpjms.ConsumeOptions{Handlers: handlers}, func(_ context.Context, v amqpjms.View) error {
			if must(v.GroupID()).Or("") == j.groupOf(0) {
				return errors.New("stuck")
			}
			others.Add(1)
			return nil
		}).next(t)
		assert.Eventually(t, func() bool { return others.Load() == 5 }, 10*time.Second, 10*time.Millisecond, "other groups did not overtake")
	}, installed()...)
}
