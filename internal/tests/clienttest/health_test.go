package clienttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// requireHealth checks the consumer once a second for the duration. want is a part of its error, or "" for none.
func (g *rig) requireHealth(d time.Duration, want string) {
	g.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		if want == "" {
			require.NoError(g.t, g.Status().Err, "%v before the end", time.Until(end))
		} else {
			require.ErrorContains(g.t, g.Status().Err, want, "%v before the end", time.Until(end))
		}
	}
}

// keepBusy publishes a message to "q" every five seconds, until the returned function is called.
func (g *rig) keepBusy() (stop func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	go func() {
		for ctx.Err() == nil {
			g.broker.Publish("q", must((&amqp.Message{Value: "good"}).MarshalBinary()))
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Second):
			}
		}
	}()
	return cancel
}

// failBad fails for each text that contains "bad".
func failBad(err error) func(context.Context, amqpjms.View) error {
	return func(_ context.Context, v amqpjms.View) error {
		if strings.Contains(textIn(v), "bad") {
			return err
		}
		return nil
	}
}

func TestHealthDuringAnHourOfFailures(t *testing.T) {
	down := errors.New("the database is down")
	type row struct {
		texts   []string
		err     error
		batches bool
	}
	withRigs(t, map[string]row{
		"one message":              {texts: []string{"1"}, err: down},
		"a few messages":           {texts: numbered("", 3), err: down},
		"a batch":                  {texts: numbered("", 3), err: down, batches: true},
		"one is handed back":       {texts: []string{"1"}, err: errors.Join(down, amqpjms.ErrRedeliver)},
		"a batch is handed back":   {texts: numbered("", 3), err: errors.Join(down, amqpjms.ErrRedeliver), batches: true},
		"the same are handed back": {texts: []string{"1", "1", "1"}, err: errors.Join(down, amqpjms.ErrRedeliver)},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		var cured atomic.Bool
		handle := func() error {
			if cured.Load() {
				return nil
			}
			return row.err
		}
		ctx := g.within(2 * time.Hour)
		inBackground(func() error {
			if row.batches {
				return g.ConsumeBatches(ctx, fromQueue("q"), nil, func(context.Context, []amqpjms.View) error { return handle() })
			}
			return g.Consume(ctx, fromQueue("q"), nil, func(context.Context, amqpjms.View) error { return handle() })
		})
		time.Sleep(time.Minute)
		g.publish("q", row.texts...)
		g.requireHealth(30*time.Second, "")
		time.Sleep(2 * time.Second)
		g.requireHealth(time.Hour, "the last failure: the database is down")
		cured.Store(true)
		time.Sleep(11 * time.Second)
		g.requireHealth(time.Minute, "")
	})
}

func TestHealthExcusesOnlyALoneMessage(t *testing.T) {
	type row struct {
		texts  []string
		err    error
		stalls bool
	}
	withRigs(t, map[string]row{
		"a later one has finished":    {[]string{"bad", "good"}, io.EOF, false},
		"it is handed back":           {[]string{"bad", "good"}, amqpjms.ErrRedeliver, false},
		"an earlier one has finished": {[]string{"good", "bad"}, io.EOF, true},
		"two fail":                    {[]string{"bad", "bad too", "good"}, io.EOF, true},
		"its group waits":             {[]string{"a/bad", "a/next", "good"}, io.EOF, true},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", row.texts...)
		g.consume(fromQueue("q"), nil, failBad(row.err))
		time.Sleep(time.Minute)
		require.Equal(t, "good", g.handled.String())
		want := ""
		if row.stalls {
			want = "the last failure: EOF"
		}
		g.requireHealth(10*time.Minute, want)
	})
}

func TestHealthOfCorrectServices(t *testing.T) {
	withRigs(t, map[string]func(*rig) (stop func()){
		"idle": func(g *rig) func() {
			g.consume(fromQueue("q"), nil, nil)
			return func() {}
		},
		"ten-minute handlers": func(g *rig) func() {
			g.publish("q", numbered("", 4)...)
			g.consume(fromQueue("q"), nil, taking(10*time.Minute))
			return func() {}
		},
		"a ten-minute handler fails once": func(g *rig) func() {
			g.publish("q", "1")
			failed := false
			g.consume(fromQueue("q"), nil, func(context.Context, amqpjms.View) error {
				time.Sleep(10 * time.Minute)
				if !failed {
					failed = true
					return io.EOF
				}
				return nil
			})
			return func() {}
		},
		"a poison message in a busy service": func(g *rig) func() {
			g.publish("q", "a/bad", "a/next")
			g.consume(fromQueue("q"), nil, failBad(io.EOF))
			return g.keepBusy()
		},
		"a message is handed back until another consumer takes it": func(g *rig) func() {
			g.publish("q", "bad")
			returns := 0
			g.broker.Redeliver = func(message []byte, _ bool) []byte {
				if returns++; returns == 5 {
					return must((&amqp.Message{Value: "good"}).MarshalBinary())
				}
				return message
			}
			g.consume(fromQueue("q"), nil, failBad(amqpjms.ErrRedeliver))
			return func() {}
		},
	}, func(t *testing.T, g *rig, start func(*rig) func()) {
		g.dial()
		stop := start(g)
		defer stop()
		time.Sleep(time.Second)
		g.requireHealth(45*time.Minute, "")
		require.NotContains(t, g.logs.String(), "may hang")
	})
}

