//go:build interop

package interop

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// publishWithAppID is a Python program that sends the texts "0" to "2". Its arguments are the port and the queue.
const publishWithAppID = `
import sys, pika
with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1]))) as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    for i in range(3):
        channel.basic_publish("", sys.argv[2], str(i), pika.BasicProperties(app_id="billing", content_type="text/plain"))
`

func TestConvertedAppID(t *testing.T) {
	s := installedRabbitMQ().site(t)
	_, port, err := net.SplitHostPort(s.hostPort)
	require.NoError(t, err)

	// start consumes three messages with a handler that always fails on the first.
	start := func(t *testing.T, name string, o amqpjms.ConsumeOptions) (service, *mailbox) {
		q, client := s.node(t, name), s.service(t)
		publisher := exec.Command(pika(t), "-c", publishWithAppID, port, q.destination.Name)
		require.NoError(t, startPeer(t, "the AMQP 0-9-1 client", publisher).finish(3*patience))
		o.Handlers = 8
		return client, client.start(t, q.consumer(), o, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "0" {
				return errors.New("database is down")
			}
			return nil
		})
	}

	t.Run("the group waits, and the log says why", func(t *testing.T) {
		client, in := start(t, "waits", amqpjms.ConsumeOptions{})
		in.expect(t, "0", "0", "0")
		client.awaitLog(t, `group="\"billing\"" attempt=2`)
		client.awaitLog(t, "app_id")
	})

	t.Run("Key overrides it", func(t *testing.T) {
		client, in := start(t, "key", amqpjms.ConsumeOptions{Key: func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, nil }})
		for seen := map[string]bool{}; len(seen) < 3; {
			seen[textIn(in.next(t))] = true
		}
		client.awaitLog(t, "attempt=2")
		assert.False(t, client.log.contains("app_id"))
	})
}
