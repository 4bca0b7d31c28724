package amqpjmstest

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func orders() amqpjms.Destination { return amqpjms.Queue.Named("orders") }
func dlq() amqpjms.Destination    { return amqpjms.Queue.Named("DLQ") }

func newBroker(t *testing.T) *Broker {
	b := NewBroker()
	t.Cleanup(b.Close)
	return b
}

// inBubble runs a test in virtual time, with a Broker and a Client. It fails if a goroutine is left.
func inBubble(t *testing.T, test func(*testing.T, *Broker, *amqpjms.Client)) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		test(t, b, dial(t, "amqp://test", b.Options()))
	})
}

func dial(t *testing.T, url string, o *amqpjms.ClientOptions) *amqpjms.Client {
	t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	c, err := amqpjms.Dial(t.Context(), url, o)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close(context.Background())) })
	return c
}

// plainSession returns a session on a connection of go-amqp.
func plainSession(t *testing.T, b *Broker) *amqp.Session {
	t.Helper()
	socket, err := b.Options().DialContext(t.Context(), "tcp", "test")
	require.NoError(t, err)
	conn, err := amqp.NewConn(t.Context(), socket, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // it may have been cut
	session, err := conn.NewSession(t.Context(), nil)
	require.NoError(t, err)
	return session
}

func send(t *testing.T, c *amqpjms.Client, p amqpjms.Producer, texts ...string) {
	t.Helper()
	for _, text := range texts {
		_, err := c.Send(t.Context(), p, amqpjms.NewText(text))
		require.NoError(t, err)
	}
}

// consume handles the messages of a consumer until the test ends.
func consume(t *testing.T, c *amqpjms.Client, from amqpjms.Consumer, o *amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) {
	done := make(chan error)
	go func() { done <- c.Consume(t.Context(), from, o, handle) }()
	t.Cleanup(func() { assert.NoError(t, <-done) })
}

// take returns the next n messages of the queue orders.
func take(t *testing.T, c *amqpjms.Client, n int) (got []amqpjms.View) {
	t.Helper()
	require.NoError(t, c.Consume(t.Context(), amqpjms.Consumer{Destination: orders()}, &amqpjms.ConsumeOptions{Limit: n}, func(_ context.Context, v amqpjms.View) error {
		got = append(got, v)
		return nil
	}))
	return got
}

func accept(context.Context, amqpjms.View) error { return nil }

func textsOf(views []amqpjms.View) (texts []string) {
	for _, v := range views {
		text, _ := v.Text()
		texts = append(texts, text.Or(""))
	}
	return texts
}
