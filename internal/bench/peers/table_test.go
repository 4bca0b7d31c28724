package main

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCells(t *testing.T) {
	a, b, peer := ours("a"), ours("b"), jmhBenchmark{method: "peer"}
	r := row{"name", []comparison{{a, []benchmark{peer}}, {b, []benchmark{peer}}}}
	require.Equal(t, []benchmark{a, peer, b}, r.benchmarks(), "a shared peer runs once")
	samples := map[benchmark][]sample{
		a:    {{10, 2}, {20, 2}, {40, 2}},
		b:    {{30, 0}, {60, 0}, {50, 0}},
		peer: {{ns: 15}, {ns: 30}, {ns: 20}},
	}
	require.Equal(t, []string{"name", "20.0", "tie, 1.50 (0.50–1.50)", "50.0", "0.50 (0.40–0.50)"}, table{}.cells(r, samples))
	require.Equal(t, []string{"name", "20.0", "2", "tie, 1.50 (0.50–1.50)", "50.0", "0", "0.50 (0.40–0.50)"}, table{allocations: true}.cells(r, samples))
}

func TestSelectRows(t *testing.T) {
	all := []table{{rows: []row{{name: "a"}}}, {rows: []row{{name: "b"}, {name: "c"}}}}
	require.Equal(t, []table{{rows: []row{{name: "c"}}}}, selectRows(all, regexp.MustCompile("c")))
}
