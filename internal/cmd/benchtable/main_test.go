package main

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// once returns the output of a run with these times.
func once(times ...any) string {
	return fmt.Sprintf(`goos: linux
goarch: amd64
pkg: example
cpu: A CPU
BenchmarkIDs/ParseID/ulong/lib=amqpjms-2       100   %v ns/op    0 B/op   0 allocs/op
BenchmarkIDs/ParseID/ulong/lib=go-amqp         100   %v ns/op
BenchmarkIDs/ParseID/a_string/lib=amqpjms-2    100   %v ns/op    8 B/op   1 allocs/op
BenchmarkIDs/ParseID/a_string/lib=go-amqp      100   %v ns/op
BenchmarkHeader/append/lib=amqpjms-2           100   %v ns/op    0 B/op   0 allocs/op
BenchmarkHeader/append/lib=go-amqp-2           100   %v ns/op  120 B/op   4 allocs/op
BenchmarkHeader/append/lib=plain-walk-2        100   %v ns/op    0 B/op   0 allocs/op
BenchmarkGrowth/read_n/n=10/lib=amqpjms-2      100   %v ns/op  %v MB/s  100 B/op  1 allocs/op
BenchmarkGrowth/read_n/n=10/lib=map-cycle-2    100   %v ns/op
BenchmarkGrowth/read_n/n=1e3/lib=amqpjms-2     100   %v ns/op  %v MB/s  100 B/op  1 allocs/op
BenchmarkGrowth/read_n/n=1e3/lib=map-cycle-2   100   %v ns/op
PASS
ok  	example	1.234s
`, times...)
}

func threeRuns() []string {
	return []string{
		once(10, 15.0, 20, 10, 9, 90_000, 4.5, 100, 100, 100, 10_000, 100, 1000),
		once(12, 12.0, 20, 20, 10, 80, 5, 100, 100, 50, 40_000, 25, 8000),
		once(1e6, 2e6, 20, 30, 8, 88, 2, 100, 100, 25, 90_000, 11.1111, 30_000),
	}
}

func TestTable(t *testing.T) {
	want := `linux/amd64, A CPU, ` + runtime.Version() + `. 3 counts: times are medians in ns per operation; ratios are medians
of the ratios of each count (minimum–maximum).
Allocations: amqpjms / go-amqp.
0.8 × plain walk: takes 0.8 times as long.
A plain walk steps over every value before the body.
A map cycle inserts, looks up and deletes an entry of a map with 100,000 others.

operation            ours  go-amqp       times as fast  allocations  beside others

IDs
  ParseID, ulong     12.0     15.0    1.50 (1.00–2.00)            0
  ParseID, a string  20.0     20.0    1.00 (0.50–1.50)            1

Header
  append             9.00     88.0  11.0 (8.00–10,000)        0 / 4  2.00 (2.00–4.00) × plain walk

Growth with n, in ns. The factor for ten times the n is that of the steepest step: 1 is constant, 10 is linear,
and more can be a cache that is too small. Allocations, ns/byte and B/byte are for the largest n; comparisons with
others are for the n where amqpjms does worst.

Growth    n=10  n=1,000   ten times the n  ns/byte  B/byte  allocations  beside others
  read n   100   40,000  20.0 (10.0–30.0)     40.0    0.10            1  5.00 (3.00–10.0) × map cycle
`
	var out, errs strings.Builder
	code := run([]string{"-counts", "3"}, strings.NewReader(strings.Join(threeRuns(), "")), &out, &errs)
	require.Equal(t, want, out.String())
	require.Equal(t, strings.Repeat("benchtable: IDs\nbenchtable: Header\nbenchtable: Growth\n", 3), errs.String())
	require.Zero(t, code)
}

// The head explains only terms in the table. With few counts, ratios have no spread.
func TestHead(t *testing.T) {
	table := func(input string) string {
		var out, errs strings.Builder
		require.Zero(t, run(nil, strings.NewReader(input), &out, &errs), errs.String())
		_, text, _ := strings.Cut(out.String(), runtime.Version()+". ")
		return text
	}
	const ids = "BenchmarkIDs/ParseID/lib=amqpjms 1 10 ns/op 0 B/op 0 allocs/op\n"
	const none = "1 count: times are in ns per operation; the spread of ratios needs 3 counts.\n"
	require.Equal(t, none+`
operation  ours  allocations

IDs
  ParseID  10.0            0
`, table(ids))
	require.Equal(t, none+`0.8 × checked walk: takes 0.8 times as long.
A checked walk steps over every value before the body, with the checks that untrusted bytes need.

operation  ours  allocations  beside others

IDs
  ParseID  10.0            0  0.50 × checked walk
`, table(ids+"BenchmarkIDs/ParseID/lib=checked-walk 1 20 ns/op\n"))
	require.Equal(t, `2 counts: times are medians in ns per operation; the spread of ratios needs 3 counts.
Allocations: amqpjms / go-amqp.

operation  ours  go-amqp  times as fast  allocations

IDs
  ParseID  10.0     20.0           2.00            0
`, table(strings.Repeat(ids+"BenchmarkIDs/ParseID/lib=go-amqp 1 20 ns/op\n", 2)))
}

