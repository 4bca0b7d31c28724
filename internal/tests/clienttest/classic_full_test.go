// This file tests what a Client makes of the answers of a Classic that is short of memory.

package clienttest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/require"
)

const reorderWarning = "has probably reordered"

// answerSendAll sends three messages to a queue, and has the peer answer with dispositions on that queue's link.
func (p *scriptedPeer) answerSendAll(link int, queue string, dispositions ...string) error {
	result := inBackground(func() error {
		_, err := p.SendAll(p.ctx, toQueue(queue), slices.Repeat([]*amqpjms.Message{amqpjms.NewText("")}, 3))
		return err
	})
	p.say(link, dispositions...)
	return <-result
}

func hexAccepts(first, last uint32) string {
	return hexSettles(hexTrue, first, last, hexList(codeAccepted))
}

func TestSendAllWarnsIfClassicAcceptsOutOfOrder(t *testing.T) {
	type row struct {
		product      string
		chosen       amqpjms.Peer
		dispositions []string
		fails, warns bool
	}
	reordered := []string{hexAccepts(1, 1), hexAccepts(2, 2), hexAccepts(0, 0)}
	for name, row := range map[string]row{
		"reordered":                  {product: namedClassic, dispositions: reordered, warns: true},
		"the last two":               {product: namedClassic, dispositions: []string{hexAccepts(0, 0), hexAccepts(2, 2), hexAccepts(1, 1)}, warns: true},
		"with another Peer":          {product: namedClassic, chosen: amqpjms.Artemis(), dispositions: reordered, warns: true},
		"in order":                   {product: namedClassic, dispositions: []string{hexAccepts(0, 0), hexAccepts(1, 1), hexAccepts(2, 2)}},
		"one wide range":             {product: namedClassic, dispositions: []string{hexAccepts(0, 1000)}},
		"a late rejection":           {product: namedClassic, dispositions: []string{hexAccepts(1, 2), hexSettles(hexTrue, 0, 0, hexList(codeRejected))}, fails: true},
		"Artemis":                    {product: namedArtemis, dispositions: reordered},
		"a router, Classic's Peer":   {product: "skupper-router", chosen: amqpjms.ActiveMQ(), dispositions: reordered},
		"no product, Classic's Peer": {chosen: amqpjms.ActiveMQ(), dispositions: reordered},
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				logs := p.keepLogs()
				p.product, p.options.Peer = row.product, row.chosen
				p.dial()
				err := p.answerSendAll(0, "q", row.dispositions...)
				require.Equal(t, row.fails, err != nil, "%v", err)
				require.Equal(t, row.warns, strings.Contains(logs.String(), reorderWarning), logs.String())
			})
		})
	}
}

func TestReorderWarningComesOnceAMinuteForEachDestination(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		logs := p.keepLogs()
		p.product = namedClassic
		p.dial()
		warningsAfter := func(link int, queue string, first uint32) int {
			require.NoError(t, p.answerSendAll(link, queue, hexAccepts(first+2, first+2), hexAccepts(first, first+1)))
			return strings.Count(logs.String(), reorderWarning)
		}
		require.Equal(t, 1, warningsAfter(0, "first", 0))
		require.Equal(t, 1, warningsAfter(0, "first", 3))
		require.Equal(t, 2, warningsAfter(1, "second", 0))
		require.Contains(t, logs.String(), "second")
		time.Sleep(time.Minute)
		require.Equal(t, 3, warningsAfter(0, "first", 6))
	})
}

// The descriptions follow Queue.java, Topic.java and SchedulerBroker.java of Classic.
func TestFullPartOfAClassicDestinationLeavesTheOutcomeUnknown(t *testing.T) {
	const see = " See http://activemq.apache.org/producer-flow-control.html for more info"
	const limit = amqp.ErrCondResourceLimitExceeded
	full := func(name string) string { return "Usage Manager Memory Limit reached on " + name + "." + see }
	queue, topic := amqpjms.Queue.Named, amqpjms.Topic.Named
	notSent, unknown := amqpjms.ErrNotSent, amqpjms.ErrOutcomeUnknown
	type row struct {
		to          amqpjms.Destination
		condition   amqp.ErrCond
		description string
		want        error
	}
	rows := map[string]row{
		"a virtual topic's queue":     {topic("VirtualTopic.news"), limit, full("queue://Consumer.b.VirtualTopic.news"), unknown},
		"a virtual topic itself":      {topic("VirtualTopic.news"), limit, full("topic://VirtualTopic.news"), unknown},
		"a list":                      {queue("a,b"), limit, full("queue://b"), unknown},
		"a composite queue":           {queue("orders"), limit, full("queue://orders.audit"), unknown},
		"a topic of the queue's name": {queue("orders"), limit, full("topic://orders"), unknown},
		"a composite's store": {queue("orders"), limit,
			"Persistent store is Full, 100% of 1048576. Stopping producer (ID:host-1:1:0:0) to prevent flooding queue://audit." + see, unknown},

		"a queue":                    {queue("orders"), limit, full("queue://orders"), notSent},
		"a topic":                    {topic("news"), limit, full("topic://news"), notSent},
		"a queue with options":       {queue("orders?jms.a=b"), limit, full("queue://orders"), notSent},
		"a queue with spaces":        {queue("my orders "), limit, full("queue://my orders"), notSent},
		"a queue like a virtual one": {queue("VirtualTopic.news"), limit, full("queue://VirtualTopic.news"), notSent},
		"a forbidden list":           {queue("a,b"), amqp.ErrCondUnauthorizedAccess, "User x is not authorized to write to: queue://b", notSent},
		"a full scheduler": {topic("VirtualTopic.news"), limit,
			"Job Scheduler Store is Full (100% of 1024). Stopping producer (ID:host-1:1:0:0) to prevent flooding of the job scheduler store." + see, notSent},
	}
	send := func(g *rig, row row, want error) {
		g.broker.Outcome = func(string, []byte) []byte {
			return protocol.State{Outcome: protocol.Rejected, Condition: string(row.condition), Description: row.description}.Encode()
		}
		g.dial()
		p, m := amqpjms.Producer{Destination: row.to}, amqpjms.NewText("")
		_, sent := g.Send(g.t.Context(), p, m)
		results, all := g.SendAll(g.t.Context(), p, []*amqpjms.Message{m})
		for _, err := range []error{sent, all, results[0].Err, g.Forward(g.t.Context(), row.to, viewOfSent(m))} {
			requireFate(g.t, err, want)
			require.ErrorIs(g.t, err, amqpjms.ErrNotAccepted)
		}
	}
	withRigs(t, rows, func(_ *testing.T, g *rig, row row) {
		g.broker.Product = namedClassic
		send(g, row, row.want)
	})
	t.Run("a Peer without prefixes", func(t *testing.T) {
		withRigs(t, map[string]row{"queue": rows["a queue"], "list": rows["a list"]}, func(_ *testing.T, g *rig, row row) {
			g.broker.Product, g.options.Peer = namedClassic, amqpjms.Peer{Topics: true}
			send(g, row, row.want)
		})
	})
	t.Run("Artemis", func(t *testing.T) {
		withRig(t, func(_ *testing.T, g *rig) { send(g, rows["a list"], notSent) })
	})
}
