package clienttest

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// logged returns the first line of the log that has a text.
func (g *rig) logged(text string) string {
	for line := range strings.Lines(g.logs.String()) {
		if strings.Contains(line, text) {
			return line
		}
	}
	require.Failf(g.t, "not logged", "%q in %s", text, g.logs.String())
	return ""
}

func TestRetryWarningNamesTheGroup(t *testing.T) {
	type row struct {
		text string
		key  any
		want string
	}
	long := strings.Repeat("x", 1000)
	withRigs(t, map[string]row{
		"group id":    {text: "billing/1", want: `group="\"billing\""`},
		"line break":  {text: "a\nb/1", want: `group="\"a\\nb\""`},
		"long id":     {text: long + "/1", want: `x\"… (1000 bytes)"`},
		"own key":     {text: "billing/1", key: 42, want: "group=42"},
		"long binary": {text: "1", key: []byte(long), want: `78… (1000 bytes)"`},
		"no group":    {text: "1"},
	}, func(t *testing.T, g *rig, row row) {
		o := amqpjms.ConsumeOptions{Attempts: 2}
		if row.key != nil {
			o.Key = func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom(row.key) }
		}
		g.dial()
		g.publish("q", row.text)
		require.NoError(t, <-g.consume(fromQueue("q"), &o, failFor(row.text, io.EOF)))
		line := g.logged("will retry")
		require.Contains(t, line, row.want)
		require.Equal(t, row.want != "", strings.Contains(line, "group="), line)
		require.Less(t, len(line), 500)
	})
}

func TestRetryWarningCountsTheGroupsOfABatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "none", "a/1", "b/1", "a/2")
		require.NoError(t, <-g.consumeBatches(amqpjms.ConsumeOptions{Attempts: 2, Batch: 4, BatchWait: time.Second}, func([]string) error { return io.EOF }))
		require.Contains(t, g.logged("will retry"), `group="\"a\"" groups=2`)
	})
}

func TestRetryWarningOfATransactionNamesTheGroup(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a/1")
		require.NoError(t, <-g.consumeTx(deadAfter(2), func(context.Context, *amqpjms.Tx, amqpjms.View) error { return io.EOF }))
		require.Contains(t, g.logged("will retry"), `group="\"a\""`)
	})
}

func TestRetryAtRabbitMQMentionsAppIDOnce(t *testing.T) {
	type row struct {
		peer amqpjms.Peer
		text string
		key  func(amqpjms.View) (amqpjms.GroupKey, error)
		want int
	}
	ownKey := func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom("own") }
	rows := map[string]row{
		"RabbitMQ":       {amqpjms.RabbitMQ(), "billing/1", nil, 1},
		"no group":       {amqpjms.RabbitMQ(), "1", nil, 0},
		"own key":        {amqpjms.RabbitMQ(), "billing/1", ownKey, 0},
		"another broker": {amqpjms.Artemis(), "billing/1", nil, 0},
	}
	check := func(t *testing.T, g *rig, row row, key string) {
		require.Equal(t, row.want, strings.Count(g.logs.String(), "app_id"), g.logs.String())
		if row.want > 0 {
			require.Contains(t, g.logged("app_id"), key)
			require.Contains(t, g.logged("app_id"), `group="\"billing\""`)
		}
	}
	t.Run("Client", func(t *testing.T) {
		withRigs(t, rows, func(t *testing.T, g *rig, row row) {
			g.options.Peer = row.peer
			g.dial()
			g.publish(must(row.peer.Address(amqpjms.Queue.Named("q"))), row.text)
			time.AfterFunc(time.Minute, g.broker.Cut)
			require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Key: row.key}, failFor(row.text, io.EOF)))
			g.logged("will retry")
			check(t, g, row, "ConsumeOptions.Key")
		})
	})
	t.Run("Workers", func(t *testing.T) {
		withRigs(t, rows, func(t *testing.T, g *rig, row row) {
			conn := must(amqp.NewConn(t.Context(), g.broker.Dial(), &amqp.ConnOptions{IdleTimeout: -1, SASLType: amqp.SASLTypePlain("user", rigPassword)}))
			defer conn.Close()
			receiver := must(must(conn.NewSession(t.Context(), nil)).NewReceiver(t.Context(), "q", &amqp.ReceiverOptions{Credit: -1}))
			g.publish("q", row.text)
			w := &amqpjms.Workers{Consumer: amqpjms.Consumer{Peer: row.peer}, Handlers: 1, Held: 2, Retries: 3, Key: row.key, Logger: slog.New(slog.NewTextHandler(&g.logs, nil))}
			err := w.Run(g.within(time.Minute), receiver, func(context.Context, amqpjms.View) (amqpjms.Outcome, error) { return 0, io.EOF })
			require.ErrorIs(t, err, context.DeadlineExceeded)
			g.logged("message failed")
			check(t, g, row, "Workers.Key")
		})
	})
}
