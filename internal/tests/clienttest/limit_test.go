package clienttest

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Broker-J keeps a message that was given up, and offers it to each new link.
func TestLimitCountsAKeptMessageOnce(t *testing.T) {
	type row struct {
		failsFor time.Duration
		handled  string
	}
	withRigs(t, map[string]row{
		"it fails on each link":       {failsFor: time.Hour, handled: "b c"},
		"it succeeds on its link":     {failsFor: 100 * time.Millisecond, handled: "a b c"},
		"it succeeds on a later link": {failsFor: 5100 * time.Millisecond, handled: "a b c"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.broker.RequeuesRejected, g.broker.Redeliver = brokerJProduct, true, counted
		publish := func(texts ...string) {
			for _, text := range texts { // one id for all, which must not make them count as one
				g.broker.Publish("q", must((&amqp.Message{Value: text, Properties: &amqp.MessageProperties{MessageID: "id"}}).MarshalBinary()))
			}
		}
		g.dial()
		publish("a")
		start := time.Now()
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 3}, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "a" && time.Since(start) < row.failsFor {
				return amqpjms.Permanent(io.EOF)
			}
			return nil
		})
		for range 2 {
			time.Sleep(5 * time.Second)
			g.broker.Cut()
		}
		time.Sleep(5 * time.Second)
		require.Empty(t, ended, "one message is not three")
		publish("b", "c", "d")
		require.NoError(t, <-ended)
		require.Equal(t, row.handled, g.handled.String())
		require.Contains(t, g.queued("q"), "d")
	})
}

// Two kept messages with the same bytes count as two, also when both succeed on a later link.
func TestLimitCountsEachOfTwoKeptTwinsOnce(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.broker.RequeuesRejected, g.broker.Redeliver = brokerJProduct, true, counted
		g.dial()
		g.publish("q", "a", "a")
		start := time.Now()
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 3}, func(context.Context, amqpjms.View) error {
			if time.Since(start) < 5*time.Second {
				return amqpjms.Permanent(io.EOF)
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Empty(t, ended, "two messages are not three")
		g.publish("q", "b", "c")
		require.NoError(t, <-ended)
		require.Equal(t, "a a b", g.handled.String())
	})
}

// A twin of a kept message counts as new if it is on its first delivery or has the same delivery count, unless the run
// takes it for a redelivery.
func TestLimitCountsATwinOfAKeptMessage(t *testing.T) {
	const setAside = 16
	rows := map[string]uint32{"new": 0, "left by an earlier job": 5, "set aside by an earlier job": setAside}
	withRigs(t, rows, func(t *testing.T, g *rig, deliveries uint32) {
		g.broker.Product = brokerJProduct
		g.dial()
		g.broker.Publish("q", deliveredBefore("a", deliveries))
		var seen []string
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 2}, func(_ context.Context, v amqpjms.View) error {
			seen = append(seen, textIn(v))
			return amqpjms.Permanent(io.EOF)
		})
		time.Sleep(time.Minute)
		g.broker.Publish("q", deliveredBefore("a", deliveries))
		g.publish("q", "b")
		require.NoError(t, <-ended)
		require.Contains(t, g.queued("q"), "b", "the twins have used up the limit")
		if deliveries != setAside { // the mock offers a message that is set aside to the same link again
			require.Equal(t, []string{"a", "a"}, seen)
			require.Equal(t, []string{"b"}, g.queued("q"))
		}
	})
}

// Each row lists the delivery counts with which messages of the same bytes arrive, a minute apart. They are two messages.
func TestLimitTellsKeptTwinsApartInAnyOrder(t *testing.T) {
	withRigs(t, map[string][]uint32{
		"the older one returns first":   {5, 0, 6, 1},
		"the younger one returns first": {5, 0, 1, 6},
		"they change places":            {5, 0, 6, 1, 2, 7, 8, 3},
	}, func(t *testing.T, g *rig, deliveries []uint32) {
		g.broker.Product = brokerJProduct
		g.dial()
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 3}, failFor("a", amqpjms.Permanent(io.EOF)))
		for _, n := range deliveries {
			g.broker.Publish("q", deliveredBefore("a", n))
			time.Sleep(time.Minute)
		}
		require.Empty(t, ended, "two messages are not three")
		g.publish("q", "b", "c")
		require.NoError(t, <-ended)
		require.Equal(t, "b", g.handled.String())
	})
}

// Broker-J shows the sender's delivery count on the first delivery, and its own count afterwards.
func TestLimitCountsAKeptMessageOnceIfItsDeliveryCountFalls(t *testing.T) {
	withRigs(t, map[string]bool{"on its link": false, "on a later link": true}, func(t *testing.T, g *rig, cut bool) {
		var own uint32
		g.broker.Product, g.broker.RequeuesRejected = brokerJProduct, true
		g.broker.Redeliver = func([]byte, bool) []byte { own++; return deliveredBefore("a", own) }
		g.dial()
		g.broker.Publish("q", deliveredBefore("a", 5))
		start := time.Now()
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 2}, func(context.Context, amqpjms.View) error {
			if time.Since(start) < 100*time.Millisecond {
				return amqpjms.Permanent(io.EOF)
			}
			return nil
		})
		if cut {
			time.Sleep(30 * time.Millisecond)
			g.broker.Cut()
		}
		time.Sleep(time.Minute)
		require.Empty(t, ended, "one message is not two")
		g.publish("q", "b", "c")
		require.NoError(t, <-ended)
		require.Equal(t, "a b", g.handled.String())
	})
}

// deliveredBefore encodes a text whose header counts so many earlier deliveries.
func deliveredBefore(text string, times uint32) []byte {
	return must((&amqp.Message{Value: text, Header: &amqp.MessageHeader{DeliveryCount: times}}).MarshalBinary())
}
