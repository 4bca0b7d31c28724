//go:build interop

package interop

import (
	"context"
	"errors"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Before RabbitMQ 4.1, the Client cannot tell a stream from a queue that holds a shovel's copies of its messages.
// ErrRedeliver then acts as a plain error for such a message, and the Client gives up on it after Attempts, so that queue
// needs a DeadLetter. With one handler and no Key, such messages also wait for each other.
func TestCopyFromAStreamCanBeHandedBack(t *testing.T) {
	onRabbitMQ(t, func(t *testing.T, s *site) {
		for _, how := range []string{"forward", "dead-letter"} {
			c, stream, q := s.service(t), s.typed(t, "stream-"+how, "stream"), s.typed(t, how, "quorum")
			c.start(t, stream.consumer(), amqpjms.ConsumeOptions{DeadLetter: q.destination}, func(ctx context.Context, v amqpjms.View) error {
				if how == "forward" {
					return c.Forward(ctx, q.destination, v)
				}
				return amqpjms.Permanent(errors.New("bad"))
			}).attached(t, 1)
			c.sendTexts(t, stream, "event")
			in := c.start(t, q.consumer(), amqpjms.ConsumeOptions{Attempts: 2}, handBackAll)
			require.False(t, in.next(t).Annotation("x-stream-offset").Exists(), how)
			in.expect(t, "event", "event").stop()
			require.Equal(t, []string{"event"}, c.takeTexts(t, q), how)
		}
	})
}
