package clienttest

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func linkNamed(name string) *amqpjms.ConsumeOptions {
	return &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) { o.Name = name }}
}

func requireNameInUse(t *testing.T, err error, name string) {
	t.Helper()
	require.ErrorAs(t, err, new(*amqpjms.ValueError))
	require.ErrorContains(t, err, fmt.Sprintf("link name %q", name))
}

func TestBrokerJRefusesLinkNameInUse(t *testing.T) {
	withRigs(t, map[string]amqpjms.Peer{"detected": {}, "another Peer is set": amqpjms.Artemis()}, func(t *testing.T, g *rig, peer amqpjms.Peer) {
		g.broker.Product, g.options.Peer = brokerJProduct, peer
		g.dial()
		first := g.consume(fromQueue("a"), linkNamed("mine"), nil)
		for range 2 { // a refused call does not free the name
			requireNameInUse(t, <-g.consume(fromQueue("b"), linkNamed("mine"), nil), "mine")
		}
		require.Equal(t, 1, g.frames("attach", ""))
		require.NoError(t, <-first)

		g.consume(fromQueue("b"), linkNamed("mine"), nil)
		g.publish("b", "1")
		require.Equal(t, "1", g.handled.String())
	})
}

func TestLinkNameStaysInUseBesideOtherNames(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = brokerJProduct
		g.dial()
		g.consume(fromQueue("a"), linkNamed("mine"), nil)
		g.consume(fromQueue("b"), linkNamed("other"), nil)
		requireNameInUse(t, g.Consume(g.within(time.Second), fromQueue("c"), linkNamed("mine"), accept), "mine")
	})
}

func TestBrokerJSharesLinkNameOnlyForOneQueue(t *testing.T) {
	type row struct {
		first, second amqpjms.Consumer
		refused       bool
	}
	queue, topic := fromQueue("a"), amqpjms.Consumer{Destination: amqpjms.Topic.Named("news")}
	withRigs(t, map[string]row{
		"same queue":       {queue, queue, false},
		"another selector": {queue, amqpjms.Consumer{Destination: queue.Destination, Selector: "n = 1"}, true},
		"browser":          {queue, amqpjms.Consumer{Destination: queue.Destination, Browse: true}, true},
		"pre-settled":      {queue, amqpjms.Consumer{Destination: queue.Destination, PreSettled: true}, true},
		"same topic":       {topic, topic, true},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product = brokerJProduct
		g.dial()
		g.consume(row.first, linkNamed("mine"), nil)
		err := <-g.consume(row.second, linkNamed("mine"), nil)
		if row.refused {
			requireNameInUse(t, err, "mine")
			return
		}
		require.NoError(t, err)
	})
}

func TestLinkNameStaysWithItsCallAcrossReconnects(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = brokerJProduct
		g.dial()
		first := g.consume(fromQueue("a"), linkNamed("mine"), nil)
		for range 10 {
			g.crash()
			second := g.consume(fromQueue("b"), linkNamed("mine"), nil)
			g.down.Store(false)
			requireNameInUse(t, <-second, "mine")
			time.Sleep(time.Minute)
		}
		g.publish("a", "1")
		require.Equal(t, "1", g.handled.String())
		require.NoError(t, <-first)
	})
}

func TestLinkNameIsSharedUntilFailoverToBrokerJ(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		first := g.consume(fromQueue("a"), linkNamed("mine"), nil)
		second := g.consume(fromQueue("b"), linkNamed("mine"), nil)
		require.Empty(t, second)
		g.crash()
		g.broker.Product = brokerJProduct
		g.down.Store(false)
		requireNameInUse(t, <-second, "mine")
		require.NoError(t, <-first)
	})
}

func TestLinkNameThatChangesIsFreed(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = brokerJProduct
		g.dial()
		attaches := 0
		g.consume(fromQueue("a"), &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) {
			attaches++
			o.Name = fmt.Sprint("link", attaches)
		}}, nil)
		g.broker.Detach("a")
		time.Sleep(time.Minute)
		requireNameInUse(t, <-g.consume(fromQueue("b"), linkNamed("link2"), nil), "link2")
		require.NoError(t, <-g.consume(fromQueue("b"), linkNamed("link1"), nil))
	})
}

func TestLinkNamesOfSubscriptionsOnBrokerJ(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = brokerJProduct
		g.dial()
		from := newsSubscriber()
		name := from.Subscription

		ended := g.consume(fromQueue("a"), linkNamed(name), nil)
		requireNameInUse(t, <-g.consume(from, nil, nil), name)
		requireNameInUse(t, g.Unsubscribe(t.Context(), from), name)
		require.NoError(t, <-ended)

		from.Shared = true
		first, second := g.consume(from, nil, nil), g.consume(from, nil, nil)
		requireNameInUse(t, <-g.consume(fromQueue("a"), linkNamed(name), nil), name)
		require.NoError(t, <-first)
		require.NoError(t, <-second)
		require.NoError(t, g.Unsubscribe(t.Context(), from))
		require.NoError(t, <-g.consume(from, nil, nil))
	})
}

// Broker-J keeps the link of a durable subscription after its consumer has ended.
func TestDurableSubscriptionKeepsItsLinkName(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = brokerJProduct
		g.dial()
		from := newsSubscriber()
		name := from.Subscription
		for range 2 {
			require.NoError(t, <-g.consume(from, nil, nil))
			requireNameInUse(t, <-g.consume(fromQueue("a"), linkNamed(name), nil), name)
		}
		require.NoError(t, g.Unsubscribe(t.Context(), from))
		require.NoError(t, <-g.consume(fromQueue("a"), linkNamed(name), nil))
	})
}

func TestOnlyBrokerJKeepsTheLinkNameOfADurableSubscription(t *testing.T) {
	const artemis = "apache-activemq-artemis"
	withRigs(t, map[string][2]string{
		"failover to Broker-J":   {artemis, brokerJProduct},
		"failover from Broker-J": {brokerJProduct, artemis},
	}, func(t *testing.T, g *rig, products [2]string) {
		g.broker.Product = products[0]
		g.dial()
		from := newsSubscriber()
		require.NoError(t, g.Consume(g.within(time.Second), from, nil, accept))
		g.crash()
		g.broker.Product = products[1]
		g.down.Store(false)
		require.NoError(t, g.Consume(g.within(10*time.Second), fromQueue("a"), linkNamed(from.Subscription), accept))
	})
}

func TestVolatileSubscriptionAttachesAgainOnBrokerJ(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = brokerJProduct
		g.dial()
		g.consume(amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), Subscription: "all", Shared: true}, nil, nil)
		g.broker.Cut()
		time.Sleep(10 * time.Second)
		g.publish("news", "1")
		require.Equal(t, "1", g.handled.String())
	})
}

// A call that is canceled during its attach returns before its link has ended.
func TestLinkNameWaitsForTheLinkOfAnEndedCall(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = brokerJProduct
		g.answer("a", amqptest.Answer{Silence: true})
		g.dial()
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("a"), linkNamed("mine"), func(context.Context, amqpjms.View) error { return nil }))
		g.consume(fromQueue("b"), linkNamed("mine"), nil)
		synctest.Wait()
		require.Equal(t, 1, g.frames("attach", ""))
		time.Sleep(time.Minute)
		g.publish("b", "1")
		require.Equal(t, "1", g.handled.String())
	})
}
