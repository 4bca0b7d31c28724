package clienttest

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTransactCommits(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		texts := numbered("", 1200) // more than the credit
		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error {
			for _, text := range texts {
				require.NoError(t, sending(text, "a")(tx))
			}
			require.Zero(t, g.frames("transfer", ""))
			return tx.Forward(amqpjms.Queue.Named("b"), viewAsReceived(&amqp.Message{Value: "forwarded"}))
		}))
		require.Equal(t, texts, g.queued("a"))
		require.NoError(t, g.transact(sending("second", "b")))
		require.Equal(t, 3, g.ownAttaches(), "the links are reused")
		require.NoError(t, g.sendText("b", "plain"))
		require.Equal(t, []string{"forwarded", "second", "plain"}, g.queued("b"))
		require.Equal(t, amqptest.Transactions{MostOpen: 1, Committed: 2}, g.transactions())
		require.EqualValues(t, 1203, g.Status().Sent)
	})
}

func TestTransactSendsNothingUnlessItsFunctionSucceeds(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		late := []*amqpjms.Tx{nil, {}}
		keep := func(tx *amqpjms.Tx) {
			late = append(late, tx)
			require.NoError(t, sending("x", "a")(tx))
		}
		require.Same(t, io.EOF, g.transact(func(tx *amqpjms.Tx) error { keep(tx); return io.EOF }))
		require.PanicsWithValue(t, "oops", func() { _ = g.transact(func(tx *amqpjms.Tx) error { keep(tx); panic("oops") }) })
		require.NoError(t, g.transact(sending("to no queue")))
		requireFate(t, g.transact(nil), amqpjms.ErrNotSent)
		require.Zero(t, g.frames("transfer", ""))

		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error { keep(tx); return nil }))
		request := viewAsReceived(requestFrom("a"))
		for _, tx := range late {
			for _, err := range []error{sending("late", "a")(tx), tx.Reply(request, amqpjms.NewText("late")), tx.Forward(amqpjms.Queue.Named("a"), request)} {
				requireFate(t, err, amqpjms.ErrNotSent)
				require.ErrorContains(t, err, "has returned")
			}
		}
		require.Equal(t, []string{"x"}, g.queued("a"))
	})
}

func TestTxStaysAsItWasAfterAnError(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error {
			_, noMessage := tx.Send(toQueue("a"), nil)
			_, noDestination := tx.Send(amqpjms.Producer{}, amqpjms.NewText("x"))
			noReplyTo := tx.Reply(viewAsReceived(&amqp.Message{Value: "x"}), amqpjms.NewText("x"))
			noView := tx.Forward(amqpjms.Queue.Named("a"), amqpjms.View{})
			require.NoError(t, sending("x", numbered("q", 64)...)(tx))
			tooMany := sending("x", "a")(tx)
			require.ErrorContains(t, tooMany, "65 destinations")
			for _, err := range []error{noMessage, noDestination, noReplyTo, noView, tooMany} {
				requireFate(t, err, amqpjms.ErrNotSent)
			}
			return sending("y", "q63")(tx)
		}))
		require.Equal(t, []string{"x", "y"}, g.queued("q63"))
		require.Empty(t, g.queued("a"))
	})
}

func TestTxHoldsUpTo64MiB(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		add := sending(strings.Repeat("x", 1<<20-1000), "a")
		err := g.transact(func(tx *amqpjms.Tx) error {
			for range 64 {
				require.NoError(t, add(tx))
			}
			return add(tx)
		})
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "at most 64 MiB")
	})
}

func TestTxTimesCountFromSend(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		p, sent := toQueue("a"), time.Now().Add(time.Second).UnixMilli()
		p.DeliveryDelay, p.TimeToLive = 10*time.Second, 100*time.Second
		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error {
			time.Sleep(time.Second)
			_, err := tx.Send(p, amqpjms.NewText("x"))
			time.Sleep(time.Minute)
			require.Empty(t, g.queued("a"))
			return err
		}))
		m := g.stored("a")[0]
		require.Equal(t, sent, m.Properties.CreationTime.UnixMilli())
		require.Equal(t, sent+10_000, m.Annotations["x-opt-delivery-time"])
		require.Equal(t, sent+100_000, m.Properties.AbsoluteExpiryTime.UnixMilli())
	})
}

