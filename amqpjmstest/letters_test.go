package amqpjmstest_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
)

func TestDeadLettersAndReplay(t *testing.T) {
	for name, own := range map[string]amqpjms.Destination{"DeadLetter": amqpjms.Queue.Named("dead"), "the broker's own": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker := amqpjmstest.NewBroker()
				defer broker.Close()
				client, err := amqpjms.Dial(t.Context(), "amqp://test", broker.Options())
				require.NoError(t, err)
				defer client.Close(t.Context())
				q, dead := amqpjms.Queue.Named("q"), own
				if own.IsZero() {
					dead = amqpjms.Queue.Named("DLQ")
				}
				_, err = client.SendAll(t.Context(), amqpjms.Producer{Destination: q}, []*amqpjms.Message{amqpjms.NewText("a"), amqpjms.NewText("b")})
				require.NoError(t, err)
				refuse := func(context.Context, amqpjms.View) error { return amqpjms.Permanent(io.EOF) }
				require.NoError(t, client.Consume(t.Context(), amqpjms.Consumer{Destination: q}, &amqpjms.ConsumeOptions{DeadLetter: own, Limit: 2}, refuse))

				var origins []amqpjms.Destination
				require.NoError(t, client.DeadLetters(t.Context(), dead, func(l amqpjms.Letter) error {
					origins = append(origins, l.Origin)
					return nil
				}))
				require.Equal(t, []amqpjms.Destination{q, q}, origins)
				n, err := client.Replay(t.Context(), dead, nil)
				require.NoError(t, err)
				require.Equal(t, 2, n)
				require.Len(t, broker.Messages(q), 2)
				require.Empty(t, broker.Messages(dead))
			})
		})
	}
}
