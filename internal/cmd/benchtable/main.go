// Command benchtable prints a table of benchmarks. It is the output of make bench.
//
//	go test -run '^$' -bench . ./internal/bench . | benchtable [-counts N]
//
// It reads the output of one or more runs of go test. A benchmark is named
// BenchmarkGROUP/OPERATION/lib=NAME: amqpjms is this module, go-amqp does the same operation, and
// other names are yardsticks, such as map-cycle. Each count is compared with the same count of the
// others.
//
// An operation with an element n=1000 is in the second part of the table, which shows how its time
// grows with n.
//
// The exit code is 1 if a benchmark failed, a line is truncated, runs are from different machines,
// or a measurement is missing: a count, a unit, amqpjms, or a library that another
// variant of the operation has. Variants differ after the second slash. The table shows what is
// there.
package main

import (
	"bufio"
	"cmp"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/amqpjms/amqpjms/internal/bench/paired"
)

const ours, goAMQP = "amqpjms", "go-amqp"

// yardsticks explains the other names in the table's head.
var yardsticks = []struct{ lib, does string }{
	{"plain-copy", "makes the copies that setters promise, and checks nothing"},
	{"plain-walk", "steps over every value before the body"},
	{"checked-walk", "steps over every value before the body, with the checks that untrusted bytes need"},
	{"map-cycle", "inserts, looks up and deletes an entry of a map with 100,000 others"},
}

// spreadNeeds is the number of counts needed for the spread of ratios.
const spreadNeeds = 3

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

func run(args []string, in io.Reader, out, errs io.Writer) int {
	flags := flag.NewFlagSet("benchtable", flag.ContinueOnError)
	flags.SetOutput(errs)
	counts := flags.Int("counts", 0, "required `number` of counts of each benchmark; 0: the same for all")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	if flags.NArg() > 0 {
		fmt.Fprintln(errs, "benchtable: reads only standard input, not", flags.Arg(0))
		return 2
	}
	r := report{progress: errs, machine: map[string]string{}}
	r.read(in)
	r.check(*counts)
	if r.operations != nil {
		if err := r.print(out); err != nil {
			r.fail("%v", err)
		}
	}
	for _, p := range r.problems {
		fmt.Fprintln(errs, "benchtable:", p)
	}
	if r.problems != nil {
		return 1
	}
	return 0
}

// A report holds the measurements.
type report struct {
	progress   io.Writer         // receives the names of groups as they arrive, and unknown lines
	machine    map[string]string // goos, goarch, cpu
	operations []*operation      // in input order
	problems   []string
}

// An operation is the part of a name before lib=.
type operation struct {
	group, name string // IDs; ParseID, ulong
	family      string // group and first name, shared by variants
	n           float64
	libs        map[string][]measurement
}

// A measurement maps units to values: "ns/op", "allocs/op", "B/op", "MB/s".
type measurement map[string]float64

func (r *report) fail(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

func (r *report) read(in io.Reader) {
	group := ""
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		line := lines.Text()
		word, rest, _ := strings.Cut(line, " ")
		switch key := strings.TrimSuffix(word, ":"); {
		case line == "", line == "PASS", strings.HasPrefix(line, "ok  \t"), key == "pkg":
		case key == "goos", key == "goarch", key == "cpu":
			if was, ok := r.machine[key]; ok && was != rest {
				r.fail("different machines: %s %s and %s", key, was, rest)
			}
			r.machine[key] = rest
		case strings.HasPrefix(line, "Benchmark"):
			o, err := r.benchmark(line)
			if err != nil {
				r.fail("%v: %s", err, line)
			} else if o.group != group {
				group = o.group
				fmt.Fprintln(r.progress, "benchtable:", group)
			}
		default:
			if failed.MatchString(line) {
				r.fail("%s", line)
			} else {
				fmt.Fprintln(r.progress, line)
			}
		}
	}
	if err := lines.Err(); err != nil {
		r.fail("%v", err)
	}
}

var (
	failed = regexp.MustCompile(`^(\s*--- (FAIL|SKIP)|FAIL|panic:|fatal error:|signal:|exit status)`)
	procs  = regexp.MustCompile(`-\d+$`)
)

