package clienttest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestConsumeTxCommitsFinishedWorkTogether(t *testing.T) {
	withTxRigs(t, map[string]int{"1 handler": 1, "8 handlers": 8}, func(t *testing.T, g *rig, handlers int) {
		g.dialFar()
		texts := numbered("", 500)
		g.publish("q", texts...)
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{Handlers: handlers}, relay))
		require.ElementsMatch(t, texts, g.queued("out"))
		require.Empty(t, g.queued("q"))
		require.Equal(t, 1, g.transactions().MostOpen)
		require.Less(t, g.transactions().Committed, len(texts)/5)
		require.NotContains(t, g.logs.String(), "stalled")
	})
}

// Three messages finish during the commit of the first.
func TestConsumeTxLimitsWhatSharesACommit(t *testing.T) {
	type row struct {
		send  func(tx *amqpjms.Tx, text string) error
		sizes []int // the messages in each commit
	}
	withTxRigs(t, map[string]row{
		"4 MiB":           {func(tx *amqpjms.Tx, _ string) error { return sending(strings.Repeat("x", 1400<<10), "out")(tx) }, []int{1, 2, 1}},
		"64 destinations": {func(tx *amqpjms.Tx, text string) error { return sending("x", numbered(text, 22)...)(tx) }, []int{1, 44, 22}},
		"a schedule, whose rejected commit may be stored": {func(tx *amqpjms.Tx, text string) error {
			if text == "b" {
				return sendSchedule(tx)
			}
			return sending("x", "out")(tx)
		}, []int{1, 1, 1, 1}},
	}, func(t *testing.T, g *rig, row row) {
		var sizes []int
		g.broker.Product, g.options.AssumeScheduler = classicProduct, true
		g.broker.Commit = func(messages [][]byte) []byte {
			sizes = append(sizes, len(messages))
			return amqptest.Accepted()
		}
		g.answer("queue://first", amqptest.Answer{Blocked: true})
		g.dial()
		g.publish("queue://q", "first", "a", "b", "c")
		ended := g.consumeTx(amqpjms.ConsumeOptions{Held: 4, Limit: 4}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "first" {
				return sending("x", "first")(tx)
			}
			return row.send(tx, textIn(v))
		})
		g.broker.Unblock("queue://first")
		require.NoError(t, <-ended)
		require.Equal(t, row.sizes, sizes)
	})
}

func TestConsumeTxRejectsAndHandsBackWithoutACommit(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Redeliver = counted
		g.dial()
		g.publish("q", "bad", "back")
		require.NoError(t, kindsOfConsume()["ConsumeTx"](g.within(time.Minute), g, nil, asTextSays))
		require.Equal(t, []string{"back"}, g.queued("out"))
		require.Equal(t, 1, g.transactions().Committed)
	})
}

func TestConsumeTxCommitsLessToAFullQueueAndLaterMoreAgain(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		outputs := 0
		g.broker.Outcome = func(to string, _ []byte) []byte {
			if to == "out" {
				outputs++
				if outputs == 6 { // the fifth of the second transaction
					return amqptest.RejectedWith("amqp:resource-limit-exceeded")
				}
			}
			return amqptest.Accepted()
		}
		var sizes []int
		g.broker.Commit = func(messages [][]byte) []byte {
			sizes = append(sizes, len(messages))
			return amqptest.Accepted()
		}
		g.dialFar()
		const n = 500
		g.publish("q", numbered("", n)...)
		require.NoError(t, <-g.consumeTx(deadAfter(1), func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error {
			time.Sleep(7 * time.Microsecond) // so that no handler ends at the same instant as a commit
			return sending("x", "out")(tx)
		}))
		require.Len(t, g.queued("out"), n)
		require.Equal(t, []int{1, 4, 2, 2, 2}, sizes[:5], "what the queue took, and then half of that")
		require.Greater(t, slices.Max(sizes[5:]), 2, "later commits grow again")
	})
}

func TestConsumeTxGroupWaitsForTheCommit(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("out", amqptest.Answer{Blocked: true})
		g.dial()
		g.publish("q", "a/1", "a/2", "b/1")
		g.consumeTx(amqpjms.ConsumeOptions{Held: 3}, relay)
		require.Equal(t, []string{"a/1", "b/1"}, g.calls())
		require.Zero(t, g.frames("disposition", ""))
		require.Zero(t, g.consumer().Handled)
		g.broker.Unblock("out")
		require.Equal(t, []string{"a/1", "b/1", "a/2"}, g.queued("out"))
		require.EqualValues(t, 3, g.consumer().Handled)
	})
}

