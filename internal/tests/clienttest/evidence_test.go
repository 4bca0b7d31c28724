package clienttest

import (
	"bytes"
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (g *rig) dialStalling(at string, lasts time.Duration) {
	g.options.Conn.WriteTimeout = -1
	g.stallOnce(at, lasts)
	g.dial()
}

func TestConsumeTxDoesNotCountAStall(t *testing.T) {
	withTxRigs(t, map[string]string{"at the attach": "out", "at the transfer": "healthy"}, func(t *testing.T, g *rig, at string) {
		g.dialStalling(at, 40*time.Second)
		g.publish("q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"healthy"}, g.queued("out"))
		require.Empty(t, g.queued("dead"))
	})
}

func TestReplyDoesNotCountAStall(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dialStalling("answer", 35*time.Second)
		require.NoError(t, g.Reply(t.Context(), viewAsReceived(requestFrom("requester")), amqpjms.NewText("answer")))
		require.Equal(t, []string{"answer"}, g.queued("requester"))
	})
}

func TestReplyDoesNotCountTheTimeThatALargeMessageTakes(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.MaxFrame = 16 << 10
		g.delayWrites("xxxx", time.Second)
		g.dial()
		defer time.Sleep(10 * time.Minute) // go-amqp closes under a lock, which would stop the clock of a slow write
		start := time.Now()
		require.NoError(t, g.Reply(t.Context(), viewAsReceived(requestFrom("requester")), amqpjms.NewText(strings.Repeat("x", 5<<20))))
		require.Greater(t, time.Since(start), time.Minute)
		require.Len(t, g.stored("requester"), 1)
	})
}

func TestConsumeTxDoesNotCountRoomThatAnotherTransactionTakes(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		start := time.Now()
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == "out" && bytes.HasSuffix(m, []byte("healthy")) && time.Since(start) < blockedFor {
				return amqptest.RejectedWith("amqp:resource-limit-exceeded")
			}
			return amqptest.Accepted()
		}
		g.dial()
		inBackground(func() error { return g.transact(sending("in the way", "out", "bad")) })
		g.publish("q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"healthy"}, g.queued("out"))
		require.Empty(t, g.queued("dead"))
	})
}

// A full queue may leave a message unanswered, instead of rejecting it.
func TestConsumeTxDoesNotCountAQueueThatAnotherTransactionBlocks(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		start := time.Now()
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == "out" && bytes.HasSuffix(m, []byte("healthy")) && time.Since(start) < blockedFor {
				return amqptest.NoAnswer()
			}
			return amqptest.Accepted()
		}
		g.dial()
		inBackground(func() error { return g.transact(sending("in the way", "out", "bad")) })
		g.publish("q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Empty(t, g.queued("dead"))
		require.Equal(t, []string{"healthy"}, g.queued("out"))
	})
}

// The broker keeps the outputs of a transaction until it notices that their connection is lost.
func TestConsumeTxDoesNotCountRoomThatItsLostTransactionTakes(t *testing.T) {
	type row struct {
		fullFor time.Duration
		endsIn  string
	}
	withRigs(t, map[string]row{
		"room comes back":  {time.Minute, "out"},
		"queue stays full": {time.Hour, "dead"},
	}, func(t *testing.T, g *rig, row row) {
		start := time.Now()
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == "out" && bytes.HasSuffix(m, []byte("healthy")) && time.Since(start) < row.fullFor {
				return amqptest.RejectedWith("amqp:resource-limit-exceeded")
			}
			return amqptest.Accepted()
		}
		g.dial()
		time.AfterFunc(time.Second, g.broker.Cut)
		require.Error(t, g.transact(sending("in the way", "out", "bad")))
		g.publish("q", "healthy")
		g.consumeTx(deadAfter(1), relay)
		time.Sleep(2 * time.Minute)
		require.Equal(t, []string{"healthy"}, g.queued(row.endsIn))
	})
}

func TestConsumeTxCountsABlockedQueueIfItsLostTransactionSentNothing(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("out", amqptest.Answer{Blocked: true})
		g.dial()
		g.publish("q", "a")
		g.consumeTx(deadAfter(1), relay)
		time.AfterFunc(2*time.Second, g.broker.Cut)
		time.Sleep(3 * blockedFor)
		require.Equal(t, []string{"a"}, g.queued("dead"))
	})
}

