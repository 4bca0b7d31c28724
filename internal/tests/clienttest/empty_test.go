package clienttest

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func untilEmpty() *amqpjms.ConsumeOptions { return &amqpjms.ConsumeOptions{UntilEmpty: true} }

func TestUntilEmptyEnds(t *testing.T) {
	type row struct {
		options amqpjms.ConsumeOptions
		browse  bool
		handled string
		left    int
	}
	withRigs(t, map[string]row{
		"defaults":     {handled: "a b c"},
		"one held":     {options: amqpjms.ConsumeOptions{Held: 1}, handled: "a b c"},
		"lower limit":  {options: amqpjms.ConsumeOptions{Limit: 2}, handled: "a b", left: 1},
		"higher limit": {options: amqpjms.ConsumeOptions{Limit: 4}, handled: "a b c"},
		"browser":      {browse: true, handled: "a b c", left: 3},
	}, func(t *testing.T, g *rig, r row) {
		g.dial()
		g.publish("q", "a", "b", "c")
		from, start := fromQueue("q"), time.Now()
		from.Browse, r.options.UntilEmpty = r.browse, true
		require.NoError(t, <-g.consume(from, &r.options, nil))
		require.Less(t, time.Since(start), time.Second)
		require.Equal(t, r.handled, g.handled.String())
		require.Len(t, g.stored("q"), r.left)
	})
}

func TestUntilEmptyNeedsAnAnswer(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.IgnoresDrain = func() bool { return true }
		g.dial()
		start := time.Now()
		require.ErrorContains(t, <-g.consume(fromQueue("q"), untilEmpty(), nil), "did not say within 15s")
		require.Equal(t, 15*time.Second, time.Since(start).Round(time.Second))
		err := g.Consume(g.within(time.Second), fromQueue("q"), untilEmpty(), func(context.Context, amqpjms.View) error { return nil })
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestUntilEmptyDoesNotTrustOneAnswer(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		done := g.consume(fromQueue("q"), untilEmpty(), nil)
		for _, page := range []string{"a", "b", "c"} {
			time.Sleep(190 * time.Millisecond)
			g.publish("q", page)
		}
		require.NoError(t, <-done)
		require.Equal(t, "a b c", g.handled.String())
	})
}

func TestUntilEmptyWaitsForHandlers(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "first")
		start := time.Now()
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 4}, func(_ context.Context, v amqpjms.View) error {
			time.Sleep(time.Second)
			switch {
			case time.Since(start) < 20*time.Second:
				return errors.New("not yet")
			case textIn(v) == "first":
				return g.sendText("q", "follow-up")
			}
			return nil
		}))
		require.Equal(t, "first follow-up", g.handled.String())
	})
}

// Artemis and ActiveMQ do not answer if messages use up the credit.
func TestUntilEmptyAsksAgainAfterMessages(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var asked atomic.Bool
		g.broker.IgnoresDrain = func() bool { return !asked.Swap(true) }
		g.dial()
		g.publish("q", "opener") // which opens the window
		done := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 2}, nil)
		for _, text := range []string{"a", "b"} {
			time.Sleep(10 * time.Second)
			g.publish("q", text)
		}
		g.publish("q", "c")
		require.NoError(t, <-done)
		require.Equal(t, "opener a b c", g.handled.String())
	})
}

func TestUntilEmptyStartsTheLastBatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a", "b", "c", "d", "e")
		var sizes []int
		o := &amqpjms.ConsumeOptions{UntilEmpty: true, Batch: 3, BatchWait: time.Hour}
		require.NoError(t, g.ConsumeBatches(g.within(time.Second), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error {
			sizes = append(sizes, len(batch))
			return nil
		}))
		require.Equal(t, []int{3, 2}, sizes)
	})
}

func TestUntilEmptyLosesNoPreSettledMessageAtItsEnd(t *testing.T) {
	for after := 200 * time.Millisecond; after < 250*time.Millisecond; after += 5 * time.Millisecond {
		withRig(t, func(t *testing.T, g *rig) {
			g.answer("q", amqptest.Answer{PreSettles: true})
			g.dial()
			done := g.consume(fromQueue("q"), untilEmpty(), nil)
			time.Sleep(after)
			g.publish("q", "a")
			require.NoError(t, <-done)
			require.Equal(t, 1, len(g.handled.String())+len(g.stored("q")), "sent after %v", after)
		})
	}
}