func TestConsumeTxDropsTheSendsOfAFailedHandler(t *testing.T) {
	withTxRigs(t, map[string]func() error{
		"error":  func() error { return io.EOF },
		"panic":  func() error { panic("oops") },
		"Goexit": func() error { runtime.Goexit(); return nil },
	}, func(t *testing.T, g *rig, fail func() error) {
		g.dial()
		g.publish("q", "a/once", "a/always", "a/never")
		var last *amqpjms.Tx
		require.NoError(t, <-g.consumeTx(deadAfter(2), func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			assert.NoError(t, relay(ctx, tx, v))
			assert.ErrorIs(t, relay(ctx, last, v), amqpjms.ErrNotSent)
			first := last == nil
			last = tx
			if first || textIn(v) == "a/always" {
				return fail()
			}
			return nil
		}))
		require.Equal(t, []string{"a/once", "a/never"}, g.queued("out"))
		require.Equal(t, []string{"a/always"}, g.queued("dead"))
		require.Empty(t, g.queued("q"))
		require.Equal(t, amqptest.Transactions{MostOpen: 1, Committed: 3}, g.transactions())
	})
}

func TestConsumeTxBadQueueFailsOnlyItsOwnMessage(t *testing.T) {
	withTxRigs(t, badQueues(), func(t *testing.T, g *rig, bad badQueue) {
		bad.install(g)
		g.broker.Redeliver = func(m []byte, _ bool) []byte { t.Errorf("redelivered: %q", m); return m }
		g.dialFar()
		g.publish("q", "1", "2", "3!", "4", "5!", "6")
		require.NoError(t, <-g.consumeTx(deadAfter(2), relay))
		require.Equal(t, []string{"1", "2", "4", "6"}, g.queued("out"))
		require.ElementsMatch(t, []string{"3!", "5!"}, g.queued("dead"))
		calls := []string{"1", "2", "3!", "4", "5!", "6"}
		if !strings.HasSuffix(t.Name(), "too_small") { // an unsendable output gets no second attempt
			calls = append(calls, "3!", "5!")
		}
		require.ElementsMatch(t, calls, g.calls())
		require.Contains(t, g.stored("dead")[0].ApplicationProperties["DeadLetterReason"], bad.says)
	})
}

// The link ends while the outcomes of earlier messages are still due.
func TestConsumeTxBlamesTheMessageThatEndsALink(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		ended := false
		g.broker.Outcome = func(address string, m []byte) []byte {
			switch {
			case address != "out":
			case bytes.HasSuffix(m, []byte("fatal")):
				ended = true
				go g.broker.Detach("out")
				return amqptest.NoAnswer()
			case bytes.HasSuffix(m, []byte("slow")) && !ended:
				return amqptest.NoAnswer()
			}
			return amqptest.Accepted()
		}
		g.dialFar()
		g.publish("q", "1", "2", "slow", "fatal")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"fatal"}, g.queued("dead"))
		require.Equal(t, []string{"1", "2", "slow"}, g.queued("out"))
		require.Len(t, g.calls(), 4)
	})
}

func TestConsumeTxRetriesOnlyTheDeadLetter(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		start := time.Now()
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Blocked: a.Address == "dead" && time.Since(start) < time.Minute}
		}
		g.dial()
		g.publish("q", "x")
		require.NoError(t, <-g.consumeTx(deadAfter(1), func(context.Context, *amqpjms.Tx, amqpjms.View) error { return io.EOF }))
		require.Equal(t, []string{"x"}, g.calls())
		require.Equal(t, []string{"x"}, g.queued("dead"))
		require.Equal(t, "EOF", g.stored("dead")[0].ApplicationProperties["DeadLetterReason"])
		require.Empty(t, g.queued("q"))
	})
}

// refuseCommits refuses those with a text that ends with "poison", unless it is a dead letter.
func refuseCommits(messages [][]byte) []byte {
	for _, m := range messages {
		if bytes.HasSuffix(m, []byte("poison")) && !bytes.Contains(m, []byte("DeadLetterReason")) {
			return amqptest.RejectedWith("amqp:transaction:rollback")
		}
	}
	return amqptest.Accepted()
}

