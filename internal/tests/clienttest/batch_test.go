package clienttest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// consumeBatches is like consume for the queue q. It notes a batch as its texts with commas.
func (g *rig) consumeBatches(o amqpjms.ConsumeOptions, handle func(texts []string) error) <-chan error {
	return inBackground(func() error {
		return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), &o, func(_ context.Context, batch []amqpjms.View) (err error) {
			var texts []string
			for _, v := range batch {
				texts = append(texts, textIn(v))
			}
			if handle != nil {
				err = handle(texts)
			}
			if err == nil {
				fmt.Fprint(&g.handled, strings.Join(texts, ","))
			}
			return err
		})
	})
}

func TestBatchWaitsOnlyWhileMoreCanCome(t *testing.T) {
	type row struct {
		options       amqpjms.ConsumeOptions
		atOnce, later string
	}
	withRigs(t, map[string]row{
		"defaults":     {amqpjms.ConsumeOptions{}, "", "a/1,a/2,b/1,none,a/3"},
		"full batches": {amqpjms.ConsumeOptions{Batch: 2}, "a/1,a/2 b/1,none", "a/1,a/2 b/1,none a/3"},
		"limit":        {amqpjms.ConsumeOptions{Limit: 3}, "a/1,a/2,b/1", "a/1,a/2,b/1"},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", "a/1", "a/2", "b/1", "none", "a/3")
		g.consumeBatches(row.options, nil)
		time.Sleep(99 * time.Millisecond)
		require.Equal(t, row.atOnce, g.handled.String())
		time.Sleep(time.Millisecond)
		require.Equal(t, row.later, g.handled.String())
	})
}

func TestBatchGivesUpOnlyWhatFailsAlone(t *testing.T) {
	withRigs(t, map[string]func() error{
		"permanent":    func() error { return amqpjms.Permanent(io.EOF) },
		"last attempt": func() error { return io.EOF },
		"panic":        func() error { panic("no") },
		"Goexit":       func() error { runtime.Goexit(); return nil },
	}, func(t *testing.T, g *rig, fail func() error) {
		g.dial()
		g.publish("q", numbered("a/", 10)...)
		o := amqpjms.ConsumeOptions{Handlers: 2, Batch: 8, Attempts: 2, DeadLetter: amqpjms.Queue.Named("dead"), Limit: 10}
		require.NoError(t, <-g.consumeBatches(o, func(texts []string) error {
			if slices.Contains(texts, "a/2") {
				return fail()
			}
			return nil
		}))
		require.Equal(t, "a/0,a/1 a/3 a/4,a/5,a/6,a/7 a/8,a/9", g.handled.String())
		require.Len(t, g.stored("dead"), 1)
		require.Empty(t, g.stored("q"))
	})
}

func TestBatchLeavesOutUnreadableMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2")
		g.broker.Publish("q", []byte("not AMQP"))
		g.publish("q", "3")
		require.NoError(t, <-g.consumeBatches(amqpjms.ConsumeOptions{Limit: 4}, nil))
		require.Equal(t, "1,2 3", g.handled.String())
	})
}

func TestBatchThatIsFillingAtStop(t *testing.T) {
	withRigs(t, map[string]string{"is released": "", "is handled if pre-settled": "1,2"}, func(t *testing.T, g *rig, handled string) {
		g.answer("q", amqptest.Answer{PreSettles: handled != ""})
		g.dial()
		g.publish("q", "1", "2")
		ended := g.consumeBatches(amqpjms.ConsumeOptions{BatchWait: time.Hour}, nil)
		require.NoError(t, g.Close(t.Context()))
		require.NoError(t, <-ended)
		require.Equal(t, handled, g.handled.String())
		require.Equal(t, handled == "", len(g.stored("q")) == 2)
	})
}

