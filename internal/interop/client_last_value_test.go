//go:build interop

// This file tests Artemis's last-value queues, which can lose a value if a consumer releases it or its key is not a string.

package interop

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const lastValueQueues = `<!-- inside <address-settings> -->
<address-setting match="last.#"><default-last-value-queue>true</default-last-value-queue></address-setting>`

// With default-last-value-queue in its address-setting, an Artemis queue keeps only the newest message for each string in
// _AMQ_LVQ_NAME. A custom last-value-key, ConsumeOptions.Key, Workers, ErrRedeliver, a refused commit, and a job that ends
// with a failed message can each still lose values. With a redelivery-delay, a released value deletes a newer one. If the
// queue has a custom key, messages that lack it but have _AMQ_LVQ_NAME replace each other.
//
// A dead letter loses _AMQ_LVQ_NAME, so no newer value would replace its replay, and it is better to send the current value
// instead. After a retry or a consumer's restart, an old value can still be handled last, so a handler should compare
// version numbers.
//
// In a non-destructive queue, even an accepted read counts as a delivery. After many reads, one ErrRedeliver or dropped
// connection can therefore remove the value for all readers, and a stopping consumer can duplicate the messages that it
// holds.
func TestClientKeepsLastValuesAtShutdown(t *testing.T) {
	t.Parallel()
	// Before 2.31 the Client releases the values that it holds. 2.21 keeps them, but 2.28 and 2.30 delete them.
	if b := artemis(); b.isAtLeast(2, 22) && !b.isAtLeast(2, 31) {
		t.Skipf("a shutdown can lose last values on Artemis %s", b.version)
	}
	c := artemisWith(t, recommended(t, "artemis.md"), lastValueQueues)
	t.Run("a newer value replaces an older one", func(t *testing.T) {
		s, q := c.service(t), c.queue(t, "last.replaced")
		s.send(t, q.producer(), lastValue("key", "older"))
		s.send(t, q.producer(), lastValue("key", "newer"))
		require.Equal(t, []string{"newer"}, s.takeTexts(t, q))
	})
	for _, test := range []struct {
		name              string
		values, shutdowns int
		held              int
	}{
		{name: "ten held values", values: 10, shutdowns: 1, held: 10},
		{name: "default options", values: 500, shutdowns: 20},
	} {
		for _, call := range []string{"Consume", "ConsumeBatches", "ConsumeTx"} {
			for _, by := range []string{"cancel", "Close"} {
				t.Run(test.name+", "+call+", "+by, func(t *testing.T) {
					b := c.sendLastValues(t, c.queue(t, fmt.Sprint("last.", test.values, call, by)), test.values)
					for range test.shutdowns {
						b.consumeAndShutDown(t, c.service(t), call, by, test.held)
					}
					b.requireRest(t, c.service(t))
				})
			}
		}
	}
}

// checkLastValueKeys requires that the Client warns about exactly those keys that make a last-value queue lose the message.
func (c *client) checkLastValueKeys(t *testing.T) {
	for _, test := range []struct {
		name string
		key  any
		lost bool
	}{
		{"string", "42", false},
		{"null", nil, false},
		{"long", int64(42), true},
		{"boolean", true, true},
		{"symbol", amqp.Symbol("42"), true},
		{"binary", []byte("42"), true},
		{"uuid", amqp.UUID{42}, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := c.service(t)
			arrives := func(q node) bool {
				_, err := s.Send(patiently(t), q.producer(), lastValue(amqpjms.ValueOf("_AMQ_LVQ_NAME", test.key), "value"))
				if err != nil && test.name == "uuid" && !artemis().isAtLeast(2, 22) { // 2.21 refuses it openly
					require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
					return false
				}
				require.NoError(t, err)
				return slices.Contains(s.takeTexts(t, q), "value")
			}
			assert.Equal(t, !test.lost, arrives(c.queue(t, "last."+test.name)), "arrives in a last-value queue")
			assert.True(t, arrives(c.queue(t, "ordinary."+test.name)), "arrives in an ordinary queue")
			assert.Equal(t, test.lost, s.log.contains("_AMQ_LVQ_NAME"), "the Client warns")
		})
	}
}

