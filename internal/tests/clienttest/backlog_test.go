package clienttest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestRefusedSharedSubscriberWarnsOfBacklogAndRetries(t *testing.T) {
	type row struct {
		refusal        amqptest.Answer
		durable, warns bool
	}
	artemis := amqptest.Answer{Refuse: "amqp:illegal-state", Description: "Unable to recreate subscription, consumers already exist"}
	brokerJ := amqptest.Answer{Refuse: "amqp:resource-locked", Description: "Subscription is already in use"}
	withRigs(t, map[string]row{
		"Artemis":         {refusal: artemis, durable: true, warns: true},
		"Broker-J":        {refusal: brokerJ, durable: true, warns: true},
		"non-durable":     {refusal: artemis},
		"another refusal": {refusal: amqptest.Answer{Refuse: artemis.Refuse, Description: "starting"}, durable: true},
	}, func(t *testing.T, g *rig, r row) {
		start := time.Now()
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer {
			if time.Since(start) < 2*time.Second {
				return r.refusal
			}
			return amqptest.Answer{}
		}
		g.dial()
		from := newsSubscriber()
		from.Shared, from.Durable = true, r.durable
		g.consume(from, nil, nil)
		time.Sleep(time.Second)

		const danger = "will delete their backlog"
		err := g.Status().Consumers[0].Err
		var remote *amqp.Error
		require.ErrorAs(t, err, &remote)
		require.Equal(t, r.refusal.Description, remote.Description)
		require.Equal(t, r.warns, strings.Contains(err.Error(), danger), "%v", err)
		require.Equal(t, r.warns, strings.Contains(g.logs.String(), danger))

		time.Sleep(30 * time.Second)
		require.NoError(t, g.Status().Consumers[0].Err)
	})
}

// To take over a subscription that Qpid JMS has created, keep the exact selector text, and set AnySelector if Consume
// refuses it. The limits of ParseSelector keep LIKE matching linear in the value's length.
func TestRefusedDurableSelectorWarnsOfBacklog(t *testing.T) {
	type row struct {
		topic, selector        string
		durable, syntax, warns bool
	}
	withRigs(t, map[string]row{
		"null name":                 {topic: "news", selector: "JMSPriority > 4", durable: true, warns: true},
		"syntax error":              {topic: "news", selector: "a != 1", durable: true, syntax: true, warns: true},
		"null name, non-durable":    {topic: "news", selector: "JMSPriority > 4"},
		"syntax error, non-durable": {topic: "news", selector: "a != 1", syntax: true},
		"wrong destination":         {topic: "news::queue", selector: "a = 1", durable: true},
	}, func(t *testing.T, g *rig, r row) {
		g.dial()
		from := amqpjms.Consumer{Destination: amqpjms.Topic.Named(r.topic), Selector: r.selector, Subscription: "s", Shared: true, Durable: r.durable}
		err := <-g.consume(from, nil, nil)
		if r.syntax {
			require.IsType(t, &amqpjms.WireError{}, err)
		} else {
			require.ErrorAs(t, err, new(*amqpjms.ValueError))
		}
		require.Equal(t, r.warns, strings.HasSuffix(err.Error(), "set Consumer.AnySelector, because a change can delete its backlog (see docs/messages.md#selectors)"), "%v", err)
		require.Zero(t, g.frames("attach", ""))
	})
}

func TestDurableNoLocalFailsOnBrokerJ(t *testing.T) {
	type row struct {
		peer                    amqpjms.Peer
		product, call           string
		durable, noLocal, fails bool
	}
	custom := amqpjms.BrokerJ()
	custom.Product = ""
	withRigs(t, map[string]row{
		"Consume":         {peer: amqpjms.BrokerJ(), durable: true, noLocal: true, fails: true},
		"ConsumeBatches":  {peer: amqpjms.BrokerJ(), call: "ConsumeBatches", durable: true, noLocal: true, fails: true},
		"ConsumeTx":       {peer: amqpjms.BrokerJ(), call: "ConsumeTx", durable: true, noLocal: true, fails: true},
		"a custom Peer":   {peer: custom, product: "Apache Qpid Broker-J Core", durable: true, noLocal: true, fails: true},
		"non-durable":     {peer: amqpjms.BrokerJ(), noLocal: true},
		"without NoLocal": {peer: amqpjms.BrokerJ(), durable: true},
		"Artemis":         {peer: amqpjms.Artemis(), durable: true, noLocal: true},
	}, func(t *testing.T, g *rig, r row) {
		g.broker.Product, g.options.Peer = r.product, r.peer
		g.dial()
		from := amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), NoLocal: r.noLocal}
		if r.durable {
			from.Subscription, from.Durable = "s", true
		}
		err := g.consumeBy(r.call, from, amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error { return nil })
		if !r.fails {
			require.NoError(t, err)
			return
		}
		require.ErrorContains(t, err, "unset NoLocal")
		require.Zero(t, g.frames("attach", ""), "an attach could change the subscription")
		require.NoError(t, g.Unsubscribe(g.within(time.Minute), from))
	})
}
