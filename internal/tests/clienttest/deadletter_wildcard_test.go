package clienttest

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

const originalDestination = "DeadLetterOriginalDestination"

func TestClientDeadLetterKeepsDestination(t *testing.T) {
	type row struct {
		peer              amqpjms.Peer
		to, exchange, key string
		want              any
	}
	withRigs(t, map[string]row{
		"other":            {amqpjms.ActiveMQ(), "topic://é.eu", "", "", "é.eu"},
		"own":              {amqpjms.ActiveMQ(), "queue://q", "", "", nil},
		"own, bare":        {amqpjms.ActiveMQ(), "q", "", "", nil},
		"emoji":            {amqpjms.Artemis(), "q.👍", "", "", "q.👍"},
		"none":             {amqpjms.Artemis(), "", "amq.topic", "k", nil},
		"invalid UTF-8":    {amqpjms.Artemis(), "BAD", "", "", nil},
		"huge":             {amqpjms.Artemis(), strings.Repeat("x", 30_000), "", "", nil},
		"key":              {amqpjms.RabbitMQ(), "", "amq.topic", "a/b", "a/b"},
		"invalid key":      {amqpjms.RabbitMQ(), "", "x", "BAD", nil},
		"exchange":         {amqpjms.RabbitMQ(), "", "x", "a/b", "/exchanges/x/a%2Fb"},
		"no key":           {amqpjms.RabbitMQ(), "", "x", "", "/exchanges/x"},
		"default exchange": {amqpjms.RabbitMQ(), "", "", "q", nil},
		"to before key":    {amqpjms.RabbitMQ(), "/queues/q", "retry", "k", nil},
	}, func(t *testing.T, g *rig, r row) {
		g.standFor(r.peer)
		g.dial()
		m := amqp.Message{Value: "x", Properties: &amqp.MessageProperties{To: &r.to}, ApplicationProperties: map[string]any{originalDestination: "stale"},
			Annotations: amqp.Annotations{"x-exchange": r.exchange, "x-routing-key": r.key}}
		from := r.peer.QueuePrefix + "q"
		g.broker.Publish(from, bytes.Replace(must(m.MarshalBinary()), []byte("BAD"), []byte("\xff\xff\xff"), 1))
		require.NoError(t, <-g.consume(fromQueue(from), &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}, failFor("x", io.EOF)))
		letter := g.stored(r.peer.QueuePrefix + "dead")[0]
		require.Equal(t, r.want, letter.ApplicationProperties[originalDestination])
		require.True(t, letter.Value == "x" || r.key == "BAD", "not wrapped")
	})
}

func TestClientDeadLetterKnowsSpellingsOfItsQueue(t *testing.T) {
	type row struct {
		peer     amqpjms.Peer
		from, to string
		want     any
	}
	withRigs(t, map[string]row{
		"Artemis's option":          {amqpjms.Artemis(), "q?consumer-priority=5", "q", nil},
		"Classic's option":          {amqpjms.ActiveMQ(), "queue://q?consumer.exclusive=true", "queue://q", nil},
		"the consumer's full name":  {amqpjms.Artemis(), "q::q", "q", nil},
		"the sender's full name":    {amqpjms.Artemis(), "q", "q::q", nil},
		"RabbitMQ's old format":     {amqpjms.RabbitMQ(), "/queues/q", "/amq/queue/q", nil},
		"RabbitMQ 3's other prefix": {amqpjms.RabbitMQ3(), "/amq/queue/q", "/queue/q", nil},
		"a wildcard with an option": {amqpjms.Artemis(), "q.#?consumer-priority=5", "q.eu", "q.eu"},
		"a subscription's queue":    {amqpjms.Artemis(), "sales::billing", "sales", "sales"},
		"a broker without options":  {amqpjms.BrokerJ(), "q?a", "q", "q"},
	}, func(t *testing.T, g *rig, r row) {
		g.standFor(r.peer)
		g.dial()
		g.broker.Publish(r.from, must((&amqp.Message{Value: "x", Properties: &amqp.MessageProperties{To: &r.to}}).MarshalBinary()))
		require.NoError(t, <-g.consume(fromQueue(r.from), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, givingUp))
		require.Equal(t, r.want, g.stored(r.peer.QueuePrefix + "dead")[0].ApplicationProperties[originalDestination])
	})
}