func TestTransactRollsBackForABadQueue(t *testing.T) {
	withTxRigs(t, badQueues(), func(t *testing.T, g *rig, bad badQueue) {
		bad.install(g)
		g.dial()
		err := g.transact(sending("x", "a", "bad", "bad", "a"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, `"bad"`)
		require.ErrorContains(t, err, bad.says)
		require.NotContains(t, err.Error(), "may have")
		require.NotErrorIs(t, err, context.Canceled)
		require.EqualValues(t, 4, g.Status().NotSent)
		g.broker.Unblock("bad")
		require.NoError(t, g.transact(sending("next", "a")))
		require.Equal(t, []string{"next"}, g.queued("a"))
		require.Empty(t, g.queued("bad"))
		require.Zero(t, g.Status().Reconnects)
	})
}

func TestTransactWaitsForABrieflyBlockedQueue(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("a", amqptest.Answer{Blocked: true})
		g.dial()
		time.AfterFunc(4*time.Second, func() { g.broker.Unblock("a") })
		require.NoError(t, g.transact(sending("x", "a")))
		require.Equal(t, []string{"x"}, g.queued("a"))
	})
}

func TestTransactWaitsForABlockedQueueFromTheLastMessageItTook(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Blocked: a.Address == "full" || a.Address == "filling"}
		}
		g.dial()
		start := time.Now()
		err := g.transact(sending("x", "full"))
		require.ErrorContains(t, err, "takes no messages")
		patience := time.Since(start)

		start = time.Now()
		time.AfterFunc(patience/4, func() { g.broker.Grant("filling", 1) })
		err = g.transact(sending("x", "filling", "filling"))
		require.ErrorContains(t, err, "takes no messages")
		require.InEpsilon(t, patience/4+patience, time.Since(start), 0.1)
	})
}

// All messages leave at once, and the queue accepts one each second.
func TestTransactWaitsForAQueueThatAnswersSlowly(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var lag time.Duration
		g.broker.Lag = func(to string) time.Duration {
			if to != "out" {
				return 0
			}
			lag += time.Second
			return lag
		}
		g.dial()
		require.NoError(t, g.transact(sending("x", slices.Repeat([]string{"out"}, 10)...)))
		require.Len(t, g.queued("out"), 10)
	})
}

// The Client's last look at a blocked queue is its third declare. The queue takes a message before that is answered.
func TestTransactWaitsForAQueueThatMovesAtTheLastMoment(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		declares := 0
		g.broker.Lag = func(to string) time.Duration {
			return map[string]time.Duration{amqptest.Coordinator: 10 * time.Millisecond}[to]
		}
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == amqptest.Coordinator && protocol.ParseControl(m).Declare {
				declares++
				if declares == 3 {
					go g.broker.Grant("out", 1)
					time.AfterFunc(time.Second, func() { g.broker.Unblock("out") })
				}
			}
			return amqptest.Accepted()
		}
		g.answer("out", amqptest.Answer{Blocked: true})
		g.dial()
		require.NoError(t, g.transact(sending("x", "out", "out")))
		require.Len(t, g.queued("out"), 2)
	})
}

// The Client declares a second transaction to see whether the broker still responds.
func TestTransactFindsABlockedQueueIfASecondTransactionIsRefused(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		declares := 0
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == amqptest.Coordinator && protocol.ParseControl(m).Declare {
				declares++
				if declares > 1 {
					return amqptest.RejectedWith("amqp:resource-limit-exceeded")
				}
			}
			return amqptest.Accepted()
		}
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.dial()
		start := time.Now()
		err := g.transact(sending("x", "bad"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "takes no messages")
		require.Equal(t, 5*time.Second, time.Since(start).Round(time.Second))
	})
}

