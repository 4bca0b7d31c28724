package clienttest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientSendsWholeMessage(t *testing.T) {
	withRigs(t, map[string]int{"short": 1, "one frame": 300, "several frames": 200_000}, func(t *testing.T, g *rig, size int) {
		g.dial()
		text := strings.Repeat("x", size)
		m := amqpjms.NewText(text)
		m.MessageID, m.Properties = must(amqpjms.ParseID("ID:mine")), []amqpjms.Entry{{Name: "n", Value: 7}}
		require.Equal(t, m.MessageID, must(g.Send(t.Context(), toQueue("q"), m)).MessageID)
		require.Equal(t, []amqpjms.Entry{{Name: "n", Value: 7}}, m.Properties)
		got := g.stored("q")[0]
		require.Equal(t, "ID:mine", got.Properties.MessageID)
		require.Equal(t, int64(7), got.ApplicationProperties["n"])
		require.True(t, got.Header.Durable)
		g.consume(fromQueue("q"), nil, nil)
		require.Equal(t, text, g.handled.String())
	})
}

func TestClientSendReportsOutcome(t *testing.T) {
	type row struct {
		kind  amqpjms.DestinationKind
		state []byte
		want  error
	}
	withRigs(t, map[string]row{
		"rejected":            {amqpjms.Queue, amqptest.Rejected(), amqpjms.ErrNotAccepted},
		"rejected with error": {amqpjms.Topic, amqptest.RejectedWith("amqp:not-allowed"), amqpjms.ErrNotAccepted},
		"released":            {amqpjms.Queue, amqptest.Released(), amqpjms.ErrReleased},
		"no subscribers":      {amqpjms.Topic, amqptest.Released(), nil},
		"released topic":      {amqpjms.Topic, amqptest.Released(), amqpjms.ErrReleased},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Outcome = func(string, []byte) []byte { return row.state }
		if row.want == nil {
			g.options.Peer = amqpjms.RabbitMQ()
		}
		g.dial()
		stamp, err := g.Send(t.Context(), amqpjms.Producer{Destination: row.kind.Named("q")}, amqpjms.NewText(privateBody))
		require.ErrorIs(t, err, row.want)
		require.NotErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		require.NotContains(t, fmt.Sprint(err), privateBody)
		require.Equal(t, err != nil, stamp == amqpjms.Stamp{})
		require.Equal(t, 1, g.frames("transfer", ""))
	})
}

func TestClientSendNeverRepeats(t *testing.T) {
	withRigs(t, map[string]func(*amqptest.Broker){
		"context ends":       func(*amqptest.Broker) {},
		"connection is lost": (*amqptest.Broker).Cut,
		"link is lost":       func(b *amqptest.Broker) { b.Detach("q") },
	}, func(t *testing.T, g *rig, fault func(*amqptest.Broker)) {
		g.broker.NeverSettles = true
		g.dial()
		time.AfterFunc(time.Second, func() { fault(g.broker) })
		stamp, err := g.Send(g.within(time.Minute), toQueue("q"), amqpjms.NewText("1"))
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		time.Sleep(time.Minute)
		require.Len(t, g.stored("q"), 1)
		require.Equal(t, stamp.MessageID, must(viewAsReceived(g.stored("q")[0]).MessageID()))
	})
}

func TestClientSendRefuses(t *testing.T) {
	type row struct {
		p amqpjms.Producer
		m *amqpjms.Message
	}
	withRigs(t, map[string]row{
		"nil message":       {toQueue("q"), nil},
		"invalid text":      {toQueue("q"), amqpjms.NewText("\xff")},
		"part of a body":    {toQueue("q"), &amqpjms.Message{More: 1}},
		"no destination":    {amqpjms.Producer{}, amqpjms.NewText("")},
		"no name":           {toQueue(""), amqpjms.NewText("")},
		"name over a frame": {toQueue(strings.Repeat("q", 70_000)), amqpjms.NewText("")},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		_, err := g.Send(t.Context(), row.p, row.m)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorAs(t, err, new(*amqpjms.ValueError))
		_, err = g.Request(t.Context(), row.p, row.m)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.Zero(t, g.frames("transfer", ""))
		require.True(t, g.Connected())
	})
}

func TestClientSendWaitsForConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.crash()
		err := g.sendText("q", "1")
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "broker is down")
		time.AfterFunc(10*time.Second, func() { g.down.Store(false) })
		require.NoError(t, g.sendText("q", "2"))
		require.Len(t, g.stored("q"), 1)
	})
}
