//go:build interop

package interop

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file has the requests and replays that have harmed programs on plain go-amqp. courier_load_test.go calls a Courier as
// a busy service does, and courier_outage_test.go takes its broker or its dead-letter queue away.

// A replyBox is a requester's temporary queue.
type replyBox struct {
	*amqpjms.OpenConsumer
	peer amqpjms.Peer
}

func (c *client) replyBox(t *testing.T) replyBox {
	t.Helper()
	from := amqpjms.Consumer{Peer: c.broker.peer, Destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue}}
	open, err := from.Open(patiently(t), c.conn, 1, 1000)
	require.NoError(t, err)
	return replyBox{open, c.broker.peer}
}

// request returns a request whose reply goes to the queue.
func (in replyBox) request(t *testing.T, text string) *amqp.Message {
	return requestWithReplyTo(t, in.peer, in.Destination, text)
}

func requestWithReplyTo(t *testing.T, peer amqpjms.Peer, replyTo amqpjms.Destination, text string) *amqp.Message {
	m := &amqp.Message{Value: text, Properties: &amqp.MessageProperties{MessageID: "id " + text}}
	require.NoError(t, amqpjms.Editor{Peer: peer}.SetReplyTo(m, replyTo))
	return m
}

// texts empties the queue. A last reply marks the end.
func (in replyBox) texts(t *testing.T, responder *client) (texts []string) {
	t.Helper()
	require.NoError(t, responder.courier.Reply(patiently(t), amqpjms.View{Message: in.request(t, "")}, &amqp.Message{Value: "end"}))
	for text := nextText(t, in.Receiver); text != "end"; text = nextText(t, in.Receiver) {
		texts = append(texts, text)
	}
	return texts
}

// nextText accepts the next message, and returns its text. It fails the test if none arrives.
func nextText(t *testing.T, r *amqp.Receiver) string {
	t.Helper()
	m := takePlain(t, r, 3*patience)
	require.NotNil(t, m, "a message was lost")
	return plainBody(m)
}

// serialTexts returns n texts that begin with a prefix.
func serialTexts(prefix string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, prefix+strconv.Itoa(i))
	}
	return texts
}

// answerNext receives a request, and returns the result of its reply.
func (c *client) answerNext(t *testing.T, requests *amqp.Receiver) error {
	t.Helper()
	request := takePlain(t, requests, 3*patience)
	require.NotNil(t, request, "a request was lost")
	return c.courier.Reply(patiently(t), amqpjms.View{Message: request}, &amqp.Message{Value: "re: " + plainBody(request)})
}

// Classic and Broker-J refuse a reply to a deleted queue, and RabbitMQ 4.1 ends a session that attaches to one.
func TestCourierAnswersAfterARequesterHasLeft(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		service := s.plainQueue(t, "service")
		sender := s.plainSender(t, service.address)
		left, next := s.again(t).replyBox(t), s.again(t).replyBox(t)
		for _, text := range serialTexts("unwanted ", 3) {
			require.NoError(t, amqpjms.Send(patiently(t), sender, left.request(t, text)))
		}
		require.NoError(t, left.Receiver.Close(patiently(t)))
		require.NoError(t, amqpjms.Send(patiently(t), sender, next.request(t, "apples")))

		requests := s.plainReceiver(t, service.source)
		for range 4 {
			require.NoError(t, s.answerNext(t, requests))
		}
		assert.Equal(t, []string{"re: apples"}, next.texts(t, s.client))
	}, installed()...)
}

// If handlers shared a session, Broker-J could close the connection with a framing error.
func TestCourierRepliesOutliveALeavingRequester(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		const handlers, replies = 8, 8
		staying := s.again(t).replyBox(t)
		for range testsize.Pick(10, 100) {
			leaving := s.again(t)
			requests := []*amqp.Message{leaving.replyBox(t).request(t, "leaves"), staying.request(t, "stays")}
			var running sync.WaitGroup
			for h := range handlers {
				running.Go(func() {
					for i := range replies {
						if h == 0 && i == 2 {
							leaving.conn.Close()
						}
						request := requests[(h+i)%2]
						reply := func() error {
							return s.courier.Reply(patiently(t), amqpjms.View{Message: request}, &amqp.Message{Value: "a"})
						}
						err := reply()
						if err != nil && request == requests[0] { // the reply may have crossed the deletion of its queue
							t.Log("repeating after:", err)
							err = reply()
						}
						assert.NoError(t, err, "the requester that %s", request.Value)
					}
				})
			}
			running.Wait()
			require.Len(t, staying.texts(t, s.client), handlers*replies/2)
		}
	}, installed()...)
}