// The queue takes the message while the second transaction is unanswered, and the commit must wait for that answer.
func TestTransactEndsWhileASecondTransactionIsUnanswered(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		declares := 0
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == amqptest.Coordinator && protocol.ParseControl(m).Declare {
				declares++
				if declares == 2 {
					return amqptest.NoAnswer()
				}
			}
			return amqptest.Accepted()
		}
		g.answer("a", amqptest.Answer{Blocked: true})
		g.dial()
		time.AfterFunc(time.Second, func() { g.broker.Unblock("a") })
		err := g.Transact(g.within(3*time.Second), sending("apples", "a"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Empty(t, g.queued("a"))
		require.Equal(t, 1, g.frames("transfer", "apples"), "the queue has taken the message")
	})
}

func TestTransactReportsTheFateOfItsCommit(t *testing.T) {
	type row struct {
		outcome []byte
		then    func(*amqptest.Broker)
		fate    error
	}
	detach := func(condition string) func(*amqptest.Broker) {
		return func(b *amqptest.Broker) { b.DetachWith(amqptest.Coordinator, amqptest.Failure(condition, nil)) }
	}
	withTxRigs(t, map[string]row{
		"refused":               {amqptest.RejectedWith("amqp:transaction:rollback"), nil, amqpjms.ErrNotSent},
		"modified by a router":  {amqptest.Modified(), nil, amqpjms.ErrOutcomeUnknown},
		"no answer":             {amqptest.NoAnswer(), nil, amqpjms.ErrOutcomeUnknown},
		"cut":                   {amqptest.NoAnswer(), (*amqptest.Broker).Cut, amqpjms.ErrOutcomeUnknown},
		"detached":              {amqptest.NoAnswer(), detach("amqp:link:detach-forced"), amqpjms.ErrOutcomeUnknown},
		"refused with a detach": {amqptest.NoAnswer(), detach("amqp:transaction:rollback"), amqpjms.ErrNotSent}, // [amqp 4.2]
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Commit = func(messages [][]byte) []byte {
			if len(messages) == 2 {
				return row.outcome
			}
			return amqptest.Accepted()
		}
		g.dial()
		result := inBackground(func() error { return g.transact(sending("x", "a", "b")) })
		if row.then != nil {
			row.then(g.broker)
		}
		err := <-result
		requireFate(t, err, row.fate)
		require.Equal(t, row.fate == amqpjms.ErrNotSent, strings.Contains(err.Error(), "refused the commit"), err.Error())
		require.Equal(t, 1, g.transactions().Committed+g.transactions().RolledBack, "it is not repeated")
		require.NoError(t, g.transact(sending("next", "c")))
	})
}

func TestTransactSendsNothingWithoutAnID(t *testing.T) {
	withTxRigs(t, map[string][]byte{
		"refused":         amqptest.RejectedWith("amqp:internal-error"),
		"merely accepted": []byte("\x00\x53\x24\xc0\x01\x00"),
		"id is null":      []byte("\x00\x53\x33\xc0\x02\x01\x40"),
		"id is too long":  []byte("\x00\x53\x33\xc0\xfd\x01\xa0\xfa" + strings.Repeat("x", 250)),
	}, func(t *testing.T, g *rig, outcome []byte) {
		g.outcomeAt(amqptest.Coordinator, outcome)
		g.dial()
		requireFate(t, g.transact(sending("x", "a")), amqpjms.ErrNotSent)
		require.Equal(t, 1, g.frames("transfer", ""))
	})
}

func TestTransactReplacesLinksThatEndedWhileIdle(t *testing.T) {
	withTxRigs(t, map[string][]string{
		"coordinator": {amqptest.Coordinator}, "sender": {"a"}, "both": {amqptest.Coordinator, "a"},
	}, func(t *testing.T, g *rig, addresses []string) {
		g.dial()
		require.NoError(t, g.transact(sending("1", "a", "b")))
		for _, address := range addresses {
			g.broker.Detach(address)
		}
		synctest.Wait()
		require.NoError(t, g.transact(sending("2", "a", "b")))
		require.Equal(t, []string{"1", "2"}, g.queued("a"))
		require.Equal(t, []string{"1", "2"}, g.queued("b"))
	})
}

