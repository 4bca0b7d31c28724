package amqpjmstest

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestRefusedMessageRollsItsTransactionBack(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		requester := dial(t, "amqp://test", b.Options())
		go requester.Request(t.Context(), amqpjms.Producer{Destination: orders()}, amqpjms.NewText("request"))
		replyTo, err := take(t, c, 1)[0].ReplyTo()
		require.NoError(t, err)
		transact := func(text string) error {
			return c.Transact(t.Context(), func(tx *amqpjms.Tx) error {
				_, first := tx.Send(amqpjms.Producer{Destination: orders()}, amqpjms.NewText(text))
				_, second := tx.Send(amqpjms.Producer{Destination: replyTo}, amqpjms.NewText(text))
				return errors.Join(first, second)
			})
		}
		require.NoError(t, transact("committed"))
		require.NoError(t, requester.Close(t.Context())) // the link to its temporary queue stays
		require.ErrorIs(t, transact("rolled back"), amqpjms.ErrNotSent)
		require.Equal(t, []string{"committed"}, textsOf(b.Messages(orders())))
	})
}

func TestEachInputGivesOneOutputDespiteCuts(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		var inputs []string
		for i := range 300 {
			inputs = append(inputs, strconv.Itoa(i))
		}
		send(t, c, amqpjms.Producer{Destination: orders()}, inputs...)
		outputs := amqpjms.Queue.Named("outputs")
		var calls atomic.Int32
		o := &amqpjms.ConsumeOptions{Handlers: 8, UntilEmpty: true}
		require.NoError(t, c.ConsumeTx(t.Context(), amqpjms.Consumer{Destination: orders()}, o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if n := calls.Add(1); n%50 == 0 && n <= 250 {
				b.Cut()
			}
			return tx.Forward(outputs, v)
		}))
		require.ElementsMatch(t, inputs, textsOf(b.Messages(outputs)))
		require.Empty(t, b.Messages(orders()))
	})
}
