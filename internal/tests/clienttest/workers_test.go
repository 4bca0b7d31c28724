package clienttest

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestWorkersReportTheirContextIfTheLinkEndsWhileStopping(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.IgnoresDrain = func() bool { return true }
		conn := must(amqp.NewConn(t.Context(), g.broker.Dial(), &amqp.ConnOptions{IdleTimeout: -1, SASLType: amqp.SASLTypePlain("user", rigPassword)}))
		defer conn.Close()
		receiver := must(must(conn.NewSession(t.Context(), nil)).NewReceiver(t.Context(), "q", &amqp.ReceiverOptions{Credit: -1}))
		time.AfterFunc(time.Second+time.Millisecond, g.broker.Cut)
		w := &amqpjms.Workers{Handlers: 1, Held: 2}
		err := w.Run(g.within(time.Second), receiver, func(context.Context, amqpjms.View) (amqpjms.Outcome, error) { return 0, nil })
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// Released messages count toward the delivery limit on this peer, so a running Workers would keep the rest of the group.
func TestStoppingWorkersReleaseTheGroupOfAReleasedMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.publish("q", "a/1", "a/2", "a/3")
		conn := must(amqp.NewConn(t.Context(), g.broker.Dial(), &amqp.ConnOptions{IdleTimeout: -1, SASLType: amqp.SASLTypePlain("user", rigPassword)}))
		defer conn.Close()
		open := must(fromQueue("q").Open(t.Context(), conn, 1, -1))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		w := &amqpjms.Workers{Consumer: amqpjms.Consumer{Peer: amqpjms.RabbitMQ()}, Handlers: 1, Held: 3}
		err := w.Run(ctx, open.Receiver, func(context.Context, amqpjms.View) (amqpjms.Outcome, error) {
			time.Sleep(time.Second)
			stop()
			time.Sleep(time.Second)
			return amqpjms.Released, nil
		})
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, []string{"a/1", "a/2", "a/3"}, g.queued("q"))
	})
}

func TestWorkersDoNotRetryAMessageWhoseKeyFails(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.publish("q", "1")
		w := &amqpjms.Workers{Handlers: 1, Held: 1, Retries: 1000, Key: func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, io.EOF }}
		g.runWorkers(w, func() error { return nil })
		require.Equal(t, 1, g.frames("disposition", "EOF"))
	})
}

func TestWorkersPreferAHandlersErrorToItsInvalidOutcome(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.publish("q", "1")
		conn := must(amqp.NewConn(t.Context(), g.broker.Dial(), &amqp.ConnOptions{IdleTimeout: -1, SASLType: amqp.SASLTypePlain("user", rigPassword)}))
		defer conn.Close()
		open := must(fromQueue("q").Open(t.Context(), conn, 1, -1))
		var got error
		w := &amqpjms.Workers{Handlers: 1, Held: 1, Failed: func(_ amqpjms.View, err error) amqpjms.Outcome {
			got = err
			return amqpjms.Rejected
		}}
		err := w.Run(g.within(time.Second), open.Receiver, func(context.Context, amqpjms.View) (amqpjms.Outcome, error) { return 99, io.EOF })
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, got, io.EOF)
	})
}
