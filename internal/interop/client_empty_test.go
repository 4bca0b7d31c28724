//go:build interop

package interop

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/require"
)

// backlogSize is several pages of ActiveMQ's store.
func backlogSize() int { return testsize.Pick(500, 5000) }

// backlog fills a queue with jobs. Their properties are their number n, and lot, which is n % 50.
func (s *site) backlog(t *testing.T, q node, count int) *jobQueue {
	ms := make([]*amqpjms.Message, count)
	for n := range ms {
		ms[n] = amqpjms.NewText(strconv.Itoa(n))
		ms[n].Properties = []amqpjms.Entry{{Name: "n", Value: int32(n)}, {Name: "lot", Value: int32(n % 50)}}
	}
	producer := s.service(t)
	defer producer.close(t)
	_, err := producer.SendAll(limitedTo(t, 3*time.Minute), q.producer(), ms)
	require.NoError(t, err)
	return &jobQueue{node: q, t: t, site: s, sent: count}
}

// empty consumes with UntilEmpty, and requires that so many different jobs were handled. Unless before
// is nil, it precedes each call of the handler, whose number it gets.
func (j *jobQueue) empty(s service, from amqpjms.Consumer, o amqpjms.ConsumeOptions, want int, before func(call int) error) {
	j.t.Helper()
	o.UntilEmpty, j.handled = true, nil
	var calls atomic.Int64
	require.NoError(j.t, s.Consume(limitedTo(j.t, 3*time.Minute), from, &o, func(ctx context.Context, v amqpjms.View) error {
		if before != nil {
			if err := before(int(calls.Add(1))); err != nil {
				return err
			}
		}
		return j.handle(ctx, v)
	}))
	require.Equal(j.t, want, len(j.handled), "jobs handled")
}

func TestUntilEmptyTakesAll(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		n, c := backlogSize(), s.service(t)
		for _, o := range []amqpjms.ConsumeOptions{{}, {Held: 3, Limit: n + 1}, {Held: 2 * n, Handlers: 8}} {
			s.backlog(t, q, n).empty(c, q.consumer(), o, n, nil)
		}
	})
}

// The best of several calls counts, as the machine may be busy.
func TestUntilEmptyOnAnEmptyQueue(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		j, c, took := s.backlog(t, q, 0), s.service(t), time.Hour
		for try := 0; try < 10 && took >= time.Second; try++ {
			start := time.Now()
			j.empty(c, q.consumer(), amqpjms.ConsumeOptions{}, 0, nil)
			took = time.Since(start)
		}
		require.Less(t, took, time.Second)
	})
}

func TestUntilEmptyInBatches(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		j, handled := s.backlog(t, q, backlogSize()), 0
		o := &amqpjms.ConsumeOptions{UntilEmpty: true, Batch: 300, BatchWait: time.Hour}
		require.NoError(t, s.service(t).ConsumeBatches(limitedTo(t, startLimit), q.consumer(), o, func(_ context.Context, batch []amqpjms.View) error {
			handled += len(batch)
			return nil
		}))
		require.Equal(t, j.sent, handled)
	})
}

// To remove one message from a queue, consume with the selector JMSMessageID = 'ID:…', a Limit of 1 and UntilEmpty.
// Stamp.MessageID.JMSMessageID gives that string for a message that you sent. If the message is missing, delayed or held by
// another consumer, Consume returns nil without calling the handler. That can also happen for an id that starts with
// ID:AMQP_, which brokers spell differently. Classic searches only the front of a long queue, and RabbitMQ has no selectors.
func TestUntilEmptyWithSelector(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		n, c, q := backlogSize(), s.service(t), s.node(t, "queue")
		j, from := s.backlog(t, q, n), q.consumer()
		from.Selector = "lot <> 0"
		j.empty(c, from, amqpjms.ConsumeOptions{}, n-n/50, nil)
		j.empty(c, q.consumer(), amqpjms.ConsumeOptions{}, n/50, nil)
	}, javaBrokers()...)
}

func TestUntilEmptyWithOneMatchAtTheEnd(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		q := s.node(t, "queue")
		j, from, want := s.backlog(t, q, backlogSize()), q.consumer(), 1
		from.Selector = "n = " + strconv.Itoa(j.sent-1)
		if s.broker.peer.Product == amqpjms.ActiveMQ().Product { // it looks no further than maxPageSize
			want = 0
		}
		j.empty(s.service(t), from, amqpjms.ConsumeOptions{}, want, nil)
	}, javaBrokers()...)
}