func TestConsumeTxDoesNotCountLinksThatAnOperatorCloses(t *testing.T) {
	withRigs(t, map[string]string{"sender": "out", "coordinator": amqptest.Coordinator}, func(t *testing.T, g *rig, address string) {
		closes := 3
		outcome := func(at string) []byte {
			if at != address || closes == 0 {
				return amqptest.Accepted()
			}
			closes--
			go g.broker.DetachWith(address, amqptest.Failure("amqp:link:detach-forced", nil))
			return amqptest.Ignored()
		}
		if address == amqptest.Coordinator {
			g.broker.Commit = func([][]byte) []byte { return outcome(address) }
		} else {
			g.broker.Outcome = func(to string, _ []byte) []byte { return outcome(to) }
		}
		g.dial()
		g.publish("q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"healthy"}, g.queued("out"))
		require.Empty(t, g.queued("dead"))
	})
}

// blockedFor is how long a destination may take nothing, as the manual states it.
const blockedFor = 5 * time.Second

func TestTransactFailsForABlockedQueueInTheStatedTime(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.dial()
		start := time.Now()
		require.ErrorContains(t, g.transact(sending("x", "bad")), "takes no messages")
		require.Equal(t, blockedFor, time.Since(start))
	})
}

// The broker takes a frame each second, so the message is neither blocked nor answered for much longer than blockedFor.
func TestTransactWaitsForAMessageWhoseFramesKeepMoving(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.MaxFrame = 16 << 10
		g.dial()
		require.NoError(t, g.transact(sending("opens the link", "out")))
		g.broker.LimitWindow("out", 1)
		synctest.Wait()
		start := time.Now()
		var took time.Duration
		done := inBackground(func() error {
			defer func() { took = time.Since(start) }()
			return g.transact(sending(strings.Repeat("x", 320<<10), "out"))
		})
		for n := range uint32(30) {
			time.Sleep(time.Second)
			g.broker.LimitWindow("out", 2+n)
		}
		require.NoError(t, <-done)
		require.Greater(t, took, 2*blockedFor)
		require.Len(t, g.stored("out"), 2)
	})
}

func TestConsumeTxWaitsForTheSessionsOfOtherConsumers(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.dial()
		inBackground(func() error {
			return g.Consume(g.within(time.Minute), fromQueue("other"), nil, func(context.Context, amqpjms.View) error { return nil })
		})
		g.publish("q", "wide!")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"wide!"}, g.queued("bad"))
		require.Empty(t, g.queued("dead"))
	})
}

// The queue for replies keeps its session, so waiting for it would never end.
func TestConsumeTxDoesNotWaitForTheSessionOfReplies(t *testing.T) {
	type row struct {
		sessions int
		queue    string // in which the message ends
	}
	withTxRigs(t, map[string]row{"too few without it": {4, "dead"}, "enough without it": {5, "bad"}}, func(t *testing.T, g *rig, row row) {
		g.broker.Sessions = row.sessions
		g.dial()
		inBackground(func() error { return g.Consume(g.within(time.Minute), fromQueue("other"), nil, g.echo) })
		must(g.Request(g.within(time.Second), toQueue("other"), amqpjms.NewText("x")))
		g.publish("q", "wide!")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"wide!"}, g.queued(row.queue))
		require.Empty(t, g.queued("q"))
	})
}

// Three messages wait for a shared commit, which needs all free sessions. A new consumer then takes one.
func TestConsumeTxSplitsACommitThatLosesASession(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 5
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Blocked: a.Address == "first" || a.Address == "bad"}
		}
		g.dial()
		g.publish("q", "first")
		ended := g.consumeTx(deadAfter(1), func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error { return sending("x", textIn(v))(tx) })
		g.publish("q", "a", "b", "c")
		inBackground(func() error { return g.transact(sending("x", "bad", "other")) })
		g.broker.Unblock("first")
		time.Sleep(time.Second)
		require.Empty(t, g.queued("a"))
		g.consume(fromQueue("idle"), nil, nil)
		require.NoError(t, <-ended)
		require.Equal(t, []string{"first", "a", "b", "c"}, g.calls())
		for _, queue := range g.calls() {
			require.Equal(t, []string{"x"}, g.queued(queue), queue)
		}
		require.Empty(t, g.queued("dead"))
	})
}

func TestRequestsLeaveSessionsForConsumeTx(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 16
		g.dial()
		g.consumeTx(deadAfter(1), relay)
		for _, text := range numbered("", 20) {
			request := amqpjms.NewText(text)
			request.ReplyTo = amqpjms.Queue.Named("replies")
			inBackground(func() error { _, err := g.Request(g.within(time.Minute), toQueue("q"), request); return err })
		}
		require.Len(t, g.queued("out"), 7, "of the 15 sessions that the consumer leaves, 7 stay for a transaction and one for a sender")
	})
}

