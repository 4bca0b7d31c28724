//go:build interop

package interop

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func onRabbitMQ(t *testing.T, test func(t *testing.T, s *site)) { on(t, test, installedRabbitMQ()) }

// request requires that the management node does what it is asked.
func (m *management) request(t *testing.T, verb, path string, body any) {
	t.Helper()
	ctx, replyTo := patiently(t), "$me"
	properties := &amqp.MessageProperties{MessageID: path, To: &path, Subject: &verb, ReplyTo: &replyTo}
	require.NoError(t, m.requests.Send(ctx, &amqp.Message{Properties: properties, Value: body}, nil))
	answer, err := m.answers.Receive(ctx, nil)
	require.NoError(t, err)
	require.NoError(t, m.answers.AcceptMessage(ctx, answer))
	require.Regexp(t, "^20", *answer.Properties.Subject, "%v", answer.Value)
}

// On RabbitMQ 4, a name that starts with /exchanges/ is an address, whose routing key is optional. Received messages carry
// that name too. In a flag, JSON or jmswire, it is written queue:///exchanges/shop/order.new.
func TestClientSendsToExchangeByReceivedName(t *testing.T) {
	onRabbitMQ(t, func(t *testing.T, s *site) {
		c, q, exchange, key := s.service(t), s.node(t, "queue"), "shop "+s.name, "order/new"
		s.management.request(t, "PUT", "/exchanges/"+url.PathEscape(exchange), map[string]any{"type": "direct", "durable": true})
		s.management.request(t, "POST", "/bindings", map[string]any{
			"source": exchange, "destination_queue": q.destination.Name, "binding_key": key, "arguments": map[string]any{},
		})
		in, address := c.mailbox(t, q.consumer()), "/exchanges/"+url.PathEscape(exchange)+"/"+url.PathEscape(key)
		sender, err := s.session.NewSender(patiently(t), address, nil)
		require.NoError(t, err)
		require.NoError(t, sender.Send(patiently(t), &amqp.Message{Properties: &amqp.MessageProperties{To: &address}, Value: "from another client"}, nil))
		for _, text := range []string{"first", "second"} {
			d, err := in.next(t).Destination()
			require.NoError(t, err)
			c.sendTexts(t, node{destination: d.Kind.Named(d.Name)}, text)
		}
		in.expect(t, "second")
	})
}

func TestClientTextReachesEachReaderOnRabbitMQ(t *testing.T) {
	onRabbitMQ(t, func(t *testing.T, s *site) { textReachesEachReader(t, s, s.node(t, "queue")) })
}

// textReachesEachReader requires that AMQP 0-9-1 reads a Client's text as it is, and Qpid JMS reads a TextMessage.
func textReachesEachReader(t *testing.T, s *site, q node) {
	const order = `{"order": 1}`
	c := s.service(t)
	c.sendTexts(t, q, order)
	var read struct{ Body string }
	mustUnmarshal([]byte(s.basic091(t, q.destination.Name)), &read)
	require.Equal(t, order, read.Body)

	labeled := amqpjms.NewText(order)
	labeled.Body.ContentType = "application/json"
	c.send(t, q.producer(), labeled)
	c.sendTexts(t, q, "", "é😀")
	a, from := startApp(t, s.url()), destination("queue", s.broker.address(t, q.destination))
	a.must(t, command{Op: "subscribe", Consumer: "reader", Destination: &from})
	for _, want := range []string{order, "", "é😀"} {
		got := a.must(t, command{Op: "receive", Consumer: "reader"}).Message
		require.NotNil(t, got, "Java did not receive %q", want)
		require.Equal(t, "text", got.Type)
		require.Equal(t, jms(want).String(), got.Body.String())
	}
}

// RabbitMQ can refuse a bare queue name with amqp_address_v1_not_permitted, because it needs /queues/NAME. On a plain
// go-amqp connection, a Peer writes that address.
func TestClientReportsUnroutableCommand(t *testing.T) {
	onRabbitMQ(t, func(t *testing.T, s *site) {
		c, q, exchange, m := s.service(t), s.node(t, "queue"), "/exchanges/"+s.name, amqpjms.NewText("command")
		s.management.request(t, "PUT", exchange, map[string]any{"type": "direct", "durable": true})
		s.management.request(t, "POST", "/bindings", map[string]any{
			"source": s.name, "destination_queue": q.destination.Name, "binding_key": "order.new", "arguments": map[string]any{},
		})
		c.send(t, q.producer(), m)
		in := c.mailbox(t, q.consumer())
		received := in.next(t)
		in.stop()
		eachCall := func(to amqpjms.Destination) []error {
			_, sent := c.Send(patiently(t), amqpjms.Producer{Destination: to}, m)
			_, sentAll := c.SendAll(patiently(t), amqpjms.Producer{Destination: to}, []*amqpjms.Message{m})
			return []error{sent, sentAll, c.Resend(patiently(t), to, received, nil), c.Forward(patiently(t), to, received)}
		}
		require.NoError(t, errors.Join(eachCall(amqpjms.Topic.Named(exchange+"/order.nwe"))...), "a broadcast needs no listener")
		for _, err := range eachCall(amqpjms.Queue.Named(exchange + "/order.nwe")) {
			require.ErrorIs(t, err, amqpjms.ErrNotSent)
			require.ErrorContains(t, err, "routing key")
		}
		require.False(t, c.log.contains("WARN"), c.log.tail())

		errs, a := eachCall(amqpjms.Queue.Named(exchange+"/order.new")), startApp(t, s.url())
		for _, err := range errs {
			require.NoError(t, err)
			require.Equal(t, jms("command").String(), a.receive(t, q.jms).Body.String())
		}
	})
}

