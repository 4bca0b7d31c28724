package transport

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

// The receiver starts with a delivery-count of 7 and a credit of 10 [amqp 2.6.7].
func TestDrain(t *testing.T) {
	type row struct {
		last            bool
		messages        []uint32
		answered, empty bool
		flow            string // the last to the peer
	}
	withDuets(t, map[string]row{
		"empty":               {false, nil, true, true, "17 10 false"},
		"empty, and last":     {true, nil, true, true, "7 10 true"},
		"a message":           {false, []uint32{0}, true, false, "17 9 false"},
		"a message, and last": {true, []uint32{0}, true, false, "17 9 false"},
		"credit used up":      {false, []uint32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, false, false, "7 10 true"},
	}, func(d *duet, r row) {
		l := d.receiver()
		require.True(d.t, l.Drain(0, r.last))
		require.Equal(d.t, "7 10 true", d.linkFlow())
		d.deliver(r.messages...)
		answered, _ := l.Drained()
		require.False(d.t, answered)
		d.flow(0, 100, u(17), u(0), null, yes)
		answered, empty := l.Drained()
		require.Equal(d.t, r, row{r.last, r.messages, answered, empty, d.linkFlow()})
		d.issue(1)
		require.False(d.t, d.last(performFlow).flag(flowDrain))
	})
}

func TestDrainDoesNothing(t *testing.T) {
	type row struct {
		prepare func(*duet)
		taken   uint32
	}
	withDuets(t, map[string]row{
		"a message is not taken": {func(d *duet) { d.deliver(0) }, 0},
		"no credit":              {func(d *duet) { d.deliver(0, 1, 2, 3, 4, 5, 6, 7, 8, 9) }, 10},
		"sealed":                 {func(d *duet) { d.link.Seal() }, 0},
	}, func(d *duet, r row) {
		l := d.receiver()
		r.prepare(d)
		require.False(d.t, l.Drain(r.taken, false))
		require.Len(d.t, d.heard(performFlow), 1)
	})
}

func TestEchoDoesNotCallOffDrain(t *testing.T) {
	withDuet(t, func(d *duet) {
		require.True(d.t, d.receiver().Drain(0, false))
		d.flow(0, 100, u(7), u(10), null, no, yes)
		require.Len(d.t, d.heard(performFlow), 3)
		require.Equal(d.t, "7 10 true", d.linkFlow())
	})
}

func TestWithdrawnCreditIsNotIssuedAgain(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.receiver()
		d.deliver(0)
		withdrawn := start(func() error { return l.WithdrawCredit(d.soon()) })
		require.Equal(d.t, "8 0 true", d.linkFlow())
		d.flow(0, 100, u(8), u(9))
		require.Empty(d.t, withdrawn, "that flow is no answer")
		d.flow(0, 100, u(17), u(0), null, yes)
		require.NoError(d.t, <-withdrawn)
		require.Len(d.t, d.heard(performFlow), 2)
		d.issue(1)
		require.Equal(d.t, "17 1 false", d.linkFlow())
	})
}

func TestWithdrawalWithoutAnswer(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.receiver()
		require.ErrorIs(d.t, l.WithdrawCredit(d.soon()), context.DeadlineExceeded)
		d.deliver(0) // it was on its way
		d.flow(0, 100, u(8), u(0), null, no, yes)
		require.Equal(d.t, "8 0 true", d.linkFlow())
	})
}

// A peer may count a message at its first frame.
func TestCountWithinDeliveryIsNoAdvance(t *testing.T) {
	withDuet(t, func(d *duet) {
		d.receiver()
		d.say(first)
		d.flow(0, 100, u(8), u(9))
		require.Len(d.t, d.heard(performFlow), 1)
		d.say(last)
		d.issue(1)
		require.Equal(d.t, "8 10 false", d.linkFlow())
	})
}
