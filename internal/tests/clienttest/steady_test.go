package clienttest

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/require"
)

// A routine is work that a Client repeats for months, one step at a time.
type routine struct {
	steps int           // of the warm-up
	pause time.Duration // after each step

	// start dials, starts the consumers, and returns a step. Each step adds 1 to done when its work is complete.
	start func(g *rig, done *atomic.Int64) (step func(i int) error)
}

// After a warm-up of N steps, a Client must be no larger at step 3N. The heap belongs to the whole process, so
// this test must not be parallel.
func TestSteadyState(t *testing.T) {
	const (
		pause          = 100 * time.Millisecond
		day, heartbeat = 24 * time.Hour, 7500 * time.Millisecond
	)
	messages := testsize.Short(1024, 2048) // at Classic, a consumer forgets its groups after each 1,024
	noise := 6 * messages                  // bytes; a leak of 8 bytes for each step takes 16 * messages

	processors := runtime.GOMAXPROCS(1) // the runtime's threads, and its caches for each processor, are on the heap too
	defer runtime.GOMAXPROCS(processors)
	withRigs(t, map[string]routine{
		"single sends":      {messages, pause, singleSends},
		"single deliveries": {messages, pause, singleDeliveries},
		"ever new groups":   {messages, pause, everNewGroups},
		"requests":          {messages, pause, requests},
		"redeliveries":      {messages, pause, redeliveries},
		"waiting letters":   {messages, heartbeat, waitingLetters},
		"Transact":          {messages, pause, transactedSends},
		"ConsumeTx":         {messages, pause, transactedDeliveries},
		"idle days":         {int(testsize.Short(day, 31*day) / heartbeat / 3), heartbeat, heartbeats},
	}, func(t *testing.T, g *rig, r routine) {
		g.options.Conn.IdleTimeout = 0                                    // the default
		g.options.Logger = slog.New(slog.NewTextHandler(io.Discard, nil)) // the rig's own log would grow
		var done atomic.Int64
		step, n, taken := r.start(g, &done), r.steps*testsize.Pick(1, 10), 0

		// sizeAt works up to a step, and returns the size of the process and the attaches since the last call.
		sizeAt := func(last int) (bytes, goroutines, attaches int) {
			for ; taken < last; taken++ {
				require.NoError(t, step(taken))
				time.Sleep(r.pause)
			}
			require.EqualValues(t, last, done.Load())
			for range time.Minute / heartbeat { // the runtime can keep a stopped timer until it is due
				g.broker.Heartbeat()
				time.Sleep(heartbeat)
			}
			attaches = g.ownAttaches()
			g.broker.ForgetFrames() // the broker keeps nothing else of a finished step
			runtime.GC()            // with the next, this empties the pools
			return heap(), runtime.NumGoroutine(), attaches
		}
		youngBytes, youngGoroutines, _ := sizeAt(n)
		bytes, goroutines, attaches := sizeAt(3 * n)
		t.Logf("%d steps have added %d bytes", 2*n, bytes-youngBytes)
		require.Zero(t, attaches, "attaches, which would empty go-amqp's buffer and hide a leak there")
		require.Less(t, bytes-youngBytes, noise)
		require.LessOrEqual(t, goroutines, youngGoroutines)
	})
}

func singleSends(g *rig, done *atomic.Int64) func(int) error {
	g.broker.Node = countingNode{count: done}
	g.dial()
	return func(int) error {
		_, err := g.Send(g.t.Context(), toQueue("q"), amqpjms.NewText("order"))
		return err
	}
}

func singleDeliveries(g *rig, done *atomic.Int64) func(int) error {
	g.dial()
	g.serve("q", nil, counting(done))
	return g.deliverNumbered
}

func everNewGroups(g *rig, done *atomic.Int64) func(int) error {
	g.broker.Product = "ActiveMQ" // at which a consumer remembers groups
	g.dial()
	g.serve("q", &amqpjms.ConsumeOptions{Handlers: 4}, counting(done))
	return func(i int) error {
		m := amqpjms.NewText("order")
		m.GroupID = amqpjms.Some("customer " + strconv.Itoa(1_000_000+i))
		_, err := g.Send(g.t.Context(), toQueue("q"), m)
		return err
	}
}

