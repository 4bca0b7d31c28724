package transport

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAllowance(t *testing.T) {
	for _, row := range []struct {
		used, seen, more uint32
		want             int64
	}{
		{5, 3, 10, 8}, {5, 3, 0, -2}, {1, math.MaxUint32, 10, 8}, {5, 5, math.MaxUint32, math.MaxUint32},
	} {
		a := allowance{used: row.used}
		a.grant(row.seen, row.more)
		require.Equal(t, row.want, a.left, "%+v", row)
	}
}

func TestMessageLargerThanWindow(t *testing.T) {
	withDuet(t, true, func(d *duet) {
		s := d.sender()
		d.flow(0, 1, u(0), u(10))
		d.send(s, 2000)
		room := start(func() error { return d.wrapped.Link("n").AwaitRoom(d.t.Context(), time.Now()) })
		for seen := uint32(1); seen <= 5; seen++ {
			require.Len(d.t, d.heard(performTransfer), int(seen))
			require.Empty(d.t, room)
			d.flow(seen, 0, u(0), u(0), null, null, yes)
			echo := d.last(performFlow)
			require.Equal(d.t, seen, echo.number(flowNextOutgoing, 0))
			require.Zero(d.t, echo.number(flowCredit, 1))
			d.flow(seen, 1, u(0), u(10))
		}
		require.NoError(d.t, <-room)
		require.False(d.t, d.last(performTransfer).flag(transferMore))
	})
}

func TestAwaitRoomEndsWithLink(t *testing.T) {
	for _, end := range []string{list(performDetach, u(0)), list(performEnd, null), list(performClose, null), "ff"} {
		withDuet(t, true, func(d *duet) {
			d.sender()
			d.flow(0, 0, u(0), u(10))
			d.call(func() error { return d.wrapped.Link("n").AwaitRoom(d.soon(), time.Now()) }, end)
		})
	}
}

func TestDrainedCreditIsNotIssuedAgain(t *testing.T) {
	withDuet(t, true, func(d *duet) {
		r := d.receiver()
		d.say(transfer(0) + someMessage)
		drained := start(func() error { return r.DrainCredit(d.soon(), nil) })
		d.flow(0, 100, u(17), u(0), null, yes)
		require.NoError(d.t, <-drained)
		require.Len(d.t, d.heard(performFlow), 2)
		require.NoError(d.t, r.IssueCredit(1))
		require.EqualValues(d.t, 17, d.last(performFlow).number(flowCount, 0))
	})
}

func TestPreSettles(t *testing.T) {
	for name, row := range map[string]struct {
		frames []string
		want   bool
	}{
		"unsettled":            {[]string{transfer(0)}, false},
		"settled":              {[]string{transfer(0, yes)}, true},
		"first frame settled":  {[]string{transfer(0, yes, yes), last}, true},
		"settled, and aborted": {[]string{transfer(0, yes, yes), aborted}, false},
	} {
		withDuet(t, true, func(d *duet) {
			d.receiver()
			d.say(row.frames...)
			require.Equal(d.t, row.want, d.wrapped.Link("n").PreSettles(), name)
		})
	}
}

func TestLinkShowsWhatItKeeps(t *testing.T) {
	withDuet(t, true, func(d *duet) {
		s := d.sender()
		l := d.wrapped.Link("n")
		d.flow(0, 1, u(0), u(10))
		d.send(s, 2000)
		require.True(t, l.HoldsBack())
		d.flow(1, 100, u(0), u(10))
		require.False(t, l.HoldsBack())

		d.send(s, 1)
		require.Equal(t, 2000, l.TakeLargest())
		require.Zero(t, l.TakeLargest())
	})
}
