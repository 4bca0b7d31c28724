package clienttest

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/require"
)

// This file compares the Client with the calls for programs that have none.

// A product is what a broker announces, and the Peer that the Client detects from that.
type product struct {
	name, version string
	peer          amqpjms.Peer
	isConfigured  bool // the broker does not announce itself, so ClientOptions has the Peer
}

func products() map[string]product {
	return map[string]product{
		"Artemis":     {name: artemisProduct, version: "2.57.0", peer: amqpjms.Artemis()},
		"Classic":     {name: classicProduct, version: "6.3.1", peer: amqpjms.ActiveMQ()},
		"Broker-J":    {name: brokerJProduct, version: "10.1.0", peer: amqpjms.BrokerJ()},
		"RabbitMQ":    {name: namedRabbit, version: "4.0.5", peer: amqpjms.RabbitMQ()},
		"RabbitMQ 3":  {name: namedRabbit, version: "3.13.7", peer: amqpjms.RabbitMQ3()},
		"Service Bus": {peer: amqpjms.ServiceBus(), isConfigured: true},
		"unknown":     {},
	}
}

// recordings returns the recorded messages that can be parsed, and some that brokers' entries make hard to send again.
func recordings(t *testing.T) (messages [][]byte) {
	for dir, keys := range map[string][]golden.Key{
		"qpid-jms-send": golden.SendKeys(), "qpid-jms-receive": golden.ReceiveKeys(), "hand": golden.HandKeys(), "service-bus": golden.ServiceBusKeys(),
		"encoders": golden.EncoderKeys(), "go-programs": golden.ProgramKeys(), "nms": golden.NMSKeys(), "other-protocols": golden.ProtocolKeys(),
	} {
		for i, c := range golden.Read(t, "../../../testdata/"+dir+"/*.txt", keys...) {
			if encoded := c.Wire(); i%testsize.Short(5, 1) == 0 && len(encoded) > 0 && new(amqpjms.RawMessage).Parse(encoded) == nil {
				messages = append(messages, encoded)
			}
		}
	}
	empty, news := "", "news"
	for _, m := range []*amqp.Message{
		{Value: "x", Properties: &amqp.MessageProperties{ReplyTo: &empty}},
		{Value: "x", Properties: &amqp.MessageProperties{ReplyTo: &empty}, ApplicationProperties: map[string]any{"JMS_AMQP_NATIVE": false}},
		{Value: "x", Properties: &amqp.MessageProperties{To: &news, UserID: []byte("alice")}, ApplicationProperties: map[string]any{"_AMQ_DUPL_ID": "1"}},
		{Value: "x", ApplicationProperties: map[string]any{"JMSExpiration": int64(1), "_AMQ_LVQ_NAME": "a", "AMQ_SCHEDULED_REPEAT": int32(2)}},
		{Value: "x", ApplicationProperties: map[string]any{"at": time.UnixMilli(1)}},
		{Value: "x", Annotations: amqp.Annotations{"reserved": "x"}},
	} {
		messages = append(messages, must(m.MarshalBinary()))
	}
	return append(messages, []byte("\x00\x53\x74\xc1\x03\x02\xa1\x05")) // malformed properties, which every letter wraps
}

// dialProduct dials a broker that announces p. The result points to the last message that the broker has received.
func (g *rig) dialProduct(p product) *[]byte {
	last := new([]byte)
	g.announce(p.name, p.version)
	g.options.AssumeScheduler = true
	if p.isConfigured {
		g.options.Peer = p.peer
	}
	g.broker.Outcome = func(_ string, message []byte) []byte {
		*last = bytes.Clone(message)
		return amqptest.Accepted()
	}
	g.dial()
	return last
}

func parsed(t *testing.T, encoded []byte) *amqpjms.RawMessage {
	raw := new(amqpjms.RawMessage)
	require.NoError(t, raw.Parse(encoded))
	return raw
}

func TestAppendResendGivesTheClientsBytes(t *testing.T) {
	messages, to := recordings(t), amqpjms.Queue.Named("next")
	options := []*amqpjms.ResendOptions{
		nil,
		{DeliveryDelay: time.Minute, NoExpiration: true, Properties: []amqpjms.Entry{{Name: "retries", Value: 1}}},
		{TimeToLive: time.Hour, MessageID: amqpjms.NewID()},
	}
	withRigs(t, products(), func(t *testing.T, g *rig, p product) {
		sent := g.dialProduct(p)
		same, refused := 0, 0
		for i, encoded := range messages {
			from := amqpjms.Consumer{Peer: []amqpjms.Peer{p.peer, amqpjms.Artemis()}[i%2], Destination: amqpjms.Queue.Named("q")}
			for _, o := range options {
				v := from.ViewRaw(parsed(t, encoded), time.Now())
				got, err := v.AppendResend([]byte("before"), g.Peer(), to, o, time.Now())
				errClient := g.Resend(t.Context(), to, v, o)
				require.Equal(t, errClient == nil, err == nil, "%x: %v, but the Client: %v", encoded, err, errClient)
				if err != nil {
					refused++
					require.Equal(t, "before", string(got))
					require.NotRegexp(t, `Client|Forwarder\.To|\b(Send|Request|Reply|Forward|Consume)\b`, err.Error())
					for _, reason := range []error{amqpjms.ErrExpired, amqpjms.ErrUnsendable, amqpjms.ErrUnsupported} {
						require.Equal(t, errors.Is(errClient, reason), errors.Is(err, reason), "%v, but the Client: %v", err, errClient)
					}
					continue
				}
				same++
				require.Equal(t, "before"+string(*sent), string(got))
			}
		}
		require.Greater(t, same, len(messages))
		require.NotZero(t, refused)
		t.Logf("%d copies, %d refusals", same, refused)
	})
}

func TestAppendDeadLetterGivesTheClientsBytes(t *testing.T) {
	messages, dead := recordings(t), amqpjms.Queue.Named("dead")
	reason := amqpjms.Permanent(errors.Join(&amqp.Error{Condition: "bad", Description: "a\x1b[2Jb"}, errors.New(strings.Repeat("é", 300))))
	withRigs(t, products(), func(t *testing.T, g *rig, p product) {
		sent := g.dialProduct(p)
		from := amqpjms.Consumer{Peer: p.peer, Destination: amqpjms.Queue.Named("q")}
		same, wrapped := 0, 0
		for _, encoded := range messages {
			var got []byte
			g.broker.Publish(must(p.peer.Address(from.Destination)), encoded)
			require.NoError(t, g.Consume(t.Context(), from, &amqpjms.ConsumeOptions{DeadLetter: dead, Limit: 1}, func(_ context.Context, v amqpjms.View) error {
				got = must(from.AppendDeadLetter(nil, v.Encoded(), dead, reason, time.Now()))
				return reason
			}))
			if got == nil { // the Client gives up on an unreadable message without calling the handler
				continue
			}
			if len(parsed(t, got).Body) > len(encoded) { // the wrapper has a random id
				wrapped++
				id := func(letter []byte) []byte { return must(parsed(t, letter).Property(amqpjms.FieldMessageID)) }
				got = bytes.Replace(got, id(got), id(*sent), 1)
			}
			same++
			require.Equal(t, *sent, got)
		}
		require.Greater(t, same, len(messages)*9/10)
		require.NotZero(t, wrapped)
		t.Logf("%d letters, %d of them wrapped", same, wrapped)
	})
}
