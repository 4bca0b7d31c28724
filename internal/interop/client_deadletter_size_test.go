//go:build interop

package interop

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The sizes are a little below the brokers' default limits. Broker-J announces its limit as RabbitMQ does, and is left
// out because a message of 100 MiB takes long.
//
// If a letter exceeds the broker's size limit, the Client omits DeadLetterOriginalDestination, then DeadLetterReason, and
// then DeadLetterSource, and the log still has the reason. If the letter is still too large, or Classic's limit is below 10
// MiB, the Client keeps trying and never succeeds. The copy also omits DeadLetterOriginalDestination if the message has over
// 30 kB of properties, and on Classic if it has about 10 MiB or more, or if the destination's name contains an emoji.
func TestDeadLetterOfAMessageNearTheSizeLimit(t *testing.T) {
	reason := strings.Repeat("r", 390)
	fail := func(context.Context, amqpjms.View) error { return amqpjms.Permanent(errors.New(reason)) }
	on(t, func(t *testing.T, s *site) {
		m := amqpjms.NewText("x")
		switch s.broker.product {
		case rabbit:
			m.Body = amqpjms.BytesBody(make([]byte, 16<<20-450))
		case activeMQ().product:
			m.Body = amqpjms.BytesBody(make([]byte, 10<<20-450))
		default: // Artemis limits only what it keeps in its journal, which has records of 490 KiB
			m.Properties = []amqpjms.Entry{{Name: "large", Value: strings.Repeat("x", 490<<10-750)}}
		}
		c, q, dead := s.service(t), s.node(t, "queue"), s.node(t, "dead")
		o := &amqpjms.ConsumeOptions{DeadLetter: dead.destination, Limit: 1}
		letters := c.mailbox(t, dead.consumer())
		test := func(consume func() error) {
			stamp := c.send(t, q.producer(), m)
			require.NoError(t, consume())
			v := letters.next(t)
			require.Equal(t, stamp.MessageID, must(v.MessageID()))
			require.False(t, v.Property("DeadLetterReason").Exists())
		}
		test(func() error { return c.Consume(patiently(t), q.consumer(), o, fail) })
		if s.broker.product != rabbit {
			test(func() error {
				return c.ConsumeTx(patiently(t), q.consumer(), o, func(ctx context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return fail(ctx, v) })
			})
		}
		require.True(t, c.log.contains(reason))
		require.Zero(t, c.Status().Reconnects)
	}, installedActiveMQ(), installedArtemis(), installedRabbitMQ())
}
