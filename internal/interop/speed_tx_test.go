//go:build interop && unix

package interop

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A mover turns a backlog of inputs into as many outputs, in transactions.
type mover func(count int) cost

// BenchmarkClientTx compares ConsumeTx with transacted sessions of Qpid JMS, on Artemis with its journal.
// The sides take turns, and it prints the medians of the rounds after the warm-up. Only the Client's times
// include attaching and leaving. Run it with -benchtime 1x; -short only checks that it works.
func BenchmarkClientTx(b *testing.B) {
	b.Setenv("_JAVA_OPTIONS", "-Xms2g -Xmx2g -XX:TieredStopAtLevel=4") // as in BenchmarkClient
	broker := installedArtemis()
	hostPort := broker.own(b).hostPort
	client, err := amqpjms.Dial(b.Context(), broker.urlAt("amqp", hostPort), nil)
	require.NoError(b, err)
	defer client.Close(context.Background())
	track := txTrack{clientSide{client}, b, amqpjms.Queue.Named("inputs"), amqpjms.Queue.Named("outputs")}
	jms := track.startJMS(broker.dial(b, hostPort).url())
	sides := []struct {
		name  string
		count int
		move  mover
	}{
		{"ConsumeTx, default options", 4000, track.consumeTx(nil)},
		{"Qpid JMS, 1 session", 200, jms(1, 1, 1)},
		{"ConsumeTx, 8 handlers", 4000, track.consumeTx(&amqpjms.ConsumeOptions{Handlers: 8})},
		{"Qpid JMS, 8 sessions", 1200, jms(1, 8, 1)},
		{"Qpid JMS, 8 sessions on 8 connections", 1200, jms(8, 8, 1)},
		{"Qpid JMS, 1 session that commits every 100", 4000, jms(1, 1, 100)},
	}
	rounds := 1
	if !testing.Short() {
		rounds = 5
		// The JVMs compile their hot paths only after many commits, which are quick without the disk.
		track.lap(jms(1, 8, 1), 32_000, amqpjms.NonPersistent)
		track.lap(jms(1, 1, 100), 20_000, amqpjms.Persistent)
		for _, side := range sides {
			track.lap(side.move, side.count, amqpjms.Persistent)
		}
	}
	rates, cpus := make([][]float64, len(sides)), make([][]float64, len(sides))
	for range rounds {
		for i, side := range sides {
			c := track.lap(side.move, side.count, amqpjms.Persistent)
			rates[i] = append(rates[i], float64(side.count)/c.elapsed.Seconds())
			cpus[i] = append(cpus[i], float64(c.cpu.Microseconds())/float64(side.count))
		}
	}
	fmt.Printf("\n| %d B, in transactions | inputs/s | range | CPU µs/input |\n|---|---:|---:|---:|\n", txBodySize)
	for i, side := range sides {
		slices.Sort(rates[i])
		slices.Sort(cpus[i])
		fmt.Printf("| %s | %.0f | %.0f to %.0f | %.0f |\n", side.name, rates[i][rounds/2], rates[i][0], rates[i][rounds-1], cpus[i][rounds/2])
	}
}

const txBodySize = 256

// A txTrack is the pair of queues that all sides use.
type txTrack struct {
	clientSide
	b        *testing.B
	from, to amqpjms.Destination
}

// lap sends the inputs, has them moved, and checks that each has one output.
func (k txTrack) lap(move mover, count int, mode amqpjms.DeliveryMode) cost {
	inputs, body := make([]*amqpjms.Message, count), make([]byte, txBodySize)
	for n := range inputs {
		inputs[n] = k.message(int64(n), body)
	}
	_, err := k.SendAll(k.b.Context(), amqpjms.Producer{Destination: k.from, Mode: mode}, inputs)
	require.NoError(k.b, err)
	c, seen := move(count), map[int64]bool{}
	options := &amqpjms.ConsumeOptions{Held: prefetch, Limit: count}
	require.NoError(k.b, k.Consume(patiently(k.b), amqpjms.Consumer{Destination: k.to}, options, func(_ context.Context, v amqpjms.View) error {
		n, err := v.Property("n").Long()
		assert.NoError(k.b, errors.Join(err, traffic{size: txBodySize}.read(v)))
		assert.Equal(k.b, mode, v.DeliveryMode())
		seen[n] = true
		return nil
	}))
	require.Equal(k.b, count, len(seen), "different outputs")
	return c
}

func (k txTrack) consumeTx(o *amqpjms.ConsumeOptions) mover {
	return func(count int) cost {
		ctx, cancel := context.WithCancel(k.b.Context())
		defer cancel()
		var handled atomic.Int64
		stop := stopwatch(k.b)
		require.NoError(k.b, k.ConsumeTx(ctx, amqpjms.Consumer{Destination: k.from}, o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			_, err := tx.Send(amqpjms.Producer{Destination: k.to}, k.message(must(v.Property("n").Long()), must(v.Bytes())))
			if handled.Add(1) == int64(count) {
				cancel() // ConsumeTx returns after the last commit
			}
			return err
		}))
		return stop()
	}
}

// startJMS starts interop.SpeedTx, and returns a function that makes its movers.
func (k txTrack) startJMS(url string) func(connections, sessions, perCommit int) mover {
	cmd := java("SpeedTx", url, k.from.Name, k.to.Name)
	cmd.Stderr = os.Stderr
	commands, answers := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	require.NoError(k.b, cmd.Start())
	k.b.Cleanup(func() { assert.NoError(k.b, errors.Join(commands.Close(), cmd.Wait())) })
	return func(connections, sessions, perCommit int) mover {
		return func(count int) (c cost) {
			fmt.Fprintln(commands, count, connections, sessions, perCommit)
			_, err := fmt.Fscanln(answers, &c.elapsed, &c.cpu)
			require.NoError(k.b, err)
			return c
		}
	}
}