func TestHealthNeverExcusesAFailingCopy(t *testing.T) {
	type row struct {
		answer      amqptest.Answer
		busy, inATx bool
	}
	missing := amqptest.Answer{Refuse: "amqp:not-found"}
	withRigs(t, map[string]row{
		"missing":                    {answer: missing},
		"missing, in a busy service": {answer: missing, busy: true},
		"full, in a busy service":    {answer: amqptest.Answer{Blocked: true}, busy: true},
		"missing, in a transaction":  {answer: missing, busy: true, inATx: true},
	}, func(t *testing.T, g *rig, row row) {
		g.answer("dead", row.answer)
		g.dial()
		g.publish("q", "bad", "good")
		o, handle := amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, failBad(amqpjms.ErrPermanent)
		if row.inATx {
			g.consumeTx(o, func(ctx context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return handle(ctx, v) })
		} else {
			g.consume(fromQueue("q"), &o, handle)
		}
		if row.busy {
			defer g.keepBusy()()
		}
		time.Sleep(time.Second)
		g.requireHealth(28*time.Second, "")
		time.Sleep(2 * time.Second)
		g.requireHealth(5*time.Minute, "cannot move it to the dead-letter queue")
		require.NotZero(t, g.consumer().Handled)
	})
}

func TestHealthShowsAFailingSafetyCopy(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.announce(namedRabbit, "4.2.0")
		g.answer(rabbitSafety, amqptest.Answer{Refuse: "amqp:unauthorized-access"})
		g.dial()
		g.publish("/queues/q", "bad", "good")
		g.consume(fromQueue("q"), nil, failBad(amqpjms.ErrPermanent))
		time.Sleep(31 * time.Second)
		g.requireHealth(time.Minute, "q.amqpjms-dead")
	})
}

// Each of these messages fails only once on a link.
func TestHealthOutlastsLinks(t *testing.T) {
	withRigs(t, map[string]func(*rig) (want string, breakLink func()){
		"commits are refused": func(g *rig) (string, func()) {
			g.broker.Commit = refuseCommits
			g.consumeTx(amqpjms.ConsumeOptions{}, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				time.Sleep(5 * time.Second)
				return relay(ctx, tx, v)
			})
			return "refused the commit", func() {}
		},
		"the handler fails": func(g *rig) (string, func()) {
			g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Minute }}, failFor("poison", io.EOF))
			return "EOF", g.broker.Cut
		},
		"the handler is interrupted": func(g *rig) (string, func()) {
			g.consume(fromQueue("q"), nil, func(ctx context.Context, _ amqpjms.View) error { <-ctx.Done(); return ctx.Err() })
			return "the link ended while the handler was running", g.broker.Cut
		},
	}, func(t *testing.T, g *rig, start func(*rig) (string, func())) {
		g.dial()
		g.publish("q", "poison")
		want, breakLink := start(g)
		seen := 0
		for round := range 30 {
			time.Sleep(20*time.Second + time.Millisecond)
			if round >= 2 {
				err := g.Status().Err
				require.ErrorContains(t, err, want, "round %d", round)
				seen += strings.Count(err.Error(), "stalled")
			}
			breakLink()
		}
		require.NotZero(t, seen, "stalls, rather than lost links")
		g.crash()
		time.Sleep(time.Minute)
	})
}

func TestHealthEscapesTheLastFailure(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "bad")
		g.consume(fromQueue("q"), nil, failBad(amqpjms.ErrNotSent))
		g.publish("r", "bad")
		g.consume(fromQueue("r"), nil, failBad(errors.New("no customer a\nb\x1b[2J")))
		time.Sleep(time.Minute)
		require.ErrorContains(t, g.Status().Err, `no customer a\nb\x1b[2J`)
		require.NotErrorIs(t, g.Status().Err, amqpjms.ErrNotSent)
	})
}

