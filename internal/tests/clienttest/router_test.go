package clienttest

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/require"
)

// asRouter has the broker name a product that the Client does not know.
func (g *rig) asRouter() {
	g.broker.Product, g.options.Peer = "qpid-dispatch-router", amqpjms.Peer{Topics: true}
}

func TestRouterThatIgnoresATransactionIsNeverCommitted(t *testing.T) {
	withTxRigs(t, map[string]amqpjms.Peer{"no product": {}, "taken for Artemis": amqpjms.Artemis()}, func(t *testing.T, g *rig, peer amqpjms.Peer) {
		g.asRouter()
		g.options.Peer = peer
		g.answer("out", amqptest.Answer{IgnoresTransaction: true})
		g.outcomeAt("bad", amqptest.Rejected())
		g.dial()
		g.publish("q", "3")
		for _, err := range []error{g.transact(sending("1", "out")), g.transact(sending("2", "bad", "out")), <-g.consumeTx(deadAfter(1), relay)} {
			requireFate(t, err, amqpjms.ErrOutcomeUnknown)
			require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		}
		require.Equal(t, []string{"1", "2", "3"}, g.queued("out"))
		require.Equal(t, []string{"3"}, g.queued("q"))
		require.Zero(t, g.transactions().Committed)
		require.EqualValues(t, 4, g.Status().Unknown)
	})
}

func TestUnansweredOutputIsInDoubtUntilThePeerHasTransacted(t *testing.T) {
	withTxRigs(t, map[string]error{"first": amqpjms.ErrOutcomeUnknown, "later": amqpjms.ErrNotSent}, func(t *testing.T, g *rig, fate error) {
		g.asRouter()
		g.dial()
		if fate == amqpjms.ErrNotSent {
			require.NoError(t, g.transact(sending("1", "out")))
		}
		g.outcomeAt("out", amqptest.NoAnswer())
		requireFate(t, g.Transact(g.within(time.Second), sending("2", "out")), fate)
	})
}

func TestOutputThatARouterLeavesUnansweredMayHaveArrived(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.asRouter()
		g.outcomeAt("out", amqptest.NoAnswer())
		g.dial()
		err := g.transact(sending("x", "out"))
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		require.ErrorContains(t, err, "some messages may have arrived")
		require.Zero(t, g.transactions().Committed)
	})
}

func TestRouterMayHavePassedOnWhatItRejectsForATopic(t *testing.T) {
	withRigs(t, map[string]amqpjms.DestinationKind{"queue": amqpjms.Queue, "topic": amqpjms.Topic}, func(t *testing.T, g *rig, kind amqpjms.DestinationKind) {
		g.asRouter()
		g.outcomeAt("a", amqptest.Rejected())
		g.dial()
		_, err := g.Send(t.Context(), amqpjms.Producer{Destination: kind.Named("a")}, amqpjms.NewText(""))
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		requireFate(t, err, map[amqpjms.DestinationKind]error{amqpjms.Queue: amqpjms.ErrNotSent, amqpjms.Topic: amqpjms.ErrOutcomeUnknown}[kind])
	})
}

func TestOnlyAPeerThatMayBeARouterLeavesARejectionInDoubt(t *testing.T) {
	const router = "qpid-dispatch-router"
	topic, anyPeer := amqpjms.Topic.Named("a"), amqpjms.Peer{Topics: true}
	type row struct {
		product string
		peer    amqpjms.Peer
		to      amqpjms.Destination
		fate    error
	}
	withRigs(t, map[string]row{
		"router taken for Artemis":       {router, amqpjms.Artemis(), topic, amqpjms.ErrOutcomeUnknown},
		"nameless peer":                  {"", anyPeer, topic, amqpjms.ErrOutcomeUnknown},
		"nameless peer known as Artemis": {"", amqpjms.Artemis(), topic, amqpjms.ErrNotSent},
		"router's queue with a path":     {router, anyPeer, amqpjms.Queue.Named("/queues/a"), amqpjms.ErrNotSent},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.Peer = row.product, row.peer
		g.broker.Outcome = func(string, []byte) []byte { return amqptest.Rejected() }
		g.dial()
		_, err := g.Send(t.Context(), amqpjms.Producer{Destination: row.to}, amqpjms.NewText(""))
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		requireFate(t, err, row.fate)
	})
}

func TestStopReleasesToARouterOnlyWhatNoHandlerHasSeen(t *testing.T) {
	withRigs(t, map[string]int{"router": 1, "broker": 0}, func(t *testing.T, g *rig, modified int) {
		if modified > 0 {
			g.asRouter()
		}
		g.broker.Redeliver = func(m []byte, failed bool) []byte {
			require.False(t, failed)
			return m
		}
		g.dial()
		g.publish("q", "a/1", "a/2")
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{Held: 2}, func(context.Context, amqpjms.View) error { return io.EOF }))
		require.Equal(t, modified, g.frames("disposition", "\x00\x53\x27"))
		require.Equal(t, 2-modified, g.frames("disposition", "\x00\x53\x26"))
	})
}

