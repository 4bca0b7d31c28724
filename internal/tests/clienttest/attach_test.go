package clienttest

import (
	"context"
	"fmt"
	"io"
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

func TestClientKeepsDurableSubscription(t *testing.T) {
	withRigs(t, map[string]func(*rig){
		"Close":              func(*rig) {},
		"context ends":       func(*rig) { time.Sleep(time.Hour) },
		"connection is lost": func(g *rig) { g.broker.Cut() },
		"plain detach":       func(g *rig) { g.broker.Detach("news") },
		"unparsable message": func(g *rig) { g.broker.Publish("news", []byte{0xff}) },
		"large message":      func(g *rig) { g.publish("news", strings.Repeat("x", 200)) },
	}, func(t *testing.T, g *rig, event func(*rig)) {
		g.options.MaxMessageSize = 100
		g.dial()
		g.consume(newsSubscriber(), nil, failFor("backlog", io.EOF))
		g.publish("news", "backlog")
		event(g)
		time.Sleep(time.Second)
		require.NoError(t, g.Close(t.Context()))
		g.dial()
		g.consume(newsSubscriber(), nil, nil)
		require.Equal(t, "backlog", g.handled.String())
	})
}

func TestClientUnsubscribes(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		ended := g.consume(newsSubscriber(), nil, nil)
		require.ErrorContains(t, g.Unsubscribe(t.Context(), newsSubscriber()), "in use")
		require.ErrorContains(t, <-g.consume(newsSubscriber(), nil, nil), "in use")
		require.ErrorContains(t, g.Unsubscribe(t.Context(), fromQueue("q")), "not durable")
		require.NoError(t, <-ended)
		require.Len(t, g.broker.Subscriptions(), 1)
		for range 2 {
			require.NoError(t, g.Unsubscribe(t.Context(), newsSubscriber()))
			require.Empty(t, g.broker.Subscriptions())
		}
	})
}

func TestFailedUnsubscribeKeepsSubscription(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		require.NoError(t, <-g.consume(newsSubscriber(), nil, nil))
		invalid := newsSubscriber()
		invalid.Destination = amqpjms.Queue.Named("q")
		require.ErrorAs(t, g.Unsubscribe(t.Context(), invalid), new(*amqpjms.ValueError))
		require.Equal(t, 1, g.frames("attach", ""))

		g.answer("news", amqptest.Answer{Refuse: "amqp:unauthorized-access"})
		var remote *amqp.Error
		require.ErrorAs(t, g.Unsubscribe(t.Context(), newsSubscriber()), &remote)
		require.Equal(t, amqp.ErrCondUnauthorizedAccess, remote.Condition)
		require.Len(t, g.broker.Subscriptions(), 1)

		g.answer("news", amqptest.Answer{})
		require.NoError(t, g.Unsubscribe(t.Context(), newsSubscriber()))
		require.Empty(t, g.broker.Subscriptions())
	})
}

func TestClientSharesSubscription(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		from := newsSubscriber()
		from.Shared = true
		require.Empty(t, g.consume(from, nil, nil))
		require.Empty(t, g.consume(from, nil, nil))
		g.publish("news", "1")
		require.Equal(t, "1", g.handled.String())
		require.Contains(t, g.logs.String(), sharingWarning)
		require.Equal(t, 1, strings.Count(g.logs.String(), "\n"), "no other line")
		from.Selector = "n = 1"
		require.ErrorContains(t, <-g.consume(from, nil, nil), "another topic or selector")
	})
}

func TestSubscriptionInUseRefusesConflictingCalls(t *testing.T) {
	type row struct {
		first  amqpjms.Consumer
		second func(*rig) error
	}
	shared := newsSubscriber()
	shared.Shared = true
	elsewhere := shared
	elsewhere.Destination = amqpjms.Topic.Named("sports")
	consuming := func(from amqpjms.Consumer) func(*rig) error {
		return func(g *rig) error { return g.Consume(g.within(time.Second), from, nil, accept) }
	}
	withRigs(t, map[string]row{
		"Unsubscribe":            {shared, func(g *rig) error { return g.Unsubscribe(g.within(time.Second), shared) }},
		"unshared beside shared": {shared, consuming(newsSubscriber())},
		"shared beside unshared": {newsSubscriber(), consuming(shared)},
		"another topic":          {shared, consuming(elsewhere)},
	}, func(t *testing.T, g *rig, r row) {
		g.dial()
		g.consume(r.first, nil, nil)
		err := r.second(g)
		require.ErrorAs(t, err, new(*amqpjms.ValueError))
		require.ErrorContains(t, err, "in use")
		require.Equal(t, 1, g.frames("attach", ""))
	})
}

func TestConsumerMayRepeatTheClientIDOfItsConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		from := newsSubscriber()
		from.ClientID = g.options.ClientID
		g.consume(from, nil, nil)
		g.publish("news", "1")
		require.Equal(t, "1", g.handled.String())
	})
}

