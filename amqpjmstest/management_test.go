package amqpjmstest_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
)

// A Client asks Artemis about its dead-letter queue, and would wait for an answer that never comes.
func TestFirstDeadLetterDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := amqpjmstest.NewBroker()
		defer broker.Close()
		client, err := amqpjms.Dial(t.Context(), "amqp://test", broker.Options())
		require.NoError(t, err)
		defer client.Close(t.Context())
		q := amqpjms.Queue.Named("q")
		_, err = client.Send(t.Context(), amqpjms.Producer{Destination: q}, amqpjms.NewText("x"))
		require.NoError(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		o := &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead"), Limit: 1}
		require.NoError(t, client.Consume(ctx, amqpjms.Consumer{Destination: q}, o, func(context.Context, amqpjms.View) error { return amqpjms.Permanent(io.EOF) }))
	})
}