func TestTransactAfterAReconnectDuringItsFunction(t *testing.T) {
	withTxRigs(t, map[string]bool{"same product": true, "another product": false}, func(t *testing.T, g *rig, same bool) {
		g.dial()
		err := g.transact(func(tx *amqpjms.Tx) error {
			if !same {
				g.broker.Product = "ActiveMQ"
			}
			g.broker.Cut()
			synctest.Wait()
			return sending("x", "a")(tx)
		})
		if same {
			require.NoError(t, err)
			require.Equal(t, []string{"x"}, g.queued("a"))
			return
		}
		requireFate(t, err, amqpjms.ErrNotSent)
		require.Zero(t, g.frames("transfer", ""))
		require.EqualValues(t, 1, g.Status().NotSent)
	})
}

func TestTransactEndsIfItCannotReconnectAfterItsFunction(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		err := g.Transact(g.within(time.Second), func(tx *amqpjms.Tx) error {
			g.crash()
			return sending("x", "a")(tx)
		})
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// A broker that has restarted, or its replacement, may no longer serve what the first one would have.
func TestTransactChecksItsMessagesAgainAfterAReconnect(t *testing.T) {
	cron := []amqpjms.Entry{{Name: "AMQ_SCHEDULED_CRON", Value: "0 3 * * *"}}
	type row struct {
		product    string // after the reconnect, with no scheduler
		delay      time.Duration
		properties []amqpjms.Entry
		forward    bool
		want       string
	}
	withTxRigs(t, map[string]row{
		"delay":                  {product: classicProduct, delay: time.Hour, want: "schedulerSupport"},
		"schedule":               {product: classicProduct, properties: cron, want: "schedulerSupport"},
		"schedule at Artemis":    {product: artemisProduct, properties: cron, want: "another kind of broker"},
		"delay that has ended":   {product: classicProduct, delay: time.Second},
		"delay at Artemis":       {product: artemisProduct, delay: time.Hour, want: "another kind of broker"},
		"forwarded schedule":     {product: classicProduct, properties: cron, forward: true},
		"message without either": {product: classicProduct},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.broker.Delay, g.options.Peer = classicProduct, relativeDelay, amqpjms.ActiveMQ()
		g.options.Peer.Delay = amqpjms.DelayAbsolute
		g.dial()
		p, m := toQueue("q"), amqpjms.NewText("x")
		p.DeliveryDelay, m.Properties = row.delay, row.properties
		err := g.transact(func(tx *amqpjms.Tx) error {
			if row.forward {
				require.NoError(t, tx.Forward(p.Destination, viewOfSent(m)))
			} else {
				must(tx.Send(p, m))
			}
			time.Sleep(5 * time.Second)
			g.broker.Product, g.broker.Delay = row.product, nil
			g.broker.Cut()
			synctest.Wait()
			return nil
		})
		if row.want == "" {
			require.NoError(t, err)
			require.Equal(t, []string{"x"}, g.queued("queue://q"))
			return
		}
		requireFate(t, err, amqpjms.ErrNotSent)
		require.Equal(t, row.product == classicProduct, errors.Is(err, amqpjms.ErrUnsupported))
		require.ErrorContains(t, err, row.want)
		require.Empty(t, g.queued("queue://q"))
	})
}

// The Client refuses a schedule that Artemis ignores, unless the message also has a delay.
func TestTransactCommitsADelayThatEndedDuringAReconnect(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		p, m := toQueue("q"), amqpjms.NewText("x")
		p.DeliveryDelay, m.Properties = time.Second, []amqpjms.Entry{{Name: "AMQ_SCHEDULED_CRON", Value: "0 3 * * *"}}
		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error {
			must(tx.Send(p, m))
			time.Sleep(5 * time.Second)
			g.broker.Cut()
			synctest.Wait()
			return nil
		}))
		require.Equal(t, []string{"x"}, g.queued("q"))
	})
}

func TestTransactTestsTheSchedulerOnceAfterAReconnect(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.broker.Delay = classicProduct, relativeDelay
		g.dial()
		p, before := toQueue("q"), 0
		p.DeliveryDelay = time.Hour
		err := g.transact(func(tx *amqpjms.Tx) error {
			must(tx.Send(p, amqpjms.NewText("x")))
			before = g.frames("attach", "")
			g.answer("", amqptest.Answer{Refuse: "amqp:unauthorized-access"})
			g.broker.Cut()
			synctest.Wait()
			return nil
		})
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "AssumeScheduler")
		require.Equal(t, 2, g.frames("attach", "")-before, "one for the coordinator, and one for the queue that tests the scheduler")
	})
}

