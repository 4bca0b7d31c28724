package amqpjms

import (
	"context"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// able returns a peer with all features.
func able() Peer {
	return Peer{Delay: DelayAbsolute, Topics: true, Shares: true, Selects: true, Browses: true, TemporaryQueues: true, TemporaryTopics: true}
}

// connect returns a go-amqp connection to a broker, and a context that ends with the test.
func connect(t testing.TB, b *amqptest.Broker, clientID string) (context.Context, *amqp.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(cancel)
	conn, err := amqp.NewConn(ctx, b.Dial(), &amqp.ConnOptions{ContainerID: clientID})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return ctx, conn
}

// receiveTexts receives and accepts messages until no more arrive.
func receiveTexts(t testing.TB, r *amqp.Receiver) (texts []any) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		m, err := r.Receive(ctx, nil)
		cancel()
		if err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			return texts
		}
		require.NoError(t, r.AcceptMessage(context.Background(), m))
		texts = append(texts, m.Value)
	}
}

// encodedText returns an encoded text message.
func encodedText(text string) []byte {
	return wire.AppendString(wire.AppendDescriptor(nil, 0x77), text)
}

// performatives counts the performatives that clients sent. A detach is "detach" or "detach
// closed".
func performatives(t testing.TB, b *amqptest.Broker) map[string]int {
	n := map[string]int{}
	for _, f := range b.Frames() {
		name := f.Name
		if name == "detach" {
			r := wire.NewReader(f.Body)
			r.Descriptor()
			r.List()
			r.Skip()
			if r.Boolean() {
				name += " closed"
			}
			require.Nil(t, r.Err())
		}
		n[name]++
	}
	return n
}

// attachOf returns the last attach of a receiver or sender.
func attachOf(t testing.TB, b *amqptest.Broker, receiver bool) (l Link) {
	for _, f := range b.Frames() {
		if f.Name != "attach" {
			continue
		}
		read, err := ParseAttach(f.Body)
		require.NoError(t, err)
		if read.Receiver == receiver {
			l = read
		}
	}
	return l
}

func durableConsumer() Consumer {
	return Consumer{Peer: able(), Destination: Destination{Kind: Topic, Name: "news"}, ClientID: "cid", Subscription: "sub", Durable: true, Selector: "n = 1"}
}

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
