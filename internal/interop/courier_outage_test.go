//go:build interop

package interop

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file runs Workers and a Courier while the broker crashes, and while a queue is missing or full.

// A courierWorker is a service on plain go-amqp that moves the messages that it gives up on to dead.
type courierWorker struct {
	from, dead node
	log        *peerLog
	handle     func(context.Context, *amqpjms.Courier, amqpjms.View) error
}

func (w courierWorker) run(ctx context.Context, peer amqpjms.Peer, conn *amqp.Conn, courier *amqpjms.Courier) error {
	workers := amqpjms.Workers{
		Consumer: amqpjms.Consumer{Peer: peer, Destination: w.from.destination}, Handlers: 4, Held: 50,
		DeadLetter: w.dead.destination, Courier: courier, Logger: slog.New(slog.NewTextHandler(w.log, nil)),
	}
	link, err := workers.Consumer.Open(ctx, conn, 1, -1)
	if err != nil {
		return err
	}
	defer func() {
		leaving, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_ = link.Leave(leaving) // it fails if the connection has ended
	}()
	return workers.Run(ctx, link.Receiver, func(ctx context.Context, v amqpjms.View) (amqpjms.Outcome, error) {
		return amqpjms.Accepted, w.handle(ctx, courier, v)
	})
}

// reconnect runs the worker until ctx ends, as ExampleWorkers does.
func (w courierWorker) reconnect(ctx context.Context, b broker, hostPort string) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		conn, err := amqp.Dial(ctx, "amqp://"+hostPort, &amqp.ConnOptions{SASLType: b.sasl()})
		if err == nil {
			_ = w.run(ctx, b.peer, conn, amqpjms.NewCourier(conn)) // the test counts the messages instead
			conn.Close()
		}
	}
}

// moved returns the number of dead letters that the worker has logged.
func (w courierWorker) moved() int {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	return bytes.Count(w.log.text.Bytes(), []byte("moved to the dead-letter queue"))
}

// poisonedOrders returns n orders, and the same divided into healthy ones and poison messages.
func poisonedOrders(n, poisonEvery int) (all, healthy, poison []string) {
	for i, text := range serialTexts("order ", n) {
		if i%poisonEvery == 3 {
			text = "poison " + text
			poison = append(poison, text)
		} else {
			healthy = append(healthy, text)
		}
		all = append(all, text)
	}
	return all, healthy, poison
}

// handleOrder gives up on a poison message, and counts any other.
func (c *textCount) handleOrder(ctx context.Context, _ *amqpjms.Courier, v amqpjms.View) error {
	if strings.HasPrefix(textIn(v), "poison") {
		return refuseAll(ctx, v)
	}
	c.add(textIn(v))
	return nil
}

// countTexts consumes a queue until stop is called, or the test ends.
func (s service) countTexts(t *testing.T, q node) (_ *textCount, stop func()) {
	count := new(textCount)
	return count, s.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(_ context.Context, v amqpjms.View) error {
		count.add(textIn(v))
		return nil
	}).stop
}

// await waits for texts, and returns the number of their duplicates so far.
func (c *textCount) await(t *testing.T, texts []string) (duplicates int) {
	t.Helper()
	assert.EventuallyWithT(t, func(t *assert.CollectT) {
		missing, _ := c.compare(texts...)
		assert.Empty(t, missing, "%d of %d are lost", len(missing), len(texts))
	}, 6*patience, 10*time.Millisecond)
	_, duplicates = c.compare(texts...)
	return duplicates
}

// sendEach sends a persistent copy of model with each text.
func (s service) sendEach(t *testing.T, to node, model amqpjms.Message, texts []string) {
	t.Helper()
	var messages []*amqpjms.Message
	for _, text := range texts {
		model.Body = amqpjms.NewText(text).Body
		messages = append(messages, new(model))
	}
	_, err := s.SendAll(limitedTo(t, 12*patience), to.producer(), messages)
	require.NoError(t, err)
}

