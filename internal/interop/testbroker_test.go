//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
)

// TestQpidJMSOnTestBroker runs the same programs of Qpid JMS on amqpjmstest and on Artemis.
func TestQpidJMSOnTestBroker(t *testing.T) {
	t.Parallel()
	b := amqpjmstest.NewBroker()
	t.Cleanup(b.Close)
	urls := map[string]string{
		"amqpjmstest": "amqp://" + relayTo(t, b) + "?amqp.idleTimeout=0", // it sends no heartbeats
		"Artemis":     installedArtemis().site(t).url(),
	}
	a := startApp(t, urls["amqpjmstest"])
	for _, broker := range []string{"amqpjmstest", "Artemis"} {
		for _, p := range jmsPrograms() {
			t.Run(broker+"/"+p.name, func(t *testing.T) {
				name := rand.Text()
				r := jmsRun{t: t, app: a, url: urls[broker], name: name, queue: destination("queue", name), topic: destination("topic", name+".topic")}
				a.connect(t, r.url)
				p.run(r)
				a.must(t, command{Op: "close"})
			})
		}
	}

	t.Run("a Client answers", func(t *testing.T) {
		a.connect(t, urls["amqpjmstest"])
		c, err := amqpjms.Dial(t.Context(), "amqp://test", b.Options())
		require.NoError(t, err)
		defer c.Close(context.Background())
		served := make(chan error, 1)
		go func() {
			served <- c.Consume(patiently(t), amqpjms.Consumer{Destination: amqpjms.Queue.Named("prices")}, &amqpjms.ConsumeOptions{Limit: 2}, func(ctx context.Context, v amqpjms.View) error {
				return c.Reply(ctx, v, amqpjms.NewText("price of "+must(v.Text()).Or("")))
			})
		}()
		require.Equal(t, []string{"price of 0", "price of 1"}, a.must(t, command{Op: "request", Destination: new(destination("queue", "prices")), Count: 2}).Replies)
		require.NoError(t, <-served)
	})

	t.Run("faults", func(t *testing.T) {
		for fault, want := range map[amqpjmstest.Fault]string{
			amqpjmstest.Missing: "amqp:not-found", amqpjmstest.Refusing: "amqp:resource-limit-exceeded", amqpjmstest.Full: "Timed out waiting for credit",
		} {
			url := urls["amqpjmstest"]
			if fault == amqpjmstest.Full {
				url += "&jms.sendTimeout=200"
			}
			a.connect(t, url)
			mend := b.Fail(amqpjms.Queue.Named("failing"), fault)
			_, err := a.do(t, command{Op: "send", Destination: new(destination("queue", "failing"))})
			require.ErrorContains(t, err, want)
			mend()
		}
		require.Empty(t, b.Messages(amqpjms.Queue.Named("failing")))
	})
}

