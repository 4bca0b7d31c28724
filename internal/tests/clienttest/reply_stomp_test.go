package clienttest

import (
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// RabbitMQ passes a STOMP destination on as the name of a queue.
func TestClientLogsWhyReplyToSTOMPIsDropped(t *testing.T) {
	withRigs(t, map[string]string{
		"queue": "/queues/%2Fqueue%2Freplies",
		"topic": "/queues/%2Ftopic%2Freplies",
	}, func(t *testing.T, g *rig, replyTo string) {
		g.answer(replyTo, amqptest.Answer{Refuse: "amqp:not-found"})
		g.standFor(amqpjms.RabbitMQ())
		g.dial()
		request := &amqp.Message{Properties: &amqp.MessageProperties{MessageID: "ID:1", ReplyTo: &replyTo}, Value: privateBody}
		require.NoError(t, g.echo(t.Context(), amqpjms.Consumer{Peer: g.options.Peer}.View(request, time.Now())))
		require.Contains(t, g.logs.String(),
			`reply dropped, no queue has that name; a STOMP requester must set reply-to to /temp-queue/NAME, or to a queue's name without /queue/"`)
		require.NotContains(t, g.logs.String(), "exchange")
	})
}
