package amqpjms

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// The bubble fails if Close leaves a goroutine.
func TestClientRequestAndReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &amqptest.Broker{Password: "secret"}
		c, err := Dial(t.Context(), "amqp://user:secret@127.0.0.1", &ClientOptions{Peer: Artemis(),
			DialContext: func(context.Context, string, string) (net.Conn, error) { return b.Dial(), nil }})
		require.NoError(t, err)
		ended := make(chan error)
		go func() {
			ended <- c.Consume(t.Context(), Consumer{Destination: Queue.Named("prices")}, nil, func(ctx context.Context, v View) error {
				return c.Reply(ctx, v, NewText(must(v.Text()).Or("")+": 42"))
			})
		}()
		reply, err := c.Request(t.Context(), Producer{Destination: Queue.Named("prices")}, NewText("apples"))
		require.NoError(t, err)
		require.Equal(t, Some("apples: 42"), must(reply.Text()))
		require.NoError(t, c.Close(t.Context()))
		require.NoError(t, <-ended)
	})
}
