package clienttest

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientSendWaitsForRoom(t *testing.T) {
	type row struct {
		block, then func(*amqptest.Broker, string)
	}
	credit, window := (*amqptest.Broker).TakeCredit, (*amqptest.Broker).TakeWindow
	withRigs(t, map[string]row{
		"credit returns":        {credit, (*amqptest.Broker).Unblock},
		"window returns":        {window, (*amqptest.Broker).Unblock},
		"detach without credit": {credit, (*amqptest.Broker).Detach},
		"detach without window": {window, (*amqptest.Broker).Detach},
		"connection is lost":    {window, func(b *amqptest.Broker, _ string) { b.Cut() }},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		require.NoError(t, g.sendText("q", "first"))
		row.block(g.broker, "q")
		synctest.Wait()
		err := g.sendText("q", "never")
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "flow control")
		require.NoError(t, g.sendText("other", ""))

		send := func() error { return g.sendText("q", "patient") }
		one, other := inBackground(send), inBackground(send)
		row.then(g.broker, "q")
		require.NoError(t, errors.Join(<-one, <-other))
		g.consume(fromQueue("q"), nil, nil)
		require.Equal(t, "first patient patient", g.handled.String())
	})
}

func TestStatusShowsHowLongTheOldestSendIsBlocked(t *testing.T) {
	text := func() *amqpjms.Message { return amqpjms.NewText("") }
	withRigs(t, map[string]func(*amqptest.Broker, string){
		"credit": (*amqptest.Broker).TakeCredit,
		"window": (*amqptest.Broker).TakeWindow,
	}, func(t *testing.T, g *rig, block func(*amqptest.Broker, string)) {
		g.dial()
		require.NoError(t, g.sendText("q", ""))
		block(g.broker, "q")
		time.Sleep(time.Minute)
		require.Zero(t, g.Status().Blocked, "no send waits")

		first := inBackground(func() error { return g.sendText("q", "gives up after a minute") })
		time.Sleep(40 * time.Second)
		second := inBackground(func() error {
			_, err := g.SendAll(t.Context(), toQueue("q"), []*amqpjms.Message{text(), text()})
			return err
		})
		require.Equal(t, 40*time.Second, g.Status().Blocked)
		requireFate(t, <-first, amqpjms.ErrNotSent)
		synctest.Wait()
		require.Equal(t, 20*time.Second, g.Status().Blocked, "that of the second")
		require.NoError(t, g.Status().Err)

		g.broker.Unblock("q")
		require.NoError(t, <-second)
		require.Zero(t, g.Status().Blocked)
	})
}

func TestStatusIsNotBlockedByALateOutcome(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.NeverSettles = true
		g.dial()
		sent := inBackground(func() error { return g.sendText("q", "") })
		time.Sleep(time.Second)
		require.Zero(t, g.Status().Blocked)
		requireFate(t, <-sent, amqpjms.ErrOutcomeUnknown)
	})
}

func TestClientRefusedMessageMayHaveArrived(t *testing.T) {
	type row struct {
		peer  amqpjms.Peer
		kind  amqpjms.DestinationKind
		state []byte
		fate  error
	}
	withRigs(t, map[string]row{
		"modified":                   {amqpjms.Artemis(), amqpjms.Queue, amqptest.Modified(), amqpjms.ErrOutcomeUnknown},
		"RabbitMQ topic":             {amqpjms.RabbitMQ(), amqpjms.Topic, amqptest.Rejected(), amqpjms.ErrOutcomeUnknown},
		"RabbitMQ topic, with error": {amqpjms.RabbitMQ(), amqpjms.Topic, amqptest.RejectedWith("amqp:resource-limit-exceeded"), amqpjms.ErrOutcomeUnknown},
		"RabbitMQ queue":             {amqpjms.RabbitMQ(), amqpjms.Queue, amqptest.Rejected(), amqpjms.ErrNotSent},
		"RabbitMQ 3 queue":           {amqpjms.RabbitMQ3(), amqpjms.Queue, amqptest.Rejected(), amqpjms.ErrNotSent},
		"other topic":                {amqpjms.Artemis(), amqpjms.Topic, amqptest.Rejected(), amqpjms.ErrNotSent},
	}, func(t *testing.T, g *rig, row row) {
		g.standFor(row.peer)
		g.broker.Outcome = func(string, []byte) []byte { return row.state }
		g.dial()
		stamp, err := g.Send(t.Context(), amqpjms.Producer{Destination: row.kind.Named("q")}, amqpjms.NewText(""))
		requireFate(t, err, row.fate)
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		require.True(t, errors.As(err, new(*amqpjms.ValueError)) || errors.As(err, new(*amqp.Error)), "%v", err)
		require.Equal(t, row.fate == amqpjms.ErrNotSent, stamp == amqpjms.Stamp{})
		require.Equal(t, 1, g.frames("transfer", ""))
	})
}

