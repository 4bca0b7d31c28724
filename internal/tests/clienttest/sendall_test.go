package clienttest

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func textMessages(texts ...string) (ms []*amqpjms.Message) {
	for _, text := range texts {
		ms = append(ms, amqpjms.NewText(text))
	}
	return ms
}

// requireTrue checks the results for numbered messages against the queue q, and returns how many arrived.
func (g *rig) requireTrue(results []amqpjms.SendResult) int {
	stored := g.stored("q")
	arrived := len(stored)
	for i, r := range results {
		found := len(stored) > 0 && stored[0].Value == strconv.Itoa(i)
		switch {
		case r.Err == nil:
			require.True(g.t, found, "message %d", i)
		case errors.Is(r.Err, amqpjms.ErrOutcomeUnknown):
			requireFate(g.t, r.Err, amqpjms.ErrOutcomeUnknown)
		default:
			requireFate(g.t, r.Err, amqpjms.ErrNotSent)
			require.False(g.t, found, "message %d", i)
			require.Zero(g.t, r.Stamp)
		}
		if found {
			require.Equal(g.t, must(amqpjms.Consumer{}.View(stored[0], time.Now()).MessageID()), r.Stamp.MessageID)
			stored = stored[1:]
		}
	}
	require.Empty(g.t, stored, "out of order, or sent twice")
	return arrived
}

func TestSendAllKeepsOrder(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		require.Empty(t, must(g.SendAll(t.Context(), toQueue("q"), nil)))
		g.crash()
		time.AfterFunc(time.Second, func() { g.down.Store(false) })
		require.Equal(t, 2500, g.requireTrue(must(g.SendAll(t.Context(), toQueue("q"), textMessages(numbered("", 2500)...)))))
		require.EqualValues(t, 2500, g.Status().Sent)
	})
}

func TestSendAllChecksFirst(t *testing.T) {
	withRigs(t, map[string]*amqpjms.Message{"nil": nil, "invalid text": amqpjms.NewText("\xff")}, func(t *testing.T, g *rig, bad *amqpjms.Message) {
		g.dial()
		results, err := g.SendAll(t.Context(), toQueue("q"), append(textMessages("0", "1"), bad))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "index 2")
		require.Zero(t, g.requireTrue(results))
		require.NotErrorAs(t, results[0].Err, new(*amqpjms.ValueError))
		require.ErrorAs(t, results[2].Err, new(*amqpjms.ValueError))
	})
}

func TestSendAllChecksSizesFirst(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{MaxMessage: 1000})
		g.dial()
		results, err := g.SendAll(t.Context(), toQueue("q"), textMessages("0", strings.Repeat("x", 1000), "2"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "index 1")
		require.Zero(t, g.requireTrue(results))
		for i, r := range results {
			require.Equal(t, i == 1, strings.Contains(r.Err.Error(), "at most 1000"), "message %d: %v", i, r.Err)
		}
	})
}

func TestSendAllKeepsTheBrokersErrorAfterOthersHaveArrived(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Outcome = func(_ string, m []byte) []byte {
			if bytes.HasSuffix(m, []byte("refused")) {
				return amqptest.RejectedWith("amqp:not-allowed")
			}
			return amqptest.Accepted()
		}
		g.dial()
		results, err := g.SendAll(t.Context(), toQueue("q"), textMessages("0", "refused"))
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		var remote *amqp.Error
		require.ErrorAs(t, err, &remote)
		require.Equal(t, amqp.ErrCondNotAllowed, remote.Condition)
		require.NotErrorAs(t, err, new(*amqp.ConnError))
		require.Equal(t, 1, g.requireTrue(results))
	})
}

func TestSendAllMatchesOnlyItsFirstFailure(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var lag time.Duration
		g.broker.Lag = func(string) time.Duration { // so that all messages are in flight before the first outcome
			lag += time.Millisecond
			return lag
		}
		g.broker.Outcome = func(_ string, m []byte) []byte {
			switch {
			case bytes.HasSuffix(m, []byte("rejected")):
				return amqptest.Rejected()
			case bytes.HasSuffix(m, []byte("released")):
				return amqptest.Released()
			}
			return amqptest.Accepted()
		}
		g.dial()
		results, err := g.SendAll(t.Context(), toQueue("q"), textMessages("0", "rejected", "released"))
		require.ErrorIs(t, results[2].Err, amqpjms.ErrReleased)
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		require.NotErrorIs(t, err, amqpjms.ErrReleased)
	})
}

func TestSendAllStopsAtFailure(t *testing.T) {
	type row struct {
		setUp       func(*rig)
		fate, cause error
		least, most int // arrive
	}
	withRigs(t, map[string]row{
		"one is rejected": {func(g *rig) {
			g.broker.Outcome = func(_ string, m []byte) []byte {
				if bytes.HasSuffix(m, []byte("\xa1\x015")) {
					return amqptest.Rejected()
				}
				return amqptest.Accepted()
			}
		}, amqpjms.ErrOutcomeUnknown, amqpjms.ErrNotAccepted, 5, 1005},
		"all are rejected": {func(g *rig) {
			g.broker.Outcome = func(string, []byte) []byte { return amqptest.Rejected() }
		}, amqpjms.ErrNotSent, amqpjms.ErrNotAccepted, 0, 0},
		"no credit":   {func(g *rig) { g.answer("q", amqptest.Answer{Blocked: true}) }, amqpjms.ErrNotSent, context.DeadlineExceeded, 0, 0},
		"no outcomes": {func(g *rig) { g.broker.NeverSettles = true }, amqpjms.ErrOutcomeUnknown, context.DeadlineExceeded, 1000, 1000},
		"cut": {func(g *rig) {
			g.broker.NeverSettles = true
			time.AfterFunc(time.Second, g.broker.Cut)
		}, amqpjms.ErrOutcomeUnknown, amqpjms.ErrOutcomeUnknown, 1000, 1000},
	}, func(t *testing.T, g *rig, row row) {
		row.setUp(g)
		g.dial()
		results, err := g.SendAll(g.within(time.Minute), toQueue("q"), textMessages(numbered("", 1500)...))
		requireFate(t, err, row.fate)
		require.ErrorIs(t, err, row.cause)
		require.Len(t, results, 1500)
		g.broker.Unblock("q")
		arrived := g.requireTrue(results)
		require.GreaterOrEqual(t, arrived, row.least)
		require.LessOrEqual(t, arrived, row.most)
	})
}
