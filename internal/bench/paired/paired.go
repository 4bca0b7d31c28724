// Package paired compares measurements that are taken in rounds. Each round measures every side once,
// so that a change in the machine's speed affects both parts of a ratio.
package paired

import "slices"

// Run measures every side in each round, and returns the results by side and round. Every other round
// is in reverse order, so that no side always runs first.
func Run[T any](rounds int, sides ...func() T) [][]T {
	results := make([][]T, len(sides))
	for round := range rounds {
		for i := range sides {
			if round%2 == 1 {
				i = len(sides) - 1 - i
			}
			results[i] = append(results[i], sides[i]())
		}
	}
	return results
}

// Median returns the middle value, or the mean of the two in the middle. It needs at least one.
func Median(values []float64) float64 {
	sorted, n := slices.Sorted(slices.Values(values)), len(values)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// A Ratio is the median and the range of the rounds' ratios.
type Ratio struct{ Median, Min, Max float64 }

// Divide returns the ratio of a to b, taken round by round. Both have the same rounds, at least one.
func Divide(a, b []float64) Ratio {
	ratios := make([]float64, len(a))
	for i := range ratios {
		ratios[i] = a[i] / b[i]
	}
	return Ratio{Median(ratios), slices.Min(ratios), slices.Max(ratios)}
}

// Tie reports whether the range includes 1, when it is rounded to the two decimals that are printed.
func (r Ratio) Tie() bool { return r.Min < 1.005 && 0.995 <= r.Max }
