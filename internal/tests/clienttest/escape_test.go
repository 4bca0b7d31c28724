package clienttest

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

const brokersText, brokersTextEscaped = "a\x1b[2J\n\nb", `a\x1b[2J\n\nb`

func TestClientEscapesBrokersText(t *testing.T) {
	refuseConnections := func(g *rig) {
		g.broker.Greet = func(amqptest.Login) amqptest.Greeting {
			return amqptest.Greeting{Close: amqptest.Failure(brokersText, map[string][]byte{"why": wire.AppendString(nil, brokersText)})}
		}
	}
	transact := func(g *rig) error {
		return g.Transact(g.within(time.Minute), func(tx *amqpjms.Tx) error {
			_, err := tx.Send(toQueue("q"), amqpjms.NewText("a"))
			return err
		})
	}
	rejectMessages := func(g *rig) {
		g.broker.Outcome = func(string, []byte) []byte { return amqptest.RejectedWith(brokersText) }
		g.dial()
	}
	withRigs(t, map[string]func(*rig) error{
		"Dial": func(g *rig) error {
			refuseConnections(g)
			return g.dialURL(rigURL)
		},
		"rejected message": func(g *rig) error {
			rejectMessages(g)
			return g.sendText("q", "a")
		},
		"rejected output": func(g *rig) error {
			rejectMessages(g)
			return transact(g)
		},
		"rejected commit": func(g *rig) error {
			g.broker.Commit = func([][]byte) []byte { return amqptest.RejectedWith(brokersText) }
			g.dial()
			return transact(g)
		},
		"refused sender": func(g *rig) error {
			g.answer("q", amqptest.Answer{Refuse: brokersText})
			g.dial()
			return g.sendText("q", "a")
		},
		"refused Unsubscribe": func(g *rig) error {
			g.answer("news", amqptest.Answer{Refuse: brokersText})
			g.dial()
			return g.Unsubscribe(g.within(time.Minute), newsSubscriber())
		},
		"lost request": func(g *rig) error {
			g.broker.NeverSettles = true
			g.dial()
			time.AfterFunc(time.Second, func() { g.broker.DetachWith("q", amqptest.Failure(brokersText, nil)) })
			_, err := g.Request(g.within(time.Minute), toQueue("q"), amqpjms.NewText("a"))
			return err
		},
		"Status of a consumer": func(g *rig) error {
			g.answer("q", amqptest.Answer{Refuse: brokersText})
			g.dial()
			g.consume(fromQueue("q"), nil, nil)
			synctest.Wait()
			return g.Status().Err
		},
		"Status of the connection": func(g *rig) error {
			g.dial()
			refuseConnections(g)
			g.broker.Cut()
			time.Sleep(time.Minute)
			return g.Status().Err
		},
	}, func(t *testing.T, g *rig, fail func(*rig) error) {
		err := fail(g)
		require.ErrorContains(t, err, brokersTextEscaped)
		require.NotContains(t, err.Error(), "\x1b")
		var remote *amqp.Error
		require.ErrorAs(t, err, &remote)
		require.EqualValues(t, brokersText, remote.Condition)
	})
}

func TestClientEscapesBrokersTextInDeadLetter(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a")
		options := &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consume(fromQueue("q"), options, func(context.Context, amqpjms.View) error {
			return &amqp.Error{Description: brokersText}
		}))
		require.Contains(t, g.stored("dead")[0].ApplicationProperties["DeadLetterReason"], brokersTextEscaped)
	})
}

func TestErrorOfConsumeCutsALongName(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		err := <-g.consume(fromQueue(strings.Repeat("x", 70_000)), nil, nil)
		require.ErrorContains(t, err, "xxx")
		require.Less(t, len(err.Error()), 1000)
	})
}
