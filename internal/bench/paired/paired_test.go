package paired

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRunReversesEveryOtherRound(t *testing.T) {
	calls := 0
	side := func() int { calls++; return calls }
	require.Equal(t, [][]int{{1, 6, 7}, {2, 5, 8}, {3, 4, 9}}, Run(3, side, side, side))
}

func TestMedian(t *testing.T) {
	values := []float64{9, 3, 1, 2}
	require.Equal(t, 2.5, Median(values))
	require.Equal(t, 3.0, Median(values[:3]))
	require.Equal(t, []float64{9, 3, 1, 2}, values, "the rounds stay in order")
}

// The ratio of the medians would be 4.
func TestDividePairsTheRounds(t *testing.T) {
	require.Equal(t, Ratio{Median: 2, Min: 1, Max: 8}, Divide([]float64{2, 8, 16}, []float64{1, 8, 2}))
}
