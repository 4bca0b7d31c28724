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
