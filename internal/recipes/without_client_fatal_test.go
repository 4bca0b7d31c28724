package recipes

import (
	"testing"
	"testing/synctest"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The recipe repairs a message with a Forwarder, which refuses this one.
func TestMoverDeadLettersAMessageThatTheBrokerCannotTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		worker, _ := s.mover(t, "orders", "retry.orders", "dead")
		worker.From.Peer.Product = amqpjms.RabbitMQ().Product
		s.sendBare(t, "orders", &amqp.Message{Annotations: amqp.Annotations{"note": "a"}, Value: "order"})
		worker.each(t, func(v amqpjms.View) error { return worker.DeadLetter(t.Context(), v, errOutOfStock) })
		letters := s.broker.Messages(queue("dead"))
		require.Len(t, letters, 1)
		wrapped, err := letters[0].Bytes()
		require.NoError(t, err)
		assert.Equal(t, "order", decodedBytes(t, string(wrapped)).Value)
	})
}
