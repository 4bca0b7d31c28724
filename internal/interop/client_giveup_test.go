//go:build interop

package interop

import (
	"context"
	"fmt"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Broker-J redelivers a rejected message without end, unless its queue has maximumDeliveryAttempts.
func TestUntilEmptyEndsAfterRejectionsOnBrokerJ(t *testing.T) {
	t.Parallel()
	job := func(t *testing.T, s *site, q node, deliveries int) (*paymentBook, error) {
		c, b := s.service(t), newPaymentBook(s.name)
		b.post(t, c, q, eachMode()...)
		c.sendTexts(t, q, "healthy")
		calls := map[string]int{}
		ctx := patiently(t)
		err := c.Consume(ctx, q.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(ctx context.Context, v amqpjms.View) error {
			calls[textIn(v)]++
			if textIn(v) == "healthy" {
				return nil
			}
			return refuseAll(ctx, v)
		})
		require.NoError(t, ctx.Err(), "the job has not ended by itself")
		assert.Equal(t, 1, calls["healthy"])
		for _, p := range b.sent {
			assert.Equal(t, deliveries, calls[p.text], p.text)
		}
		return b, err
	}
	t.Run("without a limit", func(t *testing.T) {
		s := installedBrokerJ().site(t)
		q := s.node(t, "queue")
		b, err := job(t, s, q, 15+1) // the Client allows for a maximumDeliveryAttempts of up to 15
		assert.ErrorContains(t, err, "ConsumeOptions.DeadLetter")
		b.requireIn(t, s.service(t), q)
	})
	t.Run("with maximumDeliveryAttempts", func(t *testing.T) {
		s := installedBrokerJ().site(t)
		q, dead := s.withDeadLetters(t, s.name, "")
		b, err := job(t, s, q, 3) // as in broker-j-installed.json
		assert.NoError(t, err)
		c := s.service(t)
		c.requireEmpty(t, q)
		b.search(t, c, "dead letters", amqpjms.Consumer{Destination: dead.destination, Selector: fmt.Sprintf("site = '%s'", s.name)})
		b.requireFound(t, 1)
	})
}

// Broker-J offers the poison message to each new link.
func TestLimitCountsAKeptMessageOnceOnBrokerJ(t *testing.T) {
	t.Parallel()
	s := installedBrokerJ().site(t)
	producer, q := s.service(t), s.node(t, "queue")
	consumer, proxy := s.serviceBehind(t, withoutTaps)
	producer.sendTexts(t, q, "poison")
	givenUp := make(chan bool, 100)
	in := consumer.start(t, q.consumer(), amqpjms.ConsumeOptions{Limit: 2, Settled: func(amqpjms.View, error) { givenUp <- true }},
		func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "poison" {
				return refuseAll(ctx, v)
			}
			return nil
		})
	for link := range int32(3) {
		in.attached(t, link+1).expect(t, "poison")
		arrival(t, givenUp)
		if link < 2 {
			proxy.cut()
		}
	}
	producer.sendTexts(t, q, "healthy")
	for textIn(in.next(t)) != "healthy" {
	}
}

func TestClientGivesUpOnAnUnsendableOutput(t *testing.T) {
	s := installedArtemis().site(t)
	c, q, out, dead := s.service(t), s.node(t, "queue"), s.node(t, "out"), s.node(t, "dead")
	for _, text := range []string{"unsendable", "healthy"} {
		m := amqpjms.NewText(text)
		m.GroupID = amqpjms.Some("one")
		c.send(t, q.producer(), m)
	}
	o := &amqpjms.ConsumeOptions{DeadLetter: dead.destination, Limit: 2}
	require.NoError(t, c.Consume(patiently(t), q.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
		output := amqpjms.NewText(textIn(v))
		if textIn(v) == "unsendable" {
			output = amqpjms.NewText("not UTF-8: \xff")
		}
		_, err := c.Send(ctx, out.producer(), output)
		return err
	}))
	c.requireOnly(t, out, "healthy")
	c.requireOnly(t, dead, "unsendable")
}
