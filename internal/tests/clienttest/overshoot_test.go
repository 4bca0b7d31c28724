package clienttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// These tests are about brokers that miscount if a link's credit changes while they are using it.

func preSettledQueue() amqpjms.Consumer {
	return amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}
}

func TestCreditIsToppedUpUnlessTheBrokerOvershoots(t *testing.T) {
	for _, tt := range []struct {
		peer               amqpjms.Peer
		preSettled, topsUp bool
	}{
		{amqpjms.ActiveMQ(), true, false},
		{amqpjms.ActiveMQ(), false, true},
		{amqpjms.RabbitMQ3(), true, false},
		{amqpjms.RabbitMQ3(), false, false},
		{amqpjms.RabbitMQ(), true, true},
		{amqpjms.Artemis(), true, true},
	} {
		t.Run(fmt.Sprint(tt.peer.Product, ", pre-settled ", tt.preSettled), func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.options.Peer = tt.peer
				p.dial()
				from := fromQueue("q")
				from.PreSettled = tt.preSettled
				inBackground(func() error {
					return p.Consume(p.ctx, from, &amqpjms.ConsumeOptions{Held: 10}, func(context.Context, amqpjms.View) error { return nil })
				})
				for id := range uint32(9) {
					p.say(0, hexTransfer(id)+hexText("x"))
				}
				limit, _ := p.lastFlow()
				require.Equal(t, tt.topsUp, limit > 10)
				p.say(0, hexTransfer(9)+hexText("x"))
				limit, _ = p.lastFlow()
				require.Greater(t, limit, uint32(10))
			})
		})
	}
}

func TestPreSettledStopLetsClassicUseNewCredit(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.product = namedClassic
		p.dial()
		ctx, stop := context.WithCancel(p.ctx)
		handled := new(journal)
		done := inBackground(func() error {
			return p.Consume(ctx, preSettledQueue(), &amqpjms.ConsumeOptions{Held: 10}, func(_ context.Context, v amqpjms.View) error {
				fmt.Fprint(handled, textIn(v))
				return nil
			})
		})
		stop()
		for id := range uint32(2) {
			time.Sleep(300 * time.Millisecond)
			p.say(0, hexTransfer(id, hexTrue)+hexText("slow"))
		}
		require.Len(t, p.heard(codeFlow), 1)
		limit, answer := p.awaitDrain(0)
		require.EqualValues(t, 10, limit, "less credit would strand a message that has left the queue")
		time.Sleep(time.Second)
		p.say(0, hexTransfer(2, hexTrue)+hexText("late"), answer)
		require.NoError(t, <-done)
		require.Equal(t, "slow slow late", handled.String())
	})
}

func TestPreSettledStopLeavesArtemisItsCredit(t *testing.T) {
	for name, source := range map[string]amqpjms.Destination{"queue": amqpjms.Queue.Named("q"), "queue of a topic": amqpjms.Topic.Named("news::q")} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.product = namedArtemis
				p.dial()
				ctx, stop := context.WithCancel(p.ctx)
				done := inBackground(func() error {
					from := amqpjms.Consumer{Destination: source, PreSettled: true}
					return p.Consume(ctx, from, &amqpjms.ConsumeOptions{Held: 10}, func(context.Context, amqpjms.View) error { return nil })
				})
				stop()
				require.Len(t, p.heard(codeFlow), 2, "it drains at once")
				limit, answer := p.awaitDrain(0)
				require.EqualValues(t, 10, limit)
				time.Sleep(time.Second)
				require.Empty(t, done)
				p.say(0, answer)
				require.NoError(t, <-done)
			})
		})
	}
}

// Over a slow network, the messages that the broker has already forgotten take long to arrive.
func TestPreSettledStopWaitsWhileMessagesKeepArriving(t *testing.T) {
	for product, limit := range map[string]time.Duration{namedArtemis: 5 * time.Second, namedBrokerJ: 5 * time.Second, "unknown": 100 * time.Millisecond} {
		t.Run(product, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.product = product
				p.dial()
				ctx, stop := context.WithCancel(p.ctx)
				handled := 0
				done := inBackground(func() error {
					return p.Consume(ctx, preSettledQueue(), &amqpjms.ConsumeOptions{Held: 64}, func(context.Context, amqpjms.View) error { handled++; return nil })
				})
				stop()
				for id := range uint32(10) {
					time.Sleep(limit / 5)
					p.say(0, hexTransfer(id, hexTrue)+hexText("x"))
				}
				began := time.Now()
				require.NoError(t, <-done)
				require.Equal(t, 10, handled)
				require.Equal(t, limit, time.Since(began), "the peer does not answer the drain")
			})
		})
	}
}