func TestClientAttachesAgainAfterOldHandlers(t *testing.T) {
	withRigs(t, map[string]func(*amqptest.Broker){
		"connection is lost": (*amqptest.Broker).Cut,
		"link is lost":       func(b *amqptest.Broker) { b.Detach("q") },
	}, func(t *testing.T, g *rig, fault func(*amqptest.Broker)) {
		g.dial()
		g.publish("q", "a/1", "a/2")
		o := &amqpjms.ConsumeOptions{Handlers: 2, Attached: func() { fmt.Fprint(&g.handled, "attached") }}
		ended := g.consume(fromQueue("q"), o, func(context.Context, amqpjms.View) error {
			time.Sleep(time.Minute) // longer than the grace
			return nil
		})
		fault(g.broker)
		require.NoError(t, <-ended)
		require.Equal(t, "attached a/1 attached a/1 a/2", g.handled.String())
	})
}

func TestClientRetriesOnlyPassingRefusals(t *testing.T) {
	type row struct {
		refusals []string // of the first attaches
		want     string
		peer     amqpjms.Peer
	}
	withRigs(t, map[string]row{
		"invalid selector":   {refusals: []string{"amqp:invalid-field"}, want: "invalid-field"},
		"no permission":      {refusals: []string{"amqp:unauthorized-access"}, want: "unauthorized"},
		"no queue":           {refusals: []string{"amqp:not-found"}, want: "not-found"},
		"not allowed":        {refusals: []string{"amqp:not-allowed"}},
		"locked":             {refusals: []string{"amqp:resource-locked", "amqp:resource-locked"}},
		"broker is starting": {refusals: []string{"", "amqp:not-found"}},

		"Service Bus is busy":               {refusals: []string{"com.microsoft:server-busy"}, peer: amqpjms.ServiceBus()},
		"Service Bus has allowed it before": {refusals: []string{"", "amqp:not-allowed"}, peer: amqpjms.ServiceBus()},
	}, func(t *testing.T, g *rig, row row) {
		g.standFor(row.peer)
		g.broker.Answer = func(amqptest.Attach) (a amqptest.Answer) {
			if len(row.refusals) > 0 {
				a.Refuse, row.refusals = row.refusals[0], row.refusals[1:]
			}
			return a
		}
		g.dial()
		ended := g.consume(fromQueue("q"), nil, nil)
		g.broker.Detach("q")
		g.publish("q", "1")
		if row.want != "" {
			require.ErrorContains(t, <-ended, row.want)
			return
		}
		require.NoError(t, <-ended)
		require.Equal(t, "1", g.handled.String())
	})
}

func TestRefusedBrowserReturnsTheBrokersError(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{Refuse: "amqp:not-found"})
		g.dial()
		err := <-g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}, nil, nil)
		require.ErrorAs(t, err, new(*amqp.Error))
	})
}

func TestConsumeTxRetriesUnansweredCoordinator(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var asked atomic.Bool
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Silence: a.Coordinator && !asked.Swap(true)}
		}
		g.dial()
		g.publish("q", "1")
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{Limit: 1}, relay))
		require.Equal(t, []string{"1"}, g.queued("out"))
	})
}

func TestClientChecksConsumer(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.ClientID = ""
		g.dial()
		for want, from := range map[string]amqpjms.Consumer{
			"no client id (ClientOptions.ClientID)": newsSubscriber(),
			"needs a topic":                         {Destination: amqpjms.Queue.Named("q"), Durable: true},
			"no name (Consumer.Subscription)":       {Destination: amqpjms.Topic.Named("news"), Durable: true},
			"not that of the connection":            {Destination: amqpjms.Queue.Named("q"), ClientID: "other"},
			"use Client.Request":                    {Destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue}},
			"Consumer.AnySelector":                  {Destination: amqpjms.Queue.Named("q"), Selector: "n =="},
			"AMQPriority":                           {Destination: amqpjms.Topic.Named("news"), Selector: "JMSPriority > 4"},
			"fully qualified":                       {Destination: amqpjms.Topic.Named("a::b"), Subscription: "s", Durable: true, Shared: true, AnySelector: true},
		} {
			require.ErrorContains(t, <-g.consume(from, nil, nil), want)
		}
		require.NoError(t, <-g.consume(amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), Selector: "JMSPriority > 4", AnySelector: true}, nil, nil))
		require.Equal(t, 1, g.frames("attach", ""))
	})
}

