//go:build interop

// This file uses addresses for which ActiveMQ Classic closes the whole connection.

package interop

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Plain go-amqp shows what the broker does with each address. The Client must refuse exactly those that close the connection.
func TestClientRefusesAddressesThatCloseClassic(t *testing.T) {
	t.Parallel()
	s := installedActiveMQ().site(t)
	c := s.service(t)
	for _, address := range []string{
		" ", "queue://", "topic:// ", "temp-queue://", "odd,queue://", "queue://queue://,odd", "queue://,odd", "queue://queue://",
		"odd?x=5%", "odd?x=5%25", "odd?%1=1", "odd?x=%-1", "odd?x=%1+", "odd?%", "odd?x=%ff", "odd?x=%+1", "odd?x=%-0", "odd?x=%１ａ", "odd?x=%?y=1",
	} {
		t.Run(address, func(t *testing.T) {
			_, err := s.again(t).session.NewSender(patiently(t), address, nil)
			closes := errors.As(err, new(*amqp.ConnError))
			_, err = c.Send(patiently(t), amqpjms.Producer{Destination: amqpjms.Destination{Kind: amqpjms.Queue, Address: address}}, amqpjms.NewText("odd"))
			if closes {
				require.ErrorIs(t, err, amqpjms.ErrPermanent)
			} else {
				require.NoError(t, err)
			}
		})
	}
	require.Zero(t, c.Status().Reconnects)
}

func TestClientRefusesNamesThatArtemisMisreads(t *testing.T) {
	t.Parallel()
	s := installedArtemis().site(t)
	c, withOptions := s.service(t), s.node(t, "orders?consumer-priority=5")
	in := c.mailbox(t, withOptions.consumer())
	requireRefused := func(q node) {
		_, err := c.Send(patiently(t), q.producer(), amqpjms.NewText("refused"))
		require.ErrorIs(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrPermanent)
	}
	requireRefused(s.node(t, "orders::a::b"))
	if s.broker.isAtLeast(2, 35) {
		requireRefused(withOptions)
		s.transmit(t, withOptions.destination, &amqp.Message{Value: "stranded"}) // plain go-amqp shows why
		c.sendTexts(t, s.node(t, "orders"), "without options")
		in.expect(t, "without options")
	} else {
		c.sendTexts(t, withOptions, "the whole name")
		in.expect(t, "the whole name")
	}

	questions := c.mailbox(t, s.topic(t, s.name+".faq.*").consumer())
	c.sendTexts(t, s.topic(t, s.name+".faq.why?"), "because")
	questions.expect(t, "because")
}

func TestClientOutlivesMalformedReplyTo(t *testing.T) {
	t.Parallel()
	answer := func(v amqpjms.View) *amqpjms.Message { return amqpjms.NewText("re: " + textIn(v)) }
	for name, respond := range map[string]func(context.Context, service, amqpjms.Consumer, *amqpjms.ConsumeOptions) error{
		"Consume": func(ctx context.Context, c service, from amqpjms.Consumer, o *amqpjms.ConsumeOptions) error {
			return c.Consume(ctx, from, o, func(ctx context.Context, v amqpjms.View) error { return c.Reply(ctx, v, answer(v)) })
		},
		"ConsumeTx": func(ctx context.Context, c service, from amqpjms.Consumer, o *amqpjms.ConsumeOptions) error {
			return c.ConsumeTx(ctx, from, o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error { return tx.Reply(v, answer(v)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := installedActiveMQ().site(t)
			c, requests, replies, dead := s.service(t), s.node(t, "requests"), s.node(t, "replies"), s.node(t, "dead")
			ask := func(text, replyTo string) {
				s.transmit(t, requests.destination, &amqp.Message{Header: &amqp.MessageHeader{Durable: true}, Properties: &amqp.MessageProperties{ReplyTo: &replyTo}, Value: text})
			}
			malformed := []string{" ", "queue://", "replies?load=5%"}
			for _, replyTo := range malformed {
				ask(replyTo, replyTo)
			}
			var answers []string
			for i := range 20 {
				ask(strconv.Itoa(i), s.broker.address(t, replies.destination))
				answers = append(answers, "re: "+strconv.Itoa(i))
			}
			o := &amqpjms.ConsumeOptions{Limit: len(malformed) + len(answers), DeadLetter: dead.destination}
			require.NoError(t, respond(limitedTo(t, 3*patience), c, requests.consumer(), o))
			require.ElementsMatch(t, answers, c.takeTexts(t, replies))
			require.ElementsMatch(t, malformed, c.takeTexts(t, dead))
			require.Empty(t, c.takeTexts(t, requests))
			require.Zero(t, c.Status().Reconnects)
		})
	}
}