// benchmark parses the line of a measurement.
func (r *report) benchmark(line string) (*operation, error) {
	fields := strings.Fields(line)
	path, lib, ok := strings.Cut(procs.ReplaceAllString(strings.TrimPrefix(fields[0], "Benchmark"), ""), "/lib=")
	if !ok || lib == "" {
		return nil, fmt.Errorf("missing lib=")
	}
	m := measurement{}
	for i := 2; i+1 < len(fields); i += 2 {
		v, err := strconv.ParseFloat(fields[i], 64)
		if err != nil {
			return nil, err
		}
		if v < 0 || math.IsNaN(v) || math.IsInf(v, 0) {
			return nil, fmt.Errorf("%v %s", v, fields[i+1])
		}
		if _, twice := m[fields[i+1]]; twice {
			return nil, fmt.Errorf("duplicate %s", fields[i+1])
		}
		m[fields[i+1]] = v
	}
	if m["ns/op"] == 0 {
		return nil, fmt.Errorf("missing ns/op")
	}
	if len(fields)%2 != 0 {
		return nil, fmt.Errorf("truncated line")
	}
	if _, err := strconv.ParseUint(fields[1], 10, 64); err != nil {
		return nil, err
	}

	o := &operation{libs: map[string][]measurement{}}
	var names []string
	for i, element := range strings.Split(strings.ReplaceAll(path, "_", " "), "/") {
		if n, found := strings.CutPrefix(element, "n="); found {
			var err error
			if o.n, err = strconv.ParseFloat(n, 64); err != nil || o.n <= 0 {
				return nil, fmt.Errorf("invalid n")
			}
		} else if i == 0 {
			o.group = element
		} else {
			names = append(names, element)
		}
	}
	if names == nil {
		return nil, fmt.Errorf("missing operation")
	}
	o.name, o.family = strings.Join(names, ", "), o.group+", "+names[0]
	known := func(k *operation) bool { return k.group == o.group && k.name == o.name && k.n == o.n }
	if i := slices.IndexFunc(r.operations, known); i >= 0 {
		o = r.operations[i]
	} else {
		r.operations = append(r.operations, o)
	}
	o.libs[lib] = append(o.libs[lib], m)
	return o, nil
}

// check reports missing measurements.
func (r *report) check(counts int) {
	if r.operations == nil {
		r.fail("no benchmarks")
	}
	counts = cmp.Or(counts, r.counts())
	families := map[string]map[string]bool{} // libs of all variants
	named := map[string]map[string]bool{}    // libs of an operation for any n
	for _, o := range r.operations {
		for _, lib := range slices.Sorted(maps.Keys(o.libs)) {
			note(families, o.family, lib)
			note(named, o.group+o.name, lib)
			if n := len(o.libs[lib]); n != counts {
				r.fail("%v: %s has %d counts, want %d", o, lib, n, counts)
			}
			for _, m := range o.libs[lib] {
				if first := o.libs[lib][0]; !maps.EqualFunc(first, m, func(float64, float64) bool { return true }) {
					r.fail("%v: %s has different units in different counts", o, lib)
					break
				}
			}
		}
	}
	for _, o := range r.operations {
		if o.libs[ours] == nil {
			r.fail("%v: missing %s", o, ours)
		}
		for _, lib := range slices.Sorted(maps.Keys(families[o.family])) {
			if lib != ours && !named[o.group+o.name][lib] {
				r.fail("%v: missing %s", o, lib)
			}
		}
	}
}

func note(sets map[string]map[string]bool, key, member string) {
	if sets[key] == nil {
		sets[key] = map[string]bool{}
	}
	sets[key][member] = true
}

func (o *operation) String() string {
	if o.n != 0 {
		return fmt.Sprintf("%s, %s, n=%v", o.group, o.name, o.n)
	}
	return o.group + ", " + o.name
}

// counts returns the highest number of counts.
func (r *report) counts() (most int) {
	for _, o := range r.operations {
		for _, runs := range o.libs {
			most = max(most, len(runs))
		}
	}
	return most
}