func TestConsumeTxCountsRefusedCommitsAcrossAttaches(t *testing.T) {
	withTxRigs(t, map[string]int{"1 attempt": 1, "3 attempts": 3}, func(t *testing.T, g *rig, attempts int) {
		g.broker.Commit, g.broker.Redeliver = refuseCommits, counted
		g.dialFar()
		g.publish("q", "1", "2", "a/poison", "a/3", "b/poison", "4")
		require.NoError(t, <-g.consumeTx(deadAfter(attempts), relay))
		require.ElementsMatch(t, []string{"1", "2", "a/3", "4"}, g.queued("out"))
		require.ElementsMatch(t, []string{"a/poison", "b/poison"}, g.queued("dead"))
		require.Contains(t, g.stored("dead")[0].ApplicationProperties["DeadLetterReason"], "refused the commit")
		require.InDelta(t, 2*attempts+1, g.transactions().RolledBack, 1, "each alone, and at most once with others")
		require.Empty(t, g.queued("q"))
	})
}

// A refused commit makes the Client attach again, and the broker then delivers all held messages anew.
func TestConsumeTxKeepsTheAttemptsOfOthersAfterARefusedCommit(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = refuseCommits
		g.dial()
		g.publish("q", "failing", "poison")
		o, failures := deadAfter(4), 0
		o.UntilEmpty, o.Backoff = true, func(int) time.Duration { return time.Second }
		require.NoError(t, <-g.consumeTx(o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "poison" {
				return relay(ctx, tx, v)
			}
			failures++
			return errors.New("no luck")
		}))
		require.ElementsMatch(t, []string{"failing", "poison"}, g.queued("dead"))
		// If a refusal keeps the dead letter from being committed, the last attempt is repeated, but no earlier one.
		lastAttempts := strings.Count(g.logs.String(), `to="queue dead" error="no luck"`)
		require.Contains(t, []int{1, 2}, lastAttempts)
		require.Equal(t, 3+lastAttempts, failures)
	})
}

func TestConsumeTxHandlesARejectedMessageThatIsSentAgain(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = refuseCommits
		g.dial()
		g.publish("q", "poison")
		g.consumeTx(amqpjms.ConsumeOptions{Attempts: 2}, relay)
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, g.consumer().GivenUp)
		g.broker.Commit = nil
		g.publish("q", "poison")
		require.Equal(t, []string{"poison"}, g.queued("out"))
	})
}

func TestConsumeTxAttachesAgainAfterACommitInDoubt(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = func([][]byte) []byte { return amqptest.NoAnswer() }
		g.dial()
		g.publish("q", "a/1", "a/2")
		ended := g.consumeTx(deadAfter(1), relay)
		g.broker.Detach(amqptest.Coordinator) // the second commit is left to time out
		require.NoError(t, <-ended)
		require.Equal(t, []string{"a/1", "a/2"}, g.queued("out"))
		require.Empty(t, slices.Concat(g.queued("q"), g.queued("dead")))
		require.EqualValues(t, 2, g.Status().Unknown)
	})
}

func TestConsumeTxNeverCommitsForALostLink(t *testing.T) {
	withTxRigs(t, map[string]string{"before the declare": amqptest.Coordinator, "during the sends": "out", "before the discharge": ""}, func(t *testing.T, g *rig, waitsAt string) {
		g.dial()
		g.publish("q", "1")
		ended := g.consumeTx(deadAfter(1), relay)
		g.broker.TakeCredit(cmp.Or(waitsAt, "out"))
		g.publish("q", "2")
		if waitsAt == "" {
			g.broker.TakeCredit(amqptest.Coordinator)
			g.broker.Unblock("out")
			require.Equal(t, 1, g.frames("disposition", ""), "no acceptance while the commit would wait")
		}
		g.broker.Detach("q")
		g.broker.Unblock(cmp.Or(waitsAt, amqptest.Coordinator))
		require.NoError(t, <-ended)
		require.Equal(t, []string{"1", "2"}, g.queued("out"))
		require.Equal(t, []string{"1", "2", "2"}, g.calls())
		require.Empty(t, slices.Concat(g.queued("q"), g.queued("dead")))
	})
}