func TestClientDeadLetterOmitsDestinationToFit(t *testing.T) {
	withRigs(t, map[string]bool{"Consume": false, "ConsumeTx": true}, func(t *testing.T, g *rig, transacts bool) {
		g.answer("dead", amqptest.Answer{MaxMessage: 300})
		g.dial()
		to := strings.Repeat("t", 300)
		g.broker.Publish("q", must((&amqp.Message{Value: "x", Properties: &amqp.MessageProperties{To: &to}}).MarshalBinary()))
		ctx, o := g.within(time.Minute), &amqpjms.ConsumeOptions{Limit: 1, Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		if transacts {
			require.NoError(t, g.ConsumeTx(ctx, fromQueue("q"), o, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return io.EOF }))
		} else {
			require.NoError(t, g.Consume(ctx, fromQueue("q"), o, failFor("x", io.EOF)))
		}
		require.Equal(t, map[string]any{"DeadLetterReason": "EOF", "DeadLetterSource": "q"}, g.stored("dead")[0].ApplicationProperties)
		require.NotContains(t, g.logs.String(), "cannot move")
	})
}

// Classic's jms transformer stores these characters in a form that makes the whole dead letter unreadable.
func TestClientDeadLetterOmitsDestinationThatClassicWouldBreak(t *testing.T) {
	withRigs(t, map[string]string{"emoji": "queue://q.👍", "U+0000": "queue://q.\x00"}, func(t *testing.T, g *rig, to string) {
		g.broker.Product = "ActiveMQ"
		g.dial()
		g.broker.Publish("queue://q.>", must((&amqp.Message{Value: "x", Properties: &amqp.MessageProperties{To: &to}}).MarshalBinary()))
		o := &amqpjms.ConsumeOptions{Limit: 1, Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consume(fromQueue("q.>"), o, failFor("x", io.EOF)))
		require.Equal(t, map[string]any{"DeadLetterReason": "EOF", "DeadLetterSource": "q.>", "DeadLetterSourceKind": "queue"}, g.withoutTime(g.stored("queue://dead")[0]))
	})
}

func TestSettledGetsTheHandlersErrorForADeadLetterThatBarelyFits(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("dead", amqptest.Answer{MaxMessage: 300})
		g.dial()
		to := strings.Repeat("t", 300)
		g.broker.Publish("q", must((&amqp.Message{Value: "x", Properties: &amqp.MessageProperties{To: &to}}).MarshalBinary()))
		var r reports
		o := amqpjms.ConsumeOptions{Limit: 1, Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead"), Settled: r.settled}
		require.NoError(t, <-g.consumeTx(o, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return io.EOF }))
		require.Equal(t, []string{"x: EOF"}, r.all())
		require.Equal(t, []string{"x"}, g.queued("dead"))
	})
}

// Classic does not refuse a message over 10 MiB, but closes the connection.
func TestClientDeadLetterOmitsDestinationNearClassicsLimit(t *testing.T) {
	type row struct {
		size int
		want any
	}
	withRigs(t, map[string]row{"near": {10<<20 - 300, nil}, "well below": {9 << 20, "q.eu"}}, func(t *testing.T, g *rig, r row) {
		g.broker.Product = "ActiveMQ"
		g.dial()
		to, data := "queue://q.eu", bytes.Repeat([]byte("x"), r.size)
		g.broker.Publish("queue://q.>", must((&amqp.Message{Data: [][]byte{data}, Properties: &amqp.MessageProperties{To: &to}}).MarshalBinary()))
		require.NoError(t, <-g.consume(fromQueue("q.>"), &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: amqpjms.Queue.Named("dead")}, givingUp))
		letter := g.stored("queue://dead")[0]
		require.Equal(t, r.want, letter.ApplicationProperties[originalDestination])
		require.True(t, bytes.Equal(data, letter.GetData()), "the body has changed")
	})
}