func classicRejection(description string) []byte {
	return protocol.State{Outcome: protocol.Rejected, Condition: "failed", Description: description}.Encode()
}

func TestTransactTriesAgainWhenClassicHasRoom(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var waited atomic.Bool
		g.broker.Product, g.broker.Outcome = "ActiveMQ", func(to string, _ []byte) []byte {
			if to == "queue://out" && !waited.Swap(true) {
				return classicRejection("Send transaction completed while waiting for space")
			}
			return amqptest.Accepted()
		}
		g.dial()
		require.NoError(t, g.transact(sending("x", "out")))
		require.Equal(t, []string{"x"}, g.queued("queue://out"))
	})
}

func TestCommitThatClassicRejectsMayBeStored(t *testing.T) {
	type row struct {
		property, description string
		fate                  error
	}
	withTxRigs(t, map[string]row{
		"before the store": {"plain", "COMMIT FAILED: Transaction rolled back", amqpjms.ErrNotSent},
		"in the store":     {"plain", "STORE COMMIT FAILED: Transaction rolled back", amqpjms.ErrOutcomeUnknown},
		"with a schedule":  {"AMQ_SCHEDULED_PERIOD", "in other words", amqpjms.ErrOutcomeUnknown},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler = "ActiveMQ", true
		g.broker.Commit = func([][]byte) []byte { return classicRejection(row.description) }
		g.dial()
		err := g.transact(func(tx *amqpjms.Tx) error {
			m := amqpjms.NewText("x")
			m.Properties = []amqpjms.Entry{{Name: row.property, Value: 60_000}}
			_, err := tx.Send(toQueue("out"), m)
			return err
		})
		requireFate(t, err, row.fate)
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
	})
}

// The broker closes the consumer's link while the first commit of a schedule waits for its answer.
func TestAnswerToScheduleAfterLinkIsClosed(t *testing.T) {
	type row struct {
		answer             []byte
		after, stop, grace time.Duration
		plain              bool // the output has no schedule, and the input only one attempt
		handled            int
		settled            []bool // whether each call of Settled reports a success
	}
	const ms, soon, late = time.Millisecond, 500 * time.Millisecond, 5 * time.Second
	stored, other := classicRejection("STORE COMMIT FAILED: Transaction rolled back"), classicRejection("COMMIT FAILED: Transaction rolled back")
	withTxRigs(t, map[string]row{
		"a rejection by the store gives the input up": {answer: stored, after: soon, handled: 1, settled: []bool{false}},
		"another rejection may be the link's fault":   {answer: other, after: soon, handled: 2, settled: []bool{true}},
		"without a schedule no rejection counts":      {answer: stored, after: soon, plain: true, handled: 2, settled: []bool{true}},
		"a success is not trusted":                    {answer: amqptest.Accepted(), after: soon, handled: 1},
		"a slow answer is not waited for":             {answer: stored, after: late, handled: 2, settled: []bool{true}},
		"a stop does not wait":                        {answer: stored, after: late, stop: 10 * ms, grace: 110 * ms, handled: 1},
		"the wait ends within Grace":                  {answer: stored, after: late, stop: 800 * ms, grace: 500 * ms, handled: 1},
	}, func(t *testing.T, g *rig, row row) {
		var answered atomic.Bool
		g.broker.Product, g.options.AssumeScheduler = "ActiveMQ", true
		g.broker.Commit = func([][]byte) []byte {
			if answered.Swap(true) {
				return amqptest.Accepted()
			}
			return row.answer
		}
		g.stallOnce(discharge, row.after)
		g.dial()
		g.publish("queue://q", "x")
		time.AfterFunc(100*time.Millisecond, func() { g.broker.Detach("queue://q") })
		var settled []bool
		o := deadAfter(5)
		o.Settled = func(_ amqpjms.View, err error) { settled = append(settled, err == nil) }
		o.Grace = row.grace
		send := sendSchedule
		if row.plain {
			o.Attempts, send = 1, sending("x", "out")
		}
		defer time.Sleep(row.after) // to close the Client during the stall would stop the clock
		handled := 0
		require.NoError(t, g.ConsumeTx(g.within(cmp.Or(row.stop, time.Hour)), fromQueue("q"), &o, func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error {
			handled++
			return send(tx)
		}))
		assert.Equal(t, row.handled, handled, "calls of the handler")
		assert.Equal(t, row.settled, settled)
	})
}

