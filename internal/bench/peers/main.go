// Peers compares the mapping with other implementations in paired rounds, and prints the tables of
// ../README.md, which also describes the method. Run it with make bench-peers,
// which compiles the Java side first.
package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/amqpjms/amqpjms/internal/bench/paired"
)

// The lengths of a JVM's warm-up and of one measurement, at a SCALE of 1.
const (
	warmUp      = 3500 * time.Millisecond
	measurement = 150 * time.Millisecond
)

// A benchmark is one side of a comparison.
type benchmark interface {
	// start returns when the benchmark is ready to be measured.
	start(*workshop) (runner, error)
}

// A runner measures a benchmark on demand, and is idle in between.
type runner interface {
	measure() (sample, error)
	stop() error
}

// A sample is the cost of one operation.
type sample struct{ ns, allocations float64 }

// A workshop holds what all benchmarks need.
type workshop struct {
	paired.Settings
	dir string // for the test programs and the JVM's inputs
}

func (w *workshop) scaled(d time.Duration) time.Duration {
	return time.Duration(w.Scaled(int(d.Milliseconds()))) * time.Millisecond
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run() error {
	settings, err := paired.ReadSettings(os.Getenv)
	if err != nil {
		return err
	}
	selected := selectRows(tables(), settings.Rows)
	if len(selected) == 0 {
		return fmt.Errorf("ROWS: %q matches no row", settings.Rows)
	}
	dir, err := os.MkdirTemp("", "bench-peers")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	w := &workshop{settings, dir}
	if err := w.buildGo(); err != nil {
		return err
	}
	if err := w.prepareJVM(); err != nil {
		return err
	}
	for _, t := range selected {
		var rows [][]string
		for _, r := range t.rows {
			fmt.Fprintln(os.Stderr, "measuring", r.name)
			samples, err := w.measure(r.benchmarks())
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			rows = append(rows, t.cells(r, samples))
		}
		fmt.Print(paired.Table(t.head, rows))
	}
	return nil
}

// measure starts the benchmarks one after another, and then returns their samples of each round.
func (w *workshop) measure(benchmarks []benchmark) (samples map[benchmark][]sample, err error) {
	var sides []func() sample
	for _, b := range benchmarks {
		r, failure := b.start(w)
		if failure != nil {
			return nil, failure
		}
		defer func() { err = errors.Join(err, r.stop()) }()
		sides = append(sides, func() (s sample) {
			if err == nil {
				s, err = r.measure()
			}
			return s
		})
	}
	samples = map[benchmark][]sample{}
	for i, rounds := range paired.Run(w.Rounds, sides...) {
		samples[benchmarks[i]] = rounds
	}
	return samples, err
}
