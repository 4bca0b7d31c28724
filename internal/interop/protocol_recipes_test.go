//go:build interop

package interop

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file follows the recipes of docs/java.md#other-protocols, and shows what goes wrong without them.

func (s protocolSite) artemisRecipes(t *testing.T) {
	c := s.service(t)
	t.Run("text", func(t *testing.T) {
		assert.Equal(t, [2]string{convertedText, convertedText}, s.readText(t, c, amqpjms.NewText(convertedText)))
		assert.Equal(t, [2]string{convertedText, convertedText}, s.readText(t, c, protocolText()))
	})
	t.Run("STOMP requester with ANYCAST", func(t *testing.T) {
		requester := dialSTOMP(t, s.stomp)
		requester.subscribe(t, "anycast.replies", "subscription-type:ANYCAST")
		require.NoError(t, c.Reply(patiently(t), s.askBySTOMP(t, c, requester, "anycast.replies"), protocolText()))
		requester.expectReply(t)
	})
	t.Run("STOMP requester without ANYCAST", func(t *testing.T) {
		requester := dialSTOMP(t, s.stomp)
		requester.subscribe(t, "multicast.replies")
		request := s.askBySTOMP(t, c, requester, "multicast.replies")
		require.NoError(t, c.Reply(patiently(t), request, amqpjms.NewText("never arrives")))
		sendAnswer(t, c, request, amqpjms.Topic.Named)
		requester.expectReply(t)
	})
	t.Run("MQTT 5 requester", func(t *testing.T) {
		requester, request := s.askByMQTT(t, c)
		require.ErrorIs(t, c.Reply(patiently(t), request, protocolText()), amqpjms.ErrNoReplyTo)
		topic := must(request.Property("mqtt.response.topic").Text()).Or("")
		reply := protocolText()
		reply.Properties = []amqpjms.Entry{{Name: "mqtt.correlation.data", Value: request.Property("mqtt.correlation.data")}}
		c.send(t, amqpjms.Producer{Destination: amqpjms.Topic.Named(strings.ReplaceAll(topic, "/", "."))}, reply)
		requester.expectReply(t)
	})
	t.Run("OpenWire requester", func(t *testing.T) { s.answerOpenWire(t, c, true) })
	t.Run("OpenWire responder", func(t *testing.T) {
		s.app.connect(t, "openwire://"+s.openWire)
		q := s.ownQueue(t)
		s.app.serve(t, q.jms)
		unanswered := make(chan error)
		asking := s.service(t)
		go func() {
			_, err := asking.Request(t.Context(), q.producer(), amqpjms.NewText("temporary"))
			unanswered <- err
		}()
		s.app.peer.waitFor(t, "Cannot publish to a deleted Destination", patience)
		asking.close(t)
		require.Error(t, <-unanswered)

		named := amqpjms.NewText("named")
		named.ReplyTo = s.ownQueue(t).destination
		assert.Equal(t, "re: named", requestText(t, c, q, named))
	})
	t.Run("OpenWire responder without advisories", func(t *testing.T) {
		s.askOpenWire(t, c, "?jms.watchTopicAdvisories=false")
	})
	t.Run("emoji over OpenWire", func(t *testing.T) { s.emojiOverOpenWire(t, c) })
}

func (s protocolSite) classicRecipes(t *testing.T) {
	t.Run("default transformer", func(t *testing.T) {
		for _, m := range []*amqpjms.Message{amqpjms.NewText(convertedText), protocolText()} {
			for _, got := range s.readText(t, s.service(t), m) {
				assert.True(t, strings.HasPrefix(got, "\x00Sp") && strings.HasSuffix(got, convertedText), "got %q, want the encoded message", got)
			}
		}
	})
	c := dialService(t, "amqp://"+s.jmsTransformer, amqpjms.ClientOptions{})
	t.Run("text", func(t *testing.T) {
		assert.Equal(t, [2]string{convertedText, convertedText}, s.readText(t, c, amqpjms.NewText(convertedText)))
		assert.Equal(t, [2]string{convertedText, convertedText}, s.readText(t, c, protocolText()))
	})
	t.Run("STOMP requester", func(t *testing.T) {
		for _, replyTo := range []string{"/queue/answers", "/temp-queue/answers", "/topic/answers"} {
			requester := dialSTOMP(t, s.stomp)
			requester.subscribe(t, replyTo)
			require.NoError(t, c.Reply(patiently(t), s.askBySTOMP(t, c, requester, replyTo), protocolText()))
			requester.expectReply(t)
		}
	})
	t.Run("STOMP requester without a prefix", func(t *testing.T) {
		request := s.askBySTOMP(t, c, dialSTOMP(t, s.stomp), "answers")
		require.ErrorIs(t, c.Reply(patiently(t), request, protocolText()), amqpjms.ErrNoReplyTo)
	})
	t.Run("OpenWire requester", func(t *testing.T) {
		s.answerOpenWire(t, c, true)
		s.answerOpenWire(t, c, false)
	})
	t.Run("OpenWire responder", func(t *testing.T) { s.askOpenWire(t, c, "") })
	t.Run("emoji over OpenWire", func(t *testing.T) { s.emojiOverOpenWire(t, c) })
	t.Run("emoji through the transformer", func(t *testing.T) { s.emojiThroughTransformer(t, c) })
	t.Run("emoji fixtures", s.splitTextFixtures)
}