func TestBatchesKeepGroupsApartAndInOrder(t *testing.T) {
	for seed := range uint64(testsize.Pick(10, 300)) {
		withRig(t, func(t *testing.T, g *rig) {
			random := rand.New(rand.NewPCG(seed, 0))
			g.dial()
			waiting := map[byte][]string{}
			for i := range 200 {
				text := fmt.Sprintf("%c/%03d", 'a'+random.IntN(20), i)
				waiting[text[0]] = append(waiting[text[0]], text)
				g.publish("q", text)
			}
			var mu sync.Mutex
			busy := map[byte]bool{}
			o := amqpjms.ConsumeOptions{Handlers: 1 + random.IntN(4), Batch: 1 + random.IntN(12), Limit: 200}
			require.NoError(t, <-g.consumeBatches(o, func(texts []string) error {
				assert.LessOrEqual(t, len(texts), o.Batch)
				assert.True(t, slices.IsSortedFunc(texts, func(a, b string) int { return cmp.Compare(a[2:], b[2:]) }), "order of %v", texts)
				mu.Lock()
				assert.False(t, slices.ContainsFunc(texts, func(text string) bool { return busy[text[0]] }), "a group is in two batches")
				for _, text := range texts {
					busy[text[0]] = true
				}
				took, err := time.Duration(random.IntN(2e8)), []error{nil, nil, io.EOF, amqpjms.ErrPermanent}[random.IntN(min(2+len(texts), 4))]
				mu.Unlock()
				time.Sleep(took)
				mu.Lock()
				defer mu.Unlock()
				for _, text := range texts {
					busy[text[0]] = false
					if err == nil {
						assert.Equal(t, waiting[text[0]][0], text, "seed %d", seed)
						waiting[text[0]] = waiting[text[0]][1:]
					}
				}
				return err
			}))
			require.Equal(t, 200, strings.Count(g.handled.String(), "/"))
		})
	}
}

func TestLimitTakesNoMore(t *testing.T) {
	withRigs(t, map[string]int{"default": 0, "Held is set": 50}, func(t *testing.T, g *rig, held int) {
		g.dial()
		g.publish("q", numbered("", 20)...)
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 5, Held: held}, failFor("2", amqpjms.Permanent(io.EOF))))
		require.Equal(t, "0 1 3 4", g.handled.String())
		require.Equal(t, 5, g.outcomes(""))
		require.Len(t, g.stored("q"), 15)
	})
}

func TestLimitCountsReturningRejectionOnce(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.BrokerJ())
		g.broker.RequeuesRejected = true
		g.dial()
		g.publish("q", "bad", "1", "2", "3")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 3}, failFor("bad", amqpjms.Permanent(io.EOF))))
		require.Equal(t, "1 2", g.handled.String())
	})
}

func TestLimitInterrupted(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		two := &amqpjms.ConsumeOptions{Limit: 2}
		g.publish("q", "1")
		ended, browsed := g.consume(fromQueue("q"), two, nil), g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}, two, nil)
		g.broker.Cut()
		require.ErrorContains(t, <-browsed, "the link was lost")
		g.publish("q", "2", "3")
		require.NoError(t, <-ended)
		require.Equal(t, "1 2", g.handled.String())

		require.ErrorIs(t, <-g.consume(fromQueue("q"), two, nil), context.DeadlineExceeded)
		ended = g.consume(fromQueue("q"), two, nil)
		require.NoError(t, g.Close(t.Context()))
		require.ErrorIs(t, <-ended, net.ErrClosed)
	})
}

func TestBatchOptionErrors(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for want, o := range map[string]amqpjms.ConsumeOptions{
			"ConsumeOptions.Batch)":    {Batch: -1},
			"for all handlers":         {Batch: math.MaxInt, Handlers: 2},
			"ConsumeOptions.BatchWait": {BatchWait: -1},
			"ConsumeOptions.Held":      {Held: 99},
			"ConsumeOptions.Limit":     {Limit: -1},
		} {
			require.ErrorContains(t, <-g.consumeBatches(o, nil), want)
		}
		require.ErrorContains(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Batch: 5}, nil), "only for Client.ConsumeBatches")
		require.ErrorContains(t, g.ConsumeBatches(t.Context(), fromQueue("q"), nil, nil), "handler")
	})
}

// The broker numbers deliveries by connection, so another consumer leaves a gap in the ids.
func TestBatchIsAcceptedInOneFrame(t *testing.T) {
	withRigs(t, map[string]int{"ids in a row": 1, "ids with a gap": 2 + 1}, func(t *testing.T, g *rig, frames int) {
		g.dial()
		g.consume(fromQueue("other"), nil, nil)
		ended := g.consumeBatches(amqpjms.ConsumeOptions{Limit: 4}, nil)
		g.publish("q", "1", "2")
		if frames > 1 {
			g.publish("other", "between")
		}
		g.publish("q", "3", "4", "5")
		require.NoError(t, <-ended)
		require.Equal(t, frames, g.frames("disposition", ""))
		require.Len(t, g.stored("q"), 1)
	})
}

