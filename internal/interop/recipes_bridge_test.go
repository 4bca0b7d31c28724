//go:build interop

package interop

import (
	"context"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/amqpjms/amqpjms/internal/recipes"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Service Bus stores even a message whose header says that it is not durable. amqpjmstest stands in for that service,
// and for a broker whose non-persistent message shows that the restart loses something.
func TestBridgeFromServiceBusSurvivesRestart(t *testing.T) {
	t.Parallel()
	b := installedActiveMQ()
	server := b.own(t)
	s := &site{client: b.dial(t, server.hostPort), name: "bridge"}
	q, far := s.node(t, "queue"), s.service(t)
	for text, peer := range map[string]amqpjms.Peer{"from Service Bus": amqpjms.ServiceBus(), "from Artemis": amqpjms.Artemis()} {
		source := amqpjmstest.NewBroker()
		t.Cleanup(func() { source.Close() })
		options := source.Options()
		options.Peer = peer
		near := dialService(t, "amqp://test", *options)
		near.send(t, amqpjms.Producer{Destination: q.destination, Mode: amqpjms.NonPersistent}, amqpjms.NewText(text))

		ctx, stop := context.WithCancel(patiently(t))
		go func() {
			defer stop()
			assert.Eventually(t, func() bool { return len(source.Messages(q.destination)) == 0 }, patience, time.Millisecond)
		}()
		require.NoError(t, recipes.Bridge(ctx, near.Client, far.Client, q.destination, amqpjms.Queue.Named("dead")))
	}
	far.close(t)
	server.restart(t)
	assert.Equal(t, []string{"from Service Bus"}, s.service(t).takeTexts(t, q))
}

// A quorum queue stores a message without a delivery mode, but delivers it as non-persistent.
func TestBridgeFromQuorumQueueSurvivesRestart(t *testing.T) {
	t.Parallel()
	b := installedActiveMQ()
	server, source := b.own(t), installedRabbitMQ().site(t)
	target := b.dial(t, server.hostPort)
	q, near, far := source.typed(t, "queue", "quorum"), source.service(t), target.service(t)

	source.basic091(t, q.destination.Name, "{}", "by Resend")
	require.NoError(t, near.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: 1}, func(ctx context.Context, v amqpjms.View) error {
		return far.Resend(ctx, q.destination, v, nil)
	}))
	source.basic091(t, q.destination.Name, "{}", "by Bridge")
	ctx, stop := context.WithCancel(patiently(t))
	go func() {
		defer stop()
		assert.Eventually(t, func() bool { return far.Status().Sent == 2 }, patience, time.Millisecond)
	}()
	require.NoError(t, recipes.Bridge(ctx, near.Client, far.Client, q.destination, amqpjms.Queue.Named("dead")))

	far.close(t)
	server.restart(t)
	in := b.dial(t, server.hostPort).open(t, q)
	assert.Equal(t, "by Bridge", string(in.next(t).GetData()))
	assert.Nil(t, in.take(t, lossWait).Message)
}
