//go:build interop

package interop

import (
	"cmp"
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// respond answers the requests of a queue as the JMS application does.
func (s service) respond(t *testing.T, q node) *mailbox {
	return s.start(t, q.consumer(), amqpjms.ConsumeOptions{Handlers: 8}, func(ctx context.Context, v amqpjms.View) error {
		return s.Reply(ctx, v, amqpjms.NewText("re: "+textIn(v)))
	}).attached(t, 1)
}

// request makes n concurrent requests, and checks their replies.
func (s service) request(t *testing.T, q node, replyTo amqpjms.Destination, n int) {
	var calls sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		calls.Go(func() {
			m := amqpjms.NewText(strconv.Itoa(i))
			m.ReplyTo = replyTo
			var v amqpjms.View
			v, errs[i] = s.Request(patiently(t), q.producer(), m)
			if errs[i] == nil {
				assert.Equal(t, "re: "+strconv.Itoa(i), textIn(v))
			}
		})
	}
	calls.Wait()
	require.NoError(t, cmp.Or(errs...))
}

// Request returns only the first reply, and times out if the reply has no correlation id, although Java's QueueRequestor
// accepts such a reply. The Client warns about the first one, unless the request names a ReplyTo. A requester that cannot
// change the responder can Send the request with a named ReplyTo queue that no other request is using, and Consume that
// queue with a Limit of 1. If requests share the queue, it must select on a property that the responder copies.
func TestClientRequests(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		s.service(t).respond(t, q)
		c, replies := s.service(t), s.node(t, "replies")
		c.request(t, q, amqpjms.Destination{}, 100)
		if !s.broker.peer.Selects {
			_, err := c.Request(patiently(t), q.producer(), &amqpjms.Message{ReplyTo: replies.destination})
			require.ErrorIs(t, err, amqpjms.ErrNotSent)
			return
		}
		c.request(t, q, replies.destination, 20)
		c.sendTexts(t, replies, "no reply is left")
		c.mailbox(t, replies.consumer()).expect(t, "no reply is left")
	})
}

// These are the Client's counterparts of JMS calls that docs/java.md does not list. Dial stands for createConnection,
// createContext and start; ClientOptions.ClientID for setClientID; Client.Status and the log for setExceptionListener;
// canceling Consume and Client.Close for stop and close; Queue.Named and Topic.Named for createQueue and createTopic, or
// Spring's pubSubDomain. SendAll, or Send in goroutines, replaces a CompletionListener, and ConsumeBatches replaces
// CLIENT_ACKNOWLEDGE for every N messages. Consumer.Subscription with Durable, Shared or both stands for the calls that
// create such consumers, Consumer.Browse with UntilEmpty for a QueueBrowser, and Client.Unsubscribe for unsubscribe. Flags
// or JSON replace JNDI.
//
// Spring ignores its timeToLive without explicitQosEnabled, which Boot's time-to-live property enables. Its redelivery
// policy makes 10 immediate attempts with Artemis core, or 7 attempts a second apart with OpenWire, and retries end at the
// expiration. SkipExpired does the latter here, and bypasses DeadLetter. Later messages wait for a failing one only with a
// constant Key, which serializes all handlers. A retry stays in the process, so unlike recover or rollback it sets neither
// JMSRedelivered nor JMSXDeliveryCount. Unlike Spring, Reply copies the request's mode and priority. Spring's
// MappingJackson2MessageConverter takes the class from the property that setTypeIdPropertyName names, and by default sends
// bytes.
//
// Spring Boot sets sessionTransacted by default. That needs no counterpart if the handler sends no messages, because the
// Client accepts a message only after its handler has succeeded. ConsumeTx replaces a transacted session that receives and
// sends, and Spring's JmsTransactionManager; without it, each retry sends again. Its handler returns nil for commit, and an
// error for rollback. Transact replaces a session that only sends. Permanent or Attempts, with DeadLetter and Backoff,
// replace an ErrorHandler and the redelivery policy.
func TestClientWithJava(t *testing.T) {
	t.Parallel()
	qpid := func(s *site) string { return s.url() }
	a := startApp(t, qpid(activeMQ().site(t)))
	for _, tt := range []struct {
		name   string
		broker broker
		url    func(*site) string
	}{
		{"Qpid JMS", installedActiveMQ(), qpid},
		{"Qpid JMS", installedBrokerJ(), qpid},
		{"Qpid JMS", installedArtemis(), qpid},
		{"Qpid JMS", installedRabbitMQ(), qpid},
		{"core", artemis(), func(s *site) string { return "core://" + s.hostPort }},
		{"OpenWire", activeMQ(), func(s *site) string { return "openwire://" + s.broker.shared(t).openWire }},
	} {
		run := func(name string, test func(t *testing.T, s *site, c service, q node)) {
			t.Run(tt.name+"/"+tt.broker.name+"/"+name, func(t *testing.T) {
				s := tt.broker.site(t)
				a.connect(t, tt.url(s))
				test(t, s, s.service(t), s.node(t, "queue"))
			})
		}
		run("Go requests", func(t *testing.T, s *site, c service, q node) {
			a.serve(t, q.jms)
			c.request(t, q, amqpjms.Destination{}, 100)
			if s.broker.peer.Selects {
				c.request(t, q, s.node(t, "replies").destination, 5)
			}
		})
		run("Java requests", func(t *testing.T, s *site, c service, q node) {
			c.respond(t, q)
			var want []string
			for i := range 100 {
				want = append(want, "re: "+strconv.Itoa(i))
			}
			for _, correlated := range []bool{true, false} {
				got := a.must(t, command{Op: "request", Destination: &q.jms, Count: len(want), PassCorrelationID: correlated})
				assert.Equal(t, want, got.Replies)
			}
		})
		run("char", func(t *testing.T, s *site, c service, q node) {
			body, back := composite("map", [][2]value{{jms("c"), {T: "char", V: []byte("65")}}}), s.node(t, "back")
			a.send(t, q.jms, message{Kind: "map", Body: &body})
			v := c.mailbox(t, q.consumer()).next(t)
			if tt.name != "OpenWire" { // whose map arrives as an ObjectMessage
				assert.Equal(t, amqpjms.Some("A"), must(amqpjms.ValueOf("c", must(v.Map())["c"]).Text()))
			}
			require.NoError(t, c.Forward(patiently(t), back.destination, v))
			assert.Equal(t, body.String(), a.receive(t, back.jms).Body.String())
		})
	}
}