func TestTransactionsUnsupported(t *testing.T) {
	answers := func(a amqptest.Answer) func(*rig) { return func(g *rig) { g.answer(amqptest.Coordinator, a) } }
	withTxRigs(t, map[string]func(*rig){
		"RabbitMQ":        func(g *rig) { g.standFor(amqpjms.RabbitMQ()) },
		"one session":     func(g *rig) { g.broker.Sessions = 1 },
		"not implemented": answers(amqptest.Answer{Refuse: "amqp:not-implemented"}),
		"not allowed":     answers(amqptest.Answer{Refuse: "amqp:not-allowed"}),
		"precondition":    answers(amqptest.Answer{Refuse: "amqp:precondition-failed"}),
		"null target":     answers(amqptest.Answer{RefuseSilently: true}),
		"plain target":    answers(amqptest.Answer{PlainTarget: true}),
	}, func(t *testing.T, g *rig, arrange func(*rig)) {
		arrange(g)
		g.dial()
		g.publish("q", "x")
		err := g.transact(func(*amqpjms.Tx) error { return errors.New("the function was called") })
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.ErrorIs(t, <-g.consumeTx(amqpjms.ConsumeOptions{}, relay), amqpjms.ErrUnsupported)
		require.Empty(t, g.calls())
		require.Equal(t, []string{"x"}, g.queued("q"))
		require.NoError(t, g.sendText("a", "plain"))
		require.Zero(t, g.Status().Reconnects)
	})
}

func TestTransactionsShareFewSessions(t *testing.T) {
	withTxRigs(t, map[string]int{"4": 4, "5": 5, "9": 9}, func(t *testing.T, g *rig, sessions int) {
		g.broker.Sessions = sessions
		g.dialFar()
		texts := numbered("", 40)
		ended := g.consumeTx(amqpjms.ConsumeOptions{Held: 40}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return sending(textIn(v), "out", "out"+textIn(v))(tx)
		})
		var wg sync.WaitGroup
		for _, text := range texts {
			wg.Go(func() { assert.NoError(t, g.transact(sending(text, "q", "own"+text))) })
			wg.Go(func() { assert.NoError(t, g.sendText("plain"+text, text)) })
		}
		wg.Wait()
		require.ErrorContains(t, g.transact(sending("x", numbered("q", sessions-1)...)), "too few sessions")
		require.NoError(t, <-ended)
		require.ElementsMatch(t, texts, g.queued("out"))
		require.Zero(t, g.Status().Reconnects)
	})
}

// The consumer starts while the transaction waits for its turn, and takes a session that it counted on.
func TestTransactDoesNotWaitForTheSessionOfAConsumer(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.dial()
		inBackground(func() error { return g.transact(sending("x", "bad")) })
		result := inBackground(func() error { return g.Transact(g.within(10*time.Minute), sending("x", "a", "b", "c")) })
		g.consume(fromQueue("q"), nil, nil)
		require.ErrorContains(t, <-result, "too few sessions")
	})
}

// A blocked transaction has the sessions that the second one claims.
func TestTransactStopsWaitingForSessions(t *testing.T) {
	wait := func(g *rig, limit time.Duration) <-chan error {
		g.broker.Sessions = 3
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.dial()
		inBackground(func() error { return g.transact(sending("x", "bad")) })
		return inBackground(func() error { return g.Transact(g.within(limit), sending("x", "a", "b")) })
	}
	t.Run("its context ends", func(t *testing.T) {
		withTxRig(t, func(t *testing.T, g *rig) {
			err := <-wait(g, time.Second)
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NoError(t, g.transact(sending("y", "a", "b")), "the failed claim keeps no session")
			require.Equal(t, []string{"y"}, g.queued("a"))
		})
	})
	t.Run("its connection drops", func(t *testing.T) {
		withTxRig(t, func(t *testing.T, g *rig) {
			result := wait(g, time.Hour)
			g.broker.Cut()
			err := <-result
			requireFate(t, err, amqpjms.ErrNotSent)
			require.NoError(t, g.transact(sending("y", "a", "b")))
			require.Equal(t, []string{"y"}, g.queued("a"))
		})
	})
}

