package clienttest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestConsumeStopsSoonAfterGraceWhileTheUplinkStalls(t *testing.T) {
	const grace = 2 * time.Second
	for name, settled := range map[string]func(amqpjms.View, error){"plain": nil, "with Settled": func(amqpjms.View, error) {}} {
		t.Run(name, func(t *testing.T) {
			withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
				held, resumed := new(atomic.Bool), make(chan struct{})
				defer close(resumed)
				g.holdWrites(held, resumed)
				g.dial()
				require.NoError(t, g.sendText("large", "attaches the link"))
				g.publish("q", "1", "2", "3")
				ctx, stop := context.WithCancel(t.Context())
				proceed := make(chan struct{})
				ended := inBackground(func() error {
					return consume(ctx, g, &amqpjms.ConsumeOptions{Held: 3, Grace: grace, Settled: settled}, func(context.Context, amqpjms.View) error {
						<-proceed
						return nil
					})
				})
				held.Store(true)
				inBackground(func() error { return g.sendSize("large", 8<<20) })
				start := time.Now()
				stop()
				close(proceed)
				if err := <-ended; err != nil {
					require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
				}
				require.LessOrEqual(t, time.Since(start), grace+1500*time.Millisecond)
			})
		})
	}
}

func TestStopReturnsTheGroupOfAHandlerThatFailsWithinGrace(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.broker.Product = brokerJProduct // on Artemis, a group stays unsettled
		g.dial()
		g.publish("q", "a/1")
		err := consume(g.within(time.Second), g, &amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
			time.Sleep(2 * time.Second)
			return errors.New("has failed")
		})
		require.NoError(t, err)
		require.Equal(t, 1, g.outcomes(""), "the message is settled, not left to the end of its link")
		require.Equal(t, []string{"a/1"}, g.queued("q"))
	})
}

func TestLostPreSettledMessagesAreCounted(t *testing.T) {
	type row struct {
		preSettled, browses, stops, obeys bool
		texts                             string
		lost                              int
	}
	withRigs(t, map[string]row{
		"during a stop":            {preSettled: true, stops: true, texts: "1 2 3 4", lost: 3},
		"while running":            {preSettled: true, texts: "1 2 3 4", lost: 3},
		"behind their group":       {preSettled: true, stops: true, texts: "a/1 a/2 a/3", lost: 2},
		"only the running message": {preSettled: true, stops: true, texts: "1"},
		"with a canceled handler":  {preSettled: true, stops: true, obeys: true, texts: "1 2 3 4", lost: 4},
		"only a canceled handler":  {preSettled: true, obeys: true, texts: "1", lost: 1},
		"unsettled":                {stops: true, texts: "1 2 3 4"},
		"browsed":                  {browses: true, texts: "1 2 3 4"},
	}, func(t *testing.T, g *rig, r row) {
		g.answer("q", amqptest.Answer{PreSettles: r.preSettled || r.browses})
		g.dial()
		g.publish("q", strings.Fields(r.texts)...)
		ctx, stop := context.WithCancel(g.within(time.Minute))
		defer stop()
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: r.preSettled, Browse: r.browses}
		done := inBackground(func() error {
			return g.Consume(ctx, from, nil, func(ctx context.Context, _ amqpjms.View) error {
				time.Sleep(2 * time.Second)
				if r.obeys {
					return ctx.Err()
				}
				return nil
			})
		})
		if r.stops {
			stop()
		}
		time.Sleep(time.Second)
		g.broker.Detach("q")
		require.NoError(t, <-done)
		require.Equal(t, min(r.lost, 1), strings.Count(g.logs.String(), "were lost with their link"))
		if r.lost > 0 {
			require.Contains(t, g.logs.String(), fmt.Sprintf(" messages=%d ", r.lost))
		}
	})
}

// The messages of a browser are pre-settled, but stay in their queue, so a stop need not handle them.
func TestBrowserStopsWithoutHandlingWhatItHolds(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		g.publish("q", numbered("", 100)...)
		from, calls := fromQueue("q"), 0
		from.Browse = true
		ctx, stop := context.WithCancel(g.within(time.Hour))
		defer stop()
		defer time.Sleep(time.Minute) // if the test fails, a handler is still running
		err := g.Consume(ctx, from, nil, func(context.Context, amqpjms.View) error {
			calls++
			time.Sleep(time.Second)
			stop()
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 1, calls)
	})
}

func TestStopIsQuickUnlessWaitingCanSaveAMessage(t *testing.T) {
	type row struct {
		peer amqpjms.Peer
		from amqpjms.Consumer
	}
	withRigs(t, map[string]row{
		"unsettled, on RabbitMQ 3":                {amqpjms.RabbitMQ3(), fromQueue("q")},
		"unsettled, on Broker-J":                  {amqpjms.BrokerJ(), fromQueue("q")},
		"the subscription ends with its link":     {amqpjms.Artemis(), amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), PreSettled: true}},
		"the peer is not known to answer a drain": {amqpjms.Peer{}, preSettledQueue()},
	}, func(t *testing.T, g *rig, r row) {
		g.options.Peer, g.broker.Product = r.peer, ""
		g.broker.IgnoresDrain = func() bool { return true }
		g.dial()
		done := g.consume(r.from, &amqpjms.ConsumeOptions{Held: 10}, nil)
		time.Sleep(2 * time.Second) // the window has opened, and no returned message is on its way
		start := time.Now()
		require.NoError(t, g.Close(t.Context()))
		require.NoError(t, <-done)
		require.Less(t, time.Since(start), 500*time.Millisecond)
	})
}

func TestPreSettledConsumerDoesNotWaitForGraceAfterLosingItsLink(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		g.publish("q", "failing")
		g.consume(preSettledQueue(), nil, asTextSays)
		g.broker.Detach("q")
		g.publish("q", "next")
		time.Sleep(5 * time.Second)
		require.Equal(t, "next", g.handled.String())
	})
}

func TestStopReportsASettledThatHasOutlastedALostLink(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		g.publish("q", "failing")
		resumed := make(chan struct{})
		defer close(resumed)
		time.AfterFunc(time.Second, func() { g.broker.Detach("q") })
		o := &amqpjms.ConsumeOptions{Grace: time.Second, Settled: func(amqpjms.View, error) { <-resumed }}
		require.ErrorIs(t, g.Consume(g.within(10*time.Second), preSettledQueue(), o, asTextSays), amqpjms.ErrGraceOverrun)
	})
}

// The heap belongs to the whole process, so this test must not be parallel.
func TestEndedCallsLeaveNoLinksInMemory(t *testing.T) {
	processors := runtime.GOMAXPROCS(1) // the runtime's caches for each processor are on the heap too
	defer runtime.GOMAXPROCS(processors)
	withRig(t, func(t *testing.T, g *rig) {
		const calls = 100
		g.dial()
		sizeAfter := func(n int) int {
			for range n {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				require.NoError(t, g.Consume(ctx, fromQueue("q"), nil, asTextSays))
				cancel()
			}
			time.Sleep(2 * time.Minute)
			g.broker.ForgetFrames()
			runtime.GC() // with the next, this empties the pools
			return heap()
		}
		young := sizeAfter(5)
		grown := sizeAfter(calls) - young
		t.Logf("the heap has grown by %d bytes", grown)
		require.Less(t, grown, 500*calls)
	})
}
