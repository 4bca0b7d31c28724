//go:build interop

package interop

import (
	"context"
	"encoding/json"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// waysToSendAnew returns each way to send a new message with the properties of a received one.
func waysToSendAnew(t *testing.T, s *site, v amqpjms.View, to node) map[string]func(amqpjms.Body) {
	client := s.service(t)
	parts := func(b amqpjms.Body) *amqpjms.Message {
		_, m, err := v.Parts()
		require.NoError(t, err)
		m.Body = b
		return &m
	}
	edited := func(b amqpjms.Body) *amqp.Message {
		m := new(amqp.Message)
		require.NoError(t, m.UnmarshalBinary(v.Encoded()))
		s.writer().SetBody(m, b)
		return m
	}
	return map[string]func(amqpjms.Body){
		"Client.Send": func(b amqpjms.Body) { client.send(t, to.producer(), parts(b)) },
		"Tx.Send": func(b amqpjms.Body) {
			require.NoError(t, client.Transact(patiently(t), func(tx *amqpjms.Tx) error {
				_, err := tx.Send(to.producer(), parts(b))
				return err
			}))
		},
		"Prepare": func(b amqpjms.Body) { s.client.send(t, s.producer(to), edited(b)) },
		"Complete": func(b amqpjms.Body) {
			m := edited(b)
			m.Properties.MessageID, m.Properties.To = nil, nil
			must(s.producer(to).Complete(m, time.Now()))
			s.transmit(t, to.destination, m)
		},
	}
}

// With each of Classic's transformers, View.Object returns a MapMessage or StreamMessage from Java as a map[string]any or
// []any, and a plain Message arrives as a BytesMessage. Go reads a JMSXGroupSeq of -1 as unset if it comes from OpenWire or
// through the jms transformer. OpenWire's setDeliveryDelay throws, so Java sets AMQ_SCHEDULED_DELAY, which on Classic needs
// the scheduler. View.DeliveryTime cannot see that delay, and returns JMSTimestamp.
//
// Artemis gives an OpenWire message a new id, which View.MessageID returns, as Qpid JMS does, and keeps the sender's in
// __HDR_MESSAGE_ID. Reply uses the sender's, for which Spring's sendAndReceive and Camel's useMessageIDAsCorrelationID
// wait. The acceptor from artemis create has supportAdvisory=false, so an OpenWire responder never learns of a
// temporary queue, and throws "Cannot publish to a deleted Destination".
func TestConvertedFromOpenWire(t *testing.T) {
	s := polyglotArtemis().site(t)
	url := "openwire://" + s.hostPort
	a, client := startApp(t, url), s.service(t)

	t.Run("new messages have ids of their own", func(t *testing.T) {
		from, to := s.node(t, "split"), s.node(t, "pieces")
		in := client.mailbox(t, from.consumer())
		original := a.send(t, from.jms, message{Body: new(jms("whole"))}).JMSMessageID
		v := in.next(t)

		a.must(t, command{Op: "subscribe", Consumer: "pieces", Destination: &to.jms})
		next := func() *view {
			got := a.must(t, command{Op: "receive", Consumer: "pieces"}).Message
			require.NotNil(t, got)
			return got
		}
		require.NoError(t, client.Forward(patiently(t), to.destination, v))
		assert.Equal(t, original, next().JMSMessageID, "after Forward")
		seen := map[string]bool{original.String(): true}
		for way, send := range waysToSendAnew(t, s, v, to) {
			for i := range 3 {
				send(must(amqpjms.TextBody(way + strconv.Itoa(i))))
				got := next()
				assert.Equal(t, jms(way+strconv.Itoa(i)), got.Body)
				assert.False(t, seen[got.JMSMessageID.String()], "%s repeats the id %v", way, got.JMSMessageID)
				seen[got.JMSMessageID.String()] = true
			}
		}
	})

	t.Run("a reply matches the message id", func(t *testing.T) {
		reply := func(v amqpjms.View) *amqpjms.Message { return amqpjms.NewText("re: " + textIn(v)) }
		for way, handle := range map[string]func(context.Context, amqpjms.View) error{
			"Client": func(ctx context.Context, v amqpjms.View) error { return client.Reply(ctx, v, reply(v)) },
			"Tx": func(ctx context.Context, v amqpjms.View) error {
				return client.Transact(ctx, func(tx *amqpjms.Tx) error { return tx.Reply(v, reply(v)) })
			},
		} {
			q := s.node(t, way)
			client.start(t, q.consumer(), amqpjms.ConsumeOptions{}, handle).attached(t, 1)
			for _, correlated := range []bool{false, true} {
				got := a.must(t, command{Op: "request", Destination: &q.jms, Count: 2, PassCorrelationID: correlated})
				assert.Equal(t, []string{"re: 0", "re: 1"}, got.Replies, "%s, with a correlation id: %v", way, correlated)
			}
		}
	})

	// selected returns the text of the reply that a requester gets by selecting its request's id.
	selected := func(t *testing.T, replies node, request view) *value {
		var id string
		require.NoError(t, json.Unmarshal(request.JMSMessageID.V, &id))
		got := a.must(t, command{Op: "receive", Destination: &replies.jms, Selector: "JMSCorrelationID = '" + id + "'"}).Message
		require.NotNil(t, got, "no reply has the id %s", id)
		return &got.Body
	}
	var copied []property // what a Java application copies from an OpenWire request

	t.Run("a reply to a named queue matches the message id", func(t *testing.T) {
		q, retries, replies := s.node(t, "questions"), s.node(t, "retries"), s.node(t, "replies")
		in, again := client.mailbox(t, q.consumer()), client.mailbox(t, retries.consumer())
		for _, way := range []string{"at once", "without a timestamp", "resent"} {
			sent := a.send(t, q.jms, message{Headers: map[string]value{"JMSReplyTo": replies.jms}, DisableMessageTimestamp: way == "without a timestamp"})
			request := in.next(t)
			copied = []property{{"__HDR_MESSAGE_ID", sent.JMSMessageID}, {"__HDR_BROKER_IN_TIME", jms(must(request.Property("__HDR_BROKER_IN_TIME").Long()))}}
			if way == "resent" {
				require.NoError(t, client.Resend(patiently(t), retries.destination, request, nil))
				request = again.next(t)
			}
			require.NoError(t, client.Reply(patiently(t), request, amqpjms.NewText(way)))
			assert.Equal(t, new(jms(way)), selected(t, replies, sent))
		}
	})

	t.Run("a request that is sent anew is answered by its new id", func(t *testing.T) {
		q := s.node(t, "anew")
		in := client.mailbox(t, q.consumer())
		for _, scheme := range []string{"core", "amqp"} {
			a.connect(t, scheme+"://"+s.hostPort)
			temporary := a.must(t, command{Op: "temporary", Kind: "temporary-queue"}).Destination
			for _, replyTo := range []value{*temporary, s.node(t, "answers-"+scheme).jms} {
				sent := a.send(t, q.jms, message{Headers: map[string]value{"JMSReplyTo": replyTo}, Properties: copied})
				request := in.next(t)
				require.True(t, request.Property("__HDR_MESSAGE_ID").Exists(), scheme)
				require.NoError(t, client.Reply(patiently(t), request, amqpjms.NewText("re")))
				assert.Equal(t, sent.JMSMessageID, a.receive(t, replyTo).JMSCorrelationID, "%s, %s", scheme, replyTo.Kind)
			}
		}
	})
}