func (s protocolSite) rabbitRecipes(t *testing.T) {
	c := s.service(t)
	t.Run("text", func(t *testing.T) {
		const encoded = "\x00Sw\xa1\x09" + convertedText
		withPeer := s.serviceWith(t, amqpjms.ClientOptions{Peer: amqpjms.RabbitMQ()})
		assert.Equal(t, [2]string{convertedText, convertedText}, s.readText(t, c, amqpjms.NewText(convertedText)))
		assert.Equal(t, [2]string{encoded, encoded}, s.readText(t, withPeer, amqpjms.NewText(convertedText)))
		assert.Equal(t, [2]string{convertedText, convertedText}, s.readText(t, withPeer, protocolText()))
	})
	t.Run("STOMP requester", func(t *testing.T) {
		requester := dialSTOMP(t, s.stomp)
		requester.subscribe(t, "/queue/answers")
		for _, replyTo := range []string{"answers", "/temp-queue/answers"} {
			require.NoError(t, c.Reply(patiently(t), s.askBySTOMP(t, c, requester, replyTo), protocolText()))
			requester.expectReply(t)
		}

		request := s.askBySTOMP(t, c, requester, "/queue/answers")
		require.NoError(t, c.Reply(patiently(t), request, amqpjms.NewText("never arrives")))
		c.awaitLog(t, "reply dropped, no queue has that name; a STOMP requester")
		sendAnswer(t, c, request, func(name string) amqpjms.Destination {
			return amqpjms.Queue.Named(strings.TrimPrefix(name, "/queue/"))
		})
		requester.expectReply(t)
	})
	t.Run("MQTT 5 requester", func(t *testing.T) {
		requester, request := s.askByMQTT(t, c)
		require.NoError(t, c.Reply(patiently(t), request, protocolText()))
		requester.expectReply(t)
	})
	t.Run("AMQP 0-9-1 reader", func(t *testing.T) {
		q, m := s.ownQueue(t), &amqpjms.Message{Body: must(amqpjms.TextDataBody("a")), GroupID: amqpjms.Some("g1")}
		c.send(t, q.producer(), m)
		assert.JSONEq(t, `{"body": "a", "app_id": "g1", "type": null}`, s.basic091(t, q.destination.Name))
	})
	// A decimal in an AMQP 0-9-1 header makes RabbitMQ disconnect the queue's consumers again and again. Remove that
	// message with a 0-9-1 client, and have the publisher send a string.
	t.Run("AMQP 0-9-1 decimal", func(t *testing.T) {
		q, victim := s.ownQueue(t), s.service(t)
		s.basic091(t, q.destination.Name, `{"headers": {"price": 1.5}}`, "decimal")
		in := victim.start(t, q.consumer(), amqpjms.ConsumeOptions{}, acceptAll)
		require.Eventually(t, func() bool { return victim.Status().Reconnects >= 2 }, 3*patience, 10*time.Millisecond)
		victim.awaitLog(t, "from_091,[decimal")
		in.stop()
		assert.Empty(t, in.views)
		assert.Contains(t, s.basic091(t, q.destination.Name), `"decimal"`, "a client of AMQP 0-9-1 can remove it")
	})
}

// protocolText returns a text that every protocol can read.
func protocolText() *amqpjms.Message {
	return &amqpjms.Message{Body: must(amqpjms.TextDataBody(convertedText))}
}

func (s protocolSite) ownQueue(t *testing.T) node { return s.queue(t, uuid.NewString()) }