func TestClientRepliesToRequesterThatLeft(t *testing.T) {
	for _, mode := range []amqpjms.DeliveryMode{amqpjms.Persistent, amqpjms.NonPersistent} {
		t.Run(mode.String(), func(t *testing.T) {
			on(t, func(t *testing.T, s *site) {
				requester, cached, fresh, q := s.service(t), s.service(t), s.service(t), s.node(t, "queue")
				in := cached.respond(t, q)
				_, err := requester.Request(limitedTo(t, patience), amqpjms.Producer{Destination: q.destination, Mode: mode}, amqpjms.NewText(""))
				require.NoError(t, err)
				request := in.next(t)
				requester.close(t)
				for name, c := range map[string]service{"cached link": cached, "new link": fresh} {
					for range 3 {
						assert.NoError(t, c.Reply(limitedTo(t, patience), request, amqpjms.NewText("late")), name)
					}
				}
			}, installed()...)
		})
	}
}

// Broker-J ends the session of a persistent reply to a deleted queue, and the next link reuses its channel.
func TestClientOutlivesEndedSessions(t *testing.T) {
	for i := range 6 { // it takes a busy broker
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			s := installedBrokerJ().site(t)
			c, q := s.service(t), s.node(t, "queue")
			in := c.respond(t, q)
			for range 20 {
				requester := s.service(t)
				requester.request(t, q, amqpjms.Destination{}, 1)
				request := in.next(t)
				requester.close(t)
				for range 3 {
					require.NoError(t, c.Reply(patiently(t), request, amqpjms.NewText("late")))
				}
				require.False(t, c.log.contains("connection lost"))
			}
		})
	}
}