// Only a rejected commit may have been stored. If the coordinator detaches with a rollback, a retry duplicates nothing.
func TestConsumeTxRetriesAScheduleAfterARollback(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var timedOut atomic.Bool
		g.broker.Product, g.options.AssumeScheduler, g.broker.Redeliver = classicProduct, true, counted
		g.broker.Commit = func([][]byte) []byte {
			if timedOut.Swap(true) {
				return amqptest.Accepted()
			}
			go g.broker.DetachWith(amqptest.Coordinator, amqptest.Failure("amqp:transaction:timeout", nil))
			return amqptest.Ignored()
		}
		g.dial()
		g.publish("queue://q", "x")
		require.NoError(t, <-g.consumeTx(deadAfter(5), func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error { return sendSchedule(tx) }))
		require.Empty(t, g.queued("queue://dead"))
		require.Equal(t, []string{"x"}, g.queued("queue://out"))
	})
}

func TestTransactWithScheduleEndsAtItsDeadline(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.options.AssumeScheduler = "ActiveMQ", true
		g.stallOnce(discharge, 5*time.Second)
		g.dial()
		start := time.Now()
		assert.ErrorIs(t, g.Transact(g.within(time.Second), sendSchedule), amqpjms.ErrOutcomeUnknown)
		assert.Equal(t, time.Second, time.Since(start))
	})
}

func sendSchedule(tx *amqpjms.Tx) error {
	m := amqpjms.NewText("x")
	m.Properties = []amqpjms.Entry{{Name: "AMQ_SCHEDULED_PERIOD", Value: 60_000}}
	_, err := tx.Send(toQueue("out"), m)
	return err
}

func sendBoth(tx *amqpjms.Tx, first, second string) error {
	if err := sending(first, "out")(tx); err != nil {
		return err
	}
	return sending(second, "out")(tx)
}

// The queue has room for an input's first output, and never for its second.
func TestFullQueueFailsTheMessagesOfTwoTransactedConsumers(t *testing.T) {
	withRigs(t, map[string][]string{"one": {"q"}, "two": {"q", "r"}}, func(t *testing.T, g *rig, queues []string) {
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == "out" && bytes.Contains(m, []byte("second")) {
				return amqptest.NoAnswer()
			}
			return amqptest.Accepted()
		}
		g.dial()
		for _, q := range queues {
			g.publish(q, numbered("", 20)...)
		}
		for _, q := range queues {
			o := deadAfter(1)
			inBackground(func() error {
				return g.ConsumeTx(g.within(time.Hour), fromQueue(q), &o, func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error { return sendBoth(tx, "first", "second") })
			})
		}
		time.Sleep(10 * time.Minute)
		assert.Equal(t, 20*len(queues), len(g.queued("dead")), "dead letters after 10 minutes")
	})
}

// One input's output is rejected, and the next input's second output is slow once.
func TestConsumeTxBlamesNobodyAfterTheShortWait(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var slow atomic.Bool
		g.broker.Outcome = func(to string, m []byte) []byte {
			switch {
			case to == "out" && bytes.Contains(m, []byte("poison")):
				return amqptest.RejectedWith("amqp:not-allowed")
			case to == "out" && bytes.Contains(m, []byte("second")) && !slow.Swap(true):
				return amqptest.NoAnswer()
			}
			return amqptest.Accepted()
		}
		g.dialFar()
		g.publish("q", "warm", "poison", "good")
		g.consumeTx(deadAfter(1), func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "good" {
				return sendBoth(tx, "first", "second")
			}
			if textIn(v) == "poison" {
				time.Sleep(time.Microsecond)
			}
			return sending(textIn(v), "out")(tx)
		})
		time.Sleep(time.Second)
		assert.NotContains(t, g.queued("dead"), "good", "given up within 1 s")
		assert.Equal(t, []string{"warm", "poison", "good"}, g.calls(), "the rejection counts as an attempt")
	})
}

func TestConsumeTxAnswersManyRequestsOfItsOwnClient(t *testing.T) {
	withRigs(t, map[string][]string{"reply only": nil, "one more": {"a"}, "two more": {"a", "b"}}, func(t *testing.T, g *rig, others []string) {
		g.broker.Sessions = 16
		g.dial()
		g.consumeTx(amqpjms.ConsumeOptions{}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(10 * time.Millisecond)
			if err := sending("x", others...)(tx); err != nil {
				return err
			}
			return tx.Reply(v, amqpjms.NewText("reply"))
		})
		var wg sync.WaitGroup
		var failed atomic.Int32
		for i := range 20 {
			wg.Go(func() {
				m := amqpjms.NewText("ask")
				m.ReplyTo = amqpjms.Queue.Named("replies" + strings.Repeat("x", i))
				if _, err := g.Request(g.within(10*time.Minute), toQueue("q"), m); err != nil {
					failed.Add(1)
				}
			})
		}
		wg.Wait()
		assert.Zero(t, failed.Load(), "requests without a reply after 10 minutes")
	})
}

