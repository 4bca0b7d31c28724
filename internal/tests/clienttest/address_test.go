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
func TestOnlyClassicHasMalformedAddresses(t *testing.T) {
	withRigs(t, map[string]string{"Artemis": "apache-activemq-artemis", "a router": "qpid-dispatch-router"}, func(t *testing.T, g *rig, product string) {
		g.broker.Product, g.options.Peer = product, amqpjms.ActiveMQ()
		g.dial()
		require.NoError(t, g.sendText(undecodable, "text"))
	})
}