// Nobody takes the replies and the letters before the crash, so they must be persistent.
func TestCourierLosesNothingInACrash(t *testing.T) {
	t.Parallel()
	for _, b := range []broker{installedArtemis(), installedActiveMQ(), installedRabbitMQ()} {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			server := b.own(t)
			s := &site{client: b.dial(t, server.hostPort), name: "crash"}
			requests, replies, orders, dead := s.node(t, "requests"), s.node(t, "replies"), s.node(t, "orders"), s.node(t, "dead")
			questions := serialTexts("question ", 200)
			all, healthy, poison := poisonedOrders(500, 25)
			producer := s.service(t)
			producer.sendEach(t, requests, amqpjms.Message{ReplyTo: replies.destination}, questions)
			producer.sendEach(t, orders, amqpjms.Message{}, all)
			producer.close(t)

			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			// Each worker pauses at half of its messages, until the other is there too. Then both go on into the crash, but
			// stop at three quarters if it is slow to come.
			halfway, goOn, killed := make(chan bool, 2), make(chan struct{}), make(chan struct{})
			start := func(from node, total int64, handle func(context.Context, *amqpjms.Courier, amqpjms.View) error) {
				var calls atomic.Int64
				w := courierWorker{from, dead, newPeerLog(), func(ctx context.Context, c *amqpjms.Courier, v amqpjms.View) error {
					n, gate := calls.Add(1), goOn
					if n == total/2 {
						halfway <- true
					}
					if n > total*3/4 {
						gate = killed
					}
					if n >= total/2 {
						select {
						case <-gate:
						case <-t.Context().Done():
						case <-ctx.Done():
							return ctx.Err()
						}
					}
					return handle(ctx, c, v)
				}}
				running.Go(func() { w.reconnect(ctx, b, server.hostPort) })
			}
			var handled textCount
			start(orders, int64(len(all)), handled.handleOrder)
			start(requests, int64(len(questions)), func(ctx context.Context, c *amqpjms.Courier, v amqpjms.View) error {
				return c.Reply(ctx, v, &amqp.Message{Value: textIn(v)})
			})
			arrival(t, halfway)
			arrival(t, halfway)
			close(goOn)
			server.kill(t)
			close(killed)
			server.restart(t)

			reader := s.service(t)
			answered, _ := reader.countTexts(t, replies)
			parked, _ := reader.countTexts(t, dead)
			t.Logf("duplicates: %d replies, %d orders, %d letters", answered.await(t, questions), handled.await(t, healthy), parked.await(t, poison))
		})
	}
}

// ballast makes a message so large that four fill a small queue.
var ballast = strings.Repeat("x", 30_000)

// fullQueue returns a full queue. With the prefix "block.", it blocks further messages, and with "fail." it refuses them.
func (s *site) fullQueue(t *testing.T, prefix string) node {
	q := declaredQueue(s.broker.queuePrefix + prefix + s.name)
	if s.broker.declared {
		require.NoError(t, s.management.declare(patiently(t), q.destination.Name, map[string]any{"x-max-length": int64(3), "x-overflow": "reject-publish"}))
	}
	sender := must(amqpjms.Producer{Peer: s.broker.peer, Destination: q.destination}.Open(patiently(t), s.again(t).session))
	for i := range 4 {
		err := amqpjms.Send(patiently(t), sender, &amqp.Message{Header: &amqp.MessageHeader{Durable: true, Priority: 4}, Data: [][]byte{[]byte(ballast)}})
		if prefix == "block." || i == 0 {
			require.NoError(t, err)
		}
	}
	return q
}

// A quorum queue deletes a message after 20 deliveries, so a message must wait for its letter in the process. With
// AMQPJMS_LONG, the outage lasts a minute.
func TestCourierWaitsForTheDeadLetterQueue(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup // the runs mostly wait, so together they count as one parallel test
	defer running.Wait()
	run := func(name, prefix string, brokers ...broker) {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				onAllAtOnce(t, func(t *testing.T, s *site) { s.waitForDeadLetterQueue(t, prefix) }, brokers...)
			})
		})
	}
	run("missing", "missing.", installedArtemis(), installedRabbitMQ())
	run("full and blocking", "block.", javaBrokers()...)
	run("full and refusing", "fail.", installedArtemis(), installedBrokerJ(), installedRabbitMQ())
}

