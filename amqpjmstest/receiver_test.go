package amqpjmstest

import (
	"testing"
	"testing/synctest"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Both deliveries have the same Ref and the same consumer.
func TestLateDispositionSparesNextDelivery(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders()}, "apples")
		r, err := plainSession(t, b).NewReceiver(t.Context(), orders().Name, nil)
		require.NoError(t, err)
		first, err := r.Receive(t.Context(), nil)
		require.NoError(t, err)
		stale := *first // go-amqp settles each Message only once
		require.NoError(t, r.ReleaseMessage(t.Context(), first))
		_, err = r.Receive(t.Context(), nil)
		require.NoError(t, err)

		require.NoError(t, r.AcceptMessage(t.Context(), &stale))
		synctest.Wait()
		require.Equal(t, []string{"apples"}, textsOf(b.Messages(orders())))
	})
}
