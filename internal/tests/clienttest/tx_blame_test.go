// This file tests which failures of a transaction count against a message, and which replies it drops.

package clienttest

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/require"
)

// replyInTx answers a request whose requester has a temporary queue.
func replyInTx(tx *amqpjms.Tx, requester string) error {
	return tx.Reply(viewAsReceived(requestFrom(requester)), amqpjms.NewText("reply"))
}

// sendToRequester sends an ordinary message to the same queue as replyInTx.
func sendToRequester(tx *amqpjms.Tx, requester string) error {
	to := must(viewAsReceived(requestFrom(requester)).Answer(amqpjms.MessageIDOnly)).Destination
	_, err := tx.Send(amqpjms.Producer{Destination: to}, amqpjms.NewText("plain"))
	return err
}

func TestTransactDropsOnlyTheRepliesToARequesterThatIsGone(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == "gone" && bytes.HasSuffix(m, []byte("reply")) {
				return amqptest.RejectedWith("amqp:resource-deleted")
			}
			return amqptest.Accepted()
		}
		g.dial()
		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error {
			return errors.Join(replyInTx(tx, "gone"), replyInTx(tx, "waiting"), sendToRequester(tx, "gone"))
		}))
		require.Equal(t, []string{"reply"}, g.queued("waiting"))
		require.Equal(t, []string{"plain"}, g.queued("gone"))
	})
}

// Only a reply to a temporary destination that has taken nothing for 30 s fails permanently.
func TestConsumeTxWaitsForAFullQueueUnlessItsRequesterIsStuck(t *testing.T) {
	type row struct {
		send    func(*amqpjms.Tx, string) error
		fullFor time.Duration
	}
	replyToNamedQueue := func(tx *amqpjms.Tx, queue string) error {
		request := requestFrom(queue)
		request.Annotations = nil
		return tx.Reply(viewAsReceived(request), amqpjms.NewText("reply"))
	}
	withTxRigs(t, map[string]row{
		"a reply to a temporary queue": {replyInTx, 10 * time.Second},
		"a reply to a named queue":     {replyToNamedQueue, 2 * time.Minute},
		"a message that is no reply":   {sendToRequester, 2 * time.Minute},
	}, func(t *testing.T, g *rig, row row) {
		start := time.Now()
		g.broker.Outcome = func(to string, _ []byte) []byte {
			if to == "out" && time.Since(start) < row.fullFor {
				return amqptest.RejectedWith("amqp:resource-limit-exceeded")
			}
			return amqptest.Accepted()
		}
		g.dial()
		g.publish("q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(0), func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error { return row.send(tx, "out") }))
		require.Empty(t, g.queued("dead"))
		require.Len(t, g.queued("out"), 1)
	})
}

// While a reply waits, the Client declares a second transaction to see whether the broker responds. The error with which
// the broker then closes the coordinator says nothing about the requester.
func TestConsumeTxDoesNotBlameARequesterForItsCoordinator(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		start, declares := time.Now(), 0
		isEarly := func() bool { return time.Since(start) < 4*blockedFor }
		g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
			if a.Address == amqptest.Coordinator {
				declares = 0
			}
			return amqptest.Answer{Blocked: a.Address == "out" && isEarly()}
		}
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == amqptest.Coordinator && protocol.ParseControl(m).Declare && isEarly() {
				declares++
				if declares == 2 {
					go g.broker.DetachWith(amqptest.Coordinator, amqptest.Failure("amqp:resource-deleted", nil))
					return amqptest.NoAnswer()
				}
			}
			return amqptest.Accepted()
		}
		g.dial()
		g.publish("q", "healthy")
		time.AfterFunc(4*blockedFor, func() { g.broker.Unblock("out") })
		require.NoError(t, <-g.consumeTx(deadAfter(1), func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error { return replyInTx(tx, "out") }))
		require.Empty(t, g.queued("dead"))
		require.Equal(t, []string{"reply"}, g.queued("out"))
	})
}

// keepClassicWaiting has each message to "out" wait a second for room, and then fail, for a minute.
func (g *rig) keepClassicWaiting() {
	start := time.Now()
	g.broker.Product = classicProduct
	g.broker.Lag = func(to string) time.Duration { return map[string]time.Duration{"queue://out": time.Second}[to] }
	g.broker.Outcome = func(to string, _ []byte) []byte {
		if to == "queue://out" && time.Since(start) < time.Minute {
			return classicRejection("Send transaction completed while waiting for space")
		}
		return amqptest.Accepted()
	}
}

func TestConsumeTxDoesNotCountWaitsForRoomOnClassic(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.keepClassicWaiting()
		g.dial()
		g.publish("queue://q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Empty(t, g.queued("queue://dead"))
		require.Equal(t, []string{"healthy"}, g.queued("queue://out"))
	})
}

func TestTransactStopsWaitingForRoomOnClassicInTheStatedTime(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.keepClassicWaiting()
		g.dial()
		start := time.Now()
		requireFate(t, g.transact(sending("x", "out")), amqpjms.ErrNotSent)
		require.Equal(t, blockedFor, time.Since(start))
	})
}

func TestConsumeTxDoesNotCountASessionThatABlockedSendHolds(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Sessions = 4
		g.answer("stuck", amqptest.Answer{Blocked: true})
		g.dial()
		inBackground(func() error {
			_, err := g.Send(g.within(3*time.Minute), toQueue("stuck"), amqpjms.NewText("x"))
			return err
		})
		ended := g.consumeTx(deadAfter(1), relay)
		g.publish("q", "wide!")
		require.NoError(t, <-ended)
		require.Empty(t, g.queued("dead"))
		require.Equal(t, []string{"wide!"}, g.queued("out"))
	})
}

