package clienttest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A consumeFunc runs one kind of Consume for up to an hour, with a handler for single messages.
type consumeFunc func(g *rig, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) <-chan error

func everyConsume() map[string]consumeFunc {
	return map[string]consumeFunc{
		"Consume": func(g *rig, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) <-chan error {
			return inBackground(func() error {
				return g.Consume(g.within(time.Hour), from, &o, func(_ context.Context, v amqpjms.View) error { return handle(v) })
			})
		},
		"ConsumeBatches": func(g *rig, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) <-chan error {
			return inBackground(func() error {
				return g.ConsumeBatches(g.within(time.Hour), from, &o, func(_ context.Context, batch []amqpjms.View) (err error) {
					for _, v := range batch {
						err = errors.Join(err, handle(v))
					}
					return err
				})
			})
		},
		"ConsumeTx": func(g *rig, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) <-chan error {
			return inBackground(func() error {
				return g.ConsumeTx(g.within(time.Hour), from, &o, func(_ context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return handle(v) })
			})
		},
	}
}

// sendInvalidFor returns a handler that sends invalid UTF-8 for one text, and returns the error of that send.
func (g *rig) sendInvalidFor(text string) func(amqpjms.View) error {
	return func(v amqpjms.View) error {
		if textIn(v) != text {
			return nil
		}
		return fmt.Errorf("invoice: %w", g.sendText("out", "\xff"))
	}
}

func TestUnsendableMovesTheMessageToDeadLetter(t *testing.T) {
	withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
		g.dial()
		g.publish("q", "a/1", "a/2", "a/3")
		o := amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead"), Limit: 3}
		require.NoError(t, <-consume(g, fromQueue("q"), o, g.sendInvalidFor("a/2")))
		require.Equal(t, []string{"a/2"}, g.queued("dead"))
		require.Empty(t, g.queued("q"))
		require.NotContains(t, g.logs.String(), "will retry")
	})
}

func TestUnsendableWaitsWithoutDeadLetter(t *testing.T) {
	withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
		g.dial()
		g.publish("q", "a/1", "a/2")
		var fixed atomic.Bool
		done := consume(g, fromQueue("q"), amqpjms.ConsumeOptions{}, func(v amqpjms.View) error {
			if fixed.Load() {
				return nil
			}
			time.Sleep(3 * time.Second)
			return g.sendInvalidFor("a/1")(v)
		})
		time.Sleep(10 * time.Second)
		for range 30 { // during attempts and between them
			time.Sleep(time.Second)
			require.ErrorContains(t, g.Status().Err, "a message waits, because its handler cannot send: fix the handler, or set ConsumeOptions.DeadLetter: invoice: ")
		}
		require.Zero(t, g.frames("disposition", ""))
		fixed.Store(true)
		time.Sleep(time.Minute)
		require.NoError(t, g.Status().Err)
		require.EqualValues(t, 2, g.Status().Consumers[0].Handled)
		require.NoError(t, <-done)
	})
}

func TestOutputThatIsTooLargeWaitsWithoutDeadLetter(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("out", amqptest.Answer{MaxMessage: 10})
		g.dial()
		g.publish("q", "1")
		done := g.consumeTx(amqpjms.ConsumeOptions{}, func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error { return sending("x", "out")(tx) })
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, g.Status().Err, "its handler cannot send")
		require.NoError(t, <-done)
		require.Equal(t, []string{"1"}, g.queued("q"))
	})
}

func TestDeadLetterGetsNoMessageThatMaySucceed(t *testing.T) {
	for name, failure := range map[string]error{
		"the broker lacks a feature":    amqpjms.ErrUnsupported,
		"the handler hides the cause":   errors.New(amqpjms.ErrUnsendable.Error()),
		"the handler hands it back too": errors.Join(amqpjms.ErrUnsendable, amqpjms.ErrRedeliver),
	} {
		t.Run(name, func(t *testing.T) {
			withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
				g.dial()
				g.publish("q", "1")
				var calls atomic.Int32
				o := amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead"), Limit: 1}
				require.NoError(t, <-consume(g, fromQueue("q"), o, func(amqpjms.View) error {
					if calls.Add(1) > 3 {
						return nil
					}
					return failure
				}))
				require.EqualValues(t, 4, calls.Load())
				require.Empty(t, g.queued("dead"))
			})
		})
	}
}

// publishExpiring stores messages in the group "a". Those that are called "old" have expired.
func (g *rig) publishExpiring(texts ...string) {
	for _, text := range texts {
		expiry := time.Now().Add(24 * time.Hour)
		if text == "old" {
			expiry = time.Now().Add(-time.Second)
		}
		g.store("q", &amqp.Message{Properties: &amqp.MessageProperties{GroupID: new("a"), AbsoluteExpiryTime: &expiry}, Value: text})
	}
}

func TestExpiredMessageThatCannotBeResentIsGivenUp(t *testing.T) {
	withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
		g.dial()
		g.publishExpiring("1", "old", "2")
		require.NoError(t, <-consume(g, fromQueue("q"), amqpjms.ConsumeOptions{Limit: 3}, func(v amqpjms.View) error {
			return g.Resend(g.within(time.Minute), amqpjms.Queue.Named("out"), v, nil)
		}))
		require.Equal(t, 1, g.rejections())
		require.Subset(t, g.queued("out"), []string{"1", "2"}) // a batch repeats its halves
		require.NotContains(t, g.queued("out"), "old")
	})
}

func TestExpiredMessageThatATxCannotResendIsGivenUp(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publishExpiring("1", "old", "2")
		require.NoError(t, g.ConsumeTx(g.within(time.Minute), fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 3}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return tx.Resend(amqpjms.Queue.Named("out"), v, nil)
		}))
		require.Equal(t, []string{"1", "2"}, g.queued("out"))
	})
}

func TestExpiryGivesUpOnNoOtherFailure(t *testing.T) {
	type row struct {
		text string
		err  error
	}
	withRigs(t, map[string]row{
		"an expired message in an outage":       {"old", errors.New("the database is down")},
		"a live message with an expired output": {"1", errors.Join(amqpjms.ErrUnsendable, amqpjms.ErrExpired)},
		"a renewed copy that waited too long":   {"old", amqpjms.ErrExpired},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publishExpiring(row.text)
		end := time.Now().Add(10 * time.Minute)
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, func(context.Context, amqpjms.View) error {
			if time.Now().Before(end) {
				return row.err
			}
			return nil
		}))
		require.Equal(t, row.text, g.handled.String())
	})
}