func TestConsumeTxRepliesDespiteABadRequester(t *testing.T) {
	type row struct {
		badQueue
		out, dead []string
	}
	withTxRigs(t, map[string]row{
		"gone at the attach":   {badQueues()["missing"], []string{"bad", "good"}, nil},
		"gone at the transfer": {badQueue{outcome: amqptest.RejectedWith("amqp:resource-deleted")}, []string{"bad", "good"}, nil},
		"gone at Artemis":      {badQueue{outcome: rejectedByArtemis(artemisLacksAddress)}, []string{"bad", "good"}, nil},
		"stuck":                {badQueues()["blocked"], []string{"good"}, []string{"bad"}},
		"silent":               {badQueues()["silent"], []string{"good"}, []string{"bad"}},
		"full":                 {badQueues()["full"], []string{"good"}, []string{"bad"}},
	}, func(t *testing.T, g *rig, row row) {
		row.install(g)
		g.dialFar()
		for _, requester := range []string{"bad", "good"} {
			g.broker.Publish("q", must(requestFrom(requester).MarshalBinary()))
		}
		require.NoError(t, <-g.consumeTx(deadAfter(0), func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return errors.Join(tx.Reply(v, amqpjms.NewText("re")), relay(ctx, tx, v))
		}))
		require.Equal(t, "ID:1", g.stored("good")[0].Properties.CorrelationID)
		require.Equal(t, row.out, g.queued("out"))
		require.Equal(t, row.dead, g.queued("dead"))
		require.Equal(t, row.dead == nil, strings.Contains(g.logs.String(), "the requester has left"))
	})
}

func TestConsumeTxRefusesWhatItCannotAccept(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		q := amqpjms.Queue.Named("q")
		require.ErrorContains(t, g.ConsumeTx(t.Context(), amqpjms.Consumer{Destination: q, Browse: true}, nil, relay), "Consumer.Browse")
		require.ErrorContains(t, g.ConsumeTx(t.Context(), amqpjms.Consumer{Destination: q, PreSettled: true}, nil, relay), "Consumer.PreSettled")
		require.ErrorContains(t, g.ConsumeTx(t.Context(), fromQueue("q"), nil, nil), "handler")
		require.Zero(t, g.frames("attach", ""))

		texts := numbered("", 30)
		g.publish("q", texts...)
		require.ErrorIs(t, <-g.consumeTx(amqpjms.ConsumeOptions{Held: 5}, relay), amqpjms.ErrUnsupported)
		require.Equal(t, texts, slices.Concat(g.queued("out"), g.queued("q")), "what came pre-settled is not lost")
	})
}

func TestConsumeTxEndsByItself(t *testing.T) {
	type row struct {
		options amqpjms.ConsumeOptions
		want    int
	}
	second := func(o *amqp.ReceiverOptions) { o.SettlementMode = amqp.ReceiverSettleModeSecond.Ptr() }
	withTxRigs(t, map[string]row{
		"Limit":              {amqpjms.ConsumeOptions{Limit: 7}, 7},
		"UntilEmpty":         {amqpjms.ConsumeOptions{UntilEmpty: true}, 20},
		"settle mode second": {amqpjms.ConsumeOptions{Limit: 7, Link: second}, 7},
	}, func(t *testing.T, g *rig, row row) {
		g.dialFar()
		texts := numbered("", 20)
		g.publish("q", texts...)
		require.NoError(t, <-g.consumeTx(row.options, relay))
		require.Equal(t, texts[:row.want], g.queued("out"))
		require.ElementsMatch(t, texts[row.want:], g.queued("q"))
	})
}