func (r *report) print(w io.Writer) error {
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, "%s/%s, %s, %s. %s\n", r.machine["goos"], r.machine["goarch"], r.machine["cpu"], runtime.Version(), r.head())

	rows := [][]string{{"operation", "ours", goAMQP, "times as fast", "allocations", "beside others"}}
	group := ""
	for _, o := range r.operations {
		if o.n != 0 || o.libs[ours] == nil {
			continue
		}
		if o.group != group {
			group = o.group
			rows = append(rows, []string{""}, []string{group})
		}
		rows = append(rows, []string{"  " + o.name, o.time(ours), o.time(goAMQP), o.times(goAMQP), o.allocations(), others(o)})
	}
	align(out, rows)

	var groups []string
	for _, o := range r.operations {
		if o.n != 0 && !slices.Contains(groups, o.group) {
			groups = append(groups, o.group)
		}
	}
	if groups != nil {
		fmt.Fprint(out, "\nGrowth with n, in ns. The factor for ten times the n is that of the steepest step: 1 is constant, 10 is linear,\n"+
			"and more can be a cache that is too small. Allocations, ns/byte and B/byte are for the largest n; comparisons with\n"+
			"others are for the n where amqpjms does worst.\n")
	}
	for _, group := range groups {
		r.printGrowth(out, group)
	}
	return out.Flush()
}

// head explains the terms that the table uses.
func (r *report) head() string {
	var text string
	switch n := r.counts(); {
	case n >= spreadNeeds:
		text = fmt.Sprintf("%d counts: times are medians in ns per operation; ratios are medians\n"+
			"of the ratios of each count (minimum–maximum).\n", n)
	case n == 1:
		text = fmt.Sprintf("1 count: times are in ns per operation; the spread of ratios needs %d counts.\n", spreadNeeds)
	default:
		text = fmt.Sprintf("%d counts: times are medians in ns per operation; the spread of ratios needs %d counts.\n", n, spreadNeeds)
	}
	libs := map[string]bool{}
	for _, o := range r.operations {
		for lib := range o.libs {
			libs[lib] = true
		}
	}
	if libs[goAMQP] {
		text += "Allocations: amqpjms / go-amqp.\n"
	}
	example := ""
	for _, lib := range slices.Sorted(maps.Keys(libs)) {
		if lib != ours && lib != goAMQP {
			example = spaced(lib)
		}
	}
	if example != "" {
		text += "0.8 × " + example + ": takes 0.8 times as long.\n"
	}
	for _, y := range yardsticks {
		if libs[y.lib] {
			text += "A " + spaced(y.lib) + " " + y.does + ".\n"
		}
	}
	return text
}

func spaced(lib string) string { return strings.ReplaceAll(lib, "-", " ") }

// printGrowth prints the operations of a group that have an n.
func (r *report) printGrowth(out io.Writer, group string) {
	sizes := map[float64]bool{}
	series := map[string][]*operation{}
	var names []string
	for _, o := range r.operations {
		if o.group != group || o.n == 0 || o.libs[ours] == nil {
			continue
		}
		if series[o.name] == nil {
			names = append(names, o.name)
		}
		series[o.name] = append(series[o.name], o)
		sizes[o.n] = true
	}
	ns := slices.Sorted(maps.Keys(sizes))
	for _, ops := range series { // sizes can run in any order
		slices.SortFunc(ops, func(a, b *operation) int { return cmp.Compare(a.n, b.n) })
	}

	head := []string{group}
	for _, n := range ns {
		head = append(head, "n="+number(n))
	}
	rows := [][]string{append(head, "ten times the n", "ns/byte", "B/byte", "allocations", "beside others")}
	for _, name := range names {
		ops := series[name]
		row := []string{"  " + name}
		for _, n := range ns {
			cell := ""
			for _, o := range ops {
				if o.n == n {
					cell = o.time(ours)
				}
			}
			row = append(row, cell)
		}
		last := ops[len(ops)-1]
		rows = append(rows, append(row, steepest(ops), last.perByte("ns/op"), last.perByte("B/op"), last.allocations(), others(ops...)))
	}
	fmt.Fprintln(out)
	align(out, rows)
}

// A spread is a ratio over n counts.
type spread struct {
	paired.Ratio
	n int
}

func (s spread) String() string {
	if s.n < spreadNeeds {
		return paired.Figure(s.Median)
	}
	return paired.Figure(s.Median) + " (" + paired.Figure(s.Min) + "–" + paired.Figure(s.Max) + ")"
}

// ratios compares two benchmarks count by count.
func ratios(a, b []measurement) spread {
	var x, y []float64
	for i := range min(len(a), len(b)) {
		x, y = append(x, a[i]["ns/op"]), append(y, b[i]["ns/op"])
	}
	return spread{paired.Divide(x, y), len(x)}
}

