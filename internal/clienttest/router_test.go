package clienttest

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// asRouter has the broker name a product that the Client does not know.
func (g *rig) asRouter() {
	g.broker.Product, g.options.Peer = "qpid-dispatch-router", amqpjms.Peer{Topics: true}
}

func TestRouterThatIgnoresATransactionIsNeverCommitted(t *testing.T) {
	withTxRigs(t, map[string]amqpjms.Peer{"no product": {}, "taken for Artemis": amqpjms.Artemis()}, func(t *testing.T, g *rig, peer amqpjms.Peer) {
		g.asRouter()
		g.options.Peer = peer
		g.answer("out", amqptest.Answer{IgnoresTransaction: true})
		g.outcomeAt("bad", amqptest.Rejected())
		g.dial()
		g.publish("q", "3")
		for _, err := range []error{g.transact(sending("1", "out")), g.transact(sending("2", "bad", "out")), <-g.consumeTx(deadAfter(1), relay)} {
			requireFate(t, err, amqpjms.ErrOutcomeUnknown)
			require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		}
		require.Equal(t, []string{"1", "2", "3"}, g.queued("out"))
		require.Equal(t, []string{"3"}, g.queued("q"))
		require.Zero(t, g.transactions().Committed)
		require.EqualValues(t, 4, g.Status().Unknown)
	})
}

func TestUnansweredOutputIsInDoubtUntilThePeerHasTransacted(t *testing.T) {
	withTxRigs(t, map[string]error{"first": amqpjms.ErrOutcomeUnknown, "later": amqpjms.ErrNotSent}, func(t *testing.T, g *rig, fate error) {
		g.asRouter()
		g.dial()
		if fate == amqpjms.ErrNotSent {
			require.NoError(t, g.transact(sending("1", "out")))
		}
		g.outcomeAt("out", amqptest.NoAnswer())
		requireFate(t, g.Transact(g.within(time.Second), sending("2", "out")), fate)
	})
}

func TestRouterMayHavePassedOnWhatItRejectsForATopic(t *testing.T) {
	withRigs(t, map[string]amqpjms.DestinationKind{"queue": amqpjms.Queue, "topic": amqpjms.Topic}, func(t *testing.T, g *rig, kind amqpjms.DestinationKind) {
		g.asRouter()
		g.outcomeAt("a", amqptest.Rejected())
		g.dial()
		_, err := g.Send(t.Context(), amqpjms.Producer{Destination: kind.Named("a")}, amqpjms.NewText(""))
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		requireFate(t, err, map[amqpjms.DestinationKind]error{amqpjms.Queue: amqpjms.ErrNotSent, amqpjms.Topic: amqpjms.ErrOutcomeUnknown}[kind])
	})
}

func TestStopReleasesToARouterOnlyWhatNoHandlerHasSeen(t *testing.T) {
	withRigs(t, map[string]int{"router": 1, "broker": 0}, func(t *testing.T, g *rig, modified int) {
		if modified > 0 {
			g.asRouter()
		}
		g.broker.Redeliver = func(m []byte, failed bool) []byte {
			require.False(t, failed)
			return m
		}
		g.dial()
		g.publish("q", "a/1", "a/2")
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{Held: 2}, func(context.Context, amqpjms.View) error { return io.EOF }))
		require.Equal(t, modified, g.frames("disposition", "\x00\x53\x27"))
		require.Equal(t, 2-modified, g.frames("disposition", "\x00\x53\x26"))
	})
}
