//go:build interop && unix

package interop

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The rows of BenchmarkClientCalls, after the name of their broker.
const (
	rowRequest      = ", request"
	rowNamedRequest = ", request with a named reply queue"
	rowSendAll      = ", `SendAll` of 10"
	rowShortProgram = ", connect, send and close"
)

// BenchmarkClientCalls prints the table of docs/performance.md with the time of one call at a time, on each broker
// as installed. Run it with make bench-client TABLE=Calls.
func BenchmarkClientCalls(b *testing.B) {
	optimizeJVMs(b)
	t := newTimeTable(speedSettings(b), "Client", "plain go-amqp", "Qpid JMS")
	jvm := startJMSSide(b)
	for _, on := range latencyBrokers() {
		selected := func(row string) bool { return t.Rows.MatchString(on.name + row) }
		if slices.ContainsFunc([]string{rowRequest, rowNamedRequest, rowSendAll, rowShortProgram}, selected) {
			b.Run(on.broker.name, func(b *testing.B) { t.compareCalls(b, on.name, on.broker, jvm) })
		}
	}
	t.print()
}

// A namedBroker has the name that its rows begin with.
type namedBroker struct {
	name   string
	broker broker
}

func latencyBrokers() []namedBroker {
	return []namedBroker{
		{"Classic", installedActiveMQ()},
		{"Artemis", installedArtemis()},
		{"Broker-J", installedBrokerJ()},
		{"quorum queue", installedRabbitMQ()},
	}
}

// compareCalls starts a broker and measures its rows. One Client answers the requests of all sides.
func (t *speedTable) compareCalls(b *testing.B, name string, on broker, jvm jmsSide) {
	admin := on.dial(b, on.own(b).hostPort)
	url := on.urlAt("amqp", admin.hostPort)
	queue := func(name string) amqpjms.Destination {
		if on.declared {
			require.NoError(b, admin.management.declareQueue(patiently(b), name, "quorum"))
		}
		return amqpjms.Queue.Named(on.queuePrefix + name)
	}
	requests, orders := queue("requests"), queue("orders")
	dialPlain := func() plainSide {
		conn, err := amqp.Dial(b.Context(), "amqp://"+admin.hostPort, &amqp.ConnOptions{SASLType: on.sasl()})
		require.NoError(b, err)
		return plainSide{conn, on.peer}
	}
	ours, plain, responder := dialSide(b, url), dialPlain(), dialSide(b, url)
	defer plain.conn.Close()
	jms := func(op string) lap {
		return func(b *testing.B, w traffic) cost {
			if on.jmsAddresses {
				w.queue.Name = on.address(b, w.queue)
			}
			return jvm(admin.url(), op)(b, w)
		}
	}
	defer jms("disconnect")(b, traffic{queue: orders}) // the JVM outlasts the broker
	go responder.Consume(b.Context(), amqpjms.Consumer{Destination: requests}, nil, func(ctx context.Context, v amqpjms.View) error {
		return responder.Reply(ctx, v, amqpjms.NewText("done"))
	})

	const calls = 20 // in a lap
	k := track{b, responder}
	asking := func(laps ...lap) (sides []func() cost) {
		for _, ask := range laps {
			sides = append(sides, func() cost { return ask(b, traffic{requests, calls, 256, 1}) })
		}
		return sides
	}
	t.compareRepeated(name+rowRequest, asking(ours.request, plain.request, jms("request"))...)
	if on.peer.Selects {
		t.compareRepeated(name+rowNamedRequest, asking(ours.namedRequest, plain.namedRequest, jms("named-request"))...)
	}
	t.compareRepeated(name+rowSendAll, k.sending(traffic{orders, 10 * calls, 256, 10}, ours.sendFew, plain.sendFew, jmsPerCall(jms("send-few")))...)

	ourProgram := shortProgram(func(w traffic, n int64, body []byte) error {
		c, err := amqpjms.Dial(b.Context(), url, nil)
		require.NoError(b, err)
		_, err = c.Send(b.Context(), amqpjms.Producer{Destination: w.queue}, ours.message(n, body))
		return errors.Join(err, c.Close(b.Context()))
	})
	plainProgram := shortProgram(func(w traffic, n int64, body []byte) error {
		p := dialPlain()
		sender, _ := p.sender(b, w)
		err := amqpjms.Send(context.Background(), sender, p.message(b, w, n, body))
		return errors.Join(err, p.conn.Close())
	})
	t.compareRepeated(name+rowShortProgram, k.sending(traffic{orders, calls, 256, 1}, ourProgram, plainProgram, jms("program"))...)
}

// compareRepeated is like compare, but repeats each side's lap for a fixed time. No one count would suit sides that
// differ a hundredfold. A longer run first lets the JVMs compile the paths of this row.
func (t *speedTable) compareRepeated(name string, sides ...func() cost) {
	const warmUp, measurement = 4 * time.Second, 300 * time.Millisecond
	if !t.Rows.MatchString(name) {
		return
	}
	repeat := func(side func() cost, least time.Duration) (total cost) {
		for total.elapsed.Seconds() < t.Scale*least.Seconds() {
			c := side()
			total = cost{total.messages + c.messages, total.elapsed + c.elapsed, total.cpu + c.cpu}
		}
		return total
	}
	var repeated []func() cost
	for _, side := range sides {
		repeat(side, warmUp)
		repeated = append(repeated, func() cost { return repeat(side, measurement) })
	}
	t.compare(name, repeated...)
}