// steepest returns the highest growth in time for ten times the n.
func steepest(ops []*operation) string {
	if len(ops) == 1 {
		return ""
	}
	var most spread
	for i, o := range ops[1:] {
		step := ratios(o.libs[ours], ops[i].libs[ours])
		tenfold := func(ratio float64) float64 { return math.Pow(ratio, 1/math.Log10(o.n/ops[i].n)) }
		step.Median, step.Min, step.Max = tenfold(step.Median), tenfold(step.Min), tenfold(step.Max)
		if step.Median > most.Median {
			most = step
		}
	}
	return most.String()
}

// of returns the median of the values with a unit, and false if there is none.
func (o *operation) of(lib, unit string) (float64, bool) {
	var all []float64
	for _, m := range o.libs[lib] {
		if v, ok := m[unit]; ok {
			all = append(all, v)
		}
	}
	if all == nil {
		return 0, false
	}
	return paired.Median(all), true
}

func (o *operation) time(lib string) string {
	ns, ok := o.of(lib, "ns/op")
	if !ok {
		return ""
	}
	return paired.Figure(ns)
}

// times returns how many times as fast amqpjms is as a peer.
func (o *operation) times(lib string) string {
	if o.libs[lib] == nil {
		return ""
	}
	return ratios(o.libs[lib], o.libs[ours]).String()
}

// others returns comparisons with the other libraries, each for the operation where amqpjms does
// worst.
func others(ops ...*operation) string {
	libs := map[string]bool{}
	for _, o := range ops {
		for lib := range o.libs {
			libs[lib] = lib != ours && (lib != goAMQP || o.n != 0) // otherwise go-amqp has its own columns
		}
	}
	var cells []string
	for _, lib := range slices.Sorted(maps.Keys(libs)) {
		if !libs[lib] {
			continue
		}
		var worst spread
		isPeer := lib == goAMQP
		for _, o := range ops {
			switch {
			case o.libs[lib] == nil:
			case isPeer:
				if s := ratios(o.libs[lib], o.libs[ours]); worst.Median == 0 || s.Median < worst.Median {
					worst = s
				}
			default:
				if s := ratios(o.libs[ours], o.libs[lib]); s.Median > worst.Median {
					worst = s
				}
			}
		}
		if isPeer {
			cells = append(cells, worst.String()+" times as fast as "+lib)
		} else {
			cells = append(cells, worst.String()+" × "+spaced(lib))
		}
	}
	return strings.Join(cells, ", ")
}

// allocations returns the allocations of amqpjms and, if measured, go-amqp.
func (o *operation) allocations() string {
	own, ok := o.of(ours, "allocs/op")
	if !ok {
		return ""
	}
	if theirs, ok := o.of(goAMQP, "allocs/op"); ok {
		return number(own) + " / " + number(theirs)
	}
	return number(own)
}

// perByte returns the cost for each byte read, if the benchmark reports MB/s.
func (o *operation) perByte(unit string) string {
	var all []float64
	for _, m := range o.libs[ours] {
		speed, ok := m["MB/s"]
		cost, measured := m[unit]
		if !ok || !measured || speed == 0 {
			return ""
		}
		all = append(all, cost/(speed*m["ns/op"]/1000))
	}
	return paired.Figure(paired.Median(all))
}

// number formats v, usually an integer.
func number(v float64) string {
	if v != math.Trunc(v) {
		return paired.Figure(v)
	}
	return paired.Whole(v)
}

// align prints columns, omitting empty ones. The first and last columns are left-aligned.
func align(out io.Writer, rows [][]string) {
	last := len(rows[0]) - 1
	widths := make([]int, last+1)
	used := make([]bool, last+1)
	for i, row := range rows {
		for c, cell := range row {
			widths[c] = max(widths[c], utf8.RuneCountInString(cell))
			used[c] = used[c] || c == 0 || i > 0 && cell != ""
		}
	}
	for _, row := range rows {
		line := ""
		for c, cell := range row {
			pad := strings.Repeat(" ", widths[c]-utf8.RuneCountInString(cell))
			switch {
			case !used[c]:
			case c == 0:
				line = cell + pad
			case c == last:
				line += "  " + cell
			default:
				line += "  " + pad + cell
			}
		}
		fmt.Fprintln(out, strings.TrimRight(line, " "))
	}
}
