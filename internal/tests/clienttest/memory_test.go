package clienttest

import (
	"context"
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

func TestBatchesKeepNoSettledMessage(t *testing.T) {
	const count, batch = 500, 10
	withRigs(t, map[string]func(*amqp.ReceiverOptions){
		"default": nil,
		"OnDeliveryStateChanged": func(o *amqp.ReceiverOptions) {
			o.OnDeliveryStateChanged = func(*amqp.Message, amqp.DeliveryState) {}
		},
	}, func(t *testing.T, g *rig, link func(*amqp.ReceiverOptions)) {
		g.dial()
		g.publish("q", slices.Repeat([]string{"a text that is too long to share its allocation"}, count)...)
		handled := make(chan weak.Pointer[byte], count)
		inBackground(func() error {
			return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), &amqpjms.ConsumeOptions{Batch: batch, Link: link}, func(_ context.Context, vs []amqpjms.View) error {
				for _, v := range vs {
					handled <- weak.Make(&v.Encoded()[0])
				}
				return nil
			})
		})
		time.Sleep(time.Minute)
		require.Len(t, handled, count)
		runtime.GC()
		kept := 0
		for range count {
			if (<-handled).Value() != nil {
				kept++
			}
		}
		require.Less(t, kept, count/5, "messages in memory while the link is attached")
	})
}

// heap returns the bytes that outlive one collection. Those of a sync.Pool do.
func heap() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func ofSize(size int) *amqpjms.Message {
	return &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, size))}
}

func (g *rig) sendSize(queue string, size int) error {
	_, err := g.Send(g.within(time.Minute), toQueue(queue), ofSize(size))
	return err
}

// The heap belongs to the whole process, so this test must not be parallel.
func TestIdleClientKeepsNoLargeBuffer(t *testing.T) {
	const size = 9 << 20 // so that any one copy exceeds the limit
	toMany := func(queues, size int) func(*rig) error {
		return func(g *rig) (err error) {
			results := make(chan error)
			for i := range queues {
				go func() { results <- g.sendSize(strconv.Itoa(i), size) }()
			}
			for range queues {
				err = errors.Join(err, <-results)
			}
			return err
		}
	}
	withRigs(t, map[string]func(*rig) error{
		"Send":                         toMany(1, size),
		"concurrent sends":             toMany(6, 3<<20),
		"many links with less to keep": toMany(40, 256<<10),
		"SendAll": func(g *rig) error {
			_, err := g.SendAll(g.within(time.Minute), toQueue("q"), []*amqpjms.Message{ofSize(size), ofSize(1)})
			return err
		},
		"Transact": func(g *rig) error {
			return g.Transact(g.within(time.Minute), func(tx *amqpjms.Tx) error {
				_, err := tx.Send(toQueue("q"), ofSize(size))
				return err
			})
		},
		"Request and Reply": func(g *rig) error {
			g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error { return g.Reply(ctx, v, ofSize(size)) })
			_, err := g.Request(g.within(time.Minute), toQueue("q"), ofSize(size))
			return err
		},
		"Forward": func(g *rig) error {
			g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error { return g.Forward(ctx, amqpjms.Queue.Named("out"), v) })
			m := ofSize(size)
			m.GroupID = amqpjms.Some("group")
			_, err := g.Send(g.within(time.Minute), toQueue("q"), m)
			return err
		},
		"dead letter": func(g *rig) error {
			g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 2, DeadLetter: amqpjms.Queue.Named("out")}, func(context.Context, amqpjms.View) error { return errors.New("no") })
			return g.sendSize("q", size)
		},
		"ConsumeBatches": func(g *rig) error {
			go g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), &amqpjms.ConsumeOptions{Batch: 10}, func(context.Context, []amqpjms.View) error { return nil })
			return g.sendSize("q", size)
		},
		"ConsumeTx": func(g *rig) error {
			go g.ConsumeTx(g.within(time.Hour), fromQueue("q"), nil, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				return tx.Forward(amqpjms.Queue.Named("out"), v)
			})
			return g.sendSize("q", size)
		},
		"no outcome": func(g *rig) error {
			g.broker.NeverSettles = true
			_, err := g.Send(g.within(time.Second), toQueue("q"), ofSize(size))
			requireFate(g.t, err, amqpjms.ErrOutcomeUnknown)
			require.ErrorIs(g.t, err, context.DeadlineExceeded)
			return nil
		},
		"link ended by the broker": func(g *rig) error {
			defer g.broker.Detach("q")
			return g.sendSize("q", size)
		},
	}, func(t *testing.T, g *rig, work func(*rig) error) {
		runtime.GC() // with the next, this empties the pools of earlier tests
		g.dial()
		require.NoError(t, work(g))
		time.Sleep(10 * time.Second)
		idle := heap()

		// The broker's copies stay, so the difference is the Client's.
		require.NoError(t, g.Close(g.within(time.Minute)))
		g.Client = nil
		time.Sleep(time.Minute)
		runtime.GC()
		kept := idle - heap()
		require.Less(t, kept, 8<<20)
	})
}

