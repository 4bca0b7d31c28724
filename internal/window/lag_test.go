package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLag(t *testing.T) {
	const most = 32
	for _, row := range []struct {
		name        string
		grace, took time.Duration
		calls, want int
	}{
		{"none before the first call", time.Minute, 0, 0, 0},
		{"one more for each quick call", time.Minute, time.Microsecond, 5, 5},
		{"no more than most", time.Minute, 0, 1000, most},
		{"100 ms of calls", time.Minute, 20 * time.Millisecond, 1000, 5},
		{"a quarter of a short grace", 80 * time.Millisecond, 10 * time.Millisecond, 1000, 2},
		{"none for slow calls", time.Minute, time.Second, 1000, 0},
	} {
		l := NewLag(most, row.grace)
		var now time.Time
		for range row.calls {
			l.Called(now, now.Add(row.took))
			now = now.Add(row.took)
		}
		require.True(t, l.Exceeded(row.want+1), row.name)
		require.False(t, l.Exceeded(row.want), row.name)
	}
}

func TestLagRemembersASlowCallAmongQuickOnes(t *testing.T) {
	l, start := NewLag(32, time.Minute), time.Time{}
	quickCallsAt := func(d time.Duration) {
		for range 100 {
			l.Called(start.Add(d), start.Add(d))
		}
	}
	l.Called(start, start.Add(200*time.Millisecond))
	quickCallsAt(time.Second)
	require.True(t, l.Exceeded(1))
	quickCallsAt(3 * time.Second)
	require.False(t, l.Exceeded(32))
}
