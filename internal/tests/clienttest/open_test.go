package clienttest

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// open opens c on a plain go-amqp connection, and returns the addresses of the attaches that the broker has seen.
func (g *rig) open(c amqpjms.Consumer) (addresses []string, err error) {
	g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
		addresses = append(addresses, a.Address)
		return amqptest.Answer{}
	}
	conn := must(amqp.NewConn(g.t.Context(), g.broker.Dial(), &amqp.ConnOptions{ContainerID: c.ClientID, SASLType: amqp.SASLTypePlain("user", rigPassword)}))
	defer conn.Close()
	_, err = c.Open(g.t.Context(), conn, 1, 1)
	return addresses, err
}

func TestOpenDetectsAMissingPeer(t *testing.T) {
	type row struct {
		product, version string
		from             amqpjms.Destination
		peer             amqpjms.Peer
		address          string
	}
	queue, topic := amqpjms.Queue.Named, amqpjms.Topic.Named
	withRigs(t, map[string]row{
		"Classic topic":      {product: classicProduct, from: topic("news"), address: "topic://news"},
		"Classic address":    {product: classicProduct, from: queue("topic://news"), address: "topic://news"},
		"RabbitMQ queue":     {product: "RabbitMQ", version: "4.2.5", from: queue("q"), address: "/queues/q"},
		"RabbitMQ address":   {product: "RabbitMQ", version: "4.2.5", from: queue("/amq/queue/q"), address: "/queues/q"},
		"RabbitMQ 3 address": {product: "RabbitMQ", version: "3.13.7", from: queue("/exchange/e/k"), address: "/exchange/e/k"},
		"unknown broker":     {from: queue("q"), address: "q"},
		"a chosen Peer":      {product: classicProduct, from: topic("news"), peer: amqpjms.Peer{Topics: true}, address: "news"},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, row.version)
		addresses, err := g.open(amqpjms.Consumer{Peer: row.peer, Destination: row.from})
		require.NoError(t, err)
		require.Equal(t, []string{row.address}, addresses)
	})
}

func TestOpenAndConsumeRefuseSelectorThatArtemisMisreads(t *testing.T) {
	type row struct {
		kind             amqpjms.DestinationKind
		selector, advice string
	}
	withRigs(t, map[string]row{
		"priority": {amqpjms.Topic, "JMSPriority > 4", "AMQPriority"},
		"group":    {amqpjms.Topic, "JMSXGroupID = 'g'", "AMQGroupID"},
		"literal":  {amqpjms.Queue, "mode = 'PERSISTENT'", "mode LIKE 'PERSISTENT%'"},
	}, func(t *testing.T, g *rig, row row) {
		c := amqpjms.Consumer{Peer: amqpjms.Artemis(), Destination: row.kind.Named("sales"), Selector: row.selector}
		if row.kind == amqpjms.Topic {
			c.ClientID, c.Subscription, c.Durable = g.options.ClientID, "all", true
		}
		addresses, err := g.open(c)
		require.Empty(t, addresses, "an attach could replace the subscription")
		g.dial()
		for _, err := range []error{err, <-g.consume(c, nil, nil)} {
			require.ErrorContains(t, err, row.advice)
			if c.Durable {
				require.ErrorContains(t, err, "keep its selector and set Consumer.AnySelector")
			}
		}

		c.AnySelector = true
		_, err = g.open(c)
		require.NoError(t, err)
		require.Equal(t, 1, g.frames("attach", row.selector))
	})
}
