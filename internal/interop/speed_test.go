//go:build interop && unix

package interop

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"syscall"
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

// A cost is the elapsed time of some traffic, and the CPU time of the client's process.
type cost struct{ elapsed, cpu time.Duration }

// A lap is one step of one side.
type lap struct {
	name string
	run  func(*testing.B, traffic) cost
}

// BenchmarkClient compares the Client with plain go-amqp and Qpid JMS on Artemis. The sides take turns,
// and it prints the medians of the rounds after the warm-up. Run it with -benchtime 1x.
func BenchmarkClient(b *testing.B) {
	if target := os.Getenv(proxyTarget); target != "" {
		serveAsProxy(b, target)
		return
	}
	// Tests run small JVMs without the optimizing compiler. This variable overrides their flags.
	b.Setenv("_JAVA_OPTIONS", "-Xms2g -Xmx2g -XX:TieredStopAtLevel=4")
	hostPort := artemis().own(b).hostPort
	url, farURL := "amqp://"+hostPort, "amqp://"+startProxyProcess(b, hostPort)
	client, err := amqpjms.Dial(b.Context(), url, nil)
	require.NoError(b, err)
	defer client.Close(context.Background())
	conn, err := amqp.Dial(b.Context(), url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	require.NoError(b, err)
	defer conn.Close()
	ours, plain, jms := clientSide{client}, plainSide{conn}, startJMSSide(b)
	laps := []lap{
		{"send, Client", ours.send}, {"consume, Client", ours.consume},
		{"send, go-amqp", plain.send}, {"consume, go-amqp", plain.consume},
		{"send, Qpid JMS", jms(url, "send")}, {"consume, Qpid JMS", jms(url, "consume")},
	}
	b.Run("256B", func(b *testing.B) { runLaps(b, traffic{amqpjms.Queue.Named("small"), 32_000, 256, 64}, laps) })
	b.Run("1MiB", func(b *testing.B) { runLaps(b, traffic{amqpjms.Queue.Named("large"), 256, 1 << 20, 8}, laps) })
	b.Run("request", func(b *testing.B) {
		w := traffic{amqpjms.Queue.Named("requests"), 2000, 256, 1}
		responder, err := amqpjms.Dial(b.Context(), url, nil)
		require.NoError(b, err)
		defer responder.Close(context.Background())
		go responder.Consume(b.Context(), amqpjms.Consumer{Destination: w.queue}, nil, func(ctx context.Context, v amqpjms.View) error {
			return responder.Reply(ctx, v, amqpjms.NewText("done"))
		})
		runLaps(b, w, []lap{{"request, Client", ours.request}, {"request, go-amqp", plain.request}})
	})
	benchmarkMany(b, url, farURL, ours, jms)
}

const warmUpRounds = 4

func runLaps(b *testing.B, w traffic, laps []lap) {
	const rounds = 9
	rates, cpus := make([][]float64, len(laps)), make([][]float64, len(laps))
	for round := range warmUpRounds + rounds {
		for i, lap := range laps {
			if c := lap.run(b, w); round >= warmUpRounds {
				rates[i] = append(rates[i], float64(w.count)/c.elapsed.Seconds())
				cpus[i] = append(cpus[i], float64(c.cpu.Microseconds())/float64(w.count))
			}
		}
	}
	fmt.Printf("\n| %d B | messages/s | range | CPU µs/message |\n|---|---:|---:|---:|\n", w.size)
	for i, lap := range laps {
		slices.Sort(rates[i])
		slices.Sort(cpus[i])
		fmt.Printf("| %s | %.0f | %.0f to %.0f | %.1f |\n", lap.name, rates[i][rounds/2], rates[i][0], rates[i][rounds-1], cpus[i][rounds/2])
	}
}

// stopwatch returns a function that returns the cost since now.
func stopwatch(b *testing.B) func() cost {
	cpu := func() time.Duration {
		var u syscall.Rusage
		assert.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	runtime.GC()
	start, before := time.Now(), cpu()
	return func() cost { return cost{time.Since(start), cpu() - before} }
}

// each calls send for every message, from inFlight goroutines.
func (w traffic) each(b *testing.B, send func(n int64, body []byte) error) cost {
	body, stop := make([]byte, w.size), stopwatch(b)
	var wg sync.WaitGroup
	for range w.inFlight {
		wg.Go(func() {
			for n := range int64(w.count / w.inFlight) {
				if !assert.NoError(b, send(n, body)) {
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

// prefetch is the credit of all sides, which is Qpid JMS's default.
const prefetch = 1000

type clientSide struct{ *amqpjms.Client }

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

func (c clientSide) request(b *testing.B, w traffic) cost {
	return w.each(b, func(n int64, body []byte) error {
		_, err := c.Request(b.Context(), amqpjms.Producer{Destination: w.queue}, c.message(n, body))
		return err
	})
}

func (c clientSide) consume(b *testing.B, w traffic) (total cost) {
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	stop := stopwatch(b)
	require.NoError(b, c.Consume(ctx, amqpjms.Consumer{Destination: w.queue}, &amqpjms.ConsumeOptions{Held: prefetch}, func(_ context.Context, v amqpjms.View) error {
		assert.NoError(b, w.read(v))
		if w.count--; w.count == 0 {
			total = stop()
			cancel()
		}
		return nil
	}))
	return total
}

// plainSide uses Prepare, Send and View. Its context cannot end, which is the faster way to Send.
type plainSide struct{ conn *amqp.Conn }

func (p plainSide) sender(b *testing.B, w traffic, replyTo amqpjms.Destination) func(n int64, body []byte) error {
	producer := amqpjms.Producer{Peer: amqpjms.Artemis(), Destination: w.queue}
	session, err := p.conn.NewSession(b.Context(), nil)
	require.NoError(b, err)
	sender, err := session.NewSender(b.Context(), w.queue.Name, &amqp.SenderOptions{TargetCapabilities: []string{"queue"}})
	require.NoError(b, err)
	return func(n int64, body []byte) error {
		m := &amqp.Message{Data: [][]byte{body}, ApplicationProperties: map[string]any{"region": "north", "n": n, "urgent": true}}
		if !replyTo.IsZero() {
			assert.NoError(b, amqpjms.Editor{}.SetReplyTo(m, replyTo))
		}
		if _, err := producer.Prepare(m, time.Now()); err != nil {
			return err
		}
		return amqpjms.Send(context.Background(), sender, m)
	}
}

func (p plainSide) send(b *testing.B, w traffic) cost {
	return w.each(b, p.sender(b, w, amqpjms.Destination{}))
}

func (p plainSide) request(b *testing.B, w traffic) cost {
	ctx := context.Background()
	replies, err := amqpjms.Consumer{Peer: amqpjms.Artemis(), Destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue}}.Open(ctx, p.conn, 1, prefetch)
	require.NoError(b, err)
	defer replies.Leave(ctx)
	send := p.sender(b, w, replies.Destination)
	return w.each(b, func(n int64, body []byte) error {
		if err := send(n, body); err != nil {
			return err
		}
		m, err := replies.Receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		return replies.Receiver.AcceptMessage(ctx, m)
	})
}

func (p plainSide) consume(b *testing.B, w traffic) cost {
	ctx, from := context.Background(), amqpjms.Consumer{Peer: amqpjms.Artemis(), Destination: w.queue}
	stop := stopwatch(b)
	open, err := from.Open(ctx, p.conn, 1, prefetch)
	require.NoError(b, err)
	defer open.Leave(ctx)
	for range w.count {
		m, err := open.Receiver.Receive(ctx, nil)
		if err == nil {
			err = errors.Join(w.read(from.View(m, time.Now())), open.Receiver.AcceptMessage(ctx, m))
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	return stop()
}

// A jmsSide returns a lap of Qpid JMS. All laps run in one JVM.
type jmsSide func(url, op string) func(*testing.B, traffic) cost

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
	return func(url, op string) func(*testing.B, traffic) cost {
		return func(b *testing.B, w traffic) (c cost) {
			fmt.Fprintln(commands, url, op, w.queue.Name, w.count, w.size, w.inFlight)
			_, err := fmt.Fscanln(answers, &c.elapsed, &c.cpu)
			require.NoError(b, err)
			return c
		}
	}
}
