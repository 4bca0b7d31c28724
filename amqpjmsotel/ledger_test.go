package amqpjmsotel_test

import (
	"context"
	"io"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmsotel"
	"github.com/stretchr/testify/require"
)

// A ledger has the values that the metrics should have, by name and by the values of their attributes. The handlers keep it.
type ledger struct {
	mu     sync.Mutex
	values map[string]map[string]float64
}

func (l *ledger) add(metric, attributes string, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.values[metric] == nil {
		l.values[metric] = map[string]float64{}
	}
	l.values[metric][attributes] += float64(n)
}

// handle notes a call of a handler, and then fails in the way that the first message's number says. Only a lone message is
// given up on.
func (l *ledger) handle(queue string, batch ...amqpjms.View) error {
	for _, v := range batch {
		if v.Attempt() > 1 {
			l.add("amqpjms.consumer.retried", queue, 1)
		}
	}
	text, _ := batch[0].Text()
	n, _ := strconv.Atoi(text.Or(""))
	series, isFirst := queue+" process process", batch[0].Attempt() == 1
	switch {
	case n%5 == 0 && isFirst:
		l.add("messaging.process.duration", "*errors.errorString "+series, 1)
		return io.EOF
	case n%7 == 0 && isFirst:
		l.add("messaging.process.duration", "panic "+series, 1)
		panic("no stock")
	case n%11 == 0 && isFirst:
		l.add("messaging.process.duration", "retry_after "+series, 1)
		return amqpjms.RetryAfter(time.Second, io.EOF)
	case n%13 == 0 && queue != "batches":
		l.add("messaging.process.duration", "permanent "+series, 1)
		l.add("amqpjms.consumer.given_up", queue, 1)
		return amqpjms.Permanent(io.EOF)
	}
	l.add("messaging.process.duration", series, 1)
	l.add("amqpjms.consumer.handled", queue, len(batch))
	return nil
}

func TestMetricsEqualALedger(t *testing.T) {
	withRig(t, amqpjmsotel.Options{}, func(t *testing.T, r *rig) {
		l := &ledger{values: map[string]map[string]float64{}}
		for name, n := range map[string]int{"single": 200, "batches": 100, "tx": 100} {
			for i := range n {
				_, err := r.Send(r.ctx, to(name), amqpjms.NewText(strconv.Itoa(i)))
				require.NoError(t, err)
			}
			l.add("messaging.client.sent.messages", name+" send send", n)
			l.add("messaging.client.operation.duration", name+" send send", n)
			l.add("messaging.client.consumed.messages", name+" process process", n)
			l.add("amqpjms.client.sent", "", n)
			l.add("amqpjms.consumer.given_up", name, 0)
		}

		ctx, stop := context.WithCancel(r.ctx)
		var running sync.WaitGroup
		running.Go(func() {
			r.Consume(ctx, from("single"), &amqpjms.ConsumeOptions{Handlers: 8}, func(_ context.Context, v amqpjms.View) error { return l.handle("single", v) })
		})
		running.Go(func() {
			r.ConsumeBatches(ctx, from("batches"), &amqpjms.ConsumeOptions{Handlers: 8, Batch: 4}, func(_ context.Context, vs []amqpjms.View) error {
				return l.handle("batches", vs...)
			})
		})
		running.Go(func() {
			r.ConsumeTx(ctx, from("tx"), &amqpjms.ConsumeOptions{Handlers: 8}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				if _, err := tx.Send(to("outputs"), amqpjms.NewText("done")); err != nil {
					return err
				}
				l.add("messaging.client.operation.duration", "outputs create create", 1)
				return l.handle("tx", v)
			})
		})
		for range 100 { // collections run beside the handlers
			time.Sleep(100 * time.Millisecond)
			r.collect()
		}
		synctest.Sleep(time.Minute)
		committed := int(l.values["amqpjms.consumer.handled"]["tx"])
		require.Len(t, r.broker.Messages(queue("outputs")), committed)
		l.add("amqpjms.client.sent", "", committed)
		requireLedger := func() {
			for name, want := range l.values {
				require.Equal(t, want, r.metric(name), name)
			}
		}
		requireLedger()
		stop()
		running.Wait()
		requireLedger()

		finished := 0.0
		for name, handled := range l.values["amqpjms.consumer.handled"] {
			finished += handled + l.values["amqpjms.consumer.given_up"][name]
		}
		require.Equal(t, 400.0, finished)
	})
}
