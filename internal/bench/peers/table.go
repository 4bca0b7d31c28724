package main

import (
	"regexp"
	"slices"

	"github.com/amqpjms/amqpjms/internal/bench/paired"
)

// A table is a table of internal/bench/README.md.
type table struct {
	head        []string
	allocations bool // whether a column of allocations follows each of our times
	rows        []row
}

// A row has the comparisons that are measured together.
type row struct {
	name        string
	comparisons []comparison
}

// A comparison fills a cell with our time, and one with the speedup over each peer.
type comparison struct {
	ours  benchmark
	peers []benchmark
}

// selectRows returns the tables with only the rows whose names match, and omits empty tables.
func selectRows(all []table, names *regexp.Regexp) (selected []table) {
	for _, t := range all {
		t.rows = slices.DeleteFunc(slices.Clone(t.rows), func(r row) bool { return !names.MatchString(r.name) })
		if len(t.rows) > 0 {
			selected = append(selected, t)
		}
	}
	return selected
}

// benchmarks returns each benchmark of the row once.
func (r row) benchmarks() (all []benchmark) {
	for _, c := range r.comparisons {
		for _, b := range append([]benchmark{c.ours}, c.peers...) {
			if !slices.Contains(all, b) {
				all = append(all, b)
			}
		}
	}
	return all
}

// cells formats a row from the samples of each round.
func (t table) cells(r row, samples map[benchmark][]sample) []string {
	split := func(b benchmark) (ns, allocations []float64) {
		for _, s := range samples[b] {
			ns, allocations = append(ns, s.ns), append(allocations, s.allocations)
		}
		return ns, allocations
	}
	cells := []string{r.name}
	for _, c := range r.comparisons {
		ours, allocations := split(c.ours)
		cells = append(cells, paired.Figure(paired.Median(ours)))
		if t.allocations {
			cells = append(cells, paired.Whole(paired.Median(allocations)))
		}
		for _, b := range c.peers {
			peer, _ := split(b)
			cells = append(cells, paired.Speedup(ours, peer))
		}
	}
	return cells
}