// Another transaction can take a queue's room, but cannot make it forbid a message.
func TestConsumeTxCountsARefusalBesideAnotherTransaction(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.answer("bad", amqptest.Answer{Blocked: true})
		g.broker.Outcome = func(to string, m []byte) []byte {
			if to == "out" && bytes.HasSuffix(m, []byte("poison")) {
				return amqptest.RejectedWith("amqp:not-allowed")
			}
			return amqptest.Accepted()
		}
		g.dial()
		inBackground(func() error { return g.transact(sending("in the way", "out", "bad")) })
		g.publish("q", "poison")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"poison"}, g.queued("dead"))
		require.Equal(t, []string{"poison"}, g.calls())
	})
}

// A message that has neither an id nor a delivery count may be new, unless its earlier commit is known to have failed.
func TestConsumeTxCountsCommitsThatCloseTheCoordinator(t *testing.T) {
	type row struct {
		condition string
		redeliver func([]byte, bool) []byte
		commits   int // until the message is given up
	}
	withTxRigs(t, map[string]row{
		"rolled back":                   {"amqp:transaction:rollback", nil, 1},
		"in doubt, and counted":         {"amqp:internal-error", counted, 1},
		"in doubt, and perhaps another": {"amqp:internal-error", nil, 2},
	}, func(t *testing.T, g *rig, row row) {
		var commits atomic.Int64
		g.broker.Redeliver = row.redeliver
		g.broker.Commit = func(messages [][]byte) []byte {
			if slices.Equal(refuseCommits(messages), amqptest.Accepted()) {
				return amqptest.Accepted()
			}
			commits.Add(1)
			go g.broker.DetachWith(amqptest.Coordinator, amqptest.Failure(row.condition, nil))
			return amqptest.Ignored()
		}
		g.dial()
		g.publish("q", "poison")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"poison"}, g.queued("dead"))
		require.EqualValues(t, row.commits, commits.Load())
	})
}

// renewsLogins lets the Client reconnect if Artemis no longer accepts its login.
func (g *rig) renewsLogins() {
	g.options.Credentials = func(context.Context) (string, string, error) { return "user", rigPassword, nil }
}

func TestConsumeTxDoesNotCountACommitThatIsInterrupted(t *testing.T) {
	type row struct {
		product, queue string
		send           func(*amqpjms.Tx) error
		endsLink       bool   // the broker first closes the consumer's link
		failure        []byte // with which it then closes the coordinator
	}
	plain := sending("x", "out")
	withTxRigs(t, map[string]row{
		"by the end of its link": {artemisProduct, "", plain, true, nil},
		"with a schedule":        {classicProduct, "queue://", sendSchedule, true, protocol.Explained("failed", "STORE COMMIT FAILED")},
		"by an outdated login":   {artemisProduct, "", plain, false, protocol.Explained(unauthorized, oldLogin)},
	}, func(t *testing.T, g *rig, row row) {
		var interrupted atomic.Bool
		g.broker.Product, g.options.AssumeScheduler, g.broker.Redeliver = row.product, true, counted
		g.broker.Commit = func([][]byte) []byte {
			if interrupted.Swap(true) {
				return amqptest.Accepted()
			}
			return amqptest.Ignored()
		}
		g.renewsLogins()
		g.dial()
		g.publish(row.queue+"q", "healthy")
		ended := g.consumeTx(deadAfter(1), func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error { return row.send(tx) })
		if row.endsLink {
			g.broker.Detach(row.queue + "q")
		}
		time.Sleep(10 * time.Millisecond)
		g.broker.DetachWith(amqptest.Coordinator, row.failure)
		require.NoError(t, <-ended)
		require.Empty(t, g.queued(row.queue+"dead"))
		require.Equal(t, []string{"x"}, g.queued(row.queue+"out"))
	})
}

func TestConsumeTxGoesOnAfterAPassingFailureOfItsCoordinator(t *testing.T) {
	withTxRigs(t, map[string]func(*rig, *atomic.Bool){
		"a declare fails": func(g *rig, failed *atomic.Bool) {
			g.broker.Outcome = func(to string, _ []byte) []byte {
				if to == amqptest.Coordinator && !failed.Swap(true) {
					return amqptest.RejectedWith("amqp:internal-error")
				}
				return amqptest.Accepted()
			}
		},
		"the attach finds the login outdated": func(g *rig, failed *atomic.Bool) {
			g.renewsLogins()
			g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
				if a.Address == amqptest.Coordinator && !failed.Swap(true) {
					return amqptest.Answer{Refuse: unauthorized, Description: oldLogin}
				}
				return amqptest.Answer{}
			}
		},
	}, func(t *testing.T, g *rig, arrange func(*rig, *atomic.Bool)) {
		arrange(g, new(atomic.Bool))
		g.dial()
		g.publish("q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Equal(t, []string{"healthy"}, g.queued("out"))
	})
}

// The rejection makes the Client drop the connection.
func TestTransactReportsARejectionThatEndsItsConnection(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.Commit = func([][]byte) []byte {
			return protocol.State{Outcome: protocol.Rejected, Condition: unauthorized, Description: oldLogin}.Encode()
		}
		g.renewsLogins()
		g.dial()
		err := g.transact(sending("x", "out"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
	})
}
