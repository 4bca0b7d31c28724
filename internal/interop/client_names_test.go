//go:build interop

package interop

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// These properties show the Client's questions to Artemis, and the answers, among the bytes of a connection.
const (
	questionMark = "_AMQ_ResourceName"
	answerMark   = "_AMQ_OperationSucceeded"
)

// countedTexts returns the texts "0", "1" and so on.
func countedTexts(n int) []string {
	texts := make([]string, n)
	for i := range texts {
		texts[i] = strconv.Itoa(i)
	}
	return texts
}

// forwardText moves a message with this text to a queue.
func (s service) forwardText(t *testing.T, queue, text string) error {
	return s.Forward(patiently(t), amqpjms.Queue.Named(queue), amqpjms.View{Message: &amqp.Message{Value: text}})
}

// requireRefused requires that a move to a queue fails with this advice.
func (s service) requireRefused(t *testing.T, queue, advice string) {
	t.Helper()
	err := s.forwardText(t, queue, "refused")
	require.ErrorIs(t, err, amqpjms.ErrNotSent, queue)
	require.ErrorContains(t, err, advice, queue)
}

// misplaceQueue creates a queue whose address has another name, so that Artemis drops a message for its bare name.
func (a artemisAdmin) misplaceQueue(address string) (bare, full string) {
	bare = address + ".in"
	a.createQueue(address+"::"+bare, amqpjms.Queue)
	return bare, address + "::" + bare
}

// awaitCount waits until a queue has exactly n messages. That is quicker than to consume many queues until each is empty.
func (a artemisAdmin) awaitCount(queue string, n int) {
	a.t.Helper()
	soon(a.t, func() error {
		if count := a.call("queue."+queue, "countMessages"); count != fmt.Sprintf("[%d]", n) {
			return fmt.Errorf("%s has %s messages, want %d", queue, count, n)
		}
		return nil
	})
}

// recordingProxy returns the address of a proxy, and all that the broker has sent through it.
func recordingProxy(t *testing.T, target string, latency time.Duration) (hostPort string, received *peerLog) {
	received = newPeerLog()
	return startSlowProxy(t, target, latency, func() proxyTaps {
		return proxyTaps{toClient: func(b []byte) { _, _ = received.Write(b) }}
	}).hostPort, received
}

// The service of the README sends an invoice for each order.
func TestServiceKeepsItsOrdersIfInvoicesHaveAWrongName(t *testing.T) {
	t.Parallel()
	type serve func(ctx context.Context, c service, orders amqpjms.Consumer, o *amqpjms.ConsumeOptions, invoices amqpjms.Producer) error
	for name, serve := range map[string]serve{
		"Send": func(ctx context.Context, c service, orders amqpjms.Consumer, o *amqpjms.ConsumeOptions, invoices amqpjms.Producer) error {
			return c.Consume(ctx, orders, o, func(ctx context.Context, v amqpjms.View) error {
				_, err := c.Send(ctx, invoices, amqpjms.NewText(textIn(v)))
				return err
			})
		},
		"SendAll": func(ctx context.Context, c service, orders amqpjms.Consumer, o *amqpjms.ConsumeOptions, invoices amqpjms.Producer) error {
			return c.Consume(ctx, orders, o, func(ctx context.Context, v amqpjms.View) error {
				_, err := c.SendAll(ctx, invoices, []*amqpjms.Message{amqpjms.NewText(textIn(v))})
				return err
			})
		},
		"ConsumeTx": func(ctx context.Context, c service, orders amqpjms.Consumer, o *amqpjms.ConsumeOptions, invoices amqpjms.Producer) error {
			return c.ConsumeTx(ctx, orders, o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				_, err := tx.Send(invoices, amqpjms.NewText(textIn(v)))
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := installedArtemis().site(t)
			c, orders, dead, texts := s.service(t), s.node(t, "orders"), s.node(t, "dead"), countedTexts(20)
			bare, full := administerArtemis(t, s.client).misplaceQueue(s.name)
			c.sendTexts(t, orders, texts...)
			o := &amqpjms.ConsumeOptions{DeadLetter: dead.destination, Limit: len(texts)}

			ctx, stop := context.WithCancel(patiently(t))
			ended := make(chan error, 1)
			go func() { ended <- serve(ctx, c, orders.consumer(), o, declaredQueue(bare).producer()) }()
			c.awaitLog(t, full)
			stop()
			if err := <-ended; err != nil { // a job that stops before its Limit says so
				require.ErrorIs(t, err, context.Canceled)
			}

			require.NoError(t, serve(patiently(t), c, orders.consumer(), o, declaredQueue(full).producer()))
			require.ElementsMatch(t, texts, c.textsIn(t, full))
			require.Zero(t, c.Status().Reconnects)
		})
	}
}