func TestTransactFailsIfAConsumerHasOneOfTwoSessions(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 2
		g.dial()
		err := g.transact(func(tx *amqpjms.Tx) error {
			g.consume(fromQueue("q"), nil, nil)
			return sending("x", "a")(tx)
		})
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.ErrorContains(t, err, "too few sessions")
		require.Empty(t, g.queued("a"))
	})
}

func TestTransactKeepsToTheSmallestFrameSize(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.MaxFrame = 512
		g.dial()
		var texts []string
		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error {
			for long := strings.Join(numbered("", 400), ""); long != ""; long = long[1:] {
				texts = append(texts, long)
				require.NoError(t, sending(long, "a")(tx))
			}
			return nil
		}))
		require.Equal(t, texts, g.queued("a"))
	})
}

func TestTransactionsCannotBeForgedByText(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		names := make(chan string, 100)
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer { names <- a.Name; return amqptest.Answer{} }
		g.dial()
		require.NoError(t, g.transact(sending("x", "a")))
		for _, text := range []string{<-names, "amqp:coordinator:list", "amqp:local-transactions"} {
			require.NoError(t, g.sendText(text, text))
			require.NoError(t, g.transact(sending(text, text)))
			require.Equal(t, []string{text, text}, g.queued(text))
		}
		const declare = "\x00\x53\x77\x00\x53\x31\x45"
		g.broker.Publish("q", []byte(declare))
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return tx.Forward(amqpjms.Queue.Named("out"), v)
		}))
		require.Contains(t, string(g.broker.Messages("out")[0]), declare)
		require.Equal(t, amqptest.Transactions{MostOpen: 1, Committed: 5}, g.transactions())
	})
}

func TestTransactGivesUpOnSessionsThatStayInUse(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 3
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.dial()
		inBackground(func() error { _, err := g.Send(t.Context(), toQueue("bad"), amqpjms.NewText("x")); return err })
		for _, queues := range [][]string{{"a", "b"}, {"c", "d"}, {"e", "f"}} {
			err := g.transact(sending("x", queues...))
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorContains(t, err, "no session")
			require.NoError(t, errors.Join(g.sendText("y", "x"), g.sendText("z", "x"))) // they displace the coordinator
		}
		require.Zero(t, g.Status().Reconnects)
	})
}

// The transport learns of a loss a moment before go-amqp does. Cut returns in between.
func TestTransactWaitsForAConnectionThatIsGoingDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := amqpjmstest.NewBroker()
		defer broker.Close()
		o := broker.Options()
		o.Logger = slog.New(slog.DiscardHandler)
		c := must(amqpjms.Dial(t.Context(), "amqp://test", o))
		defer func() { require.NoError(t, c.Close(t.Context())) }()
		for range 300 {
			broker.Cut()
			require.NoError(t, c.Transact(t.Context(), sending("", "q")))
		}
	})
}

func TestStatusCountsEachMessageOfATransaction(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		beforeCommit := func() {}
		send := func(n int) error {
			return g.Transact(g.within(30*time.Second), func(tx *amqpjms.Tx) error {
				for range n {
					must(tx.Send(toQueue("q"), amqpjms.NewText("a")))
				}
				beforeCommit()
				return nil
			})
		}
		require.NoError(t, send(2))
		g.broker.Commit = func([][]byte) []byte { return amqptest.Rejected() }
		require.Error(t, send(3))
		g.broker.Commit = func([][]byte) []byte { return amqptest.NoAnswer() }
		require.ErrorIs(t, send(4), amqpjms.ErrOutcomeUnknown)
		beforeCommit = func() {
			g.down.Store(true)
			g.broker.Cut()
			time.Sleep(time.Second)
		}
		require.ErrorIs(t, send(5), amqpjms.ErrNotSent)
		s := g.Status()
		require.Equal(t, []int64{2, 3 + 5, 4}, []int64{s.Sent, s.NotSent, s.Unknown})
	})
}