func TestBatchesOfABacklogAreFull(t *testing.T) {
	type row struct {
		handlers int
		took     time.Duration
	}
	withRigs(t, map[string]row{
		"20 ms": {1, 20 * time.Millisecond}, "70 ms": {1, 70 * time.Millisecond}, "150 ms": {1, 150 * time.Millisecond},
		"1 s": {1, time.Second}, "4 handlers of 150 ms": {4, 150 * time.Millisecond}, "4 handlers of 1 s": {4, time.Second},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", numbered("", 1200)...)
		require.NoError(t, <-g.consumeBatches(amqpjms.ConsumeOptions{Handlers: row.handlers, Limit: 1200}, func(texts []string) error {
			time.Sleep(row.took)
			assert.Equal(t, 100, len(texts))
			return nil
		}))
	})
}

// The acceptance and the drain are frames of the transport, for which go-amqp sets no deadline.
func TestBatchMayTakeLongerThanWriteTimeout(t *testing.T) {
	withRigs(t, map[string]time.Duration{"default": 0, "short": 150 * time.Millisecond}, func(t *testing.T, g *rig, timeout time.Duration) {
		g.options.Conn.WriteTimeout = timeout
		g.dial()
		g.publish("q", "1", "2")
		require.NoError(t, <-g.consumeBatches(amqpjms.ConsumeOptions{UntilEmpty: true}, func([]string) error {
			time.Sleep(35 * time.Second)
			return nil
		}))
		require.Equal(t, "1,2", g.handled.String())
		require.Empty(t, g.stored("q"))
		require.Zero(t, g.Status().Reconnects)
	})
}

func TestPreSettledBatchesAreHandledWithinGrace(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		g.publish("q", numbered("", 1000)...)
		from, handled := fromQueue("q"), 0
		from.PreSettled = true
		require.NoError(t, g.ConsumeBatches(g.within(time.Second), from, nil, func(_ context.Context, batch []amqpjms.View) error {
			time.Sleep(7 * time.Second)
			handled += len(batch)
			return nil
		}))
		require.Len(t, g.queued("q"), 1000-handled)
	})
}

func TestPartialBatchWaitsForAFreeHandler(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2", "3")
		start := time.Now()
		o := &amqpjms.ConsumeOptions{Batch: 2, BatchWait: time.Second, Held: 10}
		require.NoError(t, g.ConsumeBatches(g.within(time.Minute), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error {
			if time.Since(start) == 0 {
				return io.EOF
			}
			fmt.Fprint(&g.handled, "start ", textIn(batch[0]))
			time.Sleep(5 * time.Second)
			fmt.Fprint(&g.handled, "end")
			return nil
		}))
		require.Equal(t, "start 1 end start 3 end", g.handled.String())
	})
}

// Either timer may fire first, so the test has many rounds.
func TestRetryAndPartialBatchThatAreDueTogetherAreBothHandled(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		start := time.Now()
		o := &amqpjms.ConsumeOptions{Handlers: 2, Batch: 2, BatchWait: time.Second, Held: 10, Backoff: func(int) time.Duration { return time.Second }}
		inBackground(func() error {
			return g.ConsumeBatches(t.Context(), fromQueue("q"), o, func(context.Context, []amqpjms.View) error {
				if time.Since(start)%(2*time.Second) == 0 {
					return io.EOF
				}
				return nil
			})
		})
		for round := range 20 {
			g.publish("q", "1", "2", "3")
			time.Sleep(2 * time.Second)
			require.EqualValues(t, 3*(round+1), g.consumer().Handled)
		}
	})
}

func TestStatusCountsEachMessageOfABatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2", "3")
		var sizes []int
		done := inBackground(func() error {
			o := &amqpjms.ConsumeOptions{Batch: 3, BatchWait: time.Second}
			return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error {
				sizes = append(sizes, len(batch))
				return map[int]error{1: io.EOF}[len(sizes)]
			})
		})
		time.Sleep(time.Minute)
		require.Equal(t, amqpjms.ConsumerStatus{Consumer: fromQueue("q"), Handled: 3, Retried: 3}, g.consumer())
		require.NoError(t, <-done)
		require.Equal(t, 3, sizes[0])
	})
}
