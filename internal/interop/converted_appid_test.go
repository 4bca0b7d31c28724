//go:build interop

package interop

import (
	"context"
	"errors"
	"testing"

	"github.com/amqpjms/amqpjms"
)

func TestConvertedAppID(t *testing.T) {
	s := installedRabbitMQ().site(t)

	// start consumes three messages with a handler that always fails on the first.
	start := func(t *testing.T, name string, o amqpjms.ConsumeOptions) (service, *mailbox) {
		q, client := s.node(t, name), s.service(t)
		for _, text := range []string{"0", "1", "2"} {
			s.basic091(t, q.destination.Name, `{"app_id": "billing", "content_type": "text/plain"}`, text)
		}
		o.Handlers = 8
		return client, client.start(t, q.consumer(), o, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "0" {
				return errors.New("database is down")
			}
			return nil
		})
	}

	t.Run("the group waits, and the log names it", func(t *testing.T) {
		client, in := start(t, "waits", amqpjms.ConsumeOptions{})
		in.expect(t, "0", "0", "0")
		client.awaitLog(t, `group=billing attempt=2`)
	})

	t.Run("Key overrides it", func(t *testing.T) {
		client, in := start(t, "key", amqpjms.ConsumeOptions{Key: func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, nil }})
		for seen := map[string]bool{}; len(seen) < 3; {
			seen[textIn(in.next(t))] = true
		}
		client.awaitLog(t, "attempt=2")
	})
}