func TestConsumeTxStopsWithinGrace(t *testing.T) {
	type row struct {
		grace time.Duration
		err   error
		in    string
	}
	withTxRigs(t, map[string]row{
		"commits in time": {3 * time.Second, nil, "out"},
		"too late":        {time.Second, amqpjms.ErrGraceOverrun, "q"},
	}, func(t *testing.T, g *rig, row row) {
		g.answer("out", amqptest.Answer{Blocked: true})
		g.dial()
		texts := []string{"1", "a/2", "3"}
		g.publish("q", texts...)
		time.AfterFunc(3*time.Second, func() { g.broker.Unblock("out") })
		require.ErrorIs(t, g.ConsumeTx(g.within(time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{Held: 3, Grace: row.grace}, relay), row.err)
		time.Sleep(time.Minute)
		require.Equal(t, texts, g.queued(row.in))
		require.Equal(t, texts, slices.Concat(g.queued("out"), g.queued("q")))
	})
}

// limitTransactions has "out" take three messages of each transaction, and give the rest an outcome.
func (g *rig) limitTransactions(whenFull []byte) {
	taken := 0
	g.broker.CutsAfter = func(f amqptest.Frame, fromClient bool) bool {
		if fromClient && bytes.Contains(f.Body, []byte("\x00\x53\x77\x00\x53\x32")) { // a discharge
			taken = 0
		}
		return false
	}
	g.broker.Outcome = func(to string, _ []byte) []byte {
		if to == "out" {
			taken++
			if taken > 3 {
				return whenFull
			}
		}
		return amqptest.Accepted()
	}
}

func TestConsumeTxBlamesNoMessageForSharingACommit(t *testing.T) {
	withTxRigs(t, map[string][]byte{"rejects": badQueues()["full"].outcome, "blocks": amqptest.NoAnswer()}, func(t *testing.T, g *rig, whenFull []byte) {
		g.limitTransactions(whenFull)
		g.dialFar()
		texts := numbered("", 40)
		g.publish("q", texts...)
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, texts, g.queued("out"))
		require.Equal(t, texts, g.calls())
		require.EqualValues(t, len(texts), g.Status().Sent+g.Status().NotSent)
	})
}

func TestConsumeTxCommitsLaterWithoutADroppedReply(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.limitTransactions(badQueues()["full"].outcome)
		g.answer("gone", badQueues()["missing"].answer)
		g.dialFar()
		for range 10 {
			g.broker.Publish("q", must(requestFrom("gone").MarshalBinary()))
		}
		require.NoError(t, <-g.consumeTx(deadAfter(1), func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return errors.Join(tx.Reply(v, amqpjms.NewText("re")), relay(ctx, tx, v))
		}))
		require.Len(t, g.queued("out"), 10)
		require.EqualValues(t, 10, g.Status().NotSent)
	})
}

func TestConsumeTxGivesUpIdenticalMessagesThatAreAlwaysRefused(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit, g.broker.Redeliver = refuseCommits, counted
		g.dialFar()
		g.publish("q", "poison", "poison", "3")
		require.NoError(t, <-g.consumeTx(deadAfter(3), relay))
		require.Equal(t, []string{"poison", "poison"}, g.queued("dead"))
		require.Equal(t, []string{"3"}, g.queued("out"))
	})
}

func TestConsumeTxGivesUpOneOfIdenticalMessagesForOneRefusal(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		refused := false
		g.broker.Commit = func([][]byte) []byte {
			if refused {
				return amqptest.Accepted()
			}
			refused = true
			return amqptest.RejectedWith("amqp:transaction:rollback")
		}
		g.dialFar()
		g.publish("q", slices.Repeat([]string{"a/tick"}, 5)...)
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Len(t, g.queued("dead"), 1)
		require.Len(t, g.queued("out"), 4)
	})
}

func TestConsumeTxGivesEachOfIdenticalMessagesItsOwnAttempts(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "tick")
		o := deadAfter(3)
		o.Backoff = func(int) time.Duration { return time.Minute }
		g.consumeTx(o, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return errors.New("has failed") })
		time.Sleep(90 * time.Second)
		require.Len(t, g.calls(), 2)
		g.publish("q", "tick")
		time.Sleep(10 * time.Minute)
		require.Len(t, g.stored("dead"), 2)
		require.Len(t, g.calls(), 2*o.Attempts)
	})
}

func TestConsumeTxHandlesALookAlikeOfACommitInDoubt(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = func([][]byte) []byte { return amqptest.NoAnswer() }
		g.dial()
		g.publish("q", "tick")
		ended := g.consumeTx(deadAfter(1), relay)
		g.broker.Commit = nil
		g.broker.Detach(amqptest.Coordinator)
		time.Sleep(time.Second)
		g.publish("q", "tick")
		require.NoError(t, <-ended)
		require.Equal(t, []string{"tick", "tick"}, g.queued("out"))
	})
}

