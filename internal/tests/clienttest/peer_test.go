package clienttest

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withEachPeer runs a test with each kind of ClientOptions.Peer that has the addresses of a broker's own Peer.
func withEachPeer(t *testing.T, own amqpjms.Peer, test func(*testing.T, *rig)) {
	unnamed := amqpjms.Peer{Topics: true, QueuePrefix: own.QueuePrefix, TopicPrefix: own.TopicPrefix}
	other := amqpjms.BrokerJ()
	if own == other {
		other = amqpjms.Artemis()
	}
	other.QueuePrefix, other.TopicPrefix = own.QueuePrefix, own.TopicPrefix
	peers := map[string]amqpjms.Peer{"no Peer": {}, "its own": own, "no Product": unnamed, "another product": other}
	withRigs(t, peers, func(t *testing.T, g *rig, peer amqpjms.Peer) {
		g.options.Peer = peer
		test(t, g)
	})
}

func TestAnyPeerWaitsForTheAnswerToADrain(t *testing.T) {
	for product, own := range map[string]amqpjms.Peer{namedRabbit: amqpjms.RabbitMQ(), brokerJProduct: amqpjms.BrokerJ()} {
		unnamed := own
		unnamed.Product = ""
		for name, peer := range map[string]amqpjms.Peer{"no Peer": {}, "no Product": unnamed, "another product": amqpjms.ServiceBus()} {
			t.Run(product+"/"+name, func(t *testing.T) {
				withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
					p.product, p.version, p.options.Peer = product, "4.2.0", peer
					p.dial()
					ctx, stop := context.WithCancel(p.ctx)
					handled := 0
					done := inBackground(func() error {
						return p.Consume(ctx, preSettledQueue(), nil, func(context.Context, amqpjms.View) error { handled++; return nil })
					})
					time.Sleep(time.Second)
					stop()
					time.Sleep(2 * time.Second)
					require.Empty(t, p.heard(codeDetach), "a message is still on its way")
					p.say(0, hexTransfer(0, hexTrue)+hexText("late"), hexFlow(1, 0, hexTrue))
					require.NoError(t, <-done)
					require.Equal(t, 1, handled)
				})
			})
		}
	}
}

// Service Bus would defer a message that is undeliverable here, which hides it from every consumer.
func TestAnyPeerReturnsAnExpiredMessageToServiceBus(t *testing.T) {
	withEachPeer(t, amqpjms.ServiceBus(), func(t *testing.T, g *rig) {
		g.dialServiceBus()
		past := time.Now().Add(-time.Hour)
		g.store("q", &amqp.Message{Value: "old", Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &past}})
		g.broker.Redeliver = func([]byte, bool) []byte { return must((&amqp.Message{Value: "again"}).MarshalBinary()) }
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{SkipExpired: true}, nil)
		time.Sleep(time.Second)
		const modified = "\x00\x53\x27"
		require.Equal(t, 1, g.outcomes(modified))
		for _, f := range g.broker.Frames() {
			if _, fields, ok := strings.Cut(string(f.Body), modified); ok && f.Name == "disposition" {
				r := wire.NewReader([]byte(fields))
				_, n := r.List()
				require.Equal(t, []byte{0x41}, r.Value(), "delivery-failed is true")
				require.True(t, n == 1 || r.Value()[0] != 0x41, "undeliverable-here is not")
			}
		}
	})
}

func TestAnyPeerGivesServiceBusTheReasonOfARejection(t *testing.T) {
	withEachPeer(t, amqpjms.ServiceBus(), func(t *testing.T, g *rig) {
		g.dialServiceBus()
		g.publish("q", "a")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, failFor("a", amqpjms.ErrPermanent)))
		require.Equal(t, 1, g.outcomes("com.microsoft:dead-letter"))
		require.Equal(t, 1, g.outcomes("DeadLetterReason"))
	})
}

func TestAnyPeerMakesASafetyCopyOnRabbitMQ(t *testing.T) {
	withEachPeer(t, amqpjms.RabbitMQ(), func(t *testing.T, g *rig) {
		requests := g.serveRabbitMQ(nil)
		g.dial()
		g.publish(rabbitSource, "a")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, failFor("a", amqpjms.ErrPermanent)))
		require.Equal(t, "GET "+rabbitSource+" PUT "+rabbitSafety, requests.String())
		require.Equal(t, "a", g.storedTexts(rabbitSafety))
	})
}

