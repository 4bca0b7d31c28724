//go:build interop

package interop

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A windowRow is a workload for the program in internal/bench/window.
type windowRow struct {
	send    bool   // measure sending, not consuming
	flags   string // of the program, separated by commas
	latency time.Duration
	count   int
}

func (r windowRow) String() string {
	operation := "consume"
	if r.send {
		operation = "send"
	}
	return fmt.Sprintf("%s,%s,latency=%v", operation, r.flags, r.latency)
}

func windowRows() (rows []windowRow) {
	const far = 5 * time.Millisecond
	for _, latency := range []time.Duration{0, far} {
		for _, groups := range []int{0, 100} {
			consume := func(flags string, count int) {
				rows = append(rows, windowRow{false, fmt.Sprint(flags, ",groups=", groups), latency, count})
			}
			consume("work=0s,handlers=1", 20_000)
			consume("work=0s,handlers=16", 20_000)
			consume("settled,work=0s,handlers=1", 20_000)
			consume("batches,work=0s,handlers=1", 20_000)
			consume("transacted,work=0s,handlers=8", 10_000)
			consume("work=10ms,handlers=1", 50)
			consume("work=10ms,handlers=16", 1600)
			consume("redelivered,work=0s,handlers=1", 20_000)
			consume("redelivered,work=10ms,handlers=16", 1600)
		}
	}
	return append(rows,
		windowRow{true, "senders=1", 0, 3000}, windowRow{true, "senders=16", 0, 15_000}, windowRow{true, "senders=64", 0, 30_000},
		windowRow{true, "size=1048576,senders=8", 0, 256}, windowRow{false, "size=1048576,senders=8", 0, 256},
		windowRow{true, "senders=1", far, 40}, windowRow{true, "senders=16", far, 640})
}

// BenchmarkWindow compares two builds of internal/bench/window, whose script run starts it. The builds
// take turns. It prints their median rates, and the median and range of the ratios of the pairs. A rate
// of consuming includes the time that the window takes to open.
func BenchmarkWindow(b *testing.B) {
	programs := os.Getenv("WINDOW_PROGRAMS")
	require.NotEmpty(b, programs, "start this benchmark with internal/bench/window/run")
	selected, err := regexp.Compile(os.Getenv("WINDOW_ROWS"))
	require.NoError(b, err)
	rows := slices.DeleteFunc(windowRows(), func(r windowRow) bool { return !selected.MatchString(r.String()) })
	require.NotEmpty(b, rows, "%q matches no row of %v", selected, windowRows())
	pairs, err := strconv.Atoi(cmp.Or(os.Getenv("PAIRS"), "3"))
	require.NoError(b, err, "PAIRS")
	require.Positive(b, pairs, "PAIRS")

	b.Setenv("_JAVA_OPTIONS", "-Xms2g -Xmx2g -XX:TieredStopAtLevel=4") // as in BenchmarkClient
	broker := artemis()
	if os.Getenv("BROKER") == "classic" {
		broker = activeMQ()
	}
	hostPort := broker.own(b).hostPort
	builds := [2]string{filepath.Join(programs, "release"), filepath.Join(programs, "current")}
	for _, build := range slices.Repeat(builds[:], 4) { // warm up the JVM, in laps that fit Classic's memory
		windowRow{flags: "groups=100", count: 20_000}.rate(b, build, hostPort)
	}
	fmt.Print("\n| messages/s | release | current | ratio | range |\n|---|---:|---:|---:|---:|\n")
	for _, row := range rows {
		var rates [2][]float64
		var ratios []float64
		for pair := range pairs {
			for _, side := range []int{pair % 2, 1 - pair%2} {
				rates[side] = append(rates[side], row.rate(b, builds[side], hostPort))
			}
			ratios = append(ratios, rates[1][pair]/rates[0][pair])
		}
		fmt.Printf("| %v | %.0f | %.0f | %.2f | %.2f to %.2f |\n",
			row, median(rates[0]), median(rates[1]), median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
}

// rate runs the program once. Only the measured operation has the latency.
func (r windowRow) rate(b *testing.B, program, hostPort string) float64 {
	measured, hosts := 1, [2]string{hostPort, hostPort} // for sending and for consuming
	if r.send {
		measured = 0
	}
	if r.latency > 0 {
		hosts[measured] = startSlowProxy(b, hostPort, r.latency, withoutTaps).hostPort
	}
	cmd := exec.Command(program, "-send=amqp://"+hosts[0], "-consume=amqp://"+hosts[1], fmt.Sprint("-count=", r.count))
	for flag := range strings.SplitSeq(r.flags, ",") {
		cmd.Args = append(cmd.Args, "-"+flag)
	}
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	require.NoError(b, err, "%v", cmd)
	var rates [2]float64
	_, err = fmt.Sscan(string(out), &rates[0], &rates[1])
	require.NoError(b, err)
	return rates[measured]
}