func lastValue(key any, text string) *amqpjms.Message {
	m := amqpjms.NewText(text)
	m.Properties = []amqpjms.Entry{{Name: "_AMQ_LVQ_NAME", Value: key}}
	return m
}

// A lastValueBacklog counts how often each value in a last-value queue is handled. Each value has a key of its own,
// so none replaces another.
type lastValueBacklog struct {
	queue node

	mu      sync.Mutex
	handled map[string]int // by the value's text
}

func (c *client) sendLastValues(t *testing.T, q node, n int) *lastValueBacklog {
	b, ms := &lastValueBacklog{queue: q, handled: map[string]int{}}, make([]*amqpjms.Message, n)
	for i := range ms {
		key := fmt.Sprint(i)
		ms[i] = lastValue(key, key)
		b.handled[key] = 0
	}
	c.service(t).sendAll(t, q, ms)
	return b
}

func (b *lastValueBacklog) settled(v amqpjms.View, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.handled[textIn(v)]++
	}
}

// valuesHandled returns the values whose count meets a condition.
func (b *lastValueBacklog) valuesHandled(met func(times int) bool) (values []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for value, times := range b.handled {
		if met(times) {
			values = append(values, value)
		}
	}
	slices.Sort(values)
	return values
}

// consumeAndShutDown shuts a consumer down gracefully while its handler is busy. If held is set, it does so at the first
// value, once the consumer holds that many. Otherwise it does so at the fifth value, when the window has grown.
func (b *lastValueBacklog) consumeAndShutDown(t *testing.T, s service, call, by string, held int) {
	busyAt := int64(5)
	if held > 0 {
		busyAt = 1
	}
	var started atomic.Int64
	busy := make(chan bool, 1)
	paused, resume := context.WithCancel(t.Context())
	defer resume()
	work := func() error {
		if started.Add(1) == busyAt {
			busy <- true
			<-paused.Done()
		}
		return nil
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	defer cancel()
	from, o := b.queue.consumer(), &amqpjms.ConsumeOptions{Held: held, Settled: b.settled}
	running.Go(func() {
		var err error
		switch call {
		case "Consume":
			err = s.Consume(ctx, from, o, func(context.Context, amqpjms.View) error { return work() })
		case "ConsumeBatches":
			o.Batch = 2 // the default would take the whole backlog in a few calls
			err = s.ConsumeBatches(ctx, from, o, func(context.Context, []amqpjms.View) error { return work() })
		case "ConsumeTx":
			err = s.ConsumeTx(ctx, from, o, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return work() })
		}
		assert.NoError(t, err)
	})
	arrival(t, busy)
	s.awaitConsumer(t, "held values", func(c amqpjms.ConsumerStatus) bool { return c.Held >= held })

	time.AfterFunc(20*time.Millisecond, resume) // Close waits for the handler, and gives no sign that it has begun
	if by == "Close" {
		s.close(t)
	}
	cancel()
	running.Wait()
	s.close(t)
}

// requireRest consumes the values that remain, and requires that each value has been handled once.
func (b *lastValueBacklog) requireRest(t *testing.T, s service) {
	never := func(times int) bool { return times == 0 }
	require.NotEmpty(t, b.valuesHandled(never), "the backlog has ended before the last shutdown")
	in := s.start(t, b.queue.consumer(), amqpjms.ConsumeOptions{Settled: b.settled}, acceptAll)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		lost := b.valuesHandled(never)
		assert.Empty(t, lost, "%d values are lost", len(lost))
	}, 2*patience, 5*time.Millisecond)
	in.stop()
	require.Empty(t, b.valuesHandled(func(times int) bool { return times > 1 }), "duplicates")
}
