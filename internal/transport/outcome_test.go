package transport

import (
	"context"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// firstModeReceiver attaches a receiver whose outcomes need no answer, with a credit of 10.
func (d *duet) firstModeReceiver() (r *amqp.Receiver, l *Link) {
	d.call(func() (err error) {
		r, err = d.session.NewReceiver(d.t.Context(), "q", &amqp.ReceiverOptions{Name: "n", Credit: -1})
		return err
	}, list(performAttach, linkName, u(0), no, null, null, list(terminusSource, null), null, null, null, u(7)))
	require.NoError(d.t, r.IssueCredit(10))
	return r, d.wrapped.Link("n")
}

func (d *duet) deliver(ids ...uint32) {
	for _, id := range ids {
		d.say(transfer(id) + someMessage)
	}
}

func awaitOutcome(l *Link, index uint32) <-chan error {
	return start(func() error { return l.AwaitOutcome(context.Background(), index) })
}

func TestAwaitOutcome(t *testing.T) {
	for name, ids := range map[string][]uint32{"in a row": {5, 6}, "with a gap": {5, 9}, "the last id": {lastID, 0}} {
		t.Run(name, func(t *testing.T) {
			withDuet(t, true, func(d *duet) {
				r, l := d.firstModeReceiver()
				d.deliver(ids...)
				a, b := r.Prefetched(), r.Prefetched()
				forA, forB := awaitOutcome(l, 0), awaitOutcome(l, 1)
				require.NoError(d.t, r.ReleaseMessage(d.soon(), b))
				require.NoError(d.t, <-forB)
				require.Len(d.t, d.heard(performDisposition), 1)
				require.Empty(d.t, forA, "the outcome of another message ended the wait")
				require.NoError(d.t, r.AcceptMessage(d.soon(), a))
				require.NoError(d.t, <-forA)
				require.Empty(d.t, l.unsettled.ids)
				require.Empty(d.t, l.unsettled.indexes)
			})
		})
	}
}

func TestAwaitOutcomeThatNeverComes(t *testing.T) {
	withDuet(t, true, func(d *duet) {
		_, l := d.firstModeReceiver()
		d.say(transfer(0, yes)+someMessage, transfer(1, no, no, null, null, null, yes), transfer(2)+someMessage)
		require.NoError(d.t, l.AwaitOutcome(d.soon(), 0), "pre-settled")
		require.NoError(d.t, l.AwaitOutcome(d.soon(), 1), "aborted")
		require.ErrorIs(d.t, l.AwaitOutcome(d.soon(), 2), context.DeadlineExceeded)
		result := awaitOutcome(l, 2)
		d.say(list(performDetach, u(0), yes))
		require.ErrorIs(d.t, <-result, errOutcomeLost)
	})
}

func TestAcceptLeavesModeSecondToGoAMQP(t *testing.T) {
	withDuet(t, true, func(d *duet) {
		d.receiver()
		d.deliver(0, 1)
		require.False(d.t, d.wrapped.Link("n").Accept(0, 2))
	})
}

func TestAccept(t *testing.T) {
	for name, row := range map[string]struct {
		ids     []uint32
		prepare func(*Link)
		want    bool
	}{
		"in a row":         {ids: []uint32{2, 5, 6, 7}, want: true},
		"with a gap":       {ids: []uint32{4, 5, 7, 8}},
		"past the last id": {ids: []uint32{lastID - 2, lastID - 1, lastID, 0}},
		"not all there":    {ids: []uint32{4, 5, 6}},
		"tracked":          {ids: []uint32{4, 5, 6, 7}, prepare: (*Link).MarkTracked},
		"enlisted":         {ids: []uint32{4, 5, 6, 7}, prepare: func(l *Link) { l.Enlist(unhex(someTxn)) }},
	} {
		t.Run(name, func(t *testing.T) {
			withDuet(t, true, func(d *duet) {
				_, l := d.firstModeReceiver()
				if d.deliver(row.ids...); row.prepare != nil {
					row.prepare(l)
				}
				if require.Equal(d.t, row.want, l.Accept(1, 3)); !row.want {
					require.Empty(d.t, d.heard(performDisposition))
					return
				}
				f := d.last(performDisposition)
				require.Equal(d.t, []uint32{5, 7}, []uint32{f.number(dispositionFirst, 0), f.number(dispositionLast, 0)})
				require.NoError(d.t, l.AwaitOutcome(d.soon(), 3))
				require.Error(d.t, l.AwaitOutcome(d.soon(), 0))
			})
		})
	}
}