// Without auto-creation, Artemis rejects a reply on a link that is older than the deletion of its queue, and gives no
// standard condition for that.
//
// If the responder lacks permission to create a queue for a late reply, Artemis refuses the reply. From 2.42, uuid-namespace
// without auto-creation prevents that too, but ordinary queues with UUID names must then be declared.
func TestClientDropsLateReplyAtArtemis(t *testing.T) {
	type responder func(ctx context.Context, c service, from amqpjms.Consumer, o *amqpjms.ConsumeOptions, before func(amqpjms.View)) error
	responders := map[string]responder{
		"Consume": func(ctx context.Context, c service, from amqpjms.Consumer, o *amqpjms.ConsumeOptions, before func(amqpjms.View)) error {
			return c.Consume(ctx, from, o, func(ctx context.Context, v amqpjms.View) error {
				before(v)
				return c.Reply(ctx, v, amqpjms.NewText("re"))
			})
		},
		"ConsumeTx": func(ctx context.Context, c service, from amqpjms.Consumer, o *amqpjms.ConsumeOptions, before func(amqpjms.View)) error {
			return c.ConsumeTx(ctx, from, o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				before(v)
				return tx.Reply(v, amqpjms.NewText("re"))
			})
		},
	}
	requests := amqpjms.Queue.Named("ExpiryQueue") // which exists
	for _, option := range []string{"no-auto-create", "uuid-namespace"} {
		t.Run(option, func(t *testing.T) {
			t.Parallel()
			server := embedded(t, "EmbeddedArtemis", option)
			server.process = server.launch(t)
			dial := func(t *testing.T) service { return dialService(t, "amqp://"+server.hostPort, amqpjms.ClientOptions{}) }
			for name, respond := range responders {
				t.Run(name, func(t *testing.T) {
					requester, c, observer := dial(t), dial(t), dial(t)
					var asking sync.WaitGroup
					defer asking.Wait()
					asking.Go(func() {
						_, err := requester.Request(patiently(t), amqpjms.Producer{Destination: requests}, amqpjms.NewText("first"))
						assert.NoError(t, err)
						_, err = requester.Request(patiently(t), amqpjms.Producer{Destination: requests}, amqpjms.NewText("second"))
						assert.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
					})
					var calls []string
					leaveAtSecond := func(v amqpjms.View) {
						calls = append(calls, textIn(v))
						if len(calls) == 2 {
							requester.close(t)
							assert.Eventually(t, func() bool { // Artemis deletes the queue a moment later
								_, err := observer.Send(patiently(t), amqpjms.Producer{Destination: must(v.ReplyTo())}, amqpjms.NewText(""))
								return err != nil
							}, patience, 10*time.Millisecond)
						}
					}
					options := &amqpjms.ConsumeOptions{Limit: 2, Attempts: 3, Settled: func(_ amqpjms.View, err error) { assert.NoError(t, err) }}
					require.NoError(t, respond(patiently(t), c, amqpjms.Consumer{Destination: requests}, options, leaveAtSecond))
					require.Equal(t, []string{"first", "second"}, calls)
					c.awaitLog(t, "reply dropped, the requester has left")
					c.awaitLog(t, "AMQ119002")
				})
			}
		})
	}
}

// The responder does what Broker-J does to a reply from AMQP 0-9-1: it turns the string "ID:<uuid>" into a uuid.
//
// On Broker-J, a requester that uses AMQP 0-9-1 or 0-10 must set a correlation id that does not start with ID:, because the
// broker rewrites its message id. That comes from a trial that no test repeats.
func TestClientRequestWhoseIDBecomesAUUID(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.node(t, "queue")
		c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(ctx context.Context, v amqpjms.View) error {
			reply := amqpjms.NewText("42")
			reply.CorrelationID = must(amqpjms.ParseID(strings.Replace(must(v.MessageID()).String(), "ID:", "ID:AMQP_UUID:", 1)))
			return c.Reply(ctx, v, reply)
		})
		for _, replyTo := range []amqpjms.Destination{{}, s.node(t, "replies").destination} {
			reply, err := c.Request(patiently(t), q.producer(), &amqpjms.Message{ReplyTo: replyTo})
			require.NoError(t, err, "reply-to %v", replyTo)
			require.Equal(t, "42", string(must(reply.Payload())))
		}
	}, installedBrokerJ())
}