// A halfOpen is a connection whose peer does not learn of its end.
type halfOpen struct{ net.Conn }

func (c halfOpen) Close() error { return c.SetDeadline(time.Now()) }

// dialsFirst gives the Client this connection first, and plain ones after it.
func (g *rig) dialsFirst(first net.Conn) {
	var dialed atomic.Bool
	g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
		if dialed.Swap(true) {
			return g.broker.Dial(), nil
		}
		return first, nil
	}
}

// cutsUnnoticed returns a handler whose first call ends the Client's next connection. The broker notices
// that only after a time.
func (g *rig) cutsUnnoticed(after time.Duration) func(context.Context, amqpjms.View) error {
	first := halfOpen{g.broker.Dial()}
	timer := time.AfterFunc(after+2*time.Millisecond, func() { first.Conn.Close() })
	g.t.Cleanup(func() { timer.Stop(); first.Conn.Close() })
	g.dialsFirst(first)
	var cut atomic.Bool
	return func(ctx context.Context, _ amqpjms.View) error {
		if !cut.Swap(true) {
			time.Sleep(time.Millisecond) // for the window to fill
			first.Close()
			<-ctx.Done()
		}
		return ctx.Err()
	}
}

func TestUntilEmptyWaitsForTheMessagesOfALostLink(t *testing.T) {
	type row struct {
		noticed, ends time.Duration
		handled       string
		recoded       bool
	}
	withRigs(t, map[string]row{
		"noticed at once": {handled: "a"},
		"encoded anew":    {handled: "a", recoded: true},
		"noticed late":    {noticed: time.Minute, ends: time.Minute, handled: "a"},
		"never noticed":   {noticed: time.Hour, ends: 75 * time.Second},
	}, func(t *testing.T, g *rig, r row) {
		cutOnce := g.cutsUnnoticed(r.noticed)
		m := &amqp.Message{Value: "a", Properties: &amqp.MessageProperties{}}
		if r.recoded {
			m.Properties.MessageID = "1"
			g.broker.Redeliver = func([]byte, bool) []byte {
				m.ApplicationProperties = map[string]any{}
				return must(m.MarshalBinary())
			}
		}
		g.dial()
		g.broker.Publish("q", must(m.MarshalBinary()))
		start := time.Now()
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), cutOnce))
		require.Equal(t, r.handled, g.handled.String())
		require.WithinDuration(t, start.Add(r.ends), time.Now(), 5*time.Second)
		require.Equal(t, r.noticed > 0, strings.Contains(g.logs.String(), "take back the messages of a lost link"))
	})
}

func TestUntilEmptyTellsALookAlikeFromALostMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		cutOnce := g.cutsUnnoticed(30 * time.Second)
		g.dial()
		g.publish("q", "tick", "other", "tick")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 2}, cutOnce))
		require.Equal(t, "tick tick other", g.handled.String())
	})
}

// A message that was accepted comes back only if the broker has dropped its link.
func TestUntilEmptyStopsWaitingWhenAMessageWhoseOutcomeWasLostIsBack(t *testing.T) {
	type row struct {
		lost    bool // the outcome of "a"
		handled string
		ends    time.Duration
	}
	withRigs(t, map[string]row{"lost": {true, "a a b", 0}, "not lost": {false, "a b", 75 * time.Second}}, func(t *testing.T, g *rig, r row) {
		first := &mutedConn{Conn: g.broker.Dial()}
		g.dialsFirst(first)
		g.broker.Redeliver = func(m []byte, _ bool) []byte { // as if another consumer took "held", and "b" were new
			return bytes.Replace(m, []byte("\x04held"), []byte("\x01b"), 1)
		}
		g.dial()
		g.broker.Publish("q", must((&amqp.Message{Value: "a", Properties: &amqp.MessageProperties{MessageID: "1"}}).MarshalBinary()))
		g.publish("q", "held")
		start := time.Now()
		done := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 10}, func(ctx context.Context, v amqpjms.View) error {
			time.Sleep(time.Millisecond)
			if textIn(v) == "held" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		first.muted.Store(r.lost)
		time.Sleep(5 * time.Millisecond)
		g.broker.Cut()
		require.NoError(t, <-done)
		require.Equal(t, r.handled, g.handled.String())
		require.WithinDuration(t, start.Add(r.ends), time.Now(), 5*time.Second)
	})
}

