//go:build interop

package interop

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errOutOfStock = errors.New("out of stock")

// fill sends the numbers from 0 to n-1 as the property n, in a group unless that is "".
func (s *site) fill(t *testing.T, p amqpjms.Producer, n int, group string) {
	t.Helper()
	sender := s.senderTo(t, node{destination: p.Destination}, false)
	for i := range n {
		m := text(s.name)
		require.NoError(t, s.writer().SetProperties(m, map[string]any{"n": int32(i), "site": s.name}))
		if group != "" {
			require.NoError(t, s.writer().SetProperty(m, "JMSXGroupID", group))
		}
		prepare(t, p, m)
		require.NoError(t, sendWithin(t, patience, sender, m))
	}
}

// defaultWorkers returns Workers with a silent logger and otherwise only the fields that they need.
func (s *site) defaultWorkers(from node) *amqpjms.Workers {
	return &amqpjms.Workers{
		Consumer: amqpjms.Consumer{Peer: s.broker.peer, Destination: from.destination}, Handlers: 1, Held: 50,
		Logger: slog.New(slog.DiscardHandler),
	}
}

// runAndLeave runs w on a new connection until handle calls stop, and leaves as Run's doc says.
func (s *site) runAndLeave(t *testing.T, w *amqpjms.Workers, handle func(n int, stop func()) error) {
	t.Helper()
	var c *client
	soon(t, func() (err error) {
		c, err = s.broker.tryConnect(t, s.hostPort, w.Consumer.ClientID)
		return err
	})
	defer c.conn.Close()
	o, err := w.Consumer.Open(patiently(t), c.conn, 1, -1)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(patiently(t))
	defer stop()
	err = w.Run(ctx, o.Receiver, func(_ context.Context, v amqpjms.View) (amqpjms.Outcome, error) {
		return amqpjms.Accepted, handle(int(v.Message.ApplicationProperties["n"].(int32)), stop)
	})
	assert.ErrorIs(t, err, context.Canceled)
	require.NoError(t, o.Leave(patiently(t)))
}

// A quorum queue of RabbitMQ 4.2 drops a message after 20 returns, releases included.
func TestRunKeepsGroupBehindFailure(t *testing.T) {
	for _, outcome := range []amqpjms.Outcome{amqpjms.ModifiedFailed, amqpjms.Released} {
		t.Run(outcome.String(), func(t *testing.T) {
			t.Parallel()
			s := installedRabbitMQ().site(t)
			q := s.typed(t, "queue", "quorum")
			s.fill(t, s.producer(q), 10, "group")
			w := s.defaultWorkers(q)
			w.Failed = func(amqpjms.View, error) amqpjms.Outcome { return outcome }
			var handled []int
			s.runAndLeave(t, w, func(n int, stop func()) error {
				if n == 0 {
					time.Sleep(100 * time.Millisecond) // until Run holds the others
					return errOutOfStock
				}
				handled = append(handled, n)
				if len(handled) == 9 {
					stop()
				}
				return nil
			})
			assert.Equal(t, []int{1, 2, 3, 4, 5, 6, 7, 8, 9}, handled)
		})
	}
}

func TestRunAndLeaveKeepSubscription(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		a := attaching{from: s.topic(t, s.name), clientID: s.name, subscription: "orders", durable: true}
		o, err := s.openConsumer(t, a, -1)
		require.NoError(t, err)
		o.end(t, o.Leave)
		s.fill(t, s.producer(a.from), 20, "")
		w := s.defaultWorkers(a.from)
		w.Consumer = a.consumer(s.broker.peer)
		handled := map[int]bool{}
		for _, until := range []int{3, 20} {
			s.runAndLeave(t, w, func(n int, stop func()) error {
				handled[n] = true
				if len(handled) == until {
					stop()
				}
				return nil
			})
			require.Len(t, handled, until)
		}
	}, installedActiveMQ(), installedBrokerJ(), installedArtemis())
}

