package amqpjms

import (
	"context"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestLeaveClosesLinksThatAreNotDurable(t *testing.T) {
	for kind, links := range map[DestinationKind]int{TemporaryQueue: 1, TemporaryTopic: 2} {
		b := new(amqptest.Broker)
		ctx, conn := connect(t, b, "")
		o := must(Consumer{Peer: able(), Destination: Destination{Kind: kind}}.Open(ctx, conn, 1, 1))
		require.NoError(t, o.Leave(ctx))
		require.Equal(t, links, performatives(t, b)["detach closed"], kind)
	}
}

func TestCancelledOpenHarmsNoOther(t *testing.T) {
	ctx, conn := connect(t, new(amqptest.Broker), "")
	c := Consumer{Destination: Destination{Kind: Queue, Name: "q"}}
	for i := range 40 {
		short, cancel := context.WithTimeout(ctx, time.Duration(i*i)*time.Microsecond)
		if _, err := c.Open(short, conn, 1, 1); err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		cancel()
	}
	_, err := c.Open(ctx, conn, 1, 1)
	require.NoError(t, err)
}