func TestUntilEmptyReportsMessagesThatKeepReturning(t *testing.T) {
	withRigs(t, map[string]int{"one": 1, "several": 30}, func(t *testing.T, g *rig, bad int) {
		g.standFor(amqpjms.BrokerJ())
		g.broker.RequeuesRejected = true
		g.dial()
		for n := range bad {
			g.publish("q", strconv.Itoa(n))
		}
		g.publish("q", "good")
		require.ErrorContains(t, <-g.consume(fromQueue("q"), untilEmpty(), func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "good" {
				return nil
			}
			return amqpjms.Permanent(errors.New("bad"))
		}), "set ConsumeOptions.DeadLetter")
		require.Equal(t, "good", g.handled.String())
		require.Len(t, g.stored("q"), bad)
	})
}

func TestUntilEmptyFinishesNewMessagesBeforeItReportsOneThatKeepsReturning(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.BrokerJ())
		g.broker.RequeuesRejected = true
		g.dial()
		g.publish("q", "bad", "good")
		recovering := failingFor(time.Minute)
		err := <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 10}, func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "good" {
				return recovering(ctx, v)
			}
			return amqpjms.Permanent(errors.New("bad"))
		})
		require.ErrorContains(t, err, "set ConsumeOptions.DeadLetter")
		require.Equal(t, "good", g.handled.String())
	})
}

// The commit times out before the Client knows that its connection is lost.
func TestUntilEmptyWaitsForTheMessagesOfAFailedCommit(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		socket := g.broker.Dial()
		first := &mutedConn{Conn: halfOpen{socket}}
		defer socket.Close()
		defer time.AfterFunc(50*time.Second, func() { first.Close() }).Stop()
		defer time.AfterFunc(70*time.Second, func() { socket.Close() }).Stop()
		g.dialsFirst(first)
		g.dial()
		g.publish("q", "a", "b")
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{UntilEmpty: true, Held: 1}, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			first.muted.Store(textIn(v) == "b")
			return relay(ctx, tx, v)
		}))
		require.Equal(t, []string{"a", "b"}, g.queued("out"))
	})
}

func TestUntilEmptyHandlesPreSettledMessagesBeforeItFails(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.IgnoresDrain = func() bool { return true }
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		g.publish("q", "a/1", "a/2", "a/3")
		err := <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 2, Held: 10}, func(context.Context, amqpjms.View) error {
			time.Sleep(10 * time.Second)
			return nil
		})
		require.ErrorContains(t, err, "did not say within 15s")
		require.Equal(t, "a/1 a/2 a/3", g.handled.String())
	})
}

// A slow handler leaves the link without credit, so a rejected message takes long to come back.
func TestSlowHandlerRecognizesReturningMessages(t *testing.T) {
	withRigs(t, map[string]amqpjms.ConsumeOptions{"limit": {Limit: 4}, "until empty": {UntilEmpty: true}}, func(t *testing.T, g *rig, o amqpjms.ConsumeOptions) {
		g.standFor(amqpjms.BrokerJ())
		g.broker.RequeuesRejected = true
		g.dial()
		g.publish("q", "1", "2", "3", "good")
		err := <-g.consume(fromQueue("q"), &o, func(_ context.Context, v amqpjms.View) error {
			time.Sleep(5 * time.Second)
			if textIn(v) == "good" {
				return nil
			}
			return amqpjms.Permanent(errors.New("bad"))
		})
		require.Equal(t, "good", g.handled.String(), "Consume returned %v", err)
		if o.UntilEmpty {
			require.ErrorContains(t, err, "set ConsumeOptions.DeadLetter")
		} else {
			require.NoError(t, err)
		}
	})
}

func TestLimitDoesNotCountACommitInDoubt(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var asked atomic.Bool
		g.broker.Commit = func([][]byte) []byte {
			if asked.Swap(true) {
				return amqptest.Accepted()
			}
			return amqptest.NoAnswer()
		}
		g.dial()
		g.publish("q", "a", "b", "c")
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{Limit: 1}, relay))
		require.Equal(t, []string{"a", "b"}, g.queued("out"))
	})
}