func TestClientChecksLinkOptions(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		type options = amqp.ReceiverOptions
		for field, change := range map[string]func(*options){
			"Credit":                    func(o *options) { o.Credit = 10 },
			"DynamicAddress":            func(o *options) { o.DynamicAddress = true },
			"MaxMessageSize":            func(o *options) { o.MaxMessageSize = 1 },
			"Name":                      func(o *options) { o.Name = "other" },
			"RequestedSenderSettleMode": func(o *options) { o.RequestedSenderSettleMode = amqp.SenderSettleModeMixed.Ptr() },
			"SourceCapabilities":        func(o *options) { o.SourceCapabilities[0] = "queue" },
			"SourceDistributionMode":    func(o *options) { o.SourceDistributionMode = "move" },
			"SourceDurability":          func(o *options) { o.SourceDurability = amqp.DurabilityNone },
			"SourceExpiryPolicy":        func(o *options) { o.SourceExpiryPolicy = amqp.ExpiryPolicyLinkDetach },
		} {
			require.ErrorContains(t, <-g.consume(newsSubscriber(), &amqpjms.ConsumeOptions{Link: change}, nil), "link option "+field)
		}
		g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Selector: "n = 1"}, &amqpjms.ConsumeOptions{Link: func(o *options) {
			o.Filters = []amqp.LinkFilter{amqp.NewLinkFilter("own-filter", 1, "a")}
		}}, nil)
		require.Equal(t, 1, g.frames("attach", "own-filter"))
		require.Equal(t, 1, g.frames("attach", "n = 1"))
	})
}

func TestLinkOptionCannotChangeWhetherMessagesArePreSettled(t *testing.T) {
	type row struct {
		from    amqpjms.Consumer
		mode    amqp.SenderSettleMode
		refused bool
	}
	withRigs(t, map[string]row{
		"stays unsettled":   {fromQueue("q"), amqp.SenderSettleModeUnsettled, false},
		"becomes unsettled": {amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}, amqp.SenderSettleModeUnsettled, true},
		"becomes settled":   {newsSubscriber(), amqp.SenderSettleModeSettled, true},
	}, func(t *testing.T, g *rig, r row) {
		g.broker.Product, g.options.Peer = "", amqpjms.Peer{Topics: true}
		g.dial()
		o := &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) { o.RequestedSenderSettleMode = &r.mode }}
		err := g.Consume(g.within(time.Second), r.from, o, accept)
		if r.refused {
			require.ErrorContains(t, err, "link option RequestedSenderSettleMode")
			return
		}
		require.NoError(t, err)
	})
}

func TestClientRetriesUnansweredAttach(t *testing.T) {
	withRigs(t, map[string]string{"attach": "attach", "begin": "begin"}, func(t *testing.T, g *rig, frame string) {
		var deaf atomic.Bool
		ignores := func(name string) bool { return name == frame && deaf.Load() }
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer { return amqptest.Answer{Silence: ignores("attach")} }
		g.dialAndIgnoreBegins(func(int) bool { return ignores("begin") })
		deaf.Store(true)
		time.AfterFunc(25*time.Second, func() { deaf.Store(false) })
		g.publish("q", "1")
		g.consume(fromQueue("q"), nil, nil)
		require.ErrorContains(t, g.Status().Err, "not attached: the first attach")
		time.Sleep(25 * time.Second)
		require.ErrorContains(t, g.Status().Err, "did not answer the "+frame)
		require.Contains(t, g.logs.String(), "did not answer the "+frame)
		time.Sleep(25 * time.Second)
		require.Equal(t, "1", g.handled.String())
		require.NoError(t, g.Status().Err)
		require.Zero(t, g.Status().Reconnects)
	})
}

func TestClientWaitsForDeletedQueue(t *testing.T) {
	withRigs(t, map[string]amqptest.Answer{
		"not found":                    {Refuse: "amqp:not-found"},
		"null source without an error": {RefuseSilently: true},
	}, func(t *testing.T, g *rig, refusal amqptest.Answer) {
		var deleted atomic.Bool
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer {
			if deleted.Load() {
				return refusal
			}
			return amqptest.Answer{}
		}
		g.dial()
		ended := g.consume(fromQueue("q"), nil, nil)
		deleted.Store(true)
		g.broker.Detach("q")
		time.Sleep(time.Minute)
		require.Empty(t, ended)
		require.ErrorContains(t, g.Status().Err, `consume from queue "q"`)
		require.Error(t, <-g.consume(fromQueue("never there"), nil, nil))

		deleted.Store(false)
		g.publish("q", "1")
		time.Sleep(time.Minute)
		require.Equal(t, "1", g.handled.String())
		require.NoError(t, g.Status().Err)
	})
}

func TestClientLetsArtemisDeleteVolatileSubscription(t *testing.T) {
	type row struct {
		peer            amqpjms.Peer
		durable, pauses bool
	}
	withRigs(t, map[string]row{
		"volatile":       {peer: amqpjms.Artemis(), pauses: true},
		"durable":        {peer: amqpjms.Artemis(), durable: true},
		"another broker": {peer: amqpjms.BrokerJ()},
	}, func(t *testing.T, g *rig, row row) {
		g.standFor(row.peer)
		g.dial()
		from := newsSubscriber()
		from.Durable, from.Shared = row.durable, true
		ctx, stop := context.WithCancel(t.Context())
		ended := inBackground(func() error { return g.Consume(ctx, from, nil, g.echo) })
		stop()
		synctest.Wait()
		g.consume(from, nil, nil)
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, row.pauses, len(ended) == 0, "the first Consume still runs")
		require.Equal(t, row.pauses, g.frames("attach", "") == 1, "the second has not attached")
		require.NoError(t, <-ended)
		require.Equal(t, 2, g.frames("attach", ""))
	})
}
