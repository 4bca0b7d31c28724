package amqpjmstest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestConsumersTakeTurns(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *Broker, c *amqpjms.Client) {
		consume(t, c, amqpjms.Consumer{Destination: orders()}, nil, accept)
		consume(t, c, amqpjms.Consumer{Destination: orders()}, nil, accept)
		for range 6 {
			synctest.Wait()
			send(t, c, amqpjms.Producer{Destination: orders()}, "a")
		}
		synctest.Wait()
		for _, status := range c.Status().Consumers {
			require.EqualValues(t, 3, status.Handled)
		}
	})
}

func TestLongDelayEndsOnTime(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *Broker, c *amqpjms.Client) {
		const year = 365 * 24 * time.Hour
		start := time.Now()
		send(t, c, amqpjms.Producer{Destination: orders(), DeliveryDelay: year}, "a")
		take(t, c, 1)
		require.Equal(t, year, time.Since(start).Truncate(time.Second))
		require.Zero(t, c.Status().Reconnects)
	})
}

func TestDeadLetterNeverExpires(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders(), TimeToLive: time.Second}, "a")
		for _, from := range []amqpjms.Destination{orders(), dlq()} { // rejecting it again keeps it too
			require.NoError(t, c.Consume(t.Context(), amqpjms.Consumer{Destination: from}, &amqpjms.ConsumeOptions{Limit: 1}, func(context.Context, amqpjms.View) error {
				return amqpjms.Permanent(errors.New("refused"))
			}))
			time.Sleep(time.Hour)
			require.Equal(t, []string{"a"}, textsOf(b.Messages(dlq())))
		}
	})
}

func TestRejectingADeadLetterDoesNotSpin(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: dlq()}, "bad")
		calls := 0
		require.NoError(t, c.Consume(t.Context(), amqpjms.Consumer{Destination: dlq()}, &amqpjms.ConsumeOptions{Limit: 2, UntilEmpty: true}, func(context.Context, amqpjms.View) error {
			calls++
			return amqpjms.Permanent(errors.New("refused"))
		}))
		require.Equal(t, 1, calls)
		require.Equal(t, []string{"bad"}, textsOf(b.Messages(dlq())))
	})
}

func TestHealthyReplicaGetsWhatASickOneHandsBack(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, sick *amqpjms.Client) {
		healthy := dial(t, "amqp://test", b.Options())
		send(t, sick, amqpjms.Producer{Destination: orders()}, slices.Repeat([]string{"a"}, 20)...)
		consume(t, sick, amqpjms.Consumer{Destination: orders()}, nil, func(context.Context, amqpjms.View) error { return amqpjms.ErrRedeliver })
		synctest.Wait()
		consume(t, healthy, amqpjms.Consumer{Destination: orders()}, nil, accept)
		time.Sleep(time.Hour)
		require.EqualValues(t, 20, healthy.Status().Consumers[0].Handled)
		require.Empty(t, b.Messages(dlq()))
	})
}
