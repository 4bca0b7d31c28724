package clienttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

const changedBytes = "has changed the bytes of its message"

func (g *rig) publishBytes(address string, count int) {
	for i := range count {
		g.broker.Publish(address, must(amqp.NewMessage(fmt.Appendf(nil, "secret %d", i)).MarshalBinary()))
	}
}

// scramble changes bytes in place, and never changes them back.
func scramble(b []byte) { b[0]++ }

func TestClientReportsChangedBytes(t *testing.T) {
	failure, dead := errors.New("bad row"), amqpjms.Queue.Named("dead")
	type row struct {
		options   amqpjms.ConsumeOptions
		results   []error // of the first attempts; later ones succeed
		changesAt int     // the attempt, from 1
		logs      int
	}
	withRigs(t, map[string]row{
		"retry":                       {results: []error{failure}, changesAt: 1, logs: 1},
		"retry after a later attempt": {results: []error{failure, failure, failure}, changesAt: 3, logs: 1},
		"dead letter":                 {amqpjms.ConsumeOptions{DeadLetter: dead}, []error{amqpjms.Permanent(failure)}, 1, 1},
		"dead letter after a retry":   {amqpjms.ConsumeOptions{DeadLetter: dead, Attempts: 2}, []error{failure, failure}, 2, 1},
		"success":                     {changesAt: 1},
		"success after a retry":       {results: []error{failure}, changesAt: 2},
		"rejection":                   {results: []error{amqpjms.Permanent(failure)}, changesAt: 1},
		"ErrRedeliver":                {results: []error{amqpjms.ErrRedeliver}, changesAt: 1},
		"no change":                   {amqpjms.ConsumeOptions{DeadLetter: dead, Attempts: 2}, []error{failure, failure}, 0, 0},
	}, func(t *testing.T, g *rig, row row) {
		g.publishBytes("q", 1)
		attempt := 0
		row.options.Limit = 1
		require.NoError(t, g.dialAndConsume(rigURL, &row.options, func(_ context.Context, v amqpjms.View) error {
			attempt++
			if attempt == row.changesAt {
				scramble(must(v.Payload()))
			}
			if attempt > len(row.results) {
				return nil
			}
			return row.results[attempt-1]
		}))
		require.Equal(t, row.logs, strings.Count(g.logs.String(), changedBytes))
	})
}

func TestBatchThatDecryptsInPlace(t *testing.T) {
	withRigs(t, map[string]bool{"with a clone": true, "without": false}, func(t *testing.T, g *rig, clones bool) {
		g.dial()
		g.publishBytes("q", 100)
		o := &amqpjms.ConsumeOptions{Limit: 100, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) (err error) {
			for _, v := range batch {
				b := must(v.Bytes())
				if clones {
					b = bytes.Clone(b)
				}
				if b[0] != 's' || string(b) == "secret 42" {
					err = amqpjms.Permanent(errors.New("cannot decrypt"))
				}
				scramble(b)
			}
			return err
		}))
		if clones {
			require.NotContains(t, g.logs.String(), changedBytes)
			require.Len(t, g.stored("dead"), 1)
			require.Equal(t, "secret 42", string(g.stored("dead")[0].GetData()))
			return
		}
		before, after, _ := strings.Cut(g.logs.String(), changedBytes)
		require.Contains(t, g.logged(changedBytes), "level=ERROR")
		require.Equal(t, 1, strings.Count(before, "batch failed"), "failures before the error")
		require.NotContains(t, after, changedBytes)
	})
}

// The handler succeeds, but runs again because its output was refused.
func TestConsumeTxReportsChangedBytes(t *testing.T) {
	withTxRigs(t, badQueues(), func(t *testing.T, g *rig, bad badQueue) {
		bad.install(g)
		g.dial()
		g.publishBytes("q", 1)
		g.consumeTx(deadAfter(2), func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			scramble(must(v.Payload()))
			return sending("x", "bad")(tx)
		})
		time.Sleep(5 * time.Minute)
		require.Len(t, g.stored("dead"), 1)
		g.logged(changedBytes)
	})
}

// The handler succeeds, and runs again without a failed attempt because the broker did not answer a begin.
func TestConsumeTxReportsChangedBytesInUncountedRetry(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var silent atomic.Bool
		g.dialAndIgnoreBegins(func(int) bool { return silent.Swap(false) })
		g.publishBytes("q", 1)
		var first sync.Once
		g.consumeTx(amqpjms.ConsumeOptions{}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			first.Do(func() { silent.Store(true) })
			scramble(must(v.Payload()))
			return sending("x", "out")(tx)
		})
		time.Sleep(5 * time.Minute)
		require.NotContains(t, g.logs.String(), "handler failed")
		g.logged("without counting an attempt")
		g.logged(changedBytes)
	})
}

// Classic's jms transformer writes the emoji as two surrogates, which Payload and Text join.
func TestReadingAndPassingOnChangeNoBytes(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.classic()
		g.dial()
		contentType := "application/json"
		m := amqp.NewMessage([]byte("\"\xed\xa0\xbd\xed\xb8\x80\""))
		m.Header = &amqp.MessageHeader{TTL: time.Hour, DeliveryCount: 1}
		m.Properties = &amqp.MessageProperties{ContentType: &contentType}
		m.ApplicationProperties = map[string]any{"_AMQ_DUPL_ID": "1", "kept": "2"}
		g.broker.Publish("q", must(m.MarshalBinary()))
		o := deadAfter(3)
		g.consume(fromQueue("q"), &o, func(ctx context.Context, v amqpjms.View) error {
			fmt.Fprint(&g.handled, string(must(v.Payload())), textIn(v))
			out := amqpjms.Queue.Named("out")
			return errors.Join(g.Forward(ctx, out, v), g.Resend(ctx, out, v, nil), errors.New("not now"))
		})
		time.Sleep(time.Minute)
		require.Equal(t, 6, strings.Count(g.handled.String(), "😀"))
		require.Len(t, g.stored("out"), 6)
		require.Len(t, g.stored("dead"), 1)
		require.NotContains(t, g.logs.String(), changedBytes)
	})
}
