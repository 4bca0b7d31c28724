package paired

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSpeedup(t *testing.T) {
	ours := []float64{100, 100, 100}
	for _, row := range []struct {
		name string
		peer []float64
		want string
	}{
		{"faster in every round", []float64{150, 101, 170}, "1.50 (1.01–1.70)"},
		{"slower in every round", []float64{50, 99, 70}, "0.70 (0.50–0.99)"},
		{"slower in one round", []float64{250, 99, 300}, "tie, 2.50 (0.99–3.00)"},
		{"faster in one round", []float64{50, 101, 70}, "tie, 0.70 (0.50–1.01)"},
		{"range starts at 1", []float64{100, 110, 120}, "tie, 1.10 (1.00–1.20)"},
		{"range ends at 1", []float64{100, 90, 80}, "tie, 0.90 (0.80–1.00)"},
		{"range starts at 1 when it is rounded", []float64{100.3, 110, 120}, "tie, 1.10 (1.00–1.20)"},
		{"range starts near 1", []float64{104, 210, 250}, "2.1 (1.04–2.5)"},
		{"several times as fast", []float64{312, 288, 1000}, "3.1 (2.9–10.0)"},
		{"far faster", []float64{90_000, 123_456, 200_000}, "1,235 (900–2,000)"},
	} {
		require.Equal(t, row.want, Speedup(ours, row.peer), row.name)
	}
}

func TestFigure(t *testing.T) {
	for v, want := range map[float64]string{0.5: "0.50", 9.996: "10.0", 99.96: "100", 1234567.8: "1,234,568"} {
		require.Equal(t, want, Figure(v))
	}
}

func TestTable(t *testing.T) {
	head := []string{"row", "a", "b"}
	require.Equal(t, `
| row | a | b |
|---|---:|---:|
| full | 1 | 2 |
| short | 3 | |

`, Table(head, [][]string{{"full", "1", "2"}, {"short", "3"}}))
	require.Empty(t, Table(head, nil))
}
