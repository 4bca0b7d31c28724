package clienttest

import (
	"context"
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

// A job that its deadline ends names a failure that still stands. The failure is only text, as it may concern one of many
// messages: a caller that took it for the result of the whole call could repeat finished work, or give up on its own message.
func TestStoppedJobNamesItsFailure(t *testing.T) {
	type row struct {
		before  func(*rig) // runs before the Client connects
		during  func(*rig) // runs a second after the job has begun
		inputs  []string
		handled int
		says    []string // empty if the error must be that of an empty queue
	}
	refusesAttach := func(g *rig) {
		g.answer("q", amqptest.Answer{Refuse: "amqp:not-found"})
		g.broker.Detach("q")
	}
	refusesCommits := func(times int) func(*rig) {
		return func(g *rig) {
			g.broker.Commit = func(messages [][]byte) []byte {
				if times--; times < 0 {
					return amqptest.Accepted()
				}
				return refuseCommits(messages)
			}
		}
	}
	losesAnswers := func(g *rig) { g.broker.Commit = func([][]byte) []byte { return amqptest.NoAnswer() } }
	cut := func(g *rig) { g.broker.Cut() }
	withTxRigs(t, map[string]row{
		"an empty queue":                              {},
		"too few messages":                            {inputs: []string{"1"}, handled: 1},
		"an outage that is over":                      {during: cut},
		"a link that is back":                         {during: func(g *rig) { g.broker.Detach("q") }},
		"a handler that has recovered":                {inputs: []string{"fails once"}, handled: 1},
		"a commit that has recovered":                 {before: refusesCommits(1), inputs: []string{"poison"}, handled: 1},
		"a message that was given up":                 {inputs: []string{"hopeless"}},
		"a message that another consumer has handled": {inputs: []string{"is handed back"}, during: func(g *rig) { g.serve("q", nil, counting(new(atomic.Int64))) }},

		"an unanswered attach":     {before: func(g *rig) { g.answer("q", amqptest.Answer{Silence: true}) }, says: []string{"; not attached: the first attach is under way"}},
		"an outage":                {during: (*rig).crash, says: []string{"; not connected: ", "broker is down"}},
		"a refused attach":         {during: refusesAttach, says: []string{"; not attached: ", "amqp:not-found"}},
		"a failing handler":        {inputs: []string{"fails"}, says: []string{"; a message has failed: no luck"}},
		"a panic":                  {inputs: []string{"panics"}, says: []string{"panic: no luck"}},
		"a message handed back":    {inputs: []string{"is handed back"}, says: []string{"; a message has failed: handed back"}},
		"one that others overtake": {inputs: []string{"fails", "fails once"}, handled: 1, says: []string{"no luck"}},
		"a missing output queue":   {before: badQueues()["missing"].install, inputs: []string{"1!"}, says: []string{"not sent to queue \"bad\"", "amqp:not-found"}},
		"a refused commit":         {before: refusesCommits(1000), inputs: []string{"poison"}, says: []string{"the broker refused the commit"}},
		"a lost answer":            {before: losesAnswers, during: cut, inputs: []string{"1"}, says: []string{"outcome unknown"}},
		"and then an outage":       {before: losesAnswers, during: (*rig).crash, inputs: []string{"1"}, says: []string{"outcome unknown", "broker is down"}},
	}, func(t *testing.T, g *rig, row row) {
		if row.before != nil {
			row.before(g)
		}
		g.dial()
		g.publish("q", row.inputs...)
		failed := false
		ended := inBackground(func() error {
			// The deadline comes before the 20 s after which an attach counts as unanswered. If they tied, either could win.
			return g.ConsumeTx(g.within(19*time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 3}, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				switch text := textIn(v); {
				case text == "fails":
					return fmt.Errorf("no luck: %w", net.ErrClosed)
				case text == "fails once" && !failed:
					failed = true
					return io.EOF
				case text == "is handed back":
					return amqpjms.ErrRedeliver
				case text == "panics":
					panic("no luck")
				case text == "hopeless":
					return amqpjms.Permanent(io.EOF)
				}
				return relay(ctx, tx, v)
			})
		})
		time.Sleep(time.Second)
		if row.during != nil {
			row.during(g)
		}
		err := <-ended

		plain := fmt.Errorf(`amqpjms: consume from queue "q": stopped before the end (messages handled: %d): %w`, row.handled, context.DeadlineExceeded)
		require.IsType(t, plain, err)
		require.Equal(t, context.DeadlineExceeded, errors.Unwrap(err), "it wraps nothing else")
		require.NotErrorAs(t, err, new(*amqp.Error))
		added, ok := strings.CutPrefix(err.Error(), plain.Error())
		require.True(t, ok, err)
		require.Equal(t, row.says == nil, added == "", err)
		require.NotContains(t, added, "amqpjms:")
		require.NotContains(t, added, "\n")
		for _, words := range row.says {
			require.Contains(t, added, words)
		}
	})
}

