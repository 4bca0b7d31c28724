//go:build interop

package interop

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ActiveMQ Classic schedules a message after it has stored the commit. If it finds too many repeats then,
// it rejects the commit, yet the other messages arrive: those after the scheduled one with its next start.
//
// If Classic refuses a recurring schedule at the commit, the Client gives up on the consumed message. The transaction's
// other messages still arrive, perhaps twice, or only after a restart. Ordinary delays are not affected.
func TestTxWithScheduleThatFailsAfterCommit(t *testing.T) {
	t.Parallel()
	b := schedulingActiveMQ()
	server := b.own(t)
	s := &site{client: b.dial(t, server.hostPort), name: "schedule"}
	c, sent, in, out, dead := s.service(t), s.node(t, "sent"), s.node(t, "in"), s.node(t, "out"), s.node(t, "dead")
	schedule := func(tx *amqpjms.Tx, to node) error {
		m := amqpjms.NewText("scheduled")
		m.Properties = []amqpjms.Entry{{Name: "AMQ_SCHEDULED_PERIOD", Value: int64(60_000)}, {Name: "AMQ_SCHEDULED_REPEAT", Value: int32(2000)}}
		_, err := tx.Send(to.producer(), m)
		return err
	}

	err := c.Transact(patiently(t), func(tx *amqpjms.Tx) error {
		return errors.Join(sendingTo("before", sent)(tx), schedule(tx, sent), sendingTo("after", sent)(tx))
	})
	assert.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
	assert.NotErrorIs(t, err, amqpjms.ErrNotSent)
	assert.ErrorContains(t, err, "STORE COMMIT FAILED", "the words by which ConsumeTx knows this rejection once its link is closed")

	const count, bad = 40, "30"
	s.backlog(t, in, count)
	o := &amqpjms.ConsumeOptions{Handlers: 8, Attempts: 3, DeadLetter: dead.destination, UntilEmpty: true}
	require.NoError(t, c.ConsumeTx(limitedTo(t, startLimit), in.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
		if err := tx.Forward(out.destination, v); err != nil || textIn(v) != bad {
			return err
		}
		return schedule(tx, out)
	}))

	c.close(t)
	server.restart(t)
	c = s.service(t)
	assert.Equal(t, []string{"before", "after"}, c.takeTexts(t, sent))
	var once []string
	for n := range count {
		once = append(once, strconv.Itoa(n))
	}
	assert.Equal(t, slices.Sorted(slices.Values(once)), slices.Sorted(slices.Values(c.takeTexts(t, out))), "outputs")
	wantDead := []string{bad}
	if b.isAtLeast(6, 3, 3) { // which no longer redelivers the input of a commit that it has stored
		wantDead = nil
	}
	assert.Equal(t, wantDead, c.takeTexts(t, dead), "dead letters")
	assert.Empty(t, c.takeTexts(t, in), "inputs left")
}