// readText sends m to a STOMP and an MQTT subscriber, and returns the bodies that they read.
func (s protocolSite) readText(t *testing.T, c service, m *amqpjms.Message) (bodies [2]string) {
	q, stomp, mqtt := s.ownQueue(t), dialSTOMP(t, s.stomp), dialMQTT(t, s.mqtt, mqtt311)
	name := q.destination.Name
	stomp.subscribe(t, strings.TrimPrefix(s.stompTo(name)[0], "destination:"), "subscription-type:ANYCAST")
	mqtt.subscribe(t, "home/"+name)
	c.send(t, q.producer(), m)
	c.send(t, amqpjms.Producer{Destination: amqpjms.Topic.Named("home." + name)}, m)
	bodies[0] = stomp.next(t, "MESSAGE").body
	bodies[1], _ = mqtt.next(t)
	return bodies
}

// askBySTOMP sends a request, and returns it as c receives it.
func (s protocolSite) askBySTOMP(t *testing.T, c service, requester stompClient, replyTo string) amqpjms.View {
	q := s.ownQueue(t)
	requester.do(t, "SEND", "a request", append(s.stompTo(q.destination.Name), "reply-to:"+replyTo, "correlation-id:order-1")...)
	return c.mailbox(t, q.consumer()).next(t)
}

func (c stompClient) expectReply(t *testing.T) {
	t.Helper()
	reply := c.next(t, "MESSAGE")
	assert.Equal(t, convertedText, reply.body)
	assert.Equal(t, "order-1", reply.headers["correlation-id"])
}

// sendAnswer replies by Send, to a destination that it derives from the name of the reply-to.
//
// That serves a STOMP requester that cannot be changed. The responder takes the correlation id from View.Answer. On Artemis
// it sends to the topic of that name, which reaches only requesters that subscribe without ANYCAST, and on RabbitMQ to the
// queue whose name follows /queue/. Reply itself would return ErrNoReplyTo on Classic, which drops a reply-to without a
// prefix, and on RabbitMQ it would log a warning and drop a reply to /queue/NAME.
func sendAnswer(t *testing.T, c service, request amqpjms.View, to func(name string) amqpjms.Destination) {
	a, err := request.Answer(amqpjms.CorrelationIDFirst)
	require.NoError(t, err)
	reply := protocolText()
	reply.CorrelationID = a.CorrelationID
	c.send(t, amqpjms.Producer{Destination: to(a.Destination.Name)}, reply)
}

// askByMQTT sends a request in MQTT 5, and returns it as c receives it.
func (s protocolSite) askByMQTT(t *testing.T, c service) (mqttClient, amqpjms.View) {
	in, requester := c.mailbox(t, s.mqttSource(t, "home/ask").consumer()), dialMQTT(t, s.mqtt, mqtt5)
	requester.subscribe(t, "home/answers")
	requester.publish(t, "home/ask", 1, mqttRequest("home/answers", "order-1"), "a request")
	return requester, in.next(t)
}

func (c mqttClient) expectReply(t *testing.T) {
	t.Helper()
	payload, properties := c.next(t)
	assert.Equal(t, convertedText, payload)
	assert.Contains(t, properties, "\x09"+string(mqttString("order-1")), "the correlation data")
}

// answerOpenWire replies to an OpenWire requester, which matches by a correlation id or else by its message id.
func (s protocolSite) answerOpenWire(t *testing.T, c service, withCorrelationID bool) {
	s.app.connect(t, "openwire://"+s.openWire)
	q := s.ownQueue(t)
	in := c.mailbox(t, q.consumer())
	wait := s.app.begin(t, command{Op: "request", Destination: &q.jms, Count: 1, PassCorrelationID: withCorrelationID})
	require.NoError(t, c.Reply(patiently(t), in.next(t), amqpjms.NewText(convertedText)))
	answer, err := wait()
	require.NoError(t, err)
	assert.Equal(t, []string{convertedText}, answer.Replies)
}

// askOpenWire sends a request to an OpenWire responder that has these options in its URL.
func (s protocolSite) askOpenWire(t *testing.T, c service, options string) {
	s.app.connect(t, "openwire://"+s.openWire+options)
	q := s.ownQueue(t)
	s.app.serve(t, q.jms)
	assert.Equal(t, "re: temporary", requestText(t, c, q, amqpjms.NewText("temporary")))
}

func requestText(t *testing.T, c service, to node, m *amqpjms.Message) string {
	reply, err := c.Request(patiently(t), to.producer(), m)
	require.NoError(t, err)
	return textIn(reply)
}
