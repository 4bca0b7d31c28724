package parity

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/amqpjms/amqpjms"
)

// transactionScenarios show that the work of a transaction happens whole, or not at all [jms 6.2.7].
func transactionScenarios() []Scenario {
	return []Scenario{{
		Name: "a commit sends to a queue and a topic",
		Want: "a b; c",
		run: func(w *world) {
			subscriber := w.listen(w.client, from(w.topic))
			w.must(w.client.Transact(w.ctx, func(tx *amqpjms.Tx) error {
				return errors.Join(w.sendIn(tx, w.queue, "a"), w.sendIn(tx, w.queue, "b"), w.sendIn(tx, w.topic, "c"))
			}))
			w.note("%v; %v", w.rest(w.client, from(w.queue)), subscriber.next(1))
		},
	}, {
		Name: "a cut before the commit rolls the messages back", // [amqp 4.2]
		Want: "failed true; none",
		run: func(w *world) {
			err := w.dialCuttingCommit().Transact(w.ctx, func(tx *amqpjms.Tx) error { return w.sendIn(tx, w.queue, "a") })
			w.note("failed %v; %v", err != nil, w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "each input gives its output once, even with a cut before the commit",
		Want: "handled 2 times; outputs: a; inputs: none",
		run: func(w *world) {
			outputs, handled := amqpjms.Queue.Named(w.name+".outputs"), 0
			w.send(w.queue, "a")
			w.must(w.dialCuttingCommit().ConsumeTx(w.ctx, from(w.queue), &amqpjms.ConsumeOptions{Limit: 1}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				handled++
				return w.sendIn(tx, outputs, textOf(v))
			}))
			w.note("handled %d times; outputs: %v; inputs: %v", handled, w.rest(w.client, from(outputs)), w.rest(w.client, from(w.queue)))
		},
	}}
}

func (w *world) sendIn(tx *amqpjms.Tx, to amqpjms.Destination, text string) error {
	_, err := tx.Send(amqpjms.Producer{Destination: to}, w.message(text))
	return err
}

// dialCuttingCommit returns a Client whose connection is cut in the middle of its first discharge.
func (w *world) dialCuttingCommit() *amqpjms.Client {
	w.t.Helper()
	o, cut := w.broker.Options(), new(atomic.Bool)
	dial := o.DialContext
	o.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return commitCutter{socket, cut}, nil
	}
	return w.dialWith(o)
}

type commitCutter struct {
	net.Conn
	cut *atomic.Bool
}

func (c commitCutter) Write(p []byte) (int, error) {
	const discharge = "\x00\x53\x77\x00\x53\x32" // the descriptors of amqp-value and discharge
	before, _, found := bytes.Cut(p, []byte(discharge))
	if !found || c.cut.Swap(true) {
		return c.Conn.Write(p)
	}
	n, err := c.Conn.Write(before)
	return n, errors.Join(net.ErrClosed, err, c.Close())
}