func TestSenderStaysAfterLargeMessages(t *testing.T) {
	type flow struct {
		size  int
		pause time.Duration
	}
	withRigs(t, map[string]flow{
		"steady and large": {3 << 20, 2900 * time.Millisecond},
		"rare and smaller": {1 << 20, time.Hour},
	}, func(t *testing.T, g *rig, f flow) {
		g.dial()
		for range 5 {
			require.NoError(t, g.sendSize("q", f.size))
			time.Sleep(f.pause)
		}
		require.Equal(t, 1, g.ownAttaches())
	})
}

func TestSmallMessagesFollowALargeOneOnItsLink(t *testing.T) {
	withRigs(t, map[string]int{"many sessions": 0, "one for senders": 2}, func(t *testing.T, g *rig, sessions int) {
		g.broker.Sessions = sessions
		g.dial()
		require.NoError(t, g.sendSize("q", 3<<20))
		const count = 200
		for i := range count { // some at the very time of a sweep
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, g.sendText("q", strconv.Itoa(i)))
		}
		require.Equal(t, 1, g.ownAttaches())
		stored := g.stored("q")[1:]
		require.Len(t, stored, count)
		for i, m := range stored {
			require.Equal(t, strconv.Itoa(i), m.Value)
		}
	})
}

func TestBlockedMessageOutlastsSweeps(t *testing.T) {
	withRigs(t, map[string]func(*amqptest.Broker, string){
		"no credit": (*amqptest.Broker).TakeCredit, "no window": (*amqptest.Broker).TakeWindow,
	}, func(t *testing.T, g *rig, block func(*amqptest.Broker, string)) {
		g.dial()
		require.NoError(t, g.sendSize("q", 3<<20))
		ends := g.frames("end", "")
		block(g.broker, "q")
		synctest.Wait()
		sent := inBackground(func() error { return g.sendText("q", "patient") })
		time.Sleep(30 * time.Second)
		require.Equal(t, ends, g.frames("end", ""))
		g.broker.Unblock("q")
		require.NoError(t, <-sent)
		require.Equal(t, ends, g.frames("end", ""))
	})
}

func TestAbandonedMessageOutlastsSweeps(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		delay := g.slow()
		g.dial()
		require.NoError(t, g.sendText("q", "first"))
		ends := g.frames("end", "")
		delay.Store(int64(time.Second))
		defer delay.Store(0)
		_, err := g.Send(g.within(time.Second), toQueue("q"), ofSize(3<<20))
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		time.Sleep(time.Minute)
		require.Len(t, g.stored("q"), 2)
		require.Equal(t, ends, g.frames("end", ""))
	})
}

func TestSteadyFlowOverManyQueuesKeepsItsLinks(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		const queues, rounds = 100, 3
		g.dial()
		for i := range queues * rounds {
			require.NoError(t, g.sendSize(strconv.Itoa(i%queues), 64<<10))
			time.Sleep(100 * time.Millisecond)
		}
		require.Equal(t, queues, g.ownAttaches())
	})
}

func TestDeadLetterOfNestedArraysTakesMemoryInProportion(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = classicProduct
		g.dial()
		allocated := func(levels int) uint64 {
			value := wire.AppendBinary(nil, make([]byte, 256<<10))
			for range levels { // an array32 of one list32 of one item
				size := func(more int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(len(value)+more)) }
				value = slices.Concat([]byte{0xf0}, size(13), []byte{0, 0, 0, 1, 0xd0}, size(4), []byte{0, 0, 0, 1}, value)
			}
			g.broker.Publish("queue://q", slices.Concat([]byte{0x00, 0x53, 0x77}, wire.AppendMap(nil, 1, append(wire.AppendString(nil, "k"), value...))))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: amqpjms.Queue.Named("dead")}
			require.NoError(t, <-g.consume(fromQueue("q"), o, func(context.Context, amqpjms.View) error { return amqpjms.ErrPermanent }))
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		flat, deep := allocated(1), allocated(48)
		require.Len(t, g.broker.Messages("queue://dead"), 2)
		require.Less(t, deep, 2*flat)
	})
}
