package amqpjms

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// Descriptors of performatives.
const lateTransfers, lateDispositions = "\x00\x53\x14", "\x00\x53\x15"

// A lateConn stands between go-amqp and the transport, and makes go-amqp one whose calls return before
// their frames are written. Frames of one kind wait, let others overtake them, and then share a Write.
type lateConn struct {
	net.Conn
	kind string

	mu      sync.Mutex
	waiting []byte
}

func (c *lateConn) Write(frame []byte) (int, error) {
	const header = 8
	c.mu.Lock()
	defer c.mu.Unlock()
	if !bytes.HasPrefix(frame[header:], []byte(c.kind)) {
		return c.Conn.Write(frame)
	}
	if len(c.waiting) == 0 {
		time.AfterFunc(50*time.Millisecond, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			_, _ = c.Conn.Write(c.waiting) // Read reports a failure
			c.waiting = nil
		})
	}
	c.waiting = append(c.waiting, frame...)
	return len(frame), nil
}

// withLateFrames runs a test with a Client on a lateConn, and the texts 0 to 99 in the queue "in".
func withLateFrames(t *testing.T, kind string, test func(*testing.T, context.Context, *Client, *amqptest.Broker)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		b := &amqptest.Broker{Product: "apache-activemq-artemis"}
		for _, text := range numerals(0, 100) {
			encoded, err := (&amqp.Message{Value: text}).MarshalBinary()
			require.NoError(t, err)
			b.Publish("in", encoded)
		}
		options := &ClientOptions{
			Conn:        amqp.ConnOptions{IdleTimeout: -1},
			DialContext: func(context.Context, string, string) (net.Conn, error) { return b.Dial(), nil },
		}
		c, err := dial(ctx, "amqp://127.0.0.1", options, func(ctx context.Context, conn net.Conn, o *amqp.ConnOptions) (*amqp.Conn, error) {
			return amqp.NewConn(ctx, &lateConn{Conn: conn, kind: kind}, o)
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close(ctx)) }()
		test(t, ctx, c, b)
	})
}

func numerals(from, end int) (texts []string) {
	for n := from; n < end; n++ {
		texts = append(texts, strconv.Itoa(n))
	}
	return texts
}

func waitingTexts(t *testing.T, b *amqptest.Broker, queue string) (texts []string) {
	synctest.Wait()
	for _, encoded := range b.Messages(queue) {
		var m amqp.Message
		require.NoError(t, m.UnmarshalBinary(encoded))
		texts = append(texts, m.Value.(string))
	}
	return texts
}

func TestCommitAwaitsLateFrames(t *testing.T) {
	for name, kind := range map[string]string{"acceptances": lateDispositions, "transfers": lateTransfers} {
		t.Run(name, func(t *testing.T) {
			withLateFrames(t, kind, func(t *testing.T, ctx context.Context, c *Client, b *amqptest.Broker) {
				require.NoError(t, c.ConsumeTx(ctx, Consumer{Destination: Queue.Named("in")}, &ConsumeOptions{UntilEmpty: true},
					func(_ context.Context, tx *Tx, v View) error { return tx.Forward(Queue.Named("out"), v) }))
				require.Equal(t, numerals(0, 100), waitingTexts(t, b, "out"))
				require.Empty(t, waitingTexts(t, b, "in"))
				require.Zero(t, b.Transactions().UnknownIDs, "acceptances in a transaction that had ended")
			})
		})
	}
}

func TestDetachAwaitsLateOutcomes(t *testing.T) {
	withLateFrames(t, lateDispositions, func(t *testing.T, ctx context.Context, c *Client, b *amqptest.Broker) {
		failures := 0
		b.Redeliver = func(message []byte, failed bool) []byte {
			if failed {
				failures++
			}
			return message
		}
		running, stop := context.WithCancel(ctx)
		defer stop()
		require.NoError(t, c.Consume(running, Consumer{Destination: Queue.Named("in")}, &ConsumeOptions{Held: 100}, func(_ context.Context, v View) error {
			if text, _ := v.Text(); text == Some("9") {
				time.Sleep(time.Second) // so that all others are held
				stop()
			}
			return nil
		}))
		require.Equal(t, numerals(10, 100), waitingTexts(t, b, "in"))
		require.Zero(t, failures, "messages that were not released before the detach")
	})
}

func TestSendAllOverlapsLateTransfers(t *testing.T) {
	withLateFrames(t, lateTransfers, func(t *testing.T, ctx context.Context, c *Client, b *amqptest.Broker) {
		b.NeverSettles = true
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		_, err := c.SendAll(ctx, Producer{Destination: Queue.Named("out")}, slices.Repeat([]*Message{NewText("a")}, 10))
		require.ErrorIs(t, err, ErrOutcomeUnknown)
		require.Len(t, waitingTexts(t, b, "out"), 10, "each message waited for the outcome of the one before")
	})
}
