// This file tests delays on the versions of RabbitMQ. From 4.4, its connections offer DELAYED_DELIVERY, but only its
// quorum queues delay.

package clienttest

import (
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

const tanzuVersion = "tanzu+rabbitmq.v4.4.0"

// dialRabbitMQ dials a broker that announces a version of RabbitMQ, and offers delays and shared subscriptions.
func (g *rig) dialRabbitMQ(version string) {
	g.broker.Product = namedRabbit
	g.broker.Greet = greetAll(amqptest.Greeting{
		Offers: "DELAYED_DELIVERY SHARED-SUBS", Properties: map[string][]byte{"version": wire.AppendString(nil, version)},
	})
	g.dial()
}

// delayByEachCall asks each kind of call to deliver a message in an hour, and returns the errors.
func (g *rig) delayByEachCall(to amqpjms.Destination) map[string]error {
	ctx, m := g.t.Context(), amqpjms.NewText("later")
	p := amqpjms.Producer{Destination: to, DeliveryDelay: time.Hour}
	pending := viewAsReceived(&amqp.Message{Value: "later", Annotations: amqp.Annotations{"x-opt-delivery-time": time.Now().Add(time.Hour).UnixMilli()}})
	_, sent := g.Send(ctx, p, m)
	_, sentAll := g.SendAll(ctx, p, []*amqpjms.Message{m})
	return map[string]error{
		"Send":                sent,
		"SendAll":             sentAll,
		"Resend with a delay": g.Resend(ctx, p.Destination, viewOfSent(m), &amqpjms.ResendOptions{DeliveryDelay: time.Hour}),
		"Resend":              g.Resend(ctx, p.Destination, pending, nil),
		"Forward":             g.Forward(ctx, p.Destination, pending),
	}
}

// requireDelayedByEachCall requires that each call writes the delivery time as a long.
func (g *rig) requireDelayedByEachCall(address string) {
	due, errs := time.Now().Add(time.Hour).UnixMilli(), g.delayByEachCall(amqpjms.Queue.Named("q"))
	for call, err := range errs {
		require.NoError(g.t, err, call)
	}
	require.Len(g.t, g.stored(address), len(errs))
	for _, m := range g.stored(address) {
		require.Equal(g.t, due, m.Annotations["x-opt-delivery-time"])
	}
}

func TestRabbitMQRefusesDelaysByDefault(t *testing.T) {
	type row struct {
		version              string
		name                 string // a version that the Client does not know has no product
		assume, pointsTheWay bool
	}
	withRigs(t, map[string]row{
		"3.13":                     {version: "3.13.7", name: "RabbitMQ 3"},
		"4.3":                      {version: "4.3.6", name: "RabbitMQ"},
		"4.4":                      {version: "4.4.0", name: "RabbitMQ", pointsTheWay: true},
		"4.10":                     {version: "4.10.0", name: "RabbitMQ", pointsTheWay: true},
		"5.0":                      {version: "5.0.0", name: "the broker", pointsTheWay: true},
		"a build from source":      {version: "0.0.0", name: "the broker"},
		"4.4 with AssumeScheduler": {version: "4.4.0", name: "RabbitMQ", assume: true, pointsTheWay: true},
		"5.0 with AssumeScheduler": {version: "5.0.0", name: "the broker", assume: true, pointsTheWay: true},
	}, func(t *testing.T, g *rig, row row) {
		g.options.AssumeScheduler = row.assume
		g.dialRabbitMQ(row.version)
		for call, err := range g.delayByEachCall(amqpjms.Queue.Named("q")) {
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorIs(t, err, amqpjms.ErrUnsupported, call)
			require.ErrorAs(t, err, new(*amqpjms.ValueError), call)
			require.Regexp(t, row.name+`('s form of delay is not set| cannot delay) \(ClientOptions.Peer\)`, err.Error(), call)
			require.Equal(t, row.pointsTheWay, strings.Contains(err.Error(), "docs/brokers/rabbitmq.md"), "%s: %v", call, err)
		}
		require.Zero(t, g.frames("transfer", ""))
		require.False(t, g.Peer().Shares)
	})
}

func TestTanzuRabbitMQKeepsWhatItOffers(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dialRabbitMQ(tanzuVersion)
		g.requireDelayedByEachCall("q")
		require.True(t, g.Peer().Shares)
		require.NotContains(t, g.logs.String(), "WARN")
	})
}

func TestRabbitMQDelaysWithTheManualsPeer(t *testing.T) {
	const onlyQuorum = "only quorum queues delay"
	type row struct {
		version string
		assume  bool
		warning string
	}
	withRigs(t, map[string]row{
		"4.4":                      {version: "4.4.0", warning: onlyQuorum},
		"5.0":                      {version: "5.0.0", warning: onlyQuorum},
		"Tanzu":                    {version: tanzuVersion, assume: true},
		"4.4 with AssumeScheduler": {version: "4.4.0", assume: true},
	}, func(t *testing.T, g *rig, row row) {
		g.options.Peer, g.options.AssumeScheduler = amqpjms.RabbitMQ(), row.assume
		g.options.Peer.Delay, g.options.Peer.TemporaryQueues = amqpjms.DelayAbsolute, true
		g.dialRabbitMQ(row.version)
		require.NoError(t, g.sendText("other", "not delayed"))
		require.NotContains(t, g.logs.String(), "WARN")
		g.requireDelayedByEachCall("/queues/q")
		require.Equal(t, min(len(row.warning), 1), strings.Count(g.logs.String(), "WARN"), g.logs.String())
		require.Contains(t, g.logs.String(), row.warning)
	})
}
