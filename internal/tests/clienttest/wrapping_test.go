package clienttest

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
)

// These tests show what "Wrapping the Client" in docs/libraries.md says.

// One replica fails every message for a minute, and is then stopped. The other one takes a second for each.
func TestRetryKeepsWhatNackLosesToTheDeliveryLimit(t *testing.T) {
	for failure, loses := range map[error]bool{amqpjms.ErrRedeliver: true, errors.New("retry"): false} {
		synctest.Test(t, func(t *testing.T) {
			broker := amqpjmstest.NewBroker()
			defer broker.Close()
			o := broker.Options()
			o.Logger = slog.New(slog.DiscardHandler)
			c := must(amqpjms.Dial(t.Context(), "amqp://test", o))
			defer c.Close(context.Background())
			must(c.SendAll(t.Context(), toQueue("q"), slices.Repeat([]*amqpjms.Message{amqpjms.NewText("")}, 20)))

			var handled atomic.Int64
			go c.Consume(t.Context(), fromQueue("q"), nil, func(context.Context, amqpjms.View) error {
				time.Sleep(time.Second)
				handled.Add(1)
				return nil
			})
			sick, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			require.NoError(t, c.Consume(sick, fromQueue("q"), nil, func(context.Context, amqpjms.View) error { return failure }))
			time.Sleep(time.Minute)

			dead := len(broker.Messages(amqpjms.Queue.Named("DLQ")))
			require.Equal(t, loses, dead > 0, "%d dead letters after %q", dead, failure)
			require.EqualValues(t, 20-dead, handled.Load())
		})
	}
}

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
			time.Sleep(time.Second)
			if !failed.Swap(true) {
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
