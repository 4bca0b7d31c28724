package clienttest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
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
			g.standFor(amqpjms.RabbitMQ())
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

// Only RabbitMQ 4 needs a second link, without an address, to show what a release means.
func TestSendToATopicWithoutSubscribersNeedsOneLinkAtRabbitMQ3(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.announce(namedRabbit, "3.13.7")
		g.broker.Outcome = func(string, []byte) []byte { return amqptest.Released() }
		g.answer("", amqptest.Answer{Silence: true})
		g.dial()
		_, err := g.Send(g.within(time.Minute), toNews(), amqpjms.NewText("1"))
		require.NoError(t, err)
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

func TestUnknownOutcomeSaysWhatToDo(t *testing.T) {
	const (
		unknown = `amqpjms: outcome unknown: EOF (the message to queue "q" may have arrived`
		keepID  = "; if you send it again, keep its id by setting Message.MessageID to the returned Stamp's MessageID"
	)
	q, text := amqpjms.Queue.Named("q"), amqpjms.NewText("1")
	received := viewAsReceived(&amqp.Message{Value: "1", Properties: &amqp.MessageProperties{ReplyTo: &q.Name}})
	send := func(p amqpjms.Producer) func(context.Context, *rig) error {
		return func(ctx context.Context, g *rig) error {
			_, err := g.Send(ctx, p, text)
			return err
		}
	}
	type row struct {
		call   func(context.Context, *rig) error
		advice string
	}
	withRigs(t, map[string]row{
		"Send":               {send(toQueue("q")), keepID},
		"Send without an id": {send(amqpjms.Producer{Destination: q, NoMessageID: true}), ""},
		"Request, whose id must not be used again": {func(ctx context.Context, g *rig) error {
			_, err := g.Request(ctx, toQueue("q"), text)
			return err
		}, ""},
		"SendAll": {func(ctx context.Context, g *rig) error {
			results, _ := g.SendAll(ctx, toQueue("q"), []*amqpjms.Message{text})
			return results[0].Err
		}, ""},
		"Reply":   {func(ctx context.Context, g *rig) error { return g.Reply(ctx, received, text) }, ""},
		"Resend":  {func(ctx context.Context, g *rig) error { return g.Resend(ctx, q, received, nil) }, ""},
		"Forward": {func(ctx context.Context, g *rig) error { return g.Forward(ctx, q, received) }, ""},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.NeverSettles = true
		g.dial()
		time.AfterFunc(time.Second, g.broker.Cut)
		err := row.call(g.within(time.Minute), g)
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		require.EqualError(t, err, unknown+row.advice+")")
	})
}

func TestClientSendNamesTheKindOfANamelessDestination(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		_, err := g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.TemporaryQueue.Named("")}, amqpjms.NewText("1"))
		require.ErrorContains(t, err, "amqpjms: destination temporary queue: want one with a name")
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

// Artemis before 2.36 would expire such a message on arrival, unless it has an expiry time.
func TestSendReturnsTheExpiryTimeThatItAddsToALongTTL(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		const life = 30 * 24 * time.Hour
		g.dial()
		m := amqpjms.NewText("a")
		m.TTL = amqpjms.Some(uint32(life.Milliseconds()))
		s := must(g.Send(t.Context(), toQueue("q"), m))
		want := time.Now().Add(life).UnixMilli()
		require.Equal(t, []int64{want, want}, []int64{s.Expiration, g.stored("q")[0].Properties.AbsoluteExpiryTime.UnixMilli()})
	})
}