// relayTo passes the connections of a loopback port on to a Broker, and returns the host and port.
func relayTo(t *testing.T, b *amqpjmstest.Broker) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var running sync.WaitGroup
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // until either side ends
		to.Close()
	}
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			broker, err := b.Options().DialContext(context.Background(), "tcp", "test")
			if err != nil {
				client.Close()
				continue
			}
			running.Go(func() { pass(client, broker) })
			running.Go(func() { pass(broker, client) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		b.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

type jmsProgram struct {
	name string
	run  func(jmsRun)
}

// A jmsRun is one run of a jmsProgram, with a new connection and destinations of its own. Each consumer and
// each send has its own session.
type jmsRun struct {
	t            *testing.T
	app          *app
	url, name    string
	queue, topic value
}

func (r jmsRun) must(c command) answer {
	r.t.Helper()
	return r.app.must(r.t, c)
}

func (r jmsRun) send(to value, texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		r.app.send(r.t, to, message{Body: new(jms(text)), Properties: []property{{"text", jms(text)}}})
	}
}

// expect receives a message for each text, and returns the last.
func (r jmsRun) expect(c command, texts ...string) (last view) {
	r.t.Helper()
	c.Op = "receive"
	for _, text := range texts {
		got := r.must(c).Message
		require.NotNil(r.t, got, "want %s", text)
		require.Equal(r.t, jms(text).String(), got.Body.String())
		last = *got
	}
	return last
}

// expectNone asks the broker for a message, which Qpid JMS does with a drain.
func (r jmsRun) expectNone(c command) {
	r.t.Helper()
	c.Op, c.Timeout = "receive", new(int64(0))
	require.Nil(r.t, r.must(c).Message)
}

func (r jmsRun) subscribe(name string, c command) command {
	r.t.Helper()
	c.Op, c.Consumer = "subscribe", name
	r.must(c)
	return command{Consumer: name}
}

func (r jmsRun) leave(c command) {
	r.t.Helper()
	r.must(command{Op: "unsubscribe", Consumer: c.Consumer})
}

// unsubscribe deletes the subscription of a consumer, with a message in it.
func (r jmsRun) unsubscribe(c command) {
	r.t.Helper()
	r.send(r.topic, "deleted")
	remove := command{Op: "delete-subscription", Subscription: c.Subscription}
	r.must(remove)
	_, err := r.app.do(r.t, remove)
	require.ErrorContains(r.t, err, "amqp:not-found")
	r.expectNone(c)
}

func jmsPrograms() []jmsProgram {
	return []jmsProgram{{"several sessions", func(r jmsRun) {
		first, second := r.subscribe("first", command{Destination: &r.topic}), r.subscribe("second", command{Destination: &r.topic, Ack: "client"})
		third := r.subscribe("third", command{Destination: &r.queue})
		r.send(r.topic, "a", "b")
		r.send(r.queue, "c", "d")
		r.expect(first, "a", "b")
		r.expect(second, "a", "b")
		r.expect(third, "c", "d")
		r.leave(third)
		r.expectNone(command{Destination: &r.queue})
	}}, {"a large message", func(r jmsRun) {
		body := jms(strings.Repeat("x", 3<<20))
		r.app.send(r.t, r.queue, message{Body: &body})
		require.True(r.t, body.String() == r.app.receive(r.t, r.queue).Body.String())
	}}, {"a delay", func(r jmsRun) {
		r.app.send(r.t, r.queue, message{Body: new(jms("later")), DeliveryDelay: time.Hour.Milliseconds()})
		sent := r.app.send(r.t, r.queue, message{Body: new(jms("soon")), DeliveryDelay: 300})
		r.expect(command{Destination: &r.queue}, "soon")
		require.GreaterOrEqual(r.t, time.Now().UnixMilli(), must(strconv.ParseInt(unquote(sent.JMSDeliveryTime.V), 10, 64)))
		r.expectNone(command{Destination: &r.queue})
	}}, {"a shared subscription", func(r jmsRun) {
		shared := command{Destination: &r.topic, Subscription: r.name, Shared: true}
		first, second := r.subscribe("first", shared), r.subscribe("second", shared)
		r.send(r.topic, "a", "b")
		var got []string
		for turn, waiting := 0, patiently(r.t); len(got) < 2 && waiting.Err() == nil; turn++ { // the broker chooses who gets which
			c := []command{first, second}[turn%2]
			c.Op, c.Timeout = "receive", new(int64(100))
			if m := r.must(c).Message; m != nil {
				got = append(got, m.Body.String())
			}
		}
		require.ElementsMatch(r.t, []string{`string "a"`, `string "b"`}, got)
		r.expectNone(first)
		r.expectNone(second)
	}}, {"a durable subscription, and unsubscribe", func(r jmsRun) {
		durable, url := command{Destination: &r.topic, Subscription: "s", Durable: true, Selector: "text <> 'b'"}, r.url+"&jms.clientID="+r.name
		r.app.connect(r.t, url)
		r.leave(r.subscribe("reader", durable))
		r.app.connect(r.t, r.url)
		r.send(r.topic, "a", "b", "c")
		r.app.connect(r.t, url)
		r.expect(durable, "a", "c")
		r.unsubscribe(durable)
	}}, {"a shared durable subscription, and unsubscribe", func(r jmsRun) {
		shared := command{Destination: &r.topic, Subscription: r.name, Durable: true, Shared: true}
		r.leave(r.subscribe("reader", shared))
		r.send(r.topic, "a")
		r.app.connect(r.t, r.url)
		r.expect(shared, "a")
		r.unsubscribe(shared)
	}}, {"a selector", func(r jmsRun) {
		r.send(r.queue, "a", "b", "c")
		r.expect(command{Destination: &r.queue, Selector: "text IN ('b', 'x')"}, "b")
		r.expect(command{Destination: &r.queue}, "a", "c")
	}}, {"a request", func(r jmsRun) { // the reply has a producer without a destination
		r.must(command{Op: "serve", Consumer: "server", Destination: &r.queue})
		require.Equal(r.t, []string{"re: 0", "re: 1", "re: 2"}, r.must(command{Op: "request", Destination: &r.queue, Count: 3}).Replies)
	}}, {"a temporary topic", func(r jmsRun) {
		topic := r.must(command{Op: "temporary", Kind: "temporary-topic"}).Destination
		reader := r.subscribe("reader", command{Destination: topic})
		r.send(*topic, "a")
		r.expect(reader, "a")
	}}, {"a transaction", func(r jmsRun) {
		r.app.send(r.t, r.queue, message{Body: new(jms("a")), Transacted: true})
		reader := r.subscribe("reader", command{Destination: &r.queue, Ack: "transacted"})
		reader.Then = "rollback"
		r.expect(reader, "a")
		reader.Then = "commit"
		require.Equal(r.t, "int 2", r.expect(reader, "a").Special["JMSXDeliveryCount"].Value.String())
		r.leave(reader)
		r.expectNone(command{Destination: &r.queue})
	}}}
}