func TestReplyDoesNotCountAStallWhenSessionsAreFew(t *testing.T) {
	withRigs(t, map[string]int{"free sessions": 0, "idle senders have all": 8}, func(t *testing.T, g *rig, sessions int) {
		g.broker.Sessions = sessions
		d := g.slow()
		g.dial()
		for _, q := range numbered("q", 8) {
			require.NoError(t, g.sendText(q, "x"))
		}
		to := "tmp"
		v := viewAsReceived(&amqp.Message{Value: "x", Annotations: amqp.Annotations{"x-opt-jms-reply-to": int8(2)}, Properties: &amqp.MessageProperties{MessageID: "1", ReplyTo: &to}})
		require.NoError(t, g.Reply(t.Context(), v, amqpjms.NewText("0")))
		time.Sleep(time.Second)
		d.Store(int64(40 * time.Second))
		time.AfterFunc(time.Second, func() { d.Store(0) })
		assert.NotErrorIs(t, g.Reply(g.within(time.Hour), v, amqpjms.NewText("1")), amqpjms.ErrPermanent)
		time.Sleep(time.Minute)
	})
}

// The reply queue takes a session while the message waits for a transaction by itself.
func TestConsumeTxDoesNotBlameAContestedMessageForSessions(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var rejected atomic.Bool
		g.broker.Sessions, g.broker.Outcome = 16, func(to string, m []byte) []byte {
			switch {
			case to == "out" && bytes.HasSuffix(m, []byte("second")):
				return amqptest.NoAnswer()
			case to == "out" && bytes.HasSuffix(m, []byte("healthy")) && !rejected.Swap(true):
				return amqptest.RejectedWith("amqp:resource-limit-exceeded")
			}
			return amqptest.Accepted()
		}
		g.dial()
		g.publish("q", "healthy")
		inBackground(func() error { return g.transact(func(tx *amqpjms.Tx) error { return sendBoth(tx, "first", "second") }) })
		g.consumeTx(deadAfter(1), relay)
		time.Sleep(3 * time.Second)
		_, err := g.Request(g.within(time.Minute), toQueue("nobody"), amqpjms.NewText("ask"))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, []string{"healthy"}, g.queued("out"))
		require.Empty(t, g.queued("dead"))
	})
}

// Leaving the link would cost each held message a delivery.
func TestConsumeTxKeepsItsLinkIfItsCoordinatorGetsNoAnswer(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var ignoresNext atomic.Bool
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.dialAndIgnoreBegins(func(int) bool { return ignoresNext.Swap(false) })
		attaches := 0
		o := deadAfter(1)
		o.Limit, o.Attached = 1, func() { attaches++ }
		ended := g.consumeTx(o, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return nil })
		time.Sleep(time.Second)
		inBackground(func() error { return g.transact(sending("it has the first coordinator", "bad")) })
		time.Sleep(time.Second)
		ignoresNext.Store(true)
		g.publish("q", "healthy")
		require.NoError(t, <-ended)
		assert.Contains(t, g.logged("did not answer the begin"), "declare")
		assert.Equal(t, 1, attaches)
		assert.Empty(t, g.queued("q"))
		assert.Empty(t, g.queued("dead"))
	})
}

func TestConsumeTxStopsWithinGraceIfItsCoordinatorGetsNoAnswer(t *testing.T) {
	withTxRigs(t, map[string]time.Duration{"early": 3 * time.Second, "late": 16 * time.Second}, func(t *testing.T, g *rig, stop time.Duration) {
		g.dial()
		time.AfterFunc(time.Second, func() {
			synctest.Wait() // which orders the broker's earlier reads of its Answer
			g.answer(amqptest.Coordinator, amqptest.Answer{Silence: true})
			g.broker.Detach(amqptest.Coordinator)
			time.Sleep(time.Second)
			g.publish("q", numbered("", 20)...)
		})
		err := g.ConsumeTx(g.within(stop), fromQueue("q"), &amqpjms.ConsumeOptions{Handlers: 8}, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return nil })
		assert.NotErrorIs(t, err, amqpjms.ErrGraceOverrun)
		time.Sleep(3 * time.Minute)
		assert.Len(t, g.queued("q"), 20)
	})
}
