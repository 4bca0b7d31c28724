//go:build interop

package interop

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/recipes"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file runs the advice of docs/wildcards.md. wildcard_loop_test.go covers the name of the dead-letter queue.

// retryingOnce returns a handler that retries a message through a queue, and then gives up on it. The handler accepts
// markers and resent dead letters.
func (s service) retryingOnce(queue amqpjms.Destination) func(context.Context, amqpjms.View) error {
	return func(ctx context.Context, v amqpjms.View) error {
		switch {
		case textIn(v) == "marker", isDeadLetter(v):
			return nil
		case v.Property("retries").Exists():
			return refuseAll(ctx, v)
		}
		return recipes.RetryLater(ctx, s.Client, queue, v, errors.New("out of stock"))
	}
}

// A message for orders.eu fails, is retried later, becomes a dead letter, and is resent. Each copy arrives once.
func TestWildcardResendsToRealQueue(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		broker      broker
		from, queue string
		left        []string // in orders.eu
	}{
		{polyglotArtemis(), "orders.eu?consumer-priority=5", "orders.eu", nil},
		{polyglotArtemis(), "orders.#", "orders.eu::orders.#", []string{"order", "marker"}},
		{activeMQ(), "orders.eu?consumer.priority=5", "orders.eu", nil},
		{activeMQ(), "orders.eu,orders.us", "orders.eu", nil},
		{activeMQ(), "orders.>", "orders.eu", nil},
	} {
		t.Run(row.broker.name+"/"+row.from, func(t *testing.T) {
			t.Parallel()
			s := row.broker.site(t)
			c, eu, dead := s.service(t), s.scopedQueue(t, "orders.eu"), s.scopedQueue(t, "dead.orders")
			queue, options := s.scopedQueue(t, row.queue).destination, amqpjms.ConsumeOptions{DeadLetter: dead.destination}
			in := c.start(t, s.scopedQueue(t, row.from).consumer(), options, c.retryingOnce(queue)).attached(t, 1)
			c.sendTexts(t, eu, "order")
			letter := c.mailbox(t, dead.consumer()).next(t)
			if strings.HasPrefix(row.from, row.queue+"?") {
				assert.Zero(t, originalDestination(letter), "options do not make it another queue")
			} else {
				assert.Equal(t, amqpjms.Some(queue.Name), originalDestination(letter))
			}
			require.NoError(t, c.Resend(patiently(t), queue, letter, nil))
			c.sendTexts(t, eu, "marker")
			in.expect(t, "order", "order", "order", "marker").stop()
			left := c.takeTexts(t, eu)
			assert.Equal(t, row.left, left)
		})
	}
}

func TestWildcardSubscriberResendsToRetryQueue(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		c, eu := s.service(t), s.scopedTopic(t, "orders.eu")
		retry, dead := s.scopedQueue(t, "retry.orders"), s.scopedQueue(t, "dead.orders")
		options, handle := amqpjms.ConsumeOptions{DeadLetter: dead.destination}, c.retryingOnce(retry.destination)
		subscriber := c.start(t, s.subscriberOf(t, "orders.#"), options, handle).attached(t, 1)
		retries := c.start(t, retry.consumer(), options, handle)
		c.sendTexts(t, eu, "order")
		letter := c.mailbox(t, dead.consumer()).next(t)
		assert.Zero(t, originalDestination(letter), "the retry has replaced the topic")
		require.NoError(t, c.Resend(patiently(t), retry.destination, letter, nil))
		c.sendTexts(t, eu, "marker")
		c.sendTexts(t, retry, "marker")
		subscriber.expect(t, "order", "marker")
		retries.expect(t, "order", "order", "marker")
	}, polyglotArtemis(), activeMQ())
}

