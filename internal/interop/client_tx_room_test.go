//go:build interop

package interop

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The outputs of a few dozen inputs fill the queue before they are committed, although its consumer
// keeps it empty.
func TestConsumeTxIntoSmallQueue(t *testing.T) {
	const inputs = 600
	padding := strings.Repeat(" ", 4000)
	on(t, func(t *testing.T, s *site) {
		c, other, in, dead, small := s.service(t), s.service(t), s.node(t, "in"), s.node(t, "dead"), s.queue(t, "block."+s.name)
		outputs := other.mailbox(t, small.consumer())
		o := &amqpjms.ConsumeOptions{Attempts: 5, DeadLetter: dead.destination, Limit: inputs}
		output := func(v amqpjms.View) *amqpjms.Message { return amqpjms.NewText(textIn(v) + padding) }
		timed := func(consume func(context.Context) error) time.Duration {
			s.backlog(t, in, inputs)
			start := time.Now()
			require.NoError(t, consume(limitedTo(t, time.Minute)))
			took := time.Since(start)
			require.Empty(t, other.takeTexts(t, dead), "dead letters")
			require.Zero(t, len(other.takeTexts(t, in)), "inputs left after %v", took)
			for n := range inputs {
				require.Equal(t, strconv.Itoa(n), strings.TrimSpace(textIn(outputs.next(t))))
			}
			return took
		}
		plain := timed(func(ctx context.Context) error {
			return c.Consume(ctx, in.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
				_, err := c.Send(ctx, small.producer(), output(v))
				return err
			})
		})
		transacted := timed(func(ctx context.Context) error {
			return c.ConsumeTx(ctx, in.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				_, err := tx.Send(small.producer(), output(v))
				return err
			})
		})
		t.Logf("Consume with Send took %v, and ConsumeTx %v", plain, transacted)
		assert.LessOrEqual(t, transacted, 3*plain)
	}, javaBrokers()...)
}

// The queue is full most of the time, but never for long. ActiveMQ Classic then rejects sends of a
// transaction, which is no fault of their inputs. Each input is alone in its transaction.
func TestConsumeTxIntoSmallQueueWithSlowConsumer(t *testing.T) {
	t.Parallel()
	const inputs = 12
	padding := strings.Repeat(" ", 20_000)
	on(t, func(t *testing.T, s *site) {
		c, other, in, dead, small := s.service(t), s.service(t), s.node(t, "in"), s.node(t, "dead"), s.queue(t, "block."+s.name)
		outputs := other.start(t, small.consumer(), amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
			time.Sleep(500 * time.Millisecond)
			return nil
		})
		s.backlog(t, in, inputs)
		o := &amqpjms.ConsumeOptions{Held: 1, Attempts: 1, DeadLetter: dead.destination, Limit: inputs}
		require.NoError(t, c.ConsumeTx(limitedTo(t, 2*time.Minute), in.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return sendingTo(textIn(v)+padding, small)(tx)
		}))
		require.Empty(t, other.takeTexts(t, dead), "dead letters")
		for n := range inputs {
			require.Equal(t, strconv.Itoa(n), strings.TrimSpace(textIn(outputs.next(t))))
		}
	}, installedActiveMQ())
}
