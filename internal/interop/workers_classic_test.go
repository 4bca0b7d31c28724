//go:build interop

package interop

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Classic needs quadratic time for releases, during which the next consumer gets nothing. So Workers leave their messages to
// the end of the link, which must keep their order and their delivery counts.
func TestStoppingWorkersReleaseNothingOnClassic(t *testing.T) {
	const held, dispositionFromClient = 8000, "^client: 005315"
	c := classicWithLargePages(t)
	q := c.queue(t, "orders")
	backlog := make([]*amqpjms.Message, held)
	for i := range backlog {
		backlog[i] = amqpjms.NewText(strconv.Itoa(i))
	}
	_, err := c.service(t).SendAll(limitedTo(t, 12*patience), amqpjms.Producer{Destination: q.destination, Mode: amqpjms.NonPersistent}, backlog)
	require.NoError(t, err)

	var frames frameLog
	proxy := startFaultProxy(t, c.hostPort, func() proxyTaps { return proxyTaps{toBroker: frames.tap("client")} })
	own := c.broker.connect(t, proxy.hostPort)
	defer own.conn.Close()
	from := amqpjms.Consumer{Peer: c.broker.peer, Destination: q.destination}
	open, err := from.Open(patiently(t), own.conn, 1, -1)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(limitedTo(t, 6*patience))
	defer stop()
	w := &amqpjms.Workers{Consumer: from, Handlers: 1, Held: held, Logger: slog.New(slog.DiscardHandler)}
	err = w.Run(ctx, open.Receiver, func(_ context.Context, v amqpjms.View) (amqpjms.Outcome, error) {
		if textIn(v) != strconv.Itoa(held-1) {
			return 0, amqpjms.RetryAfter(time.Hour, errOutOfStock)
		}
		stop()
		return amqpjms.Accepted, nil
	})
	require.ErrorIs(t, err, context.Canceled)
	err = open.Leave(patiently(t))
	require.Equal(t, 1, frames.count(dispositionFromClient), "only the last message has an outcome")
	require.NoError(t, err)

	next := c.service(t).mailbox(t, q.consumer())
	for i := range held - 1 {
		v := next.next(t)
		require.Equal(t, strconv.Itoa(i), textIn(v))
		require.EqualValues(t, 1, v.DeliveryCount())
	}
}

// Messages keep arriving while the last handler finishes. Each must be handled, or still be in the queue.
func TestStoppingPreSettledWorkersLoseNothingOnClassic(t *testing.T) {
	t.Parallel()
	overEachLine(t, installedActiveMQ(), stopPreSettledWorkers)
}

func stopPreSettledWorkers(t *testing.T, s, own *site, _ time.Duration) {
	const count = 40
	c, q := s.service(t), s.node(t, "queue")
	from := amqpjms.Consumer{Peer: s.broker.peer, Destination: q.destination, PreSettled: true}
	open, err := from.Open(patiently(t), own.conn, 1, -1)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(patiently(t))
	defer stop()
	want := []string{"slow"}
	c.sendTexts(t, q, "slow")
	var handled []string
	w := &amqpjms.Workers{Consumer: from, Handlers: 1, Held: 2 * count}
	err = w.Run(ctx, open.Receiver, func(ctx context.Context, v amqpjms.View) (amqpjms.Outcome, error) {
		handled = append(handled, textIn(v))
		if textIn(v) != "slow" {
			return amqpjms.Accepted, nil
		}
		stop()
		for i := range count {
			time.Sleep(50 * time.Millisecond)
			want = append(want, strconv.Itoa(i))
			if _, err := c.Send(ctx, q.producer(), amqpjms.NewText(strconv.Itoa(i))); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(3 * time.Second) // a message that crosses the detach is lost anyway
		return amqpjms.Accepted, nil
	})
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, open.Leave(patiently(t)))
	require.ElementsMatch(t, want, append(handled, c.textsIn(t, q.destination.Name)...))
}