func TestWildcardLetterIsParkedByReplay(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		c, eu := s.service(t), s.scopedQueue(t, "orders.eu")
		dead, parked := s.scopedQueue(t, "dead.orders"), s.scopedQueue(t, "parked.orders")
		in := c.start(t, s.scopedQueue(t, "orders.#").consumer(), amqpjms.ConsumeOptions{DeadLetter: dead.destination}, refuseAll).attached(t, 1)
		c.sendTexts(t, eu, "poison")
		c.awaitLog(t, "moved to the dead-letter queue")
		in.stop()
		require.NoError(t, recipes.Replay(patiently(t), c.Client, dead.destination, parked.destination, eu.destination.Name))
		letter := c.mailbox(t, parked.consumer()).next(t)
		assert.Equal(t, amqpjms.Some(eu.destination.Name), originalDestination(letter))
	}, polyglotArtemis(), installedActiveMQ())
}

// expectSequence requires that the next messages have the group sequence numbers first to last.
func (in *mailbox) expectSequence(t *testing.T, first, last int32) {
	t.Helper()
	for seq := first; seq <= last; seq++ {
		v := in.next(t)
		require.Equal(t, amqpjms.Some(seq), must(v.GroupSeq()))
	}
}

func TestWildcardAdviceOnClassic(t *testing.T) {
	t.Parallel()
	t.Run("a group on one topic keeps its order", func(t *testing.T) {
		const backlog = 300
		s := installedActiveMQ().site(t)
		c, from := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name}), s.subscriberOf(t, "orders.>")
		from.Subscription, from.Durable = s.name, true
		c.mailbox(t, from).stop()
		c.sendGroup(t, s.scopedTopic(t, "orders.eu"), "g", 1, backlog)
		c.mailbox(t, from).expectSequence(t, 1, backlog)
	})

	t.Run("one Consume per queue keeps the order across stops", func(t *testing.T) {
		const backlog = 600
		s := installedActiveMQ().site(t)
		c, q := s.service(t), s.scopedQueue(t, "orders.eu")
		c.sendGroup(t, q, "g", 1, backlog)
		got := c.sequenceAcrossStops(t, q, backlog)
		assert.Len(t, got, backlog)
		assert.IsIncreasing(t, got)
	})

	// With a wildcard, some inputs that arrive while the consumer is attached stay in their queues after the commit.
	t.Run("one ConsumeTx per queue repeats no output", func(t *testing.T) {
		const sent = 20
		s := installedActiveMQ().site(t)
		c, out := s.service(t), s.scopedQueue(t, "out.orders")
		queues := []node{s.scopedQueue(t, "orders.eu"), s.scopedQueue(t, "orders.us")}
		output := func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error {
			_, err := tx.Send(out.producer(), amqpjms.NewText("output"))
			return err
		}
		var consumers []*mailbox
		for _, q := range queues {
			in := c.startTx(t, q.consumer(), amqpjms.ConsumeOptions{}, output).attached(t, 1)
			consumers = append(consumers, in)
		}
		c.sendTexts(t, s.scopedQueue(t, "orders.eu,orders.us"), slices.Repeat([]string{"order"}, sent)...)
		outputs := c.mailbox(t, out.consumer())
		outputs.expect(t, slices.Repeat([]string{"output"}, sent*len(queues))...)
		for i, q := range queues {
			consumers[i].stop()
			c.requireEmpty(t, q)
		}
		c.sendTexts(t, out, "marker")
		outputs.expect(t, "marker")
	})
}

// sequenceAcrossStops consumes n messages, with a stop after every 50, and returns their group sequence numbers.
func (s service) sequenceAcrossStops(t *testing.T, from node, n int) (sequence []int32) {
	deadline := limitedTo(t, 12*patience)
	for len(sequence) < n && deadline.Err() == nil {
		ctx, stop := context.WithCancel(deadline)
		err := s.Consume(ctx, from.consumer(), nil, func(_ context.Context, v amqpjms.View) error {
			sequence = append(sequence, must(v.GroupSeq()).Or(0))
			if len(sequence)%50 == 0 {
				stop()
			}
			return nil
		})
		stop()
		require.NoError(t, err)
	}
	return sequence
}