// A broker reads its own prefixes, even if the Peer writes none.
func TestPeerWithoutPrefixesMakesSafetyCopies(t *testing.T) {
	type row struct{ product, source, safety string }
	withRigs(t, map[string]row{
		"RabbitMQ":                    {namedRabbit, rabbitSource, rabbitSafety},
		"a topic of Classic":          {namedClassic, "topic://news", "ActiveMQ.DLQ"},
		"Classic's dead-letter queue": {namedClassic, "queue://ActiveMQ.DLQ.q", "ActiveMQ.DLQ"},
	}, func(t *testing.T, g *rig, r row) {
		requests := g.serveRabbitMQ(nil)
		g.broker.Product, g.options.Peer = r.product, amqpjms.Peer{Topics: true}
		g.dial()
		g.store(r.source, &amqp.Message{Value: "a", Header: &amqp.MessageHeader{Durable: true}})
		require.NoError(t, <-g.consume(fromQueue(r.source), &amqpjms.ConsumeOptions{Limit: 1}, failFor("a", amqpjms.ErrPermanent)))
		require.Equal(t, "a", g.storedTexts(r.safety))
		if r.product == namedRabbit {
			require.Equal(t, "GET "+rabbitSource+" PUT "+rabbitSafety, requests.String())
		}
	})
}

func TestAnyPeerListsDeadLettersAsTheBrokerAllows(t *testing.T) {
	t.Run("Artemis", func(t *testing.T) {
		withEachPeer(t, amqpjms.Artemis(), func(t *testing.T, g *rig) {
			g.dial()
			g.storeLetters("dead", "a", "b")
			texts, err := g.listTexts()
			require.NoError(t, err)
			require.Equal(t, "a b", texts)
		})
	})
	t.Run("RabbitMQ 3", func(t *testing.T) { // whose browser would remove them
		withEachPeer(t, amqpjms.RabbitMQ3(), func(t *testing.T, g *rig) {
			g.announce(namedRabbit, "3.13.7")
			g.dial()
			_, err := g.list()
			require.ErrorIs(t, err, amqpjms.ErrUnsupported)
			require.Zero(t, g.frames("attach", ""))
		})
	})
}

// RabbitMQ has temporary queues from 4.1 on, and from then on closes the link of a message with a malformed x-cc.
func TestAnyPeerFollowsRabbitMQsVersion(t *testing.T) {
	for version, isRecent := range map[string]bool{"4.0.5": false, "4.1.0": true} {
		t.Run(version, func(t *testing.T) {
			withEachPeer(t, amqpjms.RabbitMQ(), func(t *testing.T, g *rig) {
				g.announce(namedRabbit, version)
				g.dial()
				require.Equal(t, isRecent, g.Peer().TemporaryQueues)
				m := amqpjms.NewText("")
				m.Annotations = []amqpjms.Entry{{Name: "x-cc", Value: "key"}}
				_, err := g.Send(t.Context(), toQueue("q"), m)
				require.Equal(t, isRecent, err != nil, "%v", err)
			})
		})
	}
}

func TestAnyPeerHasItsSelectorCheckedForTheBroker(t *testing.T) {
	withEachPeer(t, amqpjms.Artemis(), func(t *testing.T, g *rig) {
		if g.options.Peer != (amqpjms.Peer{}) {
			g.options.Peer.Selects = true
		}
		g.dial()
		err := <-g.consume(amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), Selector: "JMSPriority > 4"}, nil, nil)
		require.ErrorContains(t, err, "AMQPriority")
	})
}

// onTestBroker runs a test with a Client of amqpjmstest that has this ClientOptions.Peer.
func onTestBroker(t *testing.T, peer amqpjms.Peer, test func(*testing.T, *amqpjmstest.Broker, *amqpjms.Client)) {
	synctest.Test(t, func(t *testing.T) {
		broker := amqpjmstest.NewBroker()
		defer broker.Close()
		options := broker.Options()
		options.Peer = peer
		c := must(amqpjms.Dial(t.Context(), "amqp://test", options))
		defer c.Close(context.Background())
		test(t, broker, c)
	})
}

