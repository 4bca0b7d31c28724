package amqpjms

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/assert"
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

func TestClientRenewsWornSender(t *testing.T) {
	const senders, each, wornAfter = 8, 50, 20
	for _, sessions := range []int{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			broker := &amqptest.Broker{Sessions: sessions}
			c, err := Dial(t.Context(), "amqp://127.0.0.1", &ClientOptions{DialContext: func(context.Context, string, string) (net.Conn, error) { return broker.Dial(), nil }})
			require.NoError(t, err)
			defer c.Close(t.Context())
			c.last().transport.WornAfter = wornAfter
			var sending sync.WaitGroup
			for range senders {
				sending.Go(func() {
					for range each {
						_, err := c.Send(t.Context(), Producer{Destination: Queue.Named("q")}, NewText(""))
						assert.NoError(t, err)
					}
				})
			}
			sending.Wait()
			synctest.Wait()
			require.Len(t, broker.Messages("q"), senders*each)
			transfers := map[int]int{} // by the channels of open sessions
			for _, f := range broker.Frames() {
				switch f.Name {
				case "transfer":
					transfers[f.Channel]++
					require.LessOrEqual(t, transfers[f.Channel], wornAfter+2*senders)
				case "end":
					delete(transfers, f.Channel)
				}
			}
			require.LessOrEqual(t, len(transfers), 1)
		})
	}
}