// Each row has a name for which Artemis drops a message, and the nearest destination that works. In its names, @ stands for a
// new one.
func TestWrongNamesOnArtemis(t *testing.T) {
	t.Parallel()
	const queue, topic = amqpjms.Queue, amqpjms.Topic
	for _, r := range []struct {
		name          string
		queue         amqpjms.Destination // which should get the messages
		subscription  string              // another queue, or ""
		wrong, advice string
		right         amqpjms.Destination
	}{
		{"mistyped address", queue.Named("@s::@s.in"), "", "@::@s.in", `name it "@s::@s.in"`, queue.Named("@s::@s.in")},
		{"subscription", topic.Named("@::@.all"), "", "@::@.all", "it is a subscription", topic.Named("@::@.all")},
		{"subscription named like its topic", topic.Named("@::@"), "", "@::@", "it is a subscription", topic.Named("@")},
		{"topic of the same name", queue.Named("@::@.in"), "@.in::@-audit", "@.in", `name it "@::@.in"`, queue.Named("@::@.in")},
		{"subscriber of a wildcard", queue.Named("@::@.in"), "@.#::@-audit", "@.in", `name it "@::@.in"`, queue.Named("@::@.in")},
		{"queue on a wildcard", queue.Named("@.#::@-all"), "", "@-all", `an address that matches "@.#"`, queue.Named("@.eu::@-all")},
	} {
		t.Run(r.name, func(t *testing.T) {
			s := installedArtemis().site(t)
			c, admin, source := s.service(t), administerArtemis(t, s.client), s.node(t, "source")
			named := strings.NewReplacer("@", s.name+".a").Replace
			admin.createQueue(named(r.queue.Name), r.queue.Kind)
			if r.subscription != "" {
				admin.createQueue(named(r.subscription), topic)
			}
			wrong, right := queue.Named(named(r.wrong)), r.right.Kind.Named(named(r.right.Name))

			c.requireRefused(t, wrong.Name, named(r.advice))
			require.NoError(t, c.Forward(patiently(t), right, amqpjms.View{Message: &amqp.Message{Value: "moved"}}))

			c = s.service(t) // which has no answers yet
			c.sendTexts(t, source, "letter")
			in := c.start(t, source.consumer(), amqpjms.ConsumeOptions{DeadLetter: wrong}, refuseAll)
			c.awaitLog(t, "Artemis would drop its dead letter")
			c.awaitConsumer(t, "the error, which follows the log", func(s amqpjms.ConsumerStatus) bool { return s.Err != nil })
			require.ErrorContains(t, c.Status().Err, named(r.advice))
			in.stop()

			target := c.mailbox(t, amqpjms.Consumer{Destination: r.queue.Kind.Named(named(r.queue.Name))}).expect(t, "moved")
			if right.Kind == topic { // which cannot take dead letters
				right = s.node(t, "dead").destination
				target = c.mailbox(t, amqpjms.Consumer{Destination: right})
			}
			require.NoError(t, c.Consume(patiently(t), source.consumer(), &amqpjms.ConsumeOptions{DeadLetter: right, Limit: 1}, refuseAll))
			target.expect(t, "letter")
		})
	}
}

// The name is a queue's on another address, and a subscription matches it. But its own address has a queue too.
func TestNameWithAQueueOfItsOwnPassesTheCheck(t *testing.T) {
	t.Parallel()
	s := installedArtemis().site(t)
	c, admin := s.service(t), administerArtemis(t, s.client)
	bare, _ := admin.misplaceQueue(s.name)
	admin.createQueue(s.name+".#::"+s.name+"-audit", amqpjms.Topic)
	admin.createQueue(bare+"::"+s.name+"-own", amqpjms.Queue)
	require.NoError(t, c.forwardText(t, bare, "moved"))
	require.Equal(t, []string{"moved"}, c.textsIn(t, bare+"::"+s.name+"-own"))
}

