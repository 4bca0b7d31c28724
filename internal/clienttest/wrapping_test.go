package clienttest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// These tests show what "Wrapping the Client" in docs/libraries.md says.

func TestCancelAsAttachedCreatesASubscription(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		ctx, cancel := context.WithCancel(t.Context())
		require.NoError(t, g.Consume(ctx, newsSubscriber(), &amqpjms.ConsumeOptions{Attached: cancel}, handingBack(1)))
		require.Len(t, g.broker.Subscriptions(), 1)
		require.Zero(t, g.frames("disposition", ""))
	})
}

func TestAConstantKeyGivesStrictOrder(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2", "3")
		var failed atomic.Bool
		o := &amqpjms.ConsumeOptions{Handlers: 3, Limit: 3, Key: func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom("all") }}
		require.NoError(t, <-g.consume(fromQueue("q"), o, func(context.Context, amqpjms.View) error {
			if time.Sleep(time.Second); !failed.Swap(true) {
				return context.DeadlineExceeded
			}
			return nil
		}))
		require.Equal(t, "1 2 3", g.handled.String())
	})
}

func TestGroupIDAsAValueIsAPlainProperty(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		m := amqpjms.NewText("")
		m.Properties = []amqpjms.Entry{{Name: "JMSXGroupID", Value: amqpjms.ValueOf("JMSXGroupID", "g")}}
		must(g.Send(t.Context(), toQueue("q"), m))
		require.Nil(t, g.stored("q")[0].Properties.GroupID)
		require.Equal(t, "g", g.stored("q")[0].ApplicationProperties["JMSXGroupID"])
	})
}

func TestPayloadConvertsACharset(t *testing.T) {
	latin := "text/plain; charset=ISO-8859-1"
	v := viewAsReceived(&amqp.Message{Properties: &amqp.MessageProperties{ContentType: &latin}, Data: [][]byte{{0xe9}}})
	require.Equal(t, "é", string(must(v.Payload())))
	require.Equal(t, [][]byte{{0xe9}}, must(v.Body()).Data)
}

func TestAnInvalidMessageIsNotPermanent(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		err := g.sendText("q", "not UTF-8: \xff")
		requireFate(t, err, amqpjms.ErrNotSent)
		require.NotErrorIs(t, err, amqpjms.ErrPermanent)
	})
}
