package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// The packages with Go benchmarks.
const (
	rootPackage  = "."
	benchPackage = "./internal/bench"
)

// A goBenchmark is a benchmark of go test. Its name lacks the prefix Benchmark.
type goBenchmark struct{ pkg, name string }

// buildGo compiles the tests of both packages.
func (w *workshop) buildGo() error {
	for _, pkg := range []string{rootPackage, benchPackage} {
		if _, err := output(exec.Command("go", "test", "-c", "-vet=off", "-o", w.program(pkg), pkg)); err != nil {
			return err
		}
	}
	return nil
}

func (w *workshop) program(pkg string) string { return filepath.Join(w.dir, pkg, "test.exe") }

func (b goBenchmark) start(w *workshop) (runner, error) { return goRunner{b, w}, nil }

// A goRunner starts a process for each measurement.
type goRunner struct {
	goBenchmark
	w *workshop
}

func (r goRunner) measure() (sample, error) {
	pattern := "^Benchmark" + strings.ReplaceAll(regexp.QuoteMeta(r.name), "/", "$/^") + "$"
	cmd := exec.Command(r.w.program(r.pkg), "-test.run=^$", "-test.bench="+pattern, "-test.benchtime="+r.w.scaled(measurement).String())
	cmd.Dir = r.pkg
	out, err := output(cmd)
	if err != nil {
		return sample{}, err
	}
	s, err := parseSample(out)
	if err != nil {
		return sample{}, fmt.Errorf("%s: %w", r.name, err)
	}
	return s, nil
}

func (goRunner) stop() error { return nil }

var resultLine = regexp.MustCompile(`(?m)^Benchmark.*\s(\S+) ns/op.*\s(\S+) allocs/op`)

// parseSample reads the output of go test for a single benchmark.
func parseSample(out string) (sample, error) {
	results := resultLine.FindAllStringSubmatch(out, -1)
	if len(results) != 1 {
		return sample{}, fmt.Errorf("got %d results, want 1:\n%s", len(results), out)
	}
	ns, err := strconv.ParseFloat(results[0][1], 64)
	if err != nil {
		return sample{}, err
	}
	allocations, err := strconv.ParseFloat(results[0][2], 64)
	if err != nil {
		return sample{}, err
	}
	return sample{ns, allocations}, nil
}

// output runs cmd. An error includes what it printed.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s", cmd, err, out)
	}
	return string(out), nil
}
