//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// senderTo attaches a producer's link. The zero node makes it anonymous.
func (c *client) senderTo(t *testing.T, to node, preSettled bool) *amqp.Sender {
	t.Helper()
	l := must(c.producer(to).Link())
	l.PreSettled = preSettled
	sender, err := c.session.NewSender(patiently(t), l.Address, must(l.SenderOptions()))
	require.NoError(t, err)
	return sender
}

func sendWithin(t *testing.T, limit time.Duration, s *amqp.Sender, m *amqp.Message) error {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	return amqpjms.Send(ctx, s, m)
}

// After 1,000 sends with deadlines from 0 to 3 ms the sender still sends, and every send that
// returned nil has its message in the queue. The one message is reused as soon as Send returns.
func TestSendWithDeadlines(t *testing.T) {
	const rounds, hurried = 20, 50
	const sends = rounds * (hurried + 1)
	for _, size := range []int{100, 300_000} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			onQueues(t, func(t *testing.T, s *site, q node) {
				l, sender := s.line(t, q, 50), s.senderTo(t, q, false)
				var arrived [sends + 1]int
				done := make(chan error, 1)
				go func() { done <- countArrivals(t.Context(), l.Receiver, arrived[:], size) }()

				m := amqp.NewMessage(make([]byte, size))
				send := func(n int, limit time.Duration) error {
					m.ApplicationProperties, m.Data[0][size-1] = map[string]any{"n": int64(n)}, byte(n)
					return sendWithin(t, limit, sender, m)
				}
				var results [sends]error
				for n := range results {
					step := n % (hurried + 1)
					if step == hurried { // lets a slow broker catch up
						require.NoError(t, send(n, time.Minute), "send %d", n)
						continue
					}
					results[n] = send(n, 3*time.Millisecond*time.Duration(step)/(hurried-1))
					if results[n] != nil {
						require.ErrorIs(t, results[n], context.DeadlineExceeded, "send %d", n)
					}
				}
				require.NoError(t, send(sends, time.Minute), "the send after them")
				select {
				case err := <-done:
					require.NoError(t, err)
				case <-time.After(time.Minute):
					t.Fatal("the last message did not arrive")
				}
				var sent, unknown int
				for n, err := range results {
					switch {
					case err == nil:
						sent++
						require.Equal(t, 1, arrived[n], "arrivals of sent message %d", n)
					case errors.Is(err, amqpjms.ErrOutcomeUnknown):
						unknown++
						require.LessOrEqual(t, arrived[n], 1, "arrivals of message %d", n)
					default:
						require.Zero(t, arrived[n], "arrivals of message %d after %v", n, err)
					}
				}
				t.Logf("%d sent, %d with an unknown outcome", sent, unknown)
			})
		})
	}
}

// countArrivals counts messages by their property n, until the last has arrived.
func countArrivals(ctx context.Context, r *amqp.Receiver, arrived []int, size int) error {
	for arrived[len(arrived)-1] == 0 {
		m, err := r.Receive(ctx, nil)
		if err != nil {
			return err
		}
		n, ok := m.ApplicationProperties["n"].(int64)
		if body := m.GetData(); !ok || len(body) != size || body[size-1] != byte(n) {
			return fmt.Errorf("message %d has another body, of %d bytes", n, len(body))
		}
		arrived[n]++
		if err := r.AcceptMessage(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// Sends that time out on a blocked link hold neither goroutines nor their 100 MB of messages. The
// test measures the whole process, so nothing runs beside it.
func TestSendOnBlockedLink(t *testing.T) {
	const callers, each, size = 100, 100, 10_000
	inUse := func() (goroutines, heap int) {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return runtime.NumGoroutine(), int(m.HeapAlloc)
	}
	for _, b := range installed() {
		t.Run(b.name, func(t *testing.T) {
			c, to := blocking(t, b)
			defer c.tap.Close() // a blocked broker may not read AMQP's close
			sender := c.senderTo(t, to, false)
			send := func(limit time.Duration) error {
				return sendWithin(t, limit, sender, amqp.NewMessage(make([]byte, size)))
			}
			for n := 0; ; n++ {
				require.Less(t, n, 5000, "the link does not block")
				if err := send(2 * time.Second); err != nil {
					require.ErrorIs(t, err, context.DeadlineExceeded)
					break
				}
			}
			goroutines, heap := inUse()
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() {
					for timedOut := 0; timedOut < each && !t.Failed(); {
						if err := send(2 * time.Millisecond); err != nil { // nil if the broker was only slow
							assert.ErrorIs(t, err, context.DeadlineExceeded)
							timedOut++
						}
					}
				})
			}
			wg.Wait()
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				g, h := inUse()
				assert.Less(t, g-goroutines, 10, "more goroutines")
				assert.Less(t, h-heap, 4<<20, "more bytes")
			}, patience, 100*time.Millisecond)
		})
	}
}