func TestClientMessageOfLinksMaxSize(t *testing.T) {
	withRigs(t, map[string]int{"short": 1, "one frame": 300, "several frames": 200_000}, func(t *testing.T, g *rig, size int) {
		g.dial()
		text := strings.Repeat("x", size)
		require.NoError(t, g.sendText("p", text))
		g.answer("q", amqptest.Answer{MaxMessage: len(g.broker.Messages("p")[0])})
		err := g.sendText("q", text+"x")
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, string(amqp.ErrCondMessageSizeExceeded))
		require.NoError(t, g.sendText("q", text))
		g.consume(fromQueue("q"), nil, nil)
		require.Equal(t, text, g.handled.String())
	})
}

func TestClientConsumesPastLastDeliveryID(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.FirstDelivery = math.MaxUint32 - 1
		g.dial()
		g.publish("q", "a/1", "a/2", "a/3", "a/4")
		g.consume(fromQueue("q"), nil, nil)
		require.Equal(t, "a/1 a/2 a/3 a/4", g.handled.String())
		g.crash()
		require.Empty(t, g.stored("q"))
	})
}

func TestClientConsumesAfterPeerUsedUpCredit(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.consume(fromQueue("q"), nil, nil)
		for _, text := range []string{"1", "2", "3"} {
			g.broker.UseUpCredit("q")
			g.publish("q", text)
		}
		require.Equal(t, "1 2 3", g.handled.String())
	})
}

func TestClientCountsSends(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		outcomes := [][]byte{amqptest.Accepted(), amqptest.Accepted(), amqptest.Released(), amqptest.Released(), amqptest.Modified()}
		g.standFor(amqpjms.RabbitMQ())
		g.broker.Outcome = func(string, []byte) (state []byte) {
			state, outcomes = outcomes[0], outcomes[1:]
			return state
		}
		g.dial()
		require.NoError(t, g.sendText("q", ""))
		g.broker.Detach("/queues/q")
		synctest.Wait()
		require.NoError(t, g.sendText("q", "takes a second link"))
		require.NoError(t, g.Forward(t.Context(), amqpjms.Topic.Named("unheard"), viewAsReceived(&amqp.Message{Value: ""})))
		requireFate(t, g.sendText("q", ""), amqpjms.ErrNotSent)
		requireFate(t, g.sendText("", ""), amqpjms.ErrNotSent)
		requireFate(t, g.sendText("q", ""), amqpjms.ErrOutcomeUnknown)
		s := g.Status()
		require.Equal(t, []int64{3, 2, 1}, []int64{s.Sent, s.NotSent, s.Unknown})
	})
}

func TestStatusIsNotBlockedAfterALoss(t *testing.T) {
	withRigs(t, map[string]func(*amqptest.Broker, string){"credit": (*amqptest.Broker).TakeCredit, "window": (*amqptest.Broker).TakeWindow},
		func(t *testing.T, g *rig, take func(*amqptest.Broker, string)) {
			g.dial()
			require.NoError(t, g.sendText("q", "1"))
			take(g.broker, "q")
			time.Sleep(time.Second)
			done := inBackground(func() error { return g.sendText("q", "2") })
			time.Sleep(time.Second)
			require.Equal(t, time.Second, g.Status().Blocked)
			g.crash()
			time.Sleep(10 * time.Second)
			blocked := g.Status().Blocked
			<-done
			require.Zero(t, blocked)
		})
}

func TestStatusIsNotBlockedByAStalledSocket(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		held, resumed := new(atomic.Bool), make(chan struct{})
		g.answer("q", amqptest.Answer{Blocked: true})
		g.holdWrites(held, resumed)
		g.dial()
		first := inBackground(func() error { return g.sendText("q", "1") })
		g.broker.Unblock("q")
		require.NoError(t, <-first)
		held.Store(true)
		for range 40 {
			inBackground(func() error { return g.sendText("q", strings.Repeat("x", 30<<10)) })
		}
		time.Sleep(20 * time.Second)
		require.Zero(t, g.Status().Blocked)
		g.broker.TakeCredit("q")
		synctest.Wait()
		close(resumed)
		time.Sleep(time.Second)
		blocked := g.Status().Blocked
		time.Sleep(time.Minute)
		require.LessOrEqual(t, blocked, time.Second)
	})
}

func TestStatusIsBlockedByATrickleOfCredit(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		require.NoError(t, g.sendText("q", "0"))
		g.broker.TakeCredit("q")
		synctest.Wait()
		for range 50 {
			inBackground(func() error { return g.sendText("q", "waiting") })
		}
		for range 20 {
			time.Sleep(time.Second)
			g.broker.Grant("q", 2)
			synctest.Wait()
		}
		time.Sleep(time.Second / 2)
		blocked, stored := g.Status().Blocked, len(g.stored("q"))
		time.Sleep(time.Minute)
		require.Equal(t, 1+2*20, stored)
		require.GreaterOrEqual(t, blocked, 20*time.Second, "%d stored", stored)
	})
}
