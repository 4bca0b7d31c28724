package clienttest

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientDestinationStallsNoOther(t *testing.T) {
	withRigs(t, map[string]amqptest.Answer{
		"blocked": {Blocked: true}, "missing": {Refuse: "amqp:not-found"}, "silent": {Silence: true},
	}, func(t *testing.T, g *rig, answer amqptest.Answer) {
		g.answer("bad", answer)
		g.dial()
		start := time.Now()
		sent := inBackground(func() error { return g.sendText("bad", "1") })
		require.NoError(t, g.sendText("good", "2"))
		require.Zero(t, time.Since(start))
		require.Error(t, <-sent)
		requireFate(t, g.sendText("bad", "3"), amqpjms.ErrNotSent)
		require.NoError(t, g.sendText("good", "4"))
		require.Equal(t, 1, g.frames("open", ""))
	})
}

func TestClientCanceledSendHarmsNoOther(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{Blocked: true})
		g.dial()
		requireFate(t, g.sendText("q", "never"), amqpjms.ErrNotSent)
		sent := inBackground(func() error { return g.sendText("q", "patient") })
		g.broker.Unblock("q")
		require.NoError(t, <-sent)
		g.consume(fromQueue("q"), nil, nil)
		require.Equal(t, "patient", g.handled.String())
	})
}

func TestClientReplacesDetachedSender(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for n := 1; n <= 3; n++ {
			require.NoError(t, g.sendText("q", "1"))
			g.broker.Detach("q")
			require.Len(t, g.stored("q"), n)
		}
	})
}