// The responder answers only once it has all requests, so they must all wait at once.
func TestCourierRequestsWaitTogether(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		service, texts := s.plainQueue(t, "service"), serialTexts("", 200)
		sender, responder := s.plainSender(t, service.address), &site{client: s.again(t)}
		var calls sync.WaitGroup
		t.Cleanup(calls.Wait)
		for _, text := range texts {
			calls.Go(func() {
				reply, err := s.courier.Request(limitedTo(t, 12*patience), sender, &amqp.Message{Value: text})
				if assert.NoError(t, err) {
					assert.Equal(t, "re: "+text, reply.Value)
				}
			})
		}
		var waiting []*amqp.Message
		for requests := responder.plainReceiver(t, service.source); len(waiting) < len(texts); {
			request := takePlain(t, requests, 3*patience)
			require.NotNil(t, request, "only %d requests wait at once", len(waiting))
			waiting = append(waiting, request)
		}
		for _, request := range waiting {
			calls.Go(func() {
				assert.NoError(t, responder.courier.Reply(patiently(t), amqpjms.View{Message: request}, &amqp.Message{Value: "re: " + plainBody(request)}))
			})
		}
		calls.Wait()
	}, installed()...)
}

// Artemis makes a permanent queue for a reply whose temporary queue is gone. So that queue must outlast the call.
func TestCourierLateReplyLeavesNothingOnArtemis(t *testing.T) {
	t.Parallel()
	s := installedArtemis().site(t)
	service, responder := s.plainQueue(t, "service"), &site{client: s.again(t)}
	sender, requests := s.plainSender(t, service.address), responder.plainReceiver(t, service.source)
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	failed := make(chan error, 1)
	go func() {
		_, err := s.courier.Request(ctx, sender, &amqp.Message{Value: "apples"})
		failed <- err
	}()
	request := takePlain(t, requests, 3*patience)
	require.NotNil(t, request)
	giveUp()
	require.ErrorIs(t, <-failed, amqpjms.ErrOutcomeUnknown)

	admin, replyTo := administerArtemis(t, responder.client), *request.Properties.ReplyTo
	require.Contains(t, admin.call("broker", "getAddressNames"), replyTo)
	require.NoError(t, responder.courier.Reply(patiently(t), amqpjms.View{Message: request}, &amqp.Message{Value: "late"}))
	require.NoError(t, s.courier.Close(patiently(t)))
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.NotContains(t, admin.call("broker", "getAddressNames"), replyTo)
		assert.NotContains(t, admin.call("broker", "getQueueNames"), replyTo)
	}, patience, 20*time.Millisecond)
}

// Classic closes a connection that attaches to a name with malformed options.
func TestCourierRefusesFatalReplyToOnClassic(t *testing.T) {
	t.Parallel()
	s := installedActiveMQ().site(t)
	service, next := s.plainQueue(t, "service"), s.again(t).replyBox(t)
	sender, requests := s.plainSender(t, service.address), s.plainReceiver(t, service.source)
	fatal := &amqp.Message{Value: "pears", Properties: &amqp.MessageProperties{MessageID: "1", ReplyTo: new("replies?load=100%")}}
	require.NoError(t, sender.Send(patiently(t), fatal, nil))
	assert.ErrorIs(t, s.answerNext(t, requests), amqpjms.ErrPermanent)

	require.NoError(t, sender.Send(patiently(t), next.request(t, "apples"), nil))
	require.NoError(t, s.answerNext(t, requests))
	assert.Equal(t, "re: apples", nextText(t, next.Receiver))
}

// Classic adds this note when an OpenWire consumer gives up on a message.
func TestReplayRemovesTheNoteOfClassic(t *testing.T) {
	t.Parallel()
	const note = "dlqDeliveryFailureCause"
	s := activeMQ().site(t)
	s.app = startApp(t, s.url())
	java := letterSite{site: s, openWire: activeMQ().shared(t).openWire}
	inBothForms(t, func(t *testing.T, onBytes bool) {
		name := s.name + strconv.FormatBool(onBytes)
		q, dead := s.withDeadLetters(t, name, "")
		order := orderCase()
		order.more = []amqpjms.Entry{{Name: "site", Value: name}} // all tests share the dead-letter queue
		java.send(t, byOpenWire, q, order)
		java.read(t, byOpenWire, q, dead, 1, true)

		letters, err := s.tryOpen(t, dead, amqp.ReceiverOptions{Filters: []amqp.LinkFilter{amqp.NewSelectorFilter("site = '" + name + "'")}})
		require.NoError(t, err)
		letter, replay := letters.next(t), &amqpjms.ResendOptions{Replay: true}
		require.Contains(t, letter.ApplicationProperties, note)
		if onBytes {
			s.transmitEncoded(t, q, must(letters.as.ViewRaw(letter.raw, time.Now()).AppendResend(nil, s.broker.peer, q.destination, replay, time.Now())))
		} else {
			s.transmit(t, q.destination, must(letter.view.CopyForResend(s.broker.peer, q.destination, replay, time.Now())))
		}
		replayed := s.client.receive(t, q)
		assert.Equal(t, name, replayed.ApplicationProperties["site"])
		assert.NotContains(t, replayed.ApplicationProperties, note)
	})
}