// The proxy holds up the connection at one step of its first question, for longer than the Client waits for an answer.
func TestNameIsCheckedDespiteAPauseOfArtemis(t *testing.T) {
	t.Parallel()
	for step, mark := range map[string]string{"attach": "activemq.management", "request": questionMark} {
		for _, isRight := range []bool{false, true} {
			t.Run(step+map[bool]string{false: ", wrong name", true: ", right name"}[isRight], func(t *testing.T) {
				t.Parallel()
				s := installedArtemis().site(t)
				bare, full := administerArtemis(t, s.client).misplaceQueue(s.name)
				var hasPaused atomic.Bool
				c, _ := s.serviceBehind(t, func() proxyTaps {
					return proxyTaps{toBroker: func(b []byte) {
						if bytes.Contains(b, []byte(mark)) && !hasPaused.Swap(true) {
							time.Sleep(2 * time.Second)
						}
					}}
				})
				if isRight {
					require.NoError(t, c.forwardText(t, full, "moved"))
					require.Equal(t, []string{"moved"}, c.textsIn(t, full))
				} else {
					c.requireRefused(t, bare, full)
				}
				require.True(t, hasPaused.Load())
				require.Zero(t, c.Status().Reconnects)
			})
		}
	}
}

// The three round trips of the first question take over a second.
func TestNamesAreCheckedOverASlowLink(t *testing.T) {
	t.Parallel()
	const latency = 175 * time.Millisecond
	s := installedArtemis().site(t)
	admin, source, texts := administerArtemis(t, s.client), s.node(t, "source"), countedTexts(8)
	bare, full := admin.misplaceQueue(s.name)
	s.service(t).sendTexts(t, source, texts...)
	hostPort, received := recordingProxy(t, s.hostPort, latency)
	c := dialService(t, s.broker.urlAt("amqp", hostPort), amqpjms.ClientOptions{})

	c.relayWith(t, source.consumer(), amqpjms.ConsumeOptions{Limit: len(texts), Handlers: len(texts)}, func(text string) string { return s.name + "-" + text })
	for _, text := range texts {
		admin.awaitCount(s.name+"-"+text, 1)
	}
	require.True(t, received.contains(answerMark))
	c.requireRefused(t, bare, full)

	began := time.Now()
	require.NoError(t, c.forwardText(t, s.name+"-0", "timed"))
	require.GreaterOrEqual(t, time.Since(began), 2*latency, "one round trip")
	require.Zero(t, c.Status().Reconnects)
}

// The consumers are on the second broker. The sender starts on the first, which then dies.
func TestClusterChecksNames(t *testing.T) {
	t.Parallel()
	c := startArtemisCluster(t)
	first, second := administerArtemis(t, c.dial(t, c.servers[0].hostPort)), administerArtemis(t, c.dial(t, c.servers[1].hostPort))
	sender, receiver := dialService(t, c.url(0), c.options()), dialService(t, c.url(1), amqpjms.ClientOptions{})
	bare, full := first.misplaceQueue("orders")
	second.misplaceQueue("orders")
	first.createQueue("elsewhere::local", amqpjms.Queue) // so that only the second broker's queue makes "local" a right name
	inboxes := map[string]*mailbox{}
	for queue, address := range map[string]string{"plain": "plain", full: "orders", "local": "local"} {
		inboxes[queue] = receiver.mailbox(t, declaredQueue(queue).consumer())
		first.awaitRemoteQueue(address)
	}
	sendToAll := func() {
		for queue, in := range inboxes {
			text := rand.Text()
			sender.sendTexts(t, declaredQueue(queue), text)
			in.expect(t, text)
		}
	}

	sender.requireRefused(t, bare, full)
	sendToAll()
	require.Zero(t, sender.Status().Reconnects)
	require.Equal(t, c.servers[0].hostPort, sender.Status().Address)

	c.servers[0].kill(t)
	awaitMove(t, sender.Client, c.servers[0])
	sendToAll()
	sender.requireRefused(t, bare, full)
	bare, full = second.misplaceQueue("invoices")
	sender.requireRefused(t, bare, full)
}

// awaitRemoteQueue waits until a broker knows that another one has a queue on an address.
func (a artemisAdmin) awaitRemoteQueue(address string) {
	a.t.Helper()
	soon(a.t, func() error {
		if bindings := a.call("broker", "listBindingsForAddress", address).(string); !strings.Contains(bindings, "RemoteQueueBinding") {
			return errors.New(address + " has only " + bindings)
		}
		return nil
	})
}