// The messages keep arriving for all of Grace, so the retry must not wait for the end of the drain.
func TestLongDrainLeavesTimeForAWaitingMessage(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.product = namedArtemis
		p.dial()
		ctx, stop := context.WithCancel(p.ctx)
		var retried atomic.Bool
		done := inBackground(func() error {
			return p.Consume(ctx, preSettledQueue(), &amqpjms.ConsumeOptions{Held: 64, Grace: 4 * time.Second}, func(_ context.Context, v amqpjms.View) error {
				if textIn(v) == "waits" && v.Attempt() == 1 {
					return amqpjms.RetryAfter(time.Hour, nil)
				}
				retried.CompareAndSwap(false, textIn(v) == "waits")
				return nil
			})
		})
		p.say(0, hexTransfer(0, hexTrue)+hexText("waits"))
		time.Sleep(time.Second)
		stop()
		for id := range uint32(3) {
			time.Sleep(time.Second)
			p.say(0, hexTransfer(1+id, hexTrue)+hexText("x"))
		}
		require.True(t, retried.Load())
		require.NoError(t, <-done)
	})
}

// Classic reserves too many messages after two top-ups in a row, which can reorder a group when the link ends.
func TestCreditForGroupsIsNotToppedUpTwiceInARowOnClassic(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.product = namedClassic
		p.dial()
		p.consume("q", &amqpjms.ConsumeOptions{Key: func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom("all") }})
		limit, _ := p.lastFlow()
		topUps := 0
		for id := range uint32(150) {
			p.say(0, hexTransfer(id)+hexText("x"))
			next, _ := p.lastFlow()
			switch {
			case limit == id+1: // the credit was used up
				topUps = 0
			case next > limit:
				topUps++
			}
			require.LessOrEqual(t, topUps, 1, "after message %d", id)
			limit = next
		}
	})
}

func TestPreSettledStopEndsSoonUnderATrickle(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = namedClassic
		g.dial()
		g.consume(preSettledQueue(), nil, nil)
		time.Sleep(time.Second)
		g.publish("queue://q", "a")
		closed := inBackground(func() error { return g.Close(t.Context()) })
		for range 99 {
			time.Sleep(20 * time.Millisecond)
			g.publish("queue://q", "a")
		}
		require.Len(t, closed, 1)
		require.NoError(t, <-closed)
		require.Equal(t, 100, len(g.calls())+len(g.stored("queue://q")))
	})
}

func TestPreSettledStopKeepsToTheDeadlineOfClose(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = namedClassic
		g.dial()
		done := g.consume(preSettledQueue(), nil, nil)
		require.NoError(t, g.Close(g.within(100*time.Millisecond)))
		require.NoError(t, <-done)
	})
}

func TestJobEndsBetweenTheMessagesOfATrickle(t *testing.T) {
	withRigs(t, map[string]amqpjms.Consumer{"unsettled": fromQueue("q"), "pre-settled": preSettledQueue()}, func(t *testing.T, g *rig, from amqpjms.Consumer) {
		g.standFor(amqpjms.RabbitMQ3())
		g.dial()
		done := g.consume(from, &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 1}, nil)
		for range 4 {
			g.publish("/amq/queue/q", "a")
			time.Sleep(400 * time.Millisecond)
		}
		require.Len(t, done, 1)
		require.NoError(t, <-done)
	})
}

// A drain amid a burst makes Classic exceed its credit, and a pre-settled message beyond Limit would be lost.
func TestJobDelaysItsDrainOnlyIfThatCouldLoseAMessage(t *testing.T) {
	type row struct {
		peer       amqpjms.Peer
		preSettled bool
		limit      int
		delays     bool
	}
	for name, row := range map[string]row{
		"could lose":     {amqpjms.ActiveMQ(), true, 1, true},
		"no limit":       {amqpjms.ActiveMQ(), true, 0, false},
		"unsettled":      {amqpjms.RabbitMQ3(), false, 1, false},
		"another broker": {amqpjms.Artemis(), true, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.options.Peer = row.peer
				p.dial()
				from, o := fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Limit: row.limit}
				from.PreSettled = row.preSettled
				inBackground(func() error {
					return p.Consume(p.ctx, from, o, func(context.Context, amqpjms.View) error { return nil })
				})
				time.Sleep(100 * time.Millisecond)
				_, drains := p.lastFlow()
				require.Equal(t, !row.delays, drains)
				p.awaitDrain(0)
			})
		})
	}
}

func TestBlockedGroupHoldsUpNoOtherWithoutTopUps(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.RabbitMQ3())
		g.dial()
		g.publish("/amq/queue/q", append(slices.Repeat([]string{"stuck/"}, 100), slices.Repeat([]string{"other/"}, 1000)...)...)
		g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "stuck/" {
				return errors.New("stuck")
			}
			return nil
		})
		time.Sleep(10 * time.Second)
		require.Equal(t, 1000, strings.Count(g.handled.String(), "other/"))
	})
}

func TestBatchesFillWithoutTopUps(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = namedClassic
		g.dial()
		g.publish("queue://q", slices.Repeat([]string{"x"}, 1000)...)
		var sizes []int
		o := &amqpjms.ConsumeOptions{Batch: 100, BatchWait: time.Hour, Limit: 1000}
		require.NoError(t, g.ConsumeBatches(g.within(time.Minute), preSettledQueue(), o, func(_ context.Context, views []amqpjms.View) error {
			sizes = append(sizes, len(views))
			return nil
		}))
		require.Equal(t, slices.Repeat([]int{100}, 10), sizes)
	})
}
