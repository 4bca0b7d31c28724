package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// An exception lets some programs fare worse than at a release, in one figure.
type exception struct {
	release  string
	programs string // a regular expression
	figure   string
	reason   string
}

// intended returns the differences that are meant, one on each line. A break of a working program is never one of them.
func intended() []exception {
	return []exception{}
}

// runs holds the figures of each run, by program. Less is better, and a missing figure is 0.
type runs map[string][]map[string]int

func (r runs) values(program, figure string) (values []int) {
	for _, figures := range r[program] {
		values = append(values, figures[figure])
	}
	return values
}

// A difference is a figure whose best value in the working tree is worse than its worst value in a release.
type difference struct {
	release, program, figure string
	was, is                  int
}

func (d difference) String() string {
	return fmt.Sprintf("%s: %s was %d at %s, and is %d", d.program, d.figure, d.was, d.release, d.is)
}

// exceedsTolerance allows a time to grow by a tenth and 10 ms, and a count not at all.
func (d difference) exceedsTolerance() bool {
	if strings.HasSuffix(d.figure, "-ms") {
		return d.is > d.was+d.was/10+10
	}
	return d.is > d.was
}

func (d difference) isExcusedBy(e exception) bool {
	return e.reason != "" && e.release == d.release && e.figure == d.figure && regexp.MustCompile(e.programs).MatchString(d.program)
}

// differences compares the runs of the same programs. Further runs can only remove differences.
func differences(release string, then, now runs, exceptions []exception) (found []difference) {
	for program := range now {
		for figure := range now[program][0] {
			d := difference{release, program, figure, slices.Max(then.values(program, figure)), slices.Min(now.values(program, figure))}
			if d.exceedsTolerance() && !slices.ContainsFunc(exceptions, d.isExcusedBy) {
				found = append(found, d)
			}
		}
	}
	slices.SortFunc(found, func(a, b difference) int { return strings.Compare(a.String(), b.String()) })
	return found
}
