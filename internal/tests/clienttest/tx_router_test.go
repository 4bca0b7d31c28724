// This file tests transactions behind a router, where an output can arrive although its transaction is rolled back.

package clienttest

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// detachAtFirstOutput closes the link to an address instead of answering its first message.
func (g *rig) detachAtFirstOutput(address string, failure []byte) {
	var detached atomic.Bool
	g.broker.Outcome = func(to string, _ []byte) []byte {
		if to != address || detached.Swap(true) {
			return amqptest.Accepted()
		}
		go g.broker.DetachWith(address, failure)
		return amqptest.NoAnswer()
	}
}

func TestTransactDoesNotRepeatAnOutputThatMayHaveArrived(t *testing.T) {
	withTxRigs(t, map[string]func(*rig){
		"its link ends": func(g *rig) { g.detachAtFirstOutput("out", nil) },
		"another output has waited for room": func(g *rig) {
			g.options.Peer = amqpjms.ActiveMQ()
			g.answer("queue://out", amqptest.Answer{IgnoresTransaction: true})
			var waited atomic.Bool
			g.broker.Outcome = func(to string, _ []byte) []byte {
				switch {
				case to == "queue://out":
					return amqptest.Modified()
				case to == "queue://other" && !waited.Swap(true):
					return classicRejection("Send transaction completed while waiting for space")
				}
				return amqptest.Accepted()
			}
		},
	}, func(t *testing.T, g *rig, arrange func(*rig)) {
		g.asRouter()
		arrange(g)
		g.dial()
		err := g.transact(func(tx *amqpjms.Tx) error {
			return errors.Join(sending("apples", "out")(tx), sending("pears", "other")(tx))
		})
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		require.Equal(t, 1, g.frames("transfer", "apples"))
	})
}

func TestConsumeTxReplacesALinkThatARouterCloses(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.asRouter()
		g.detachAtFirstOutput("out", nil)
		g.dial()
		g.publish("q", "healthy")
		require.NoError(t, <-g.consumeTx(deadAfter(1), relay))
		require.Empty(t, g.queued("dead"))
		require.Equal(t, []string{"healthy"}, g.queued("out"))
	})
}

// The reply is dropped, but may have arrived. The commit of the rest is then refused.
func TestRefusedCommitAfterAReplyInDoubtHasAnUnknownOutcome(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.asRouter()
		g.detachAtFirstOutput("gone", amqptest.Failure("amqp:resource-deleted", nil))
		g.broker.Commit = refuseCommits
		g.dial()
		err := g.transact(func(tx *amqpjms.Tx) error { return errors.Join(replyInTx(tx, "gone"), sending("poison", "out")(tx)) })
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
	})
}

func TestTransactSucceedsOnceARouterHonorsTransactions(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		var honors atomic.Bool
		g.asRouter()
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer { return amqptest.Answer{IgnoresTransaction: !honors.Load()} }
		g.dial()
		require.ErrorIs(t, g.transact(sending("1", "out")), amqpjms.ErrUnsupported)
		honors.Store(true)
		require.NoError(t, g.transact(sending("2", "out")))
	})
}
