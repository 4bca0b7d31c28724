package clienttest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// withTxRig is withRig for transactions. The test fails if it leaves one open, or uses one that is not.
func withTxRig(t *testing.T, test func(*testing.T, *rig)) {
	withRig(t, func(t *testing.T, g *rig) {
		test(t, g)
		time.Sleep(2 * time.Minute)
		require.Zero(t, g.transactions().Open, "open transactions")
		require.Zero(t, g.transactions().UnknownIDs, "uses of unknown transactions")
	})
}

func withTxRigs[Row any](t *testing.T, rows map[string]Row, test func(*testing.T, *rig, Row)) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) { withTxRig(t, func(t *testing.T, g *rig) { test(t, g, row) }) })
	}
}

func (g *rig) transactions() amqptest.Transactions {
	synctest.Wait()
	return g.broker.Transactions()
}

// queued returns the texts that wait in a queue.
func (g *rig) queued(address string) (texts []string) {
	for _, m := range g.stored(address) {
		texts = append(texts, fmt.Sprint(m.Value))
	}
	return texts
}

// sending returns a transaction that sends a text to queues.
func sending(text string, queues ...string) func(*amqpjms.Tx) error {
	return func(tx *amqpjms.Tx) error {
		for _, queue := range queues {
			if _, err := tx.Send(toQueue(queue), amqpjms.NewText(text)); err != nil {
				return err
			}
		}
		return nil
	}
}

func (g *rig) transact(f func(*amqpjms.Tx) error) error { return g.Transact(g.within(time.Hour), f) }

type txHandler = func(context.Context, *amqpjms.Tx, amqpjms.View) error

// relay sends each text to "out", and one that ends with "!" to "bad" too.
func relay(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
	if strings.HasSuffix(textIn(v), "!") {
		return sending(textIn(v), "out", "bad")(tx)
	}
	return sending(textIn(v), "out")(tx)
}

// consumeTx runs ConsumeTx on "q" for up to an hour, and notes the text of each call of handle.
func (g *rig) consumeTx(o amqpjms.ConsumeOptions, handle txHandler) <-chan error {
	return inBackground(func() error {
		return g.ConsumeTx(g.within(time.Hour), fromQueue("q"), &o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			fmt.Fprint(&g.handled, textIn(v))
			return handle(ctx, tx, v)
		})
	})
}

func (g *rig) calls() []string { return strings.Fields(g.handled.String()) }

// dialFar connects with a latency, so that handlers finish while a commit is under way.
func (g *rig) dialFar() {
	g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
		return newFarConn(g.broker.Dial()), nil
	}
	g.dial()
}

// A farConn delays only transfers, and only until the Client begins to close: go-amqp does that under a
// lock, which stops the clock of a bubble. Write does not wait, or it would not see the close frame.
type farConn struct {
	net.Conn
	writes      chan []byte
	stop, hurry func()
}

func newFarConn(conn net.Conn) farConn {
	open, stop := context.WithCancel(context.Background())
	slow, hurry := context.WithCancel(open)
	c := farConn{conn, make(chan []byte, 1<<12), stop, hurry}
	go func() {
		for {
			select {
			case b := <-c.writes:
				if bytes.Contains(b, []byte("\x00\x53\x14")) {
					select {
					case <-time.After(time.Millisecond):
					case <-slow.Done():
					}
				}
				for range len(c.writes) {
					b = append(b, <-c.writes...)
				}
				_, _ = conn.Write(b) // Read reports a failure
			case <-open.Done():
				return
			}
		}
	}()
	return c
}

func (c farConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("\x00\x53\x18")) {
		c.hurry()
	}
	c.writes <- bytes.Clone(b)
	return len(b), nil
}

func (c farConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

func deadAfter(attempts int) amqpjms.ConsumeOptions {
	return amqpjms.ConsumeOptions{Held: 20, Attempts: attempts, DeadLetter: amqpjms.Queue.Named("dead")}
}

// outcomeAt sets the outcome of the messages to an address.
func (g *rig) outcomeAt(address string, outcome []byte) {
	g.broker.Outcome = func(to string, _ []byte) []byte {
		if to == address {
			return outcome
		}
		return amqptest.Accepted()
	}
}

// A badQueue is a way in which the queue "bad" takes no message, with the words of the error.
type badQueue struct {
	answer  amqptest.Answer
	outcome []byte
	says    string
}

func badQueues() map[string]badQueue {
	return map[string]badQueue{
		"missing":   {answer: amqptest.Answer{Refuse: "amqp:not-found"}, says: "amqp:not-found"},
		"forbidden": {answer: amqptest.Answer{Refuse: "amqp:unauthorized-access"}, says: "amqp:unauthorized-access"},
		"silent":    {answer: amqptest.Answer{Silence: true}, says: "did not answer"},
		"blocked":   {answer: amqptest.Answer{Blocked: true}, says: "takes no messages"},
		"too small": {answer: amqptest.Answer{MaxMessage: 10}, says: "at most 10"},
		"full":      {outcome: amqptest.RejectedWith("amqp:resource-limit-exceeded"), says: "amqp:resource-limit-exceeded"},
		"released":  {outcome: amqptest.Released(), says: "released"},
		"modified":  {outcome: amqptest.Modified(), says: "modified"},
	}
}

func (b badQueue) install(g *rig) {
	g.answer("bad", b.answer)
	g.outcomeAt("bad", b.outcome)
}