func TestJobThatBeginsInAnOutageNamesIt(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.crash()
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true}, nil)
		require.ErrorContains(t, <-ended, "context deadline exceeded; not connected: ")
	})
}

func TestStoppedJobNamesItsDeadLetterQueue(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("dead", amqptest.Answer{Refuse: "amqp:not-found"})
		g.dial()
		g.publish("q", "1")
		o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		err := g.Consume(g.within(20*time.Second), fromQueue("q"), o, func(context.Context, amqpjms.View) error { return amqpjms.Permanent(io.EOF) })
		require.ErrorContains(t, err, `a message has failed: cannot move it to the dead-letter queue: not sent to queue "dead"`)
		require.NotErrorIs(t, err, amqpjms.ErrNotSent)
	})
}

func TestCommitThatFailsDuringAStopIsLogged(t *testing.T) {
	type row struct{ input, says string }
	withTxRigs(t, map[string]row{
		"a missing output queue": {"1!", "amqp:not-found"},
		"a refused commit":       {"poison", "the broker refused the commit"},
		"a successful commit":    {"1", ""},
	}, func(t *testing.T, g *rig, row row) {
		badQueues()["missing"].install(g)
		g.broker.Commit = refuseCommits
		g.dial()
		g.publish("q", row.input)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		require.NoError(t, g.ConsumeTx(ctx, fromQueue("q"), nil, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			cancel()
			return relay(ctx, tx, v)
		}))
		if row.says == "" {
			require.NotContains(t, g.logs.String(), "WARN")
			return
		}
		require.Equal(t, 1, strings.Count(g.logs.String(), "commit failed while the consumer was stopping"), g.logs.String())
		require.Contains(t, g.logs.String(), row.says)
		require.Equal(t, []string{row.input}, g.queued("q"))
	})
}

func TestJobThatNeverStartedBlamesNoAttach(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		err := g.Consume(ctx, fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, counting(new(atomic.Int64)))
		require.ErrorIs(t, err, context.Canceled)
		require.NotContains(t, err.Error(), "attach")
	})
}

func TestCommitThatOutlastsAStopIsNamed(t *testing.T) {
	withTxRigs(t, map[string][]string{"alone": {"1"}, "beside a handler": {"1", "hangs"}}, func(t *testing.T, g *rig, inputs []string) {
		g.broker.Commit = func([][]byte) []byte { return amqptest.NoAnswer() }
		g.dial()
		g.publish("q", inputs...)
		err := g.ConsumeTx(g.within(5*time.Second), fromQueue("q"), nil, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "hangs" {
				<-ctx.Done()
			}
			return relay(ctx, tx, v)
		})
		require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
		require.NotErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		require.ErrorContains(t, err, "commits still waiting for the broker after the grace of 30s: 1")
		require.Equal(t, len(inputs) > 1, strings.Contains(err.Error(), "handlers still running after the grace of 30s: 1"), err)
	})
}