func TestProblems(t *testing.T) {
	good := strings.Join(threeRuns(), "")
	without := func(lines string) string {
		var kept []string
		for line := range strings.Lines(good) {
			if !strings.Contains(line, lines) {
				kept = append(kept, line)
			}
		}
		return strings.Join(kept, "")
	}
	for _, row := range []struct {
		name  string
		input string
		flags []string
		want  string
	}{
		{"empty", "", nil, "no benchmarks"},
		{"failure", good + "--- FAIL: BenchmarkX/lib=amqpjms\n    x_test.go:1: why\nFAIL\n", nil, "--- FAIL: BenchmarkX/lib=amqpjms"},
		{"skipped", good + "    --- SKIP: BenchmarkX/lib=amqpjms\n", nil, "--- SKIP"},
		{"build failure", good + "FAIL\texample [build failed]\n", nil, "[build failed]"},
		{"panic", good + "panic: why\n", nil, "panic: why"},
		{"missing run", good, []string{"-counts", "6"}, "IDs, ParseID, ulong: amqpjms has 3 counts, want 6"},
		{"extra run", good + "BenchmarkIDs/ParseID/ulong/lib=go-amqp 1 1 ns/op\n", nil, "IDs, ParseID, ulong: amqpjms has 3 counts, want 4"},
		{"peer missing in a variant", without("ulong/lib=go-amqp"), nil, "IDs, ParseID, ulong: missing go-amqp"},
		{"amqpjms missing", without("ulong/lib=amqpjms"), nil, "IDs, ParseID, ulong: missing amqpjms"},
		{"amqpjms missing for an n", without("n=1e3/lib=amqpjms"), nil, "Growth, read n, n=1000: missing amqpjms"},
		{"no lib", good + "BenchmarkX-2 1 1 ns/op\n", nil, "missing lib=: BenchmarkX-2"},
		{"no operation", good + "BenchmarkX/lib=amqpjms-2 1 1 ns/op\n", nil, "missing operation: BenchmarkX"},
		{"no time", good + "BenchmarkX/y/lib=amqpjms-2 1 1 allocs/op\n", nil, "missing ns/op: BenchmarkX"},
		{"truncated", good + "BenchmarkX/y/lib=amqpjms-2\n", nil, "missing ns/op: BenchmarkX"},
		{"truncated after a unit", good + "BenchmarkX/y/lib=amqpjms-2 1 1 ns/op 5\n", nil, "truncated line: BenchmarkX"},
		{"truncated in a unit", strings.TrimSuffix(good, "\nPASS\nok  \texample\t1.234s\n") + " 1 al", nil, "Growth, read n, n=1000: map-cycle has different units in different counts"},
		{"not a number", good + "BenchmarkX/y/lib=amqpjms-2 1 NaN ns/op\n", nil, "NaN ns/op: BenchmarkX"},
		{"infinite", good + "BenchmarkX/y/lib=amqpjms-2 1 Inf ns/op\n", nil, "+Inf ns/op: BenchmarkX"},
		{"negative", good + "BenchmarkX/y/lib=amqpjms-2 1 1 ns/op -3 allocs/op\n", nil, "-3 allocs/op: BenchmarkX"},
		{"duplicate unit", good + "BenchmarkX/y/lib=amqpjms-2 1 1 ns/op 2 ns/op\n", nil, "duplicate ns/op: BenchmarkX"},
		{"no count", good + "BenchmarkX/y/lib=amqpjms-2 many 1 ns/op\n", nil, "invalid syntax: BenchmarkX"},
		{"two machines", good + strings.ReplaceAll(good, "A CPU", "Another"), nil, "different machines: cpu A CPU and Another"},
		{"no number", good + "BenchmarkX/y/lib=amqpjms-2 1 fast ns/op\n", nil, "invalid syntax: BenchmarkX"},
		{"no size", good + "BenchmarkX/y/n=many/lib=amqpjms-2 1 1 ns/op\n", nil, "invalid n: BenchmarkX"},
	} {
		t.Run(row.name, func(t *testing.T) {
			var out, errs strings.Builder
			require.Equal(t, 1, run(row.flags, strings.NewReader(row.input), &out, &errs))
			require.Contains(t, errs.String(), row.want)
		})
	}

	var out, errs strings.Builder
	require.Zero(t, run(nil, strings.NewReader(good+"a warning\n"), &out, &errs))
	require.Contains(t, errs.String(), "\na warning\n", "prints unknown lines")
	require.Zero(t, run(nil, strings.NewReader(without("n=1e3/lib=map-cycle")), &out, &errs), "a peer can lack an n")
	require.Equal(t, 2, run([]string{"-x"}, strings.NewReader(good), &out, &errs))
	require.Equal(t, 2, run([]string{"file"}, strings.NewReader(good), &out, &errs), "does not read files")
}

// Growth is between neighboring sizes, whatever their order.
func TestSizesInAnyOrder(t *testing.T) {
	row := func(n string, ns int) string {
		return fmt.Sprintf("BenchmarkG/a/n=%s/lib=amqpjms-2 1 %d ns/op 0.00 MB/s %d B/op\n", n, ns, ns)
	}
	var out, errs strings.Builder
	require.Zero(t, run(nil, strings.NewReader(row("10", 10)+row("1000", 10_000)+row("100", 5000)), &out, &errs))
	require.Contains(t, out.String(), "G    n=10  n=100  n=1,000  ten times the n\n  a  10.0  5,000   10,000              500\n")
}