// inTurn makes one call after another, each for inFlight messages, and returns the cost of the calls.
func (w traffic) inTurn(b *testing.B, call func(n int64, body []byte) error) cost {
	body, stop := make([]byte, w.size), stopwatch(b, w.count/w.inFlight)
	for n := 0; n < w.count; n += w.inFlight {
		require.NoError(b, call(int64(n), body))
	}
	return stop()
}

// jmsPerCall makes a lap of Qpid JMS count calls as inTurn does.
func jmsPerCall(l lap) lap {
	return func(b *testing.B, w traffic) cost {
		c := l(b, w)
		c.messages /= w.inFlight
		return c
	}
}

func shortProgram(run func(w traffic, n int64, body []byte) error) lap {
	return func(b *testing.B, w traffic) cost {
		return w.inTurn(b, func(n int64, body []byte) error { return run(w, n, body) })
	}
}

// replies returns the named reply queue. Speed.java uses the same name.
func (w traffic) replies() amqpjms.Destination { return amqpjms.Queue.Named(w.queue.Name + ".replies") }

func (c clientSide) request(b *testing.B, w traffic) cost {
	return c.requestWith(b, w, amqpjms.Destination{})
}

func (c clientSide) namedRequest(b *testing.B, w traffic) cost {
	return c.requestWith(b, w, w.replies())
}

func (c clientSide) requestWith(b *testing.B, w traffic, replyTo amqpjms.Destination) cost {
	return w.inTurn(b, func(n int64, body []byte) error {
		m := c.message(n, body)
		m.ReplyTo = replyTo
		_, err := c.Request(b.Context(), amqpjms.Producer{Destination: w.queue, Mode: amqpjms.NonPersistent}, m)
		return err
	})
}

func (c clientSide) sendFew(b *testing.B, w traffic) cost {
	return w.inTurn(b, func(first int64, body []byte) error {
		ms := make([]*amqpjms.Message, w.inFlight)
		for i := range ms {
			ms[i] = c.message(first+int64(i), body)
		}
		_, err := c.SendAll(b.Context(), amqpjms.Producer{Destination: w.queue}, ms)
		return err
	})
}

func (p plainSide) request(b *testing.B, w traffic) cost {
	from := amqpjms.Consumer{Peer: p.peer, Destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue}}
	replies, err := from.Open(b.Context(), p.conn, 1, prefetch)
	require.NoError(b, err)
	defer replies.Leave(b.Context())
	sender, session := p.sender(b, w)
	defer session.Close(b.Context())
	return w.inTurn(b, func(n int64, body []byte) error {
		return p.ask(sender, p.message(b, w, n, body), replies.Destination, replies.Receiver)
	})
}

// namedRequest attaches a receiver with a selector for each request. All share one session, as in Qpid JMS.
func (p plainSide) namedRequest(b *testing.B, w traffic) cost {
	sender, session := p.sender(b, w)
	defer session.Close(b.Context())
	return w.inTurn(b, func(n int64, body []byte) error {
		m, id := p.message(b, w, n, body), rand.Text()
		m.Properties.CorrelationID = id
		replies, err := session.NewReceiver(b.Context(), must(p.peer.Address(w.replies())), &amqp.ReceiverOptions{
			SourceCapabilities: []string{"queue"},
			Filters:            []amqp.LinkFilter{amqp.NewSelectorFilter("JMSCorrelationID = '" + id + "'")},
		})
		if err != nil {
			return err
		}
		err = p.ask(sender, m, w.replies(), replies)
		return errors.Join(err, replies.Close(b.Context()))
	})
}

// ask sends a request that is not persistent, and accepts the next reply.
func (p plainSide) ask(sender *amqp.Sender, m *amqp.Message, replyTo amqpjms.Destination, replies *amqp.Receiver) error {
	ctx := context.Background()
	m.Header.Durable = false
	if err := (amqpjms.Editor{Peer: p.peer}).SetReplyTo(m, replyTo); err != nil {
		return err
	}
	if err := amqpjms.Send(ctx, sender, m); err != nil {
		return err
	}
	reply, err := replies.Receive(ctx, nil)
	if err != nil {
		return err
	}
	return replies.AcceptMessage(ctx, reply)
}

// sendFew sends the messages of a call in order, and then waits for their outcomes.
func (p plainSide) sendFew(b *testing.B, w traffic) cost {
	sender, session := p.sender(b, w)
	defer session.Close(b.Context())
	receipts := make([]amqp.SendReceipt, w.inFlight)
	return w.inTurn(b, func(first int64, body []byte) (err error) {
		for i := range receipts {
			receipts[i], err = sender.SendWithReceipt(b.Context(), p.message(b, w, first+int64(i), body), nil)
			if err != nil {
				return err
			}
		}
		for _, receipt := range receipts {
			state, err := receipt.Wait(b.Context())
			if _, accepted := state.(*amqp.StateAccepted); !accepted {
				return errors.Join(err, fmt.Errorf("got the outcome %v, want accepted", state))
			}
		}
		return nil
	})
}