// blocking returns a destination at which the broker soon blocks senders.
func blocking(t *testing.T, b broker) (*client, node) {
	if b.product == rabbit { // it blocks all senders, in a memory alarm
		t.Setenv("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "-rabbit vm_memory_high_watermark 0.0001")
		c := b.connect(t, b.own(t).hostPort)
		return c, c.topic(t, "blocked")
	}
	s := b.site(t)
	return s.client, s.queue(t, "block."+s.name)
}

func TestSendToFullAddress(t *testing.T) {
	s := installedArtemis().site(t)
	q := s.queue(t, "fail."+s.name)
	sender := s.senderTo(t, q, false)
	for sent := range 100 {
		if err := sendWithin(t, patience, sender, amqp.NewMessage(make([]byte, 10_000))); err != nil {
			var remote *amqp.Error
			require.ErrorAs(t, err, &remote)
			assert.Contains(t, remote.Description, "is full")
			assert.Equal(t, sent, s.left(t, q, sent))
			return
		}
	}
	t.Fatal("the address took every message")
}

// A send can fail with amqp:not-found although its destination exists. On Artemis, the sender may have mixed up a queue and
// a topic. With plain amqp.Dial, which ignores the URL's path, it may be in the wrong virtual host.
func TestSendToMissingQueue(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		var remote *amqp.Error
		require.ErrorAs(t, s.try(t, amqpjms.Destination{Kind: amqpjms.Queue, Name: "missing.queue"}, text("")), &remote)
		assert.Equal(t, amqp.ErrCondNotFound, remote.Condition)
	}, installedBrokerJ(), installedArtemis(), installedRabbitMQ())
}

func TestSendPreSettled(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		require.NoError(t, amqpjms.Send(patiently(t), s.senderTo(t, q, true), text("at most once")))
		assert.Equal(t, "at most once", s.client.receive(t, q).Value)
	})
}

func TestSendToTopicWithoutSubscribers(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		var want error
		if s.broker.product == rabbit {
			want = amqpjms.ErrReleased
		}
		assert.ErrorIs(t, s.try(t, s.topic(t, s.name).destination, text("")), want)
	}, installed()...)
}

// ActiveMQ Classic ignores a delay unless schedulerSupport is on.
func TestSendDelayedWithoutScheduler(t *testing.T) {
	s := installedActiveMQ().site(t)
	q := s.node(t, "queue")
	p := s.producer(q)
	p.DeliveryDelay = time.Hour
	s.client.send(t, p, text("too early"))
	assert.Equal(t, "too early", s.client.receive(t, q).Value)
}

// Broker-J closes an anonymous link for one reply to a requester that has left.
//
// By default, Send returns nil on Artemis, ErrReleased on RabbitMQ, and on Classic an *amqp.Error whose description is the
// reply's address. Broker-J closes the sender with amqp:not-found, and the other replies on that sender fail too, so a
// responder sends one reply at a time there. On Classic, a responder that hands such a request back answers no other
// request.
func TestSendToRequesterThatLeft(t *testing.T) {
	s := installedBrokerJ().site(t)
	requester := s.temporaryQueue(t)
	sender := s.senderTo(t, node{}, false)
	send := func(to node) error {
		m, p := text(""), s.producer(to)
		p.Mode = amqpjms.NonPersistent
		prepare(t, p, m)
		return sendWithin(t, patience, sender, m)
	}
	replyTo, other := node{destination: requester.Destination}, s.node(t, "other")
	require.NoError(t, send(replyTo))
	require.NoError(t, send(other))
	requester.end(t, requester.Leave)
	require.Eventually(t, func() bool { return send(replyTo) != nil }, patience, 10*time.Millisecond)

	var closed *amqp.LinkError
	require.ErrorAs(t, send(other), &closed)
	require.NotNil(t, closed.RemoteErr)
	assert.Equal(t, amqp.ErrCondNotFound, closed.RemoteErr.Condition)
}
