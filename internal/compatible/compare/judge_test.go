package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDifferences(t *testing.T) {
	for _, tt := range []struct {
		name, figure string
		then, now    []int
		exception    exception
		worse        bool
	}{
		{"each run is worse than all", "lost", []int{0, 1}, []int{3, 2}, exception{}, true},
		{"one run ties", "lost", []int{0, 2}, []int{3, 2}, exception{}, false},
		{"better", "lost", []int{1}, []int{0}, exception{}, false},
		{"a time within the tolerance", "time-ms", []int{100}, []int{120}, exception{}, false},
		{"a time beyond it", "time-ms", []int{100}, []int{121}, exception{}, true},
		{"intended", "lost", []int{0}, []int{1}, exception{"old", "/tx", "lost", "why"}, false},
		{"intended without a reason", "lost", []int{0}, []int{1}, exception{"old", "/tx", "lost", ""}, true},
		{"intended for another release", "lost", []int{0}, []int{1}, exception{"older", "/tx", "lost", "why"}, true},
		{"intended for another program", "lost", []int{0}, []int{1}, exception{"old", "/plain", "lost", "why"}, true},
		{"intended for another figure", "lost", []int{0}, []int{1}, exception{"old", "/tx", "errors", "why"}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runsOf := func(values []int) runs {
				var all []map[string]int
				for _, value := range values {
					all = append(all, map[string]int{tt.figure: value})
				}
				return runs{"Artemis/tx": all}
			}
			found := differences("old", runsOf(tt.then), runsOf(tt.now), []exception{tt.exception})
			require.Equal(t, tt.worse, len(found) == 1, "%v", found)
		})
	}
}