// A plain go-amqp requester does not say whether its reply-to is a queue or a topic.
//
// A non-JMS requester may not say whether its reply-to is a queue or a topic. Resend can then guess wrong when it bridges
// the request, and the reply is lost. A bridge avoids that with Request and Reply.
func TestReplyReachesPlainRequesterOnArtemis(t *testing.T) {
	s := installedArtemis().site(t)
	c, m := s.service(t), amqpjms.NewText("re")
	anonymous := must(s.session.NewSender(patiently(t), "", nil))
	ownConnection := func(request amqpjms.View, link func(amqpjms.Producer) *amqp.Sender) error {
		reply, to, err := request.Reply(amqpjms.CorrelationIDFirst)
		require.NoError(t, err)
		p := amqpjms.Producer{Peer: amqpjms.Artemis(), Destination: to}
		reply.Value = "re"
		prepare(t, p, reply)
		return amqpjms.Send(patiently(t), link(p), reply)
	}
	responders := map[string]func(amqpjms.View) error{
		"Client.Reply": func(v amqpjms.View) error { return c.Reply(patiently(t), v, m) },
		"Tx.Reply": func(v amqpjms.View) error {
			return c.Transact(patiently(t), func(tx *amqpjms.Tx) error { return tx.Reply(v, m) })
		},
		"View.Reply, anonymous link": func(v amqpjms.View) error {
			return ownConnection(v, func(amqpjms.Producer) *amqp.Sender { return anonymous })
		},
		"View.Reply, Producer.Link": func(v amqpjms.View) error {
			return ownConnection(v, func(p amqpjms.Producer) *amqp.Sender {
				l := must(p.Link())
				return must(s.session.NewSender(patiently(t), l.Address, must(l.SenderOptions())))
			})
		},
	}
	receiver := func(address string, capabilities ...string) *amqp.Receiver {
		return must(s.session.NewReceiver(patiently(t), address, &amqp.ReceiverOptions{DynamicAddress: address == "", SourceCapabilities: capabilities}))
	}
	temporaryTopic := func() *amqp.Receiver {
		maker := must(s.session.NewSender(patiently(t), "", &amqp.SenderOptions{DynamicAddress: true, TargetCapabilities: []string{"temporary-topic"}}))
		return receiver(maker.Address(), "temporary-topic")
	}
	queue, topic := s.node(t, "requests"), s.topic(t, s.name)
	inboxes := map[amqpjms.Destination]*mailbox{queue.destination: c.mailbox(t, queue.consumer()), topic.destination: c.mailbox(t, topic.consumer())}
	ask := func(t *testing.T, to node, replyTo string, respond func(amqpjms.View) error) {
		s.transmit(t, to.destination, &amqp.Message{Properties: &amqp.MessageProperties{MessageID: "1", ReplyTo: &replyTo}, Value: "request"})
		request := inboxes[to.destination].next(t)
		require.Equal(t, to.destination.Kind.Named(replyTo), must(request.ReplyTo()))
		require.NoError(t, respond(request))
	}
	expect := func(t *testing.T, r *amqp.Receiver) {
		reply, err := r.Receive(limitedTo(t, patience), nil)
		require.NoError(t, err)
		require.Equal(t, "1", reply.Properties.CorrelationID)
	}
	for responder, respond := range responders {
		for name, row := range map[string]struct {
			open  func() *amqp.Receiver
			after []node
		}{
			"dynamic queue":   {func() *amqp.Receiver { return receiver("") }, []node{queue, topic}},
			"named queue":     {func() *amqp.Receiver { return receiver(rand.Text(), "queue") }, []node{queue, topic}},
			"temporary topic": {temporaryTopic, []node{topic}},
			"named multicast": {func() *amqp.Receiver { return receiver(rand.Text()) }, []node{topic}},
			"multicast beside a queue": {func() *amqp.Receiver {
				r := receiver(rand.Text(), "topic")
				s.transmit(t, amqpjms.Queue.Named(r.Address()), text("creates the queue"))
				return r
			}, []node{topic}},
		} {
			for _, to := range row.after {
				t.Run(responder+"/"+name+"/request to a "+to.destination.Kind.String(), func(t *testing.T) {
					r := row.open()
					ask(t, to, r.Address(), respond)
					expect(t, r)
				})
			}
		}
		t.Run(responder+"/a queue that does not exist yet", func(t *testing.T) {
			name := rand.Text()
			ask(t, queue, name, respond)
			expect(t, receiver(name))
		})
	}
	t.Run("Qpid JMS reads the reply", func(t *testing.T) {
		replies := s.node(t, "replies")
		a := startApp(t, s.url())
		a.must(t, command{Op: "subscribe", Consumer: "replies", Destination: &replies.jms})
		ask(t, topic, replies.destination.Name, responders["Client.Reply"])
		got := a.must(t, command{Op: "receive", Consumer: "replies"}).Message
		require.NotNil(t, got)
		require.Equal(t, jms("re").String(), got.Body.String())
		require.Equal(t, replies.jms.String(), got.JMSDestination.String())
	})
}