func TestConsumeTxGivesUpAMessageWithTooManyDestinations(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.dial()
		g.publish("q", "1", "wide", "3")
		require.NoError(t, <-g.consumeTx(deadAfter(1), func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "wide" {
				return sending("x", "a", "b", "c")(tx)
			}
			return relay(ctx, tx, v)
		}))
		require.Equal(t, []string{"1", "3"}, g.queued("out"))
		require.Equal(t, []string{"wide"}, g.queued("dead"))
		require.Contains(t, g.stored("dead")[0].ApplicationProperties["DeadLetterReason"], "too few sessions")
	})
}

// No output at all would fit, so no message is to blame.
func TestConsumeTxEndsIfItsConnectionHasTwoSessions(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 2
		g.dial()
		require.NoError(t, g.transact(sending("x", "q")))
		require.ErrorIs(t, <-g.consumeTx(amqpjms.ConsumeOptions{Attempts: 1}, relay), amqpjms.ErrUnsupported)
		require.Equal(t, []string{"x"}, g.queued("q"))
	})
}

func TestConsumeTxEndsIfDeclaresAreRefused(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.outcomeAt(amqptest.Coordinator, amqptest.RejectedWith("amqp:not-implemented"))
		g.dial()
		g.publish("q", "1")
		require.ErrorIs(t, <-g.consumeTx(deadAfter(1), relay), amqpjms.ErrUnsupported)
		require.Equal(t, []string{"1"}, g.queued("q"))
	})
}

// A closingConn loses the first declare, and has the broker close the connection with an error instead.
type closingConn struct {
	net.Conn
	fromBroker *io.PipeReader
	toClient   *io.PipeWriter
	closed     *atomic.Bool
}

func (c closingConn) Read(b []byte) (int, error) { return c.fromBroker.Read(b) }
func (c closingConn) Close() error               { return errors.Join(c.fromBroker.Close(), c.Conn.Close()) }

func (c closingConn) Write(b []byte) (int, error) {
	if !bytes.Contains(b, []byte("\x00\x53\x77\x00\x53\x31")) || c.closed.Swap(true) {
		return c.Conn.Write(b)
	}
	failure := amqptest.Failure("amqp:unauthorized-access", nil)
	go c.toClient.Write(append([]byte{0, 0, 0, byte(14 + len(failure)), 2, 0, 0, 0, 0, 0x53, 0x18, 0xc0, byte(1 + len(failure)), 1}, failure...))
	return len(b), nil
}

func TestCloseDuringADeclareDoesNotMeanUnsupported(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var closed atomic.Bool
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			c := closingConn{Conn: g.broker.Dial(), closed: &closed}
			c.fromBroker, c.toClient = io.Pipe()
			go func() {
				_, err := io.Copy(c.toClient, c.Conn)
				c.toClient.CloseWithError(err)
			}()
			return c, nil
		}
		g.dial()
		err := g.transact(sending("1", "out"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "amqp:unauthorized-access")
		require.NotErrorIs(t, err, amqpjms.ErrUnsupported)
		require.NoError(t, g.transact(sending("2", "out")))
		require.Equal(t, []string{"2"}, g.queued("out"))
	})
}

// A message that was refused alone then fails in its handler, and another message's refusal ends the run.
func TestConsumeTxKeepsTheAttemptsThatFollowARefusal(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var refusals [2]atomic.Bool
		g.broker.Commit = func(messages [][]byte) []byte {
			for i, text := range []string{"first", "second"} {
				if len(messages) > 0 && bytes.HasSuffix(messages[0], []byte(text)) && !refusals[i].Swap(true) {
					return amqptest.RejectedWith("amqp:transaction:rollback")
				}
			}
			return amqptest.Accepted()
		}
		g.dial()
		g.publish("q", "first")
		o := deadAfter(10)
		o.Backoff = func(int) time.Duration { return time.Minute }
		var failures atomic.Int64
		g.consumeTx(o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "first" && refusals[0].Load() {
				failures.Add(1)
				return errors.New("has failed")
			}
			return relay(ctx, tx, v)
		})
		time.Sleep(7*time.Minute + 30*time.Second)
		g.publish("q", "second")
		time.Sleep(30 * time.Minute)
		require.Len(t, g.stored("dead"), 1)
		require.InDelta(t, 9, failures.Load(), 1, "one more if the broker redelivers before the run has ended")
	})
}