func TestStatusInJSONShowsErrors(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "bad")
		g.consume(fromQueue("q"), nil, failBad(io.EOF))
		var healthy amqpjms.Status
		require.NoError(t, json.Unmarshal(must(json.Marshal(g.Status())), &healthy))
		require.NoError(t, healthy.Err)

		time.Sleep(time.Minute)
		status := g.Status()
		var got struct {
			Err, Own  string
			Consumers []struct{ Err string }
		}
		require.NoError(t, json.Unmarshal(must(json.Marshal(struct {
			amqpjms.Status
			Own string
		}{status, "kept"})), &got))
		require.Contains(t, got.Err, "EOF")
		require.Equal(t, status.Err.Error(), got.Err)
		require.Equal(t, status.Consumers[0].Err.Error(), got.Consumers[0].Err)
		require.Equal(t, "kept", got.Own)

		require.NoError(t, g.Close(t.Context()))
		require.ErrorIs(t, g.Status().Err, net.ErrClosed)
	})
}

func TestHealthNoticesThatAWholeBacklogIsHandedBack(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		returns := 0
		g.broker.Redeliver = func([]byte, bool) []byte { // the next message of a long backlog
			returns++
			return must((&amqp.Message{Value: fmt.Sprint(returns)}).MarshalBinary())
		}
		g.dial()
		g.publish("q", "a", "b", "c")
		g.consume(fromQueue("q"), nil, func(context.Context, amqpjms.View) error {
			time.Sleep(10 * time.Millisecond)
			return amqpjms.ErrRedeliver
		})
		time.Sleep(20 * time.Second)
		require.NoError(t, g.Status().Err)
		time.Sleep(15 * time.Second)
		for range 12 {
			time.Sleep(5 * time.Second)
			require.ErrorContains(t, g.Status().Err, "handed back")
		}
		require.NoError(t, g.Close(g.within(time.Minute)))
	})
}

func TestFirstFailureIsAStallOnlyIfItHoldsUpOthers(t *testing.T) {
	type row struct {
		texts []string
		held  int
		want  string
	}
	withRigs(t, map[string]row{
		"alone":              {texts: []string{"bad"}},
		"two, without group": {texts: []string{"bad", "bad too"}},
		"its group waits":    {texts: []string{"a/bad", "a/next"}, want: "stalled"},
		"the window is full": {texts: []string{"bad", "next"}, held: 1, want: "stalled"},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", row.texts...)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: row.held, Backoff: func(int) time.Duration { return 40 * time.Second }}, failBad(io.EOF))
		g.requireHealth(29*time.Second, "")
		time.Sleep(4 * time.Second)
		g.requireHealth(6*time.Second, row.want)
		time.Sleep(4 * time.Second)
		g.requireHealth(time.Minute, "stalled") // after the second failure
	})
}

func TestHealthNoticesThatEverythingIsGivenUp(t *testing.T) {
	withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
		g.dial()
		var cured atomic.Bool
		consume(g, fromQueue("q"), amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, func(amqpjms.View) error {
			if cured.Load() {
				return nil
			}
			return amqpjms.Permanent(io.EOF)
		})
		defer g.keepBusy()()
		g.requireHealth(4*time.Minute+45*time.Second, "")
		time.Sleep(15 * time.Second)
		g.requireHealth(10*time.Minute, "has given up on every message")
		g.broker.Cut()
		time.Sleep(10 * time.Second)
		g.requireHealth(time.Minute, "has given up on every message")
		cured.Store(true)
		time.Sleep(6 * time.Second)
		g.requireHealth(time.Minute, "")
	})
}

func TestHealthAfterGivingUpEndsWithTheMessages(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.consume(fromQueue("q"), nil, givingUp)
		stop := g.keepBusy()
		time.Sleep(6 * time.Minute)
		stop()
		g.requireHealth(4*time.Minute, "has given up on every message")
		time.Sleep(time.Minute + time.Second)
		g.requireHealth(time.Minute, "")
		g.publish("q", "one more")
		g.requireHealth(time.Minute, "has given up on every message")
	})
}

func TestHealthOfServicesThatGiveUpOnPurpose(t *testing.T) {
	withRigs(t, map[string]func(g *rig, second int){
		"a validator rejects 30%": func(g *rig, second int) {
			if second%10 < 3 {
				g.publish("q", "bad")
			} else {
				g.publish("q", "good")
			}
		},
		"a burst of bad messages": func(g *rig, second int) {
			if second == 0 || second == 400 {
				g.publish("q", numbered("bad", 200)...)
			}
		},
		"a sorter of dead letters": func(g *rig, _ int) {
			g.store("q", &amqp.Message{ApplicationProperties: map[string]any{"DeadLetterSource": "orders"}, Value: "bad"})
		},
	}, func(t *testing.T, g *rig, publish func(*rig, int)) {
		g.dial()
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, failBad(amqpjms.ErrPermanent))
		for second := range 600 {
			publish(g, second)
			g.requireHealth(time.Second, "")
		}
		require.GreaterOrEqual(t, g.consumer().GivenUp, int64(180))
	})
}