// Default Workers log a permanent failure. Where the message goes is up to the broker.
func TestRunLogsFailure(t *testing.T) {
	for _, c := range []struct {
		name       string
		broker     broker
		queueType  string
		mode       amqpjms.DeliveryMode
		noExchange bool
		attempts   int
		wantDead   bool
	}{
		{name: "Classic, persistent", broker: installedActiveMQ(), attempts: 1, wantDead: true},
		{name: "Classic, non-persistent", broker: installedActiveMQ(), mode: amqpjms.NonPersistent, attempts: 1},
		{name: "Artemis", broker: installedArtemis(), attempts: 1, wantDead: true},
		{name: "Broker-J, three attempts", broker: installedBrokerJ(), attempts: 3, wantDead: true},
		{name: "RabbitMQ, classic", broker: installedRabbitMQ(), queueType: "classic", attempts: 1, wantDead: true},
		{name: "RabbitMQ, quorum", broker: installedRabbitMQ(), queueType: "quorum", attempts: 1, wantDead: true},
		{name: "RabbitMQ, no dead-letter exchange", broker: installedRabbitMQ(), queueType: "classic", noExchange: true, attempts: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := c.broker.site(t)
			q, dead := s.withDeadLetters(t, s.name, c.queueType)
			if c.noExchange {
				q = s.node(t, "plain")
			}
			p := s.producer(q)
			p.Mode = c.mode
			s.fill(t, p, 1, "")
			w, log, attempts := s.defaultWorkers(q), newPeerLog(), 0
			w.Logger = slog.New(slog.NewTextHandler(log, nil))
			s.runAndLeave(t, w, func(_ int, stop func()) error {
				attempts++
				if attempts == c.attempts {
					time.AfterFunc(time.Second/2, stop)
				}
				return amqpjms.Permanent(errOutOfStock)
			})
			assert.Contains(t, log.tail(), errOutOfStock.Error())
			assert.Zero(t, s.left(t, q, 0), "messages in the queue")

			var own amqp.ReceiverOptions
			if s.broker.peer.Selects { // other tests use this dead-letter queue too
				own.Filters = []amqp.LinkFilter{amqp.NewSelectorFilter("site = '" + s.name + "'")}
			}
			r, err := s.tryOpen(t, dead, own)
			require.NoError(t, err)
			if c.wantDead {
				assert.Equal(t, s.name, r.next(t).Value)
			} else {
				assert.Nil(t, r.take(t, time.Second).Message)
			}
		})
	}
}

func TestRunRetriesByDefault(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		s.fill(t, s.producer(q), 2, "group")
		var calls []int
		s.runAndLeave(t, s.defaultWorkers(q), func(n int, stop func()) error {
			calls = append(calls, n)
			if n == 1 {
				stop()
			} else if len(calls) < 3 {
				return errOutOfStock
			}
			return nil
		})
		assert.Equal(t, []int{0, 0, 0, 1}, calls)
	})
}

func TestRunHandlesPreSettledBeforeStopping(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		s.fill(t, s.producer(q), 50, "")
		w, handled := s.defaultWorkers(q), 0
		w.Consumer.PreSettled = true
		s.runAndLeave(t, w, func(_ int, stop func()) error {
			handled++
			if handled == 3 {
				stop()
			}
			time.Sleep(10 * time.Millisecond)
			return nil
		})
		assert.Equal(t, 50, handled+s.left(t, q, 50-handled), "%d handled, and those in the queue", handled)
	})
}

func TestRunPacesReturningMessages(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		s.fill(t, s.producer(q), 2, "")
		w := s.defaultWorkers(q)
		if !s.broker.peer.RequeuesRejected { // there it is the default
			w.Failed = func(amqpjms.View, error) amqpjms.Outcome { return amqpjms.ModifiedFailed }
		}
		handlings := 0
		s.runAndLeave(t, w, func(_ int, stop func()) error {
			handlings++
			if handlings == 3 { // one has returned
				time.AfterFunc(2*time.Second, stop)
			}
			return amqpjms.Permanent(errOutOfStock)
		})
		assert.Less(t, handlings, 40)
	})
}

// The first handler waits until the messages that Run holds behind it have expired.
func TestRunSkipsExpired(t *testing.T) {
	const timeToLive = 3 * time.Second
	onQueues(t, func(t *testing.T, s *site, q node) {
		lasting, expiring := s.producer(q), s.producer(q)
		expiring.TimeToLive = timeToLive
		s.fill(t, lasting, 1, "group")
		s.fill(t, expiring, 10, "group")
		s.fill(t, lasting, 1, "group")
		w := s.defaultWorkers(q)
		w.SkipExpired = true
		var handled []int
		s.runAndLeave(t, w, func(n int, stop func()) error {
			handled = append(handled, n)
			if len(handled) == 1 {
				time.Sleep(timeToLive + time.Second/2)
			} else {
				time.AfterFunc(time.Second/2, stop)
			}
			return nil
		})
		assert.Equal(t, []int{0, 0}, handled)
		assert.Zero(t, s.left(t, q, 0), "messages in the queue")
	})
}