func TestClientConsumesStreamAcrossCuts(t *testing.T) {
	t.Parallel()
	onRabbitMQ(t, func(t *testing.T, s *site) {
		const cuts, each = 20, 40
		producer, stream := s.service(t), s.typed(t, "stream", "stream")
		consumer, proxy := s.serviceBehind(t, withoutTaps)
		var handled sync.Map
		var distinct, attaches atomic.Int32
		ctx, cancel := context.WithCancel(t.Context())
		o := &amqpjms.ConsumeOptions{Handlers: 8, Attached: func() { attaches.Add(1) }}
		ended := make(chan error, 1)
		go func() {
			ended <- consumer.Consume(ctx, stream.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
				select { // so that messages finish out of order
				case <-time.After(rand.N(20 * time.Millisecond)):
				case <-ctx.Done():
					return ctx.Err()
				}
				if _, again := handled.LoadOrStore(textIn(v), true); !again {
					distinct.Add(1)
				}
				return nil
			})
		}()
		await := func(count *atomic.Int32, want int, what string) {
			t.Helper()
			require.Eventually(t, func() bool { return int(count.Load()) >= want }, 2*patience, time.Millisecond, "%s: %d", what, want)
		}
		sent := 0
		send := func(n int) {
			for range n {
				producer.sendTexts(t, stream, strconv.Itoa(sent))
				sent++
			}
		}
		await(&attaches, 1, "attaches")
		send(1)
		await(&distinct, 1, "handled")
		for range cuts {
			send(each)
			before := int(attaches.Load())
			proxy.cut()
			send(2)
			await(&attaches, before+1, "attaches")
		}
		await(&distinct, sent, "handled")
		cancel()
		require.NoError(t, <-ended)
	})
}

func TestClientResumesStream(t *testing.T) {
	first := amqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")
	for name, test := range map[string]func(t *testing.T, s *site, producer, consumer service, proxy *faultProxy){
		"at the oldest unsettled message": func(t *testing.T, s *site, producer, consumer service, proxy *faultProxy) {
			stream := s.typed(t, "stream", "stream")
			var cured atomic.Bool
			o := amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Hour }}
			o.Key = func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, nil } // so that c overtakes b
			in := consumer.start(t, stream.consumer(), o, func(_ context.Context, v amqpjms.View) error {
				if textIn(v) == "b" && !cured.Swap(true) {
					return errors.New("not yet")
				}
				return nil
			}).attached(t, 1)
			producer.sendTexts(t, stream, "a", "b", "c")
			in.expect(t, "a", "b", "c")
			proxy.cut()
			producer.sendTexts(t, stream, "d")
			in.expect(t, "b", "c", "d")
		},
		"after the last if pre-settled": func(t *testing.T, s *site, producer, consumer service, proxy *faultProxy) {
			stream := s.typed(t, "stream", "stream")
			in := consumer.start(t, amqpjms.Consumer{Destination: stream.destination, PreSettled: true},
				amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Hour }},
				func(context.Context, amqpjms.View) error { return errors.New("never") }).attached(t, 1)
			producer.sendTexts(t, stream, "a")
			in.expect(t, "a")
			proxy.cut()
			producer.sendTexts(t, stream, "b")
			in.expect(t, "b")
			s.management.request(t, "DELETE", "/queues/"+stream.destination.Name, amqp.Null{}) // or the stop waits for the retry
			consumer.awaitLog(t, "consumer detached")
		},
		"unless the link has an offset": func(t *testing.T, s *site, producer, consumer service, proxy *faultProxy) {
			stream := s.typed(t, "stream", "stream")
			producer.sendTexts(t, stream, "a", "b", "c")
			o := amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) { o.Filters = append(o.Filters, first) }}
			in := consumer.start(t, stream.consumer(), o, acceptAll).expect(t, "a", "b", "c")
			proxy.cut()
			in.expect(t, "a", "b", "c")
		},
		"from the start if it was deleted": func(t *testing.T, s *site, producer, consumer service, _ *faultProxy) {
			stream := s.typed(t, "stream", "stream")
			in := consumer.mailbox(t, stream.consumer())
			producer.sendTexts(t, stream, "a", "b", "c")
			in.expect(t, "a", "b", "c")
			s.management.request(t, "DELETE", "/queues/"+stream.destination.Name, amqp.Null{})
			s.service(t).sendTexts(t, s.typed(t, "stream", "stream"), "d")
			in.expect(t, "d")
		},
		"but not a queue with a copy from one": func(t *testing.T, s *site, producer, consumer service, proxy *faultProxy) {
			for _, queueType := range []string{"classic", "quorum"} {
				q := s.typed(t, queueType, queueType)
				in := consumer.mailbox(t, q.consumer())
				s.transmit(t, q.destination, &amqp.Message{Annotations: amqp.Annotations{"x-stream-offset": int64(7)}, Value: "copy"})
				in.expect(t, "copy")
				proxy.cut()
				producer.sendTexts(t, q, "next")
				for textIn(in.next(t)) != "next" { // the cut may have lost the acceptance
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := installedRabbitMQ().site(t)
			consumer, proxy := s.serviceBehind(t, withoutTaps)
			test(t, s, s.service(t), consumer, proxy)
		})
	}
}