func TestConnectionToTestBrokerHasOnePeer(t *testing.T) {
	for _, peer := range []amqpjms.Peer{amqpjms.ActiveMQ(), amqpjms.BrokerJ(), amqpjms.RabbitMQ(), amqpjms.RabbitMQ3(), amqpjms.ServiceBus(), {Topics: true}} {
		t.Run(peer.Product, func(t *testing.T) {
			onTestBroker(t, peer, func(t *testing.T, broker *amqpjmstest.Broker, c *amqpjms.Client) {
				assert.Equal(t, amqpjms.Artemis().Product, c.Peer().Product)
				assert.Equal(t, peer.QueuePrefix, c.Peer().QueuePrefix)

				request := amqpjms.NewText("a")
				request.ReplyTo = amqpjms.TemporaryQueue.Named("r") // which Resend would refuse to take to another product
				assert.Equal(t, c.Peer(), must(c.Send(t.Context(), toQueue("q"), request)).Peer)
				next := amqpjms.Queue.Named("next")
				require.NoError(t, c.Consume(t.Context(), fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, func(ctx context.Context, v amqpjms.View) error {
					assert.NoError(t, c.Resend(ctx, next, v, nil))
					return nil
				}))
				assert.Len(t, broker.Messages(next), 1)
			})
		})
	}
}

// A test of a service for RabbitMQ must fail where the service would, and find its dead letters in DLQ.
func TestTestBrokerWithRabbitMQsPeer(t *testing.T) {
	onTestBroker(t, amqpjms.RabbitMQ(), func(t *testing.T, _ *amqpjmstest.Broker, c *amqpjms.Client) {
		one, refuse := &amqpjms.ConsumeOptions{Limit: 1}, func(context.Context, amqpjms.View) error { return amqpjms.ErrPermanent }
		selecting, delaying := fromQueue("q"), toQueue("q")
		selecting.Selector, delaying.DeliveryDelay = "n = 1", time.Hour
		assert.ErrorIs(t, c.Consume(t.Context(), selecting, one, refuse), amqpjms.ErrUnsupported)
		assert.ErrorIs(t, c.Transact(t.Context(), sending("x", "a")), amqpjms.ErrUnsupported)
		_, err := c.Send(t.Context(), delaying, amqpjms.NewText("a"))
		assert.ErrorIs(t, err, amqpjms.ErrUnsupported)
		assert.ErrorContains(t, err, "the configured peer cannot delay (ClientOptions.Peer)")

		must(c.Send(t.Context(), toQueue("q"), amqpjms.NewText("a")))
		require.NoError(t, c.Consume(t.Context(), fromQueue("q"), one, refuse))
		letters := 0
		require.NoError(t, c.DeadLetters(t.Context(), amqpjms.Queue.Named("DLQ"), func(amqpjms.Letter) error { letters++; return nil }))
		assert.Equal(t, 1, letters)
	})
}

// A subscription of Artemis has no JMSPriority, so a test with any Peer must write AMQPriority.
func TestTestBrokerSelectsByArtemissNamesForAnyPeer(t *testing.T) {
	onTestBroker(t, amqpjms.ActiveMQ(), func(t *testing.T, _ *amqpjmstest.Broker, c *amqpjms.Client) {
		job, ignore := &amqpjms.ConsumeOptions{UntilEmpty: true}, func(context.Context, amqpjms.View) error { return nil }
		news := amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), Selector: "JMSPriority > 4"}
		require.ErrorContains(t, c.Consume(t.Context(), news, job, ignore), "write AMQPriority")
		news.Selector = "AMQPriority > 4"
		require.NoError(t, c.Consume(t.Context(), news, job, ignore))
	})
}

// A release means that a topic has no subscribers only at RabbitMQ. At any other broker, the message is lost.
func TestReleaseIsAnErrorUnlessPeerAndBrokerAreRabbitMQ(t *testing.T) {
	type row struct {
		product string
		peer    amqpjms.Peer
		want    error
	}
	withRigs(t, map[string]row{
		"both":                {namedRabbit, amqpjms.RabbitMQ(), nil},
		"another version":     {namedRabbit, amqpjms.RabbitMQ3(), nil},
		"an unknown product":  {"", amqpjms.RabbitMQ(), nil},
		"only the broker":     {namedRabbit, amqpjms.Artemis(), amqpjms.ErrReleased},
		"only the Peer":       {namedArtemis, amqpjms.RabbitMQ(), amqpjms.ErrReleased},
		"the Peer names none": {namedRabbit, amqpjms.Peer{Topics: true}, amqpjms.ErrReleased},
	}, func(t *testing.T, g *rig, r row) {
		g.announce(r.product, "4.2.0")
		g.options.Peer, g.broker.Outcome = r.peer, func(string, []byte) []byte { return amqptest.Released() }
		g.dial()
		_, err := g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Topic.Named("news")}, amqpjms.NewText(""))
		require.ErrorIs(t, err, r.want)
	})
}
