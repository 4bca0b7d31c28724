//go:build interop && unix

package interop

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms/internal/bench/paired"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A cost is the elapsed time of some messages, and the CPU time of the client's process.
type cost struct {
	messages     int
	elapsed, cpu time.Duration
}

// stopwatch returns a function that returns the cost of the messages since now.
func stopwatch(b *testing.B, messages int) func() cost {
	cpu := func() time.Duration {
		var u syscall.Rusage
		assert.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	runtime.GC()
	start, before := time.Now(), cpu()
	return func() cost { return cost{messages, time.Since(start), cpu() - before} }
}

// A speedTable is a table of docs/performance.md or internal/bench/README.md.
type speedTable struct {
	paired.Settings
	head  []string
	rows  [][]string
	limit int  // the side that is the limit, or 0
	timed bool // a cell has the time of a call, not a rate
}

func speedSettings(b *testing.B) paired.Settings {
	s, err := paired.ReadSettings(os.Getenv)
	require.NoError(b, err)
	return s
}

// newSpeedTable returns a table with a column for our side, and two for each peer.
func newSpeedTable(s paired.Settings, unit, ours string, peers ...string) *speedTable {
	head := []string{unit + " a second (CPU time each)", ours}
	for _, peer := range peers {
		head = append(head, peer, "speedup")
	}
	return &speedTable{Settings: s, head: head}
}

// newTimeTable is like newSpeedTable, for laps whose costs count calls.
func newTimeTable(s paired.Settings, ours string, peers ...string) *speedTable {
	t := newSpeedTable(s, "", ours, peers...)
	t.head[0], t.timed = "milliseconds for one call", true
	return t
}

// addLimit adds two columns for a last side, which is the limit of the broker and the machine.
func (t *speedTable) addLimit() {
	t.limit, t.head = len(t.head)/2, append(t.head, "limit", "share")
}

// compare measures a row, if it is selected. The sides are in the order of the columns.
func (t *speedTable) compare(name string, sides ...func() cost) {
	const warmUpRounds = 2
	if !t.Rows.MatchString(name) {
		return
	}
	paired.Run(warmUpRounds, sides...)
	row, times := []string{name}, make([][]float64, len(sides))
	for side, costs := range paired.Run(t.Rounds, sides...) {
		var cpus []float64
		for _, c := range costs {
			times[side] = append(times[side], c.elapsed.Seconds()/float64(c.messages))
			cpus = append(cpus, float64(c.cpu.Microseconds())/float64(c.messages))
		}
		row = append(row, t.cell(paired.Median(times[side]), paired.Median(cpus)))
		switch side {
		case 0:
		case t.limit:
			share := paired.Divide(times[side], times[0])
			row = append(row, fmt.Sprintf("%.2f (%.2f–%.2f)", share.Median, share.Min, share.Max))
		default:
			row = append(row, paired.Speedup(times[0], times[side]))
		}
	}
	t.rows = append(t.rows, row)
}

// cell formats the time of one message or call.
func (t *speedTable) cell(seconds, cpuMicroseconds float64) string {
	if t.timed {
		return paired.Figure(1000 * seconds)
	}
	return fmt.Sprintf("%s (%s µs)", paired.Whole(1/seconds), paired.Whole(cpuMicroseconds))
}

func (t *speedTable) print() { fmt.Print(paired.Table(t.head, t.rows)) }

// optimizeJVMs overrides the flags of the tests' JVMs, which are small and lack the optimizing compiler.
func optimizeJVMs(b *testing.B) {
	b.Setenv("_JAVA_OPTIONS", "-Xms2g -Xmx2g -XX:TieredStopAtLevel=4")
}
