package clienttest

import (
	"context"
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