func TestTransferWithItsSendersTransactionIsDelivered(t *testing.T) {
	withRigs(t, map[string]string{"one frame": "1", "several frames": strings.Repeat("x", 300_000)}, func(t *testing.T, g *rig, text string) {
		g.asRouter()
		g.answer("q", amqptest.Answer{Transaction: "foreign"})
		g.dial()
		g.publish("q", text, "2")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 2}, nil))
		require.Equal(t, text+" 2", g.handled.String())
		require.Empty(t, g.stored("q"))
		require.Equal(t, 1, g.frames("open", ""))
	})
}

func TestOutcomeInAConsumersTransactionIsUnknownAndKeepsTheConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.asRouter()
		g.outcomeAt("a", protocol.InTransaction("foreign", amqptest.Accepted()))
		g.dial()
		requireFate(t, g.sendText("a", "1"), amqpjms.ErrOutcomeUnknown)
		require.NoError(t, g.sendText("b", "2"))
		require.Equal(t, 1, g.frames("open", ""))
	})
}

func TestConsumersTakeTheSettleModeMixed(t *testing.T) {
	const unsettled, settled = "\x41\x50\x00", "\x41\x50\x01" // the role of a receiver, and the mode after it
	type row struct {
		from amqpjms.Consumer
		asks string
	}
	withRigs(t, map[string]row{
		"durable":     {newsSubscriber(), unsettled},
		"subscriber":  {amqpjms.Consumer{Destination: amqpjms.Topic.Named("news")}, unsettled},
		"pre-settled": {amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}, settled},
	}, func(t *testing.T, g *rig, r row) {
		g.asRouter()
		g.answer(r.from.Destination.Name, amqptest.Answer{Mixed: true})
		g.dial()
		ended := g.consume(r.from, &amqpjms.ConsumeOptions{Limit: 2}, nil)
		require.Equal(t, 1, g.frames("attach", ""))
		require.Equal(t, 1, g.frames("attach", r.asks))
		for _, text := range []string{"1", "2"} {
			must(g.Send(t.Context(), amqpjms.Producer{Destination: r.from.Destination}, amqpjms.NewText(text)))
		}
		require.NoError(t, <-ended)
		require.Equal(t, "1 2", g.handled.String())
		require.Empty(t, g.stored("q"))
	})
}

func TestBrowserRefusesTheSettleModeMixed(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.asRouter()
		g.options.Peer.Browses = true
		g.answer("q", amqptest.Answer{Mixed: true})
		g.dial()
		g.publish("q", "1")
		err := <-g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}, nil, nil)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.ErrorContains(t, err, "a router can turn a browser into a consumer")
		require.Zero(t, g.frames("flow", ""))
		require.Equal(t, []string{"1"}, g.queued("q"))
	})
}

func TestServiceBusQueueWithSessionsNamesTheFilter(t *testing.T) {
	withRigs(t, map[string]bool{"first attach": true, "later attach": false, "another peer": false}, func(t *testing.T, g *rig, fails bool) {
		if !strings.HasSuffix(t.Name(), "peer") {
			g.standFor(amqpjms.ServiceBus())
		}
		var refuses atomic.Bool
		refuses.Store(!strings.Contains(t.Name(), "later"))
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer {
			if refuses.Swap(true) {
				return amqptest.Answer{Refuse: "amqp:not-allowed"}
			}
			return amqptest.Answer{}
		}
		g.dial()
		ended := inBackground(func() error {
			return g.Consume(g.within(testsize.Short(5*time.Minute, time.Hour)), fromQueue("q"), nil, failAlways)
		})
		time.Sleep(time.Second)
		g.broker.Cut()
		err := <-ended
		if !fails {
			require.NoError(t, err)
			require.Greater(t, g.frames("attach", ""), 2)
			return
		}
		require.ErrorContains(t, err, "com.microsoft:session-filter (ConsumeOptions.Link)")
		require.ErrorAs(t, err, new(*amqp.Error))
		require.Equal(t, 1, g.frames("attach", ""))
	})
}

func TestRefusedDelayNamesTheClientsPeer(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.asRouter()
		g.dial()
		_, sent := g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Queue.Named("q"), DeliveryDelay: time.Hour}, amqpjms.NewText(""))
		delayed := &amqp.Message{Annotations: amqp.Annotations{"x-opt-delivery-time": time.Now().Add(time.Hour).UnixMilli()}, Value: ""}
		for _, err := range []error{sent, g.Forward(t.Context(), amqpjms.Queue.Named("q"), viewAsReceived(delayed))} {
			require.ErrorIs(t, err, amqpjms.ErrUnsupported)
			require.ErrorAs(t, err, new(*amqpjms.ValueError))
			require.ErrorContains(t, err, "(ClientOptions.Peer); if it can, set that Peer's Delay")
		}
	})
}
