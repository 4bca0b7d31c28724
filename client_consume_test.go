package amqpjms

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// The Client's tests are in internal/clienttest, except those that need private names.

// The transport drops a message of several frames with its session, while go-amqp keeps the others.
func TestClientConsumeDoesNotOvertakeDroppedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Product: "apache-activemq-artemis", Password: "secret"}
		c := must(Dial(t.Context(), "amqp://user:secret@127.0.0.1", &ClientOptions{
			Conn:        amqp.ConnOptions{IdleTimeout: -1},
			DialContext: func(context.Context, string, string) (net.Conn, error) { return broker.Dial(), nil },
		}))
		defer func() { require.NoError(t, c.Close(t.Context())) }()

		k := c.last()
		open := must(k.complete(Consumer{Destination: Queue.Named("q")}).Open(t.Context(), k.amqp, 1, 2))
		group := "a"
		for _, text := range []string{strings.Repeat("1", 200_000), "2"} {
			m := &amqp.Message{Properties: &amqp.MessageProperties{GroupID: &group}, Value: text}
			broker.Publish("q", must(m.MarshalBinary()))
		}
		synctest.Wait()
		require.NoError(t, open.Leave(t.Context()))

		s := &consumption{conn: k, workers: &Workers{}, link: k.transport.Link("")}
		for range 2 {
			_, err := s.view(open.Receiver.Prefetched())
			require.Error(t, err)
			require.Zero(t, s.failed(t.Context(), []*work{{err: err}}, err), "no outcome")
		}
	})
}