func TestUntilEmptyNeedsAnAnswerWhileAMessageKeepsFailing(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.IgnoresDrain = func() bool { return true }
		g.dial()
		g.publish("q", "a")
		require.ErrorContains(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 2}, failAlways), "did not say within 15s")
		require.Equal(t, []string{"a"}, g.queued("q"))
	})
}

func TestUntilEmptyDoesNotCountAnAnswerFromWhileAHandlerRan(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a")
		done := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 2, Held: 2}, taking(time.Second))
		time.Sleep(time.Second + 100*time.Millisecond)
		g.publish("q", "b")
		require.NoError(t, <-done)
		require.Equal(t, "a b", g.handled.String())
	})
}

// textWithID returns an encoded text that has a message id.
func textWithID(id, text string) []byte {
	return must((&amqp.Message{Value: text, Properties: &amqp.MessageProperties{MessageID: id}}).MarshalBinary())
}

func TestUntilEmptyWaitsAWhileForAMessageThatWasHandedBack(t *testing.T) {
	withRigs(t, map[string]string{"it returns late": "other back", "it never returns": "other"}, func(t *testing.T, g *rig, want string) {
		g.broker.Redeliver = func([]byte, bool) []byte { return textWithID("2", "other") }
		g.dial()
		g.broker.Publish("q", textWithID("1", "back"))
		start := time.Now()
		done := g.consume(fromQueue("q"), untilEmpty(), func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "back" && time.Since(start) < time.Second {
				return amqpjms.ErrRedeliver
			}
			return nil
		})
		time.Sleep(2 * time.Second)
		if strings.HasSuffix(want, "back") {
			g.broker.Publish("q", textWithID("1", "back"))
		}
		require.NoError(t, <-done)
		require.Equal(t, want, g.handled.String())
		require.Less(t, time.Since(start), 5*time.Second)
	})
}

func TestUntilEmptyGoesOnWhileNewMessagesArriveBesideOneThatKeepsReturning(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.BrokerJ())
		g.broker.RequeuesRejected = true
		g.dial()
		g.publish("q", "bad")
		done := g.consume(fromQueue("q"), untilEmpty(), asTextSays)
		texts := numbered("", 20)
		for _, text := range texts {
			time.Sleep(501 * time.Millisecond)
			g.publish("q", text)
		}
		require.ErrorContains(t, <-done, "set ConsumeOptions.DeadLetter")
		require.Equal(t, texts, g.calls())
	})
}

// The first message has left the link before the loss, so its id says nothing about that link.
func TestUntilEmptyWaitsAlthoughTheIDOfASettledMessageIsBack(t *testing.T) {
	withTxRigs(t, map[string]error{"committed": nil, "handed back": amqpjms.ErrRedeliver}, func(t *testing.T, g *rig, result error) {
		cutOnce := g.cutsUnnoticed(15 * time.Second)
		g.broker.Redeliver = func([]byte, bool) []byte { return textWithID("2", "kept") }
		g.dial()
		g.broker.Publish("q", textWithID("1", "first"))
		if result == nil {
			g.broker.Publish("q", textWithID("2", "kept"))
		}
		done := g.consumeTx(amqpjms.ConsumeOptions{UntilEmpty: true, Held: 1}, func(ctx context.Context, _ *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "first" {
				return result
			}
			return cutOnce(ctx, v)
		})
		time.Sleep(10 * time.Second)
		g.broker.Publish("q", textWithID("1", "again"))
		require.NoError(t, <-done)
		require.Equal(t, "first kept again kept", g.handled.String())
	})
}

// A message without an id is known to be a redelivery by its delivery count. Another consumer has taken the second message.
func TestUntilEmptyStopsWaitingWhenOneCountedMessageIsBack(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		cutOnce := g.cutsUnnoticed(5 * time.Second)
		g.broker.Redeliver = func(m []byte, failed bool) []byte {
			return counted(bytes.Replace(m, []byte("taken"), []byte("other"), 1), failed)
		}
		g.dial()
		g.publish("q", "a", "taken")
		start := time.Now()
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 2}, cutOnce))
		require.WithinDuration(t, start.Add(5*time.Second), time.Now(), time.Second)
	})
}
