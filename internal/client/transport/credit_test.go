package transport

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// The receiver starts with a delivery-count of 7 and a credit of 10 [amqp 2.6.7].
func TestDrain(t *testing.T) {
	type row struct {
		last            bool
		messages        []uint32
		answered, empty bool
		flow            string // the last flow sent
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

// A RabbitMQ 3 quorum queue echoes a drain, then answers without advancing the delivery-count.
func TestDrainAnsweredWithTheOldCount(t *testing.T) {
	type row struct {
		repeat func(*duet)
		empty  bool
	}
	withDuets(t, map[string]row{
		"no message is available": {func(d *duet) { d.flow(0, 100, u(7), u(10), u(0), yes) }, true},
		"messages are available":  {func(d *duet) { d.flow(0, 100, u(7), u(10), u(5), yes) }, false},
		"the number is missing":   {func(d *duet) { d.flow(0, 100, u(7), u(10), null, yes) }, false},
		"an earlier flow":         {func(d *duet) { d.flow(0, 100, u(7), u(10), u(0), no) }, false},
		"no repeated flow":        {func(*duet) {}, false},
	}, func(d *duet, r row) {
		l := d.receiver()
		require.True(d.t, l.Drain(0, true))
		r.repeat(d)
		answered, _ := l.Drained()
		require.False(d.t, answered)
		d.flow(0, 100, u(7), u(0), u(0), yes)
		_, empty := l.Drained()
		require.Equal(d.t, r.empty, empty)
	})
}

func TestUseUpCredit(t *testing.T) {
	withDuets(t, map[string]func(*duet){
		"by an answer": func(d *duet) { d.flow(0, 100, u(17), u(0), null, yes) },
		"by messages":  func(d *duet) { d.deliver(1, 2, 3, 4, 5, 6, 7, 8, 9) },
	}, func(d *duet, useUp func(*duet)) {
		l := d.receiver()
		usedUp := start(func() error { return l.UseUpCredit(d.soon()) })
		require.Equal(d.t, "7 10 true", d.linkFlow())
		d.flow(0, 100, u(7), u(10), u(0), yes)
		d.deliver(0)
		require.Empty(d.t, usedUp)
		useUp(d)
		require.NoError(d.t, <-usedUp)
		require.Len(d.t, d.heard(performFlow), 2)
	})
}

func TestGrantedAfterAnswerOvertakesMessage(t *testing.T) {
	type row struct {
		last    bool
		granted int64
		flow    string // after a credit of 3 more
	}
	withDuets(t, map[string]row{"restored": {false, 10, "18 12 false"}, "last": {true, 0, "18 2 false"}}, func(d *duet, r row) {
		l := d.receiver()
		require.True(d.t, l.Drain(0, r.last))
		d.flow(0, 100, u(17), u(0), null, yes)
		d.deliver(0)
		require.Equal(d.t, r.granted, l.Granted())
		d.issue(3)
		require.Equal(d.t, r.flow, d.linkFlow())
	})
}

func TestDrainDoesNothing(t *testing.T) {
	type row struct {
		prepare func(*duet)
		taken   int64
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
		require.EqualValues(d.t, 10, l.Granted())
	})
}

func TestWithdrawalWithoutAnswer(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.receiver()
		require.ErrorIs(d.t, l.WithdrawCredit(d.soon()), context.DeadlineExceeded)
		d.deliver(0) // already in flight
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

// flood sends messages of one frame each.
func (d *duet) flood(n, size int) {
	_, err := d.peer.Write(bytes.Repeat(transfers(only, make([]byte, size), size), n))
	require.NoError(d.t, err)
	synctest.Wait()
}

func TestIgnoredCreditEndsLink(t *testing.T) {
	type row struct {
		prepare func(*duet)
		most    int // messages that the link survives
	}
	withDuets(t, map[string]row{
		"plain":                 {func(*duet) {}, 10 + 999},
		"drained":               {func(d *duet) { d.issue(2000); d.link.Drain(0, true); d.flow(0, 100, u(2017), u(0), null, yes) }, 2010 + 999},
		"withdrawn":             {func(d *duet) { d.issue(2000); _ = d.link.WithdrawCredit(d.soon()) }, 2010 + 999},
		"echo forgives nothing": {func(d *duet) { d.flood(510, 1); d.flow(0, 100, u(517), u(0), null, no, yes) }, 499},
		"credit catches up":     {func(d *duet) { d.flood(510, 1); d.issue(300) }, 799},
	}, func(d *duet, r row) {
		l := d.receiver()
		r.prepare(d)
		d.flood(r.most, 1)
		require.False(d.t, l.Ended())
		d.flood(1, 1)
		require.Contains(d.t, string(d.last(performDetach).performative), amqp.ErrCondTransferLimitExceeded)
		kept := len(l.inbox)
		d.flood(10, 1)
		require.Len(d.t, l.inbox, kept)
		for range kept {
			require.True(d.t, d.receives())
		}
		for range 2 { // before and after the peer's detach
			_, err := l.Receive(d.soon())
			require.ErrorAs(d.t, err, new(*amqp.LinkError))
			require.ErrorContains(d.t, err, "ignores its credit")
			d.say(list(performDetach, u(0), yes))
		}
	})
}

func TestIgnoredCreditCountsBytes(t *testing.T) {
	f := newFeeder(t, 1<<20, 1)
	l, message := f.links[0], append(transfers(first, make([]byte, 1<<20), 100_000), framed(last)...)
	feed := func(n int) {
		for range n {
			f.feed(message)
			f.take()
		}
	}
	l.IssueCredit(2)
	feed(2 + 63)
	l.IssueCredit(3)
	feed(3)
	require.False(t, l.Ended())
	feed(1)
	require.True(t, l.Ended())
}