// On Classic, a browser ends after 400 messages if any policyEntry applies to the queue, even the recommended one. A higher
// maxBrowsePageSize shows more, but can fill the broker's memory, which blocks other queues and also ends browsers early. A
// browser with a selector can miss messages too.
func TestUntilEmptyAsBrowser(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		n, c, q := backlogSize(), s.service(t), s.node(t, "queue")
		j, from := s.backlog(t, q, 0), q.consumer()
		from.Browse = true
		j.empty(c, from, amqpjms.ConsumeOptions{}, 0, nil)
		s.backlog(t, q, n)
		j.empty(c, from, amqpjms.ConsumeOptions{}, n, nil)
		from.Selector = "lot = 49"
		j.empty(c, from, amqpjms.ConsumeOptions{}, n/50, nil)
		j.empty(c, q.consumer(), amqpjms.ConsumeOptions{}, n, nil)
	}, javaBrokers()...)
}

func TestUntilEmptyOnSubscription(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		topic, from := s.durable(t)
		j, c := &jobQueue{t: t}, s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name})
		j.empty(c, topic.consumer(), amqpjms.ConsumeOptions{}, 0, nil)
		j.empty(c, from, amqpjms.ConsumeOptions{}, 0, nil)
		c.sendTexts(t, topic, "1", "2", "3")
		j.empty(c, from, amqpjms.ConsumeOptions{}, 3, nil)
	}, javaBrokers()...)
}

// Each fault strikes early, and again close to the end.
func TestUntilEmptyThroughFaults(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(p *faultProxy, stall *sync.Mutex) error{
		"cut":     func(p *faultProxy, _ *sync.Mutex) error { p.cut(); return errors.New("cut") },
		"failure": func(*faultProxy, *sync.Mutex) error { return errors.New("failure") },
		"stall": func(_ *faultProxy, stall *sync.Mutex) error {
			stall.Lock()
			time.AfterFunc(2*time.Second, stall.Unlock)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onQueues(t, func(t *testing.T, s *site, q node) {
				var stall sync.Mutex
				proxy := startFaultProxy(t, s.hostPort, func() proxyTaps {
					return proxyTaps{toClient: func([]byte) { stall.Lock(); defer stall.Unlock() }}
				})
				n, c := backlogSize(), dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
				j, o := s.backlog(t, q, n), amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Second }}
				j.empty(c, q.consumer(), o, n, func(call int) error {
					if call == n/10 || call == n {
						return fault(proxy, &stall)
					}
					return nil
				})
				j.empty(c, q.consumer(), o, 0, nil)
			})
		})
	}
}

// The broker restarts under one consumer, and another queue is first read from its cold store.
func TestUntilEmptyAfterRestart(t *testing.T) {
	t.Parallel()
	for _, b := range installed() {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			server, n := b.own(t), backlogSize()
			s := &site{client: b.dial(t, server.hostPort), name: "restart"}
			running, cold := s.backlog(t, s.node(t, "running"), n), []*jobQueue{s.backlog(t, s.node(t, "cold"), n)}
			if b.product == rabbit {
				cold = append(cold, s.backlog(t, s.typed(t, "quorum", "quorum"), n))
				time.Sleep(quorumQueueSaved)
			}
			c, reached, done := s.service(t), make(chan bool, 1), make(chan error, 1)
			ctx, calls := limitedTo(t, 2*startLimit), 0
			go func() {
				done <- c.Consume(ctx, running.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(ctx context.Context, v amqpjms.View) error {
					calls++
					if calls == n/10 {
						reached <- true
						<-ctx.Done()
						return ctx.Err()
					}
					return running.handle(ctx, v)
				})
			}()
			arrival(t, reached)
			server.restart(t)
			for _, j := range cold {
				if b.peer.Browses {
					j.empty(s.service(t), amqpjms.Consumer{Destination: j.destination, Browse: true}, amqpjms.ConsumeOptions{}, n, nil)
				}
				j.empty(s.service(t), j.consumer(), amqpjms.ConsumeOptions{}, n, nil)
			}
			require.NoError(t, <-done)
			require.Equal(t, n, len(running.handled), "jobs handled")
		})
	}
}

func TestUntilEmptyWithRejectedMessage(t *testing.T) {
	t.Parallel()
	onQueues(t, func(t *testing.T, s *site, q node) {
		j := s.backlog(t, q, 20)
		err := s.service(t).Consume(limitedTo(t, startLimit), q.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "3" {
				return amqpjms.Permanent(errors.New("bad"))
			}
			return j.handle(ctx, v)
		})
		if s.broker.peer.RequeuesRejected {
			require.ErrorContains(t, err, "set ConsumeOptions.DeadLetter")
		} else {
			require.NoError(t, err)
		}
		require.Len(t, j.handled, 19)
	})
}
