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

// BenchmarkClientTx prints the table of docs/performance.md that compares ConsumeTx with transacted
// sessions of Qpid JMS, on Artemis with its journal. Only the Client's times include attaching and
// leaving. Run it with make bench-client.
func BenchmarkClientTx(b *testing.B) {
	type row struct {
		name                          string
		handlers, perCommit, jmsCount int
	}
	settings := speedSettings(b)
	rows := slices.DeleteFunc([]row{
		{"1 handler; 1 session that commits each input", 1, 1, 200},
		{"8 handlers; 8 sessions that commit each input", 8, 1, 1200},
		{"1 handler; 1 session that commits every 100", 1, 100, 4000},
	}, func(r row) bool { return !settings.Rows.MatchString(r.name) })
	if len(rows) == 0 {
		return
	}
	optimizeJVMs(b)
	broker := installedArtemis()
	hostPort := broker.own(b).hostPort
	k := txTrack{dialSide(b, broker.urlAt("amqp", hostPort)), b, amqpjms.Queue.Named("inputs"), amqpjms.Queue.Named("outputs")}
	jms := k.startJMS(broker.dial(b, hostPort).url())
	// Qpid JMS's side needs a count that fills its last commit.
	scaled := func(count int) int { return 100 * settings.Scaled(count/100) }

	// The JVMs compile their hot paths only after many commits, which are quick without the disk.
	k.lap(jms(8, 1), scaled(32_000), amqpjms.NonPersistent)
	k.lap(jms(1, 100), scaled(20_000), amqpjms.Persistent)
	side := func(move mover, count int) func() cost {
		return func() cost { return k.lap(move, scaled(count), amqpjms.Persistent) }
	}
	t := newSpeedTable(settings, "inputs", "`ConsumeTx`", "Qpid JMS")
	for _, r := range rows {
		t.compare(r.name, side(k.consumeTx(&amqpjms.ConsumeOptions{Handlers: r.handlers}), 4000), side(jms(r.handlers, r.perCommit), r.jmsCount))
	}
	t.print()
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
		stop := stopwatch(k.b, count)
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
func (k txTrack) startJMS(url string) func(sessions, perCommit int) mover {
	cmd := java("SpeedTx", url, k.from.Name, k.to.Name)
	cmd.Stderr = os.Stderr
	commands, answers := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	require.NoError(k.b, cmd.Start())
	k.b.Cleanup(func() { assert.NoError(k.b, errors.Join(commands.Close(), cmd.Wait())) })
	return func(sessions, perCommit int) mover {
		return func(count int) cost {
			c := cost{messages: count}
			fmt.Fprintln(commands, count, sessions, perCommit)
			_, err := fmt.Fscanln(answers, &c.elapsed, &c.cpu)
			require.NoError(k.b, err)
			return c
		}
	}
}
