package clienttest

import (
	"context"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Classic closes the connection at an attach with this name, whose options it cannot decode.
const undecodable = "replies?load=5%"

func TestNoCallAttachesToMalformedAddress(t *testing.T) {
	to, from, m := toQueue(undecodable), fromQueue(undecodable), amqpjms.NewText("text")
	request := viewAsReceived(&amqp.Message{Properties: &amqp.MessageProperties{ReplyTo: &to.Destination.Name}, Value: "request"})
	withRigs(t, map[string]func(context.Context, *rig) error{
		"Send":    func(_ context.Context, g *rig) error { return g.sendText(undecodable, "text") },
		"Reply":   func(ctx context.Context, g *rig) error { return g.Reply(ctx, request, m) },
		"Forward": func(ctx context.Context, g *rig) error { return g.Forward(ctx, to.Destination, request) },
		"Resend": func(ctx context.Context, g *rig) error {
			return g.Resend(ctx, to.Destination, viewAsReceived(&amqp.Message{Value: "text"}), nil)
		},
		"SendAll": func(ctx context.Context, g *rig) error {
			_, err := g.SendAll(ctx, to, []*amqpjms.Message{m})
			return err
		},
		"Request": func(ctx context.Context, g *rig) error {
			_, err := g.Request(ctx, to, m)
			return err
		},
		"Request with a ReplyTo": func(ctx context.Context, g *rig) error {
			_, err := g.Request(ctx, toQueue("q"), &amqpjms.Message{ReplyTo: to.Destination})
			return err
		},
		"Tx.Reply, before the commit": func(ctx context.Context, g *rig) (err error) {
			require.NoError(g.t, g.Transact(ctx, func(tx *amqpjms.Tx) error {
				err = tx.Reply(request, m)
				return nil
			}))
			return err
		},
		"Tx.Forward": func(ctx context.Context, g *rig) error {
			return g.Transact(ctx, func(tx *amqpjms.Tx) error { return tx.Forward(to.Destination, request) })
		},
		"Consume":   func(_ context.Context, g *rig) error { return <-g.consume(from, nil, nil) },
		"ConsumeTx": func(ctx context.Context, g *rig) error { return g.ConsumeTx(ctx, from, nil, relay) },
		"Unsubscribe": func(ctx context.Context, g *rig) error {
			return g.Unsubscribe(ctx, amqpjms.Consumer{Destination: amqpjms.Topic.Named(undecodable), Subscription: "all", Durable: true})
		},
		"Consumer.Open": func(ctx context.Context, g *rig) error {
			conn := must(amqp.NewConn(ctx, g.broker.Dial(), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("user", rigPassword)}))
			defer conn.Close()
			_, err := from.Open(ctx, conn, 1, 1)
			return err
		},
	}, func(t *testing.T, g *rig, call func(context.Context, *rig) error) {
		g.broker.Product = "ActiveMQ"
		g.dial()
		err := call(g.within(time.Minute), g)
		require.ErrorIs(t, err, amqpjms.ErrPermanent)
		require.ErrorAs(t, err, new(*amqpjms.ValueError))
		require.ErrorContains(t, err, undecodable)
		require.Zero(t, g.frames("attach", undecodable))
		require.NotContains(t, g.logs.String(), "sent all the same")
	})
}

// Consume does not refuse the name at its start, since a consumer without poison messages works.
func TestMalformedDeadLetterAddressHoldsOnlyItsLetter(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = "ActiveMQ"
		g.dial()
		g.publish("queue://q", "poison", "good")
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named(undecodable)}, func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "poison" {
				return givingUp(ctx, v)
			}
			return nil
		})
		time.Sleep(time.Minute)
		require.Equal(t, "good", g.handled.String())
		require.Equal(t, 1, g.consumer().Held)
		require.Contains(t, g.logs.String(), "invalid options")
		require.Zero(t, g.frames("attach", undecodable))
	})
}

