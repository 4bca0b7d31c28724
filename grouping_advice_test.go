package amqpjms

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests prove statements in docs/groups.md.

func TestLateDispositionAppliesToNextDelivery(t *testing.T) {
	g := NewShared(GroupOptions[int]{})
	g.Add(1, GroupKey{})
	_, stale, _ := g.Open(nil).Next()
	require.True(t, g.Release(stale))
	require.False(t, g.Settle(stale), "while the message waits")
	g.Open(nil).Next()
	require.True(t, g.Settle(stale))
}

// The consumer has accepted the first message in a transaction, of which Groups learns nothing until the consumer closes.
func TestMarkPendingCanWaitForClose(t *testing.T) {
	g, key := NewShared(GroupOptions[int]{}), must(GroupKeyFrom("a"))
	g.Add(1, key)
	g.Add(2, key)
	first, second := g.Open(nil), g.Open(nil)
	_, ref, _ := first.Next()
	require.True(t, g.MarkPending(ref))
	first.Close()
	_, _, ok := second.Next()
	require.False(t, ok, "the group waits for the transaction")
	require.True(t, g.Release(ref))
	m, _, _ := second.Next()
	require.Equal(t, 1, m)
}

func TestDelayedMessageKeepsItsPlaceOnlyByCompare(t *testing.T) {
	for want, compare := range map[int]func(a, b int) int{1: cmp.Compare[int], 2: nil} {
		g := NewShared(GroupOptions[int]{Compare: compare})
		g.Add(2, GroupKey{})
		g.Add(1, GroupKey{}) // arrived first, and is due now
		m, _, _ := g.Open(nil).Next()
		require.Equal(t, want, m)
	}
}
