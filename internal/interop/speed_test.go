//go:build interop && unix

package interop

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// traffic is a number of persistent BytesMessages with three properties.
type traffic struct {
	queue                 amqpjms.Destination
	count, size, inFlight int
}

// A lap is one side's way to send or consume some traffic.
type lap func(*testing.B, traffic) cost

// BenchmarkClient prints the tables of docs/performance.md and internal/bench/README.md that compare the Client with plain go-amqp
// and Qpid JMS on an in-memory Artemis. Run it with make bench-client.
func BenchmarkClient(b *testing.B) {
	if target := os.Getenv(proxyTarget); target != "" {
		serveAsProxy(b, target)
		return
	}
	settings := speedSettings(b)
	optimizeJVMs(b)
	hostPort := artemis().own(b).hostPort
	url, farURL := "amqp://"+hostPort, "amqp://"+startProxyProcess(b, hostPort)
	conn, err := amqp.Dial(b.Context(), url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	require.NoError(b, err)
	defer conn.Close()
	ours, plain, jms := dialSide(b, url), plainSide{conn, amqpjms.Artemis()}, startJMSSide(b)
	k := track{b, ours}

	small := traffic{amqpjms.Queue.Named("small"), settings.Scaled(24_000), 256, 64}
	large := traffic{amqpjms.Queue.Named("large"), settings.Scaled(256), 1 << 20, 8}
	for range 4 { // the JVMs compile their hot paths, whichever rows are selected
		jms(url, "send")(b, small)
		jms(url, "consume")(b, small)
	}
	t := newSpeedTable(settings, "messages", "Client", "plain go-amqp", "Qpid JMS")
	t.addLimit()
	limit := limitSide{hostPort}
	t.compare("send, 256 B", k.sending(small, ours.send, plain.send, jms(url, "send"), limit.send)...)
	t.compare("consume, 256 B", k.consuming(small, ours.consume, plain.consume, jms(url, "consume"), limit.consume)...)
	t.compare("consume with Settled, 256 B", k.consuming(small, ours.consumeSettled, plain.consume, jms(url, "consume"), limit.consume)...)
	t.compare("send, 1 MiB", k.sending(large, ours.send, plain.send, jms(url, "send"))...)
	t.compare("consume, 1 MiB", k.consuming(large, ours.consume, plain.consume, jms(url, "consume"))...)
	t.print()

	t = newSpeedTable(settings, "messages", "`Resend`", "`Forward`")
	t.compare("again, 256 B", k.sending(small, ours.resend, ours.forward)...)
	t.compare("again, 1 MiB", k.sending(large, ours.resend, ours.forward)...)
	t.print()

	k.compareMany(settings, url, farURL, jms)
}

// A track fills and empties a queue between laps, so that every consumer gets the same messages.
type track struct {
	b      *testing.B
	direct clientSide
}

// sending returns a side for each lap, which empties the queue afterwards.
func (k track) sending(w traffic, laps ...lap) (sides []func() cost) {
	for _, send := range laps {
		sides = append(sides, func() cost {
			total := send(k.b, w)
			k.direct.consumeBatches(k.b, w)
			return total
		})
	}
	return sides
}

// consuming returns a side for each lap, which fills the queue first.
func (k track) consuming(w traffic, laps ...lap) (sides []func() cost) {
	for _, consume := range laps {
		sides = append(sides, func() cost {
			k.direct.sendAll(k.b, w)
			return consume(k.b, w)
		})
	}
	return sides
}

// each calls send for every message, from inFlight goroutines.
func (w traffic) each(b *testing.B, send func(n int64, body []byte) error) cost {
	body, stop := make([]byte, w.size), stopwatch(b, w.count)
	var wg sync.WaitGroup
	for first := range w.inFlight {
		wg.Go(func() {
			for n := first; n < w.count; n += w.inFlight {
				if !assert.NoError(b, send(int64(n), body)) {
					return
				}
			}
		})
	}
	wg.Wait()
	return stop()
}

// read reads the body and the properties of a message.
func (w traffic) read(v amqpjms.View) error {
	body, _ := v.Bytes()
	region, _ := v.Property("region").Text()
	urgent, _ := v.Property("urgent").Bool()
	if _, err := v.Property("n").Long(); err != nil || len(body) != w.size || region.Or("") != "north" || !urgent {
		return errors.New("wrong message")
	}
	return nil
}

// prefetch is the credit of plain go-amqp, and Qpid JMS's default. go-amqp's own default is 1.
const prefetch = 1000

// A clientSide is a Client with default options.
type clientSide struct{ *amqpjms.Client }

func dialSide(b *testing.B, url string) clientSide {
	client, err := amqpjms.Dial(b.Context(), url, nil)
	require.NoError(b, err)
	b.Cleanup(func() { client.Close(context.Background()) })
	return clientSide{client}
}

func (clientSide) message(n int64, body []byte) *amqpjms.Message {
	return &amqpjms.Message{Body: amqpjms.BytesBody(body),
		Properties: []amqpjms.Entry{{Name: "region", Value: "north"}, {Name: "n", Value: n}, {Name: "urgent", Value: true}}}
}

func (c clientSide) send(b *testing.B, w traffic) cost {
	return w.each(b, func(n int64, body []byte) error {
		_, err := c.Send(b.Context(), amqpjms.Producer{Destination: w.queue}, c.message(n, body))
		return err
	})
}

func (c clientSide) consume(b *testing.B, w traffic) cost { return c.consumeWith(b, w, nil) }

func (c clientSide) consumeSettled(b *testing.B, w traffic) cost {
	return c.consumeWith(b, w, &amqpjms.ConsumeOptions{Settled: func(amqpjms.View, error) {}})
}

func (c clientSide) consumeWith(b *testing.B, w traffic, o *amqpjms.ConsumeOptions) (total cost) {
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	stop := stopwatch(b, w.count)
	require.NoError(b, c.Consume(ctx, amqpjms.Consumer{Destination: w.queue}, o, func(_ context.Context, v amqpjms.View) error {
		assert.NoError(b, w.read(v))
		w.count--
		if w.count == 0 {
			total = stop()
			cancel()
		}
		return nil
	}))
	return total
}

// plainSide uses Prepare, Send and View. Its context cannot end, which is the faster way to Send.
type plainSide struct {
	conn *amqp.Conn
	peer amqpjms.Peer
}

func (p plainSide) sender(b *testing.B, w traffic) (*amqp.Sender, *amqp.Session) {
	session, err := p.conn.NewSession(b.Context(), nil)
	require.NoError(b, err)
	sender, err := session.NewSender(b.Context(), must(p.peer.Address(w.queue)), &amqp.SenderOptions{TargetCapabilities: []string{"queue"}})
	require.NoError(b, err)
	return sender, session
}

// message returns a message that is prepared for the queue.
func (p plainSide) message(b *testing.B, w traffic, n int64, body []byte) *amqp.Message {
	m := &amqp.Message{Data: [][]byte{body}, ApplicationProperties: map[string]any{"region": "north", "n": n, "urgent": true}}
	_, err := amqpjms.Producer{Peer: p.peer, Destination: w.queue}.Prepare(m, time.Now())
	assert.NoError(b, err)
	return m
}

func (p plainSide) send(b *testing.B, w traffic) cost {
	sender, session := p.sender(b, w)
	defer session.Close(b.Context())
	return w.each(b, func(n int64, body []byte) error {
		return amqpjms.Send(context.Background(), sender, p.message(b, w, n, body))
	})
}

func (p plainSide) consume(b *testing.B, w traffic) cost {
	ctx, stop := context.Background(), stopwatch(b, w.count)
	open := p.receive(ctx, b, w, w.read)
	defer open.Leave(ctx)
	return stop()
}

// receive opens a consumer, reads and accepts the messages, and returns the consumer.
func (p plainSide) receive(ctx context.Context, b *testing.B, w traffic, read func(amqpjms.View) error) *amqpjms.OpenConsumer {
	from := amqpjms.Consumer{Peer: p.peer, Destination: w.queue}
	open, err := from.Open(ctx, p.conn, 1, prefetch)
	require.NoError(b, err)
	for range w.count {
		m, err := open.Receiver.Receive(ctx, nil)
		if err == nil {
			err = errors.Join(read(from.View(m, time.Now())), open.Receiver.AcceptMessage(ctx, m))
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	return open
}

// A jmsSide returns a lap of Qpid JMS. All laps run in one JVM.
type jmsSide func(url, op string) lap

func startJMSSide(b *testing.B) jmsSide {
	cmd := java("Speed")
	cmd.Stderr = os.Stderr
	commands, err := cmd.StdinPipe()
	require.NoError(b, err)
	output, err := cmd.StdoutPipe()
	require.NoError(b, err)
	require.NoError(b, cmd.Start())
	b.Cleanup(func() { assert.NoError(b, errors.Join(commands.Close(), cmd.Wait())) })
	answers := bufio.NewReader(output)
	return func(url, op string) lap {
		return func(b *testing.B, w traffic) cost {
			c := cost{messages: w.count}
			fmt.Fprintln(commands, url, op, w.queue.Name, w.count, w.size, w.inFlight)
			_, err := fmt.Fscanln(answers, &c.elapsed, &c.cpu)
			require.NoError(b, err)
			return c
		}
	}
}