// failTwice lets a consumer give up on a message, and then gives it the dead letter, as route has changed it. It returns
// the number of dead letters, and the Client's error a minute later.
func (g *rig) failTwice(consume consumeFunc, from amqpjms.Destination, dead string, route func(*amqp.Message)) (letters int, status error) {
	source, target := must(g.Peer().Address(from)), must(g.Peer().Address(amqpjms.Queue.Named(dead)))
	o := amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named(dead)}
	done := consume(g, amqpjms.Consumer{Destination: from}, o, func(amqpjms.View) error { return amqpjms.Permanent(io.EOF) })
	g.publish(source, "poison")
	time.Sleep(time.Second)
	letter := g.stored(target)[0]
	route(letter)
	g.broker.Publish(source, must(letter.MarshalBinary()))
	time.Sleep(time.Minute)
	status = g.Status().Err
	require.NoError(g.t, <-done)
	letters = len(g.stored(target))
	require.Len(g.t, g.stored(source), 2-letters, "a message without a dead letter stays")
	return letters, status
}

func TestConsumerKeepsItsOwnDeadLetter(t *testing.T) {
	artemis, classic, queue := amqpjms.Artemis(), amqpjms.ActiveMQ(), amqpjms.Queue.Named
	type row struct {
		peer  amqpjms.Peer
		from  amqpjms.Destination
		dead  string
		route func(*amqp.Message)
		keeps bool
	}
	unchanged := func(*amqp.Message) {}
	prefixed := artemis
	prefixed.QueuePrefix = "queue/"
	for name, r := range map[string]row{
		"a wildcard":                  {artemis, queue("q.#"), "q.dead", unchanged, true},
		"a wildcard with a prefix":    {classic, queue("queue://q.>"), "q.dead", unchanged, true},
		"a prefix in the source only": {prefixed, queue("queue/q.#"), "q.dead", unchanged, true},
		"a prefix in DeadLetter only": {prefixed, queue("q.#"), "queue/q.dead", unchanged, true},
		"a list":                      {classic, queue("q,dead"), "dead", unchanged, true},
		"its own full name":           {artemis, queue("q"), "q::q", unchanged, true},
		"its own address":             {artemis, queue("a::q"), "a", unchanged, true},
		"another wildcard's letter":   {artemis, queue("q.#"), "q.dead", func(m *amqp.Message) { m.ApplicationProperties["DeadLetterSource"] = "q.*" }, true},
		"a replayed letter":           {artemis, queue("q.#"), "dead", func(m *amqp.Message) { *m.Properties.To = "q.eu" }, false},
		"not a letter":                {artemis, queue("q.#"), "q.dead", func(m *amqp.Message) { m.ApplicationProperties = nil }, false},
		"moved back to a plain queue": {classic, queue("q"), "dead", unchanged, false},
		"moved back to a wildcard":    {classic, queue("q.>"), "dead.q", unchanged, false},
		"moved back to a list":        {classic, queue("a,b"), "dead", unchanged, false},
		"moved back to a full name":   {artemis, queue("a::q"), "dead", unchanged, false},
		"moved back from a full name": {artemis, queue("q"), "a::dead", unchanged, false},
		"a broker without full names": {amqpjms.BrokerJ(), queue("a::q"), "a", unchanged, false},
		"moved back to a topic":       {classic, amqpjms.Topic.Named("q.>"), "q.dead", unchanged, false},
	} {
		t.Run(name, func(t *testing.T) {
			withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
				g.standFor(r.peer)
				g.dial()
				letters, status := g.failTwice(consume, r.from, r.dead, r.route)
				if !r.keeps {
					require.Equal(t, 2, letters)
					require.NoError(t, status)
					return
				}
				require.Equal(t, 1, letters)
				require.ErrorContains(t, status, "it is the consumer's own dead letter")
				require.Contains(t, g.logs.String(), "it is the consumer's own dead letter")
			})
		})
	}
}