func (s *site) waitForDeadLetterQueue(t *testing.T, prefix string) {
	c, orders, dead := s.service(t), s.node(t, "orders"), declaredQueue(prefix+s.name)
	if s.broker.product == rabbit {
		orders = s.typed(t, "quorum", "quorum")
	}
	if prefix != "missing." {
		dead = s.fullQueue(t, prefix)
	}
	all, healthy, poison := poisonedOrders(30, 15)
	c.sendEach(t, orders, amqpjms.Message{Properties: []amqpjms.Entry{{Name: "ballast", Value: ballast}}}, all)

	var handled textCount
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	w := courierWorker{orders, dead, newPeerLog(), handled.handleOrder}
	running.Go(func() { assert.ErrorIs(t, w.run(t.Context(), s.broker.peer, s.conn, s.courier), amqpjms.ErrClosed) })
	parkedByHand := make(chan bool, 1)
	running.Go(func() {
		m := &amqp.Message{Value: "by hand", ApplicationProperties: map[string]any{"ballast": ballast}}
		parkedByHand <- assert.NoError(t, s.courier.DeadLetter(t.Context(), orders.consumer().View(m, time.Now()), dead.destination, errOutOfStock))
	})
	assert.Zero(t, handled.await(t, healthy), "duplicates of healthy orders")
	time.Sleep(time.Duration(testsize.Pick(1, 60)) * time.Second)
	require.Zero(t, w.moved()+len(parkedByHand), "the queue has taken letters during its outage")

	switch {
	case prefix != "missing.": // the consumer below makes room
	case s.broker.declared:
		s.queue(t, dead.destination.Name)
	default:
		administerArtemis(t, s.again(t)).createQueue(dead.destination.Name+"::"+dead.destination.Name, amqpjms.Queue)
	}
	parked, stop := c.countTexts(t, dead)
	letters := slices.Concat(poison, []string{"by hand"})
	parked.await(t, letters)
	arrival(t, parkedByHand)
	require.Eventually(t, func() bool { return w.moved() == len(poison) }, 3*patience, 10*time.Millisecond, "the worker has moved all")
	require.NoError(t, s.courier.Close(patiently(t)))
	running.Wait()
	stop()
	assert.Zero(t, parked.add(c.takeTexts(t, dead)...).await(t, letters), "duplicates of letters")
	c.requireEmpty(t, orders)
}

// The calls wait for the broker's credit, or on Classic for its answer.
func TestCourierClosesWhileAQueueIsFull(t *testing.T) {
	t.Parallel()
	onAllAtOnce(t, func(t *testing.T, s *site) {
		full, orders, other := s.fullQueue(t, "block."), s.node(t, "orders"), s.plainQueue(t, "other")
		sender, receiver, c := s.plainSender(t, other.address), s.plainReceiver(t, other.source), s.service(t)
		c.sendTexts(t, orders, "poison", "healthy")

		var handled textCount
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		request, w := s.requestFor(t, full.destination.Name), courierWorker{orders, full, newPeerLog(), handled.handleOrder}
		for name, call := range map[string]func(context.Context) error{
			"Run":   func(ctx context.Context) error { return w.run(ctx, s.broker.peer, s.conn, s.courier) },
			"Reply": func(ctx context.Context) error { return s.courier.Reply(ctx, request, &amqp.Message{Value: "a"}) },
			"DeadLetter": func(ctx context.Context) error {
				return s.courier.DeadLetter(ctx, orders.consumer().View(&amqp.Message{Value: "b"}, time.Now()), full.destination, errOutOfStock)
			},
		} {
			running.Go(func() { assert.ErrorIs(t, call(limitedTo(t, 9*patience)), amqpjms.ErrClosed, name) })
		}
		handled.await(t, []string{"healthy"})
		require.ErrorIs(t, s.courier.Reply(limitedTo(t, 500*time.Millisecond), request, &amqp.Message{Value: "c"}), context.DeadlineExceeded)

		require.NoError(t, s.courier.Close(patiently(t)))
		running.Wait()
		s.requireAlive(t, sender, receiver)
		assert.Equal(t, []string{"poison"}, c.takeTexts(t, orders))
	}, javaBrokers()...)
}