// A router may rewrite the address, and other brokers read no options in it.
func TestOtherBrokersHaveNoMalformedAddresses(t *testing.T) {
	withRigs(t, map[string]string{"Broker-J": namedBrokerJ, "a router": "qpid-dispatch-router"}, func(t *testing.T, g *rig, product string) {
		g.broker.Product, g.options.Peer = product, amqpjms.ActiveMQ()
		g.dial()
		require.NoError(t, g.sendText(undecodable, "text"))
	})
}

func TestNoCallSendsToANameThatArtemisMisreads(t *testing.T) {
	m, received := amqpjms.NewText("text"), viewAsReceived(&amqp.Message{Value: "text"})
	for _, name := range []string{"orders?consumer-priority=5", "orders::a::b"} {
		to := toQueue(name)
		withRigs(t, map[string]func(context.Context, *rig) error{
			"Send":    func(_ context.Context, g *rig) error { return g.sendText(name, "text") },
			"Forward": func(ctx context.Context, g *rig) error { return g.Forward(ctx, to.Destination, received) },
			"Resend":  func(ctx context.Context, g *rig) error { return g.Resend(ctx, to.Destination, received, nil) },
			"Reply": func(ctx context.Context, g *rig) error {
				return g.Reply(ctx, viewAsReceived(&amqp.Message{Properties: &amqp.MessageProperties{ReplyTo: &name}, Value: "request"}), m)
			},
			"SendAll": func(ctx context.Context, g *rig) error {
				_, err := g.SendAll(ctx, to, []*amqpjms.Message{m})
				return err
			},
			"Request": func(ctx context.Context, g *rig) error {
				_, err := g.Request(ctx, to, m)
				return err
			},
			"Tx.Forward": func(ctx context.Context, g *rig) error {
				return g.Transact(ctx, func(tx *amqpjms.Tx) error { return tx.Forward(to.Destination, received) })
			},
			"AppendResend": func(context.Context, *rig) error {
				_, err := received.AppendResend(nil, amqpjms.Artemis(), to.Destination, nil, time.Now())
				return err
			},
		}, func(t *testing.T, g *rig, call func(context.Context, *rig) error) {
			g.dial()
			err := call(g.within(time.Minute), g)
			require.ErrorIs(t, err, amqpjms.ErrPermanent)
			require.ErrorContains(t, err, name)
			require.Zero(t, g.frames("attach", name))
		})
	}
}

func TestNamesThatArtemisReadsAsWritten(t *testing.T) {
	type row struct {
		product, version string
		to               amqpjms.Destination
	}
	withRigs(t, map[string]row{
		"a topic with a question mark": {namedArtemis, "2.58.0", amqpjms.Topic.Named("faq.why?")},
		"an address and its queue":     {namedArtemis, "2.58.0", amqpjms.Queue.Named("orders::a")},
		"before consumers had options": {namedArtemis, "2.34.0", amqpjms.Queue.Named("orders?a=b")},
		"behind a router":              {"qpid-dispatch-router", "", amqpjms.Queue.Named("orders?a=b")},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, row.version)
		g.options.Peer = amqpjms.Artemis()
		g.dial()
		_, err := g.Send(g.within(time.Minute), amqpjms.Producer{Destination: row.to}, amqpjms.NewText("text"))
		require.NoError(t, err)
	})
}

func TestArtemisConsumerMayHaveOptions(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		const name = "orders?consumer-priority=5"
		g.dial()
		g.publish(name, "1")
		require.NoError(t, <-g.consume(fromQueue(name), &amqpjms.ConsumeOptions{Limit: 1}, nil))
	})
}

// The sender chooses the reply-to, so a bad one must not block a responder.
func TestReplyToThatArtemisMisreadsHoldsUpNoRequest(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for _, replyTo := range []string{"replies?a=b", "replies"} {
			g.store("q", &amqp.Message{Properties: &amqp.MessageProperties{ReplyTo: &replyTo, GroupID: new("a")}, Value: replyTo})
		}
		o := &amqpjms.ConsumeOptions{Limit: 2, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, g.ConsumeTx(g.within(time.Minute), fromQueue("q"), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return tx.Reply(v, amqpjms.NewText("answer"))
		}))
		require.Equal(t, []string{"answer"}, g.queued("replies"))
		require.Equal(t, []string{"replies?a=b"}, g.queued("dead"))
	})
}