func requests(g *rig, done *atomic.Int64) func(int) error {
	g.dial()
	g.serve("q", nil, func(ctx context.Context, v amqpjms.View) error {
		done.Add(1)
		return g.Reply(ctx, v, amqpjms.NewText("price"))
	})
	return func(int) error {
		_, err := g.Request(g.t.Context(), toQueue("q"), amqpjms.NewText("apples"))
		return err
	}
}

// Each message is handed back to the broker, then retried within the process, and then handled.
func redeliveries(g *rig, done *atomic.Int64) func(int) error {
	g.dial()
	results, calls := []error{amqpjms.ErrRedeliver, errors.New("busy"), nil}, 0
	options := &amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Millisecond }}
	g.serve("q", options, func(context.Context, amqpjms.View) error {
		err := results[calls%len(results)]
		calls++
		if err == nil {
			done.Add(1)
		}
		return err
	})
	return g.deliverNumbered
}

// The dead-letter queue takes one copy of each letter, and then neither answers nor grants more credit.
func waitingLetters(g *rig, done *atomic.Int64) func(int) error {
	g.broker.NeverSettles = true
	g.dial()
	g.publishPoison(4, 0)
	g.serve("q", &amqpjms.ConsumeOptions{Handlers: 4, DeadLetter: amqpjms.Queue.Named("dead"), Backoff: func(int) time.Duration { return 0 }}, givingUp)
	g.broker.Grant("dead", 0)
	time.Sleep(time.Second) // so that goroutines are always counted in the middle of a try
	return func(int) error {
		g.broker.Heartbeat()
		done.Add(1)
		return nil
	}
}

// Each kind of transaction has a row of its own. If two ran at once, the Client would attach links for the second.
func transactedSends(g *rig, done *atomic.Int64) func(int) error {
	g.dial()
	g.serve("q", nil, counting(done))
	return func(int) error {
		return g.Transact(g.t.Context(), func(tx *amqpjms.Tx) error {
			_, err := tx.Send(toQueue("q"), amqpjms.NewText("order"))
			return err
		})
	}
}

func transactedDeliveries(g *rig, done *atomic.Int64) func(int) error {
	g.dial()
	g.serve("out", nil, counting(done))
	inBackground(func() error {
		options := &amqpjms.ConsumeOptions{Settled: func(amqpjms.View, error) {}}
		return g.ConsumeTx(g.t.Context(), fromQueue("q"), options, relay)
	})
	return g.deliverNumbered
}

// The broker's heartbeats are all that keeps the connection.
func heartbeats(g *rig, done *atomic.Int64) func(int) error {
	g.dial()
	g.serve("q", nil, counting(done))
	return func(int) error {
		g.broker.Heartbeat()
		done.Add(1)
		return nil
	}
}

// serve consumes a queue until the Client is closed.
func (g *rig) serve(queue string, o *amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) {
	inBackground(func() error { return g.Consume(g.t.Context(), fromQueue(queue), o, handle) })
}

// deliverNumbered stores a message with an id of its own in the queue q.
func (g *rig) deliverNumbered(i int) error {
	encoded, err := (&amqp.Message{Properties: &amqp.MessageProperties{MessageID: uint64(i)}, Value: "order"}).MarshalBinary()
	g.broker.Publish("q", encoded)
	return err
}

func counting(done *atomic.Int64) func(context.Context, amqpjms.View) error {
	return func(context.Context, amqpjms.View) error {
		done.Add(1)
		return nil
	}
}

// A countingNode counts messages and drops them. It takes no receivers.
type countingNode struct {
	amqptest.Node
	count *atomic.Int64
}

func (n countingNode) Publish([]byte)   { n.count.Add(1) }
func (countingNode) Advance() time.Time { return time.Time{} }
