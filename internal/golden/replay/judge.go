package replay

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// A Verdict is the result of replaying a trace.
type Verdict struct {
	t         *Trace
	ours      []played // in the strategy of the trace
	other     []played // in the other strategy
	Wrong     string   // first action where amqpjms breaks the rules, or ""
	Same      bool     // amqpjms matches the recording
	Explained bool     // amqpjms follows the rules, and deviations of the peer explain the recording
	Slugs     []string // the smallest set of such deviations
	habits    []int    // their indexes in allHabits
}

// Passes reports whether amqpjms follows the rules, and the recording matches or is explained.
func (v Verdict) Passes() bool { return v.Wrong == "" && (v.Same || v.Explained) }

// Judge replays a trace with amqpjms in both strategies, and compares the results with the
// recording and the rules.
func Judge(t *Trace) (Verdict, error) {
	return judge(t, func(b *broker, shared bool) engine { return newRules(b, shared) })
}

// judge replays a trace with the engines that newEngine returns. A recording alone cannot tell who
// breaks the rules, so the simple engine decides.
func judge(t *Trace, newEngine func(b *broker, shared bool) engine) (v Verdict, err error) {
	v.t = t
	if !t.shared() && t.Strategy != "standard" {
		return v, fmt.Errorf("unknown strategy %q", t.Strategy)
	}
	of := func(shared bool) func(*broker) engine {
		return func(b *broker) engine { return newEngine(b, shared) }
	}
	if v.ours, err = play(t, of(t.shared()), habits{}, true); err != nil {
		return v, err
	}
	if v.other, err = play(t, of(!t.shared()), habits{}, false); err != nil {
		return v, err
	}
	rules, err := play(t, plain(t, habits{}), habits{}, true)
	if err != nil {
		return v, err
	}
	for i, p := range v.ours {
		if !slices.Equal(lines(p.ours), lines(rules[i].ours)) {
			v.Wrong = p.action.String()
			break
		}
	}
	if v.Same = asRecorded(v.ours); !v.Same && v.Wrong == "" {
		v.habits, v.Explained = explain(t)
		for _, i := range v.habits {
			v.Slugs = append(v.Slugs, allHabits[i].slug)
		}
		v.Slugs = slices.Compact(v.Slugs)
	}
	return v, nil
}

// byRules returns amqpjms as an engine.
func byRules(shared bool) func(*broker) engine {
	return func(b *broker) engine { return newRules(b, shared) }
}

// plain returns the simple engine with some habits of Broker-J.
func plain(t *Trace, h habits) func(*broker) engine {
	return func(b *broker) engine { return newBrokerJ(t, b, t.shared(), h) }
}

// String returns the verdict on one line.
func (v Verdict) String() string {
	switch {
	case v.Wrong != "":
		return fmt.Sprintf("WRONG: breaks the rules from %q on", v.Wrong)
	case v.Same:
		return "as recorded"
	case v.Explained:
		return "deviates: " + strings.Join(v.Slugs, ", ")
	}
	return "DIFFERS"
}

// Table returns a table of the trace's actions, the recorded results, and those of both strategies.
// An exclamation mark precedes an action with a different result. Statistics look like (2/1/1/0):
// messages in the queue, available, unacknowledged, and expired so far.
func (v Verdict) Table() string {
	assigned, shared := v.byStrategy()
	rows := [][]string{{"", "recorded", "assigned", "shared"}}
	for i, p := range v.ours {
		mark := ""
		if !p.same() {
			mark = "! "
		}
		rows = append(rows, []string{mark + p.action.String(), summary(p.recorded), summary(assigned[i].ours), summary(shared[i].ours)})
	}
	return fmt.Sprintf("%s (%s)\n", v.t.Name, v.t.Source) + table(rows)
}

func (v Verdict) byStrategy() (assigned, shared []played) {
	if v.t.shared() {
		return v.other, v.ours
	}
	return v.ours, v.other
}

// Deliveries says who gets which messages after an action: in the recording, and with each strategy.
type Deliveries struct{ Action, Recorded, Assigned, Shared string }

// Deliveries is like Table, without the observations that are not deliveries.
func (v Verdict) Deliveries() (all []Deliveries) {
	delivered := func(observed []step) string {
		return summary(slices.DeleteFunc(slices.Clone(observed), func(s step) bool { return s.Op != "delivered" }))
	}
	assigned, shared := v.byStrategy()
	for i, p := range v.ours {
		all = append(all, Deliveries{p.action.String(), delivered(p.recorded), delivered(assigned[i].ours), delivered(shared[i].ours)})
	}
	return all
}

// Both returns a table of the trace's actions and their results in both strategies.
func Both(t *Trace) (string, error) {
	rows := [][]string{{"", "assigned", "shared"}}
	assigned, err := play(t, byRules(false), habits{}, false)
	if err != nil {
		return "", err
	}
	shared, err := play(t, byRules(true), habits{}, false)
	if err != nil {
		return "", err
	}
	for i, p := range assigned {
		rows = append(rows, []string{p.action.String(), summary(p.ours), summary(shared[i].ours)})
	}
	return table(rows), nil
}

// table aligns the cells of rows.
func table(rows [][]string) string {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], min(len(cell), 60))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		line := ""
		for i, cell := range row {
			line += fmt.Sprintf("%-*s  ", widths[i], cell)
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return b.String()
}

// summary formats observations on one line.
func summary(observed []step) string {
	var parts []string
	for i, s := range observed {
		if s.Op == "delivered" && i > 0 && observed[i-1].Op == s.Op && observed[i-1].Consumer == s.Consumer {
			parts = append(parts, strings.TrimPrefix(s.String(), s.Consumer+" gets "))
			continue
		}
		if s.Op == "stats" {
			parts = append(parts, fmt.Sprintf("(%d/%d/%d/%d)", s.Depth, s.Available, s.Unacked, s.Expired))
			continue
		}
		parts = append(parts, s.String())
	}
	return strings.Join(parts, ", ")
}

// A played step is an action with its recorded and its new results.
type played struct {
	action   *step
	recorded []step
	stated   []step // results that the trace wants instead, or nil
	ours     []step
}

// play replays a trace on an engine. With follow, it makes the recorded choices where the rules
// leave one. h lists habits of the peer outside the engine.
func play(t *Trace, newEngine func(*broker) engine, h habits, follow bool) ([]played, error) {
	b, err := newBroker(t)
	if err != nil {
		return nil, err
	}
	b.peer = h
	b.engine = newEngine(b)
	var all []played
	for i := 0; i < len(t.Steps); {
		p := played{action: &t.Steps[i]}
		if p.action.observation() {
			return nil, fmt.Errorf("step %d: an observation before any action", i+1)
		}
		at := i + 1
		for i++; i < len(t.Steps) && t.Steps[i].observation(); i++ {
			switch s := t.Steps[i]; {
			case !s.ours:
				p.recorded = append(p.recorded, s)
			case s.Op == nothing:
				p.stated = []step{}
			default:
				p.stated = append(p.stated, s)
			}
		}
		if err := b.do(p.action); err != nil {
			return nil, fmt.Errorf("step %d: %s: %w", at, p.action, err)
		}
		p.ours = b.observe(p.action, p.recorded, follow)
		all = append(all, p)
	}
	return all, nil
}

// observe delivers messages and returns what clients can see.
func (b *broker) observe(action *step, recorded []step, follow bool) []step {
	var want []step
	for _, s := range recorded {
		switch s.Op {
		case "delivered":
			if follow {
				want = append(want, s)
			}
		case "linkClosedByBroker":
			// The broker closed the link for reasons unrelated to groups.
			if c := b.byName[s.Consumer]; c != nil {
				b.close(c)
			}
		}
	}
	got := b.deliver(want)
	if action.Op == "drain" {
		c := b.byName[action.Consumer]
		c.credit = 0
		got = append(got, step{Op: "drained", Consumer: c.name})
	}
	quiet := action.Op == "declare" // the recorder does not wait for deliveries after a declare
	if !quiet && len(b.waiting()) > 0 && !slices.ContainsFunc(got, func(s step) bool { return s.Op == "delivered" || s.Op == "drained" }) {
		got = append(got, step{Op: "idle"})
	}
	for _, s := range recorded {
		switch {
		case s.Op == "linkClosedByBroker", s.Op == "stats" && b.agrees(s):
			got = append(got, s)
		case s.Op == "stats":
			got = append(got, b.stats())
		}
	}
	return got
}

// lines formats observations, one a line, sorted where their order does not matter.
func lines(observed []step) (all []string) {
	observed = slices.Clone(observed)
	slices.SortStableFunc(observed, func(x, y step) int {
		return cmp.Or(cmp.Compare(x.Op, y.Op), cmp.Compare(x.Consumer, y.Consumer))
	})
	for _, s := range observed {
		all = append(all, s.String())
	}
	return all
}

func (p *played) same() bool { return slices.Equal(lines(p.recorded), lines(p.ours)) }

// asRecorded reports whether all results match the recording.
func asRecorded(all []played) bool {
	return !slices.ContainsFunc(all, func(p played) bool { return !p.same() })
}

// explain returns the smallest set of Broker-J's habits that reproduces the recording, if there is
// one.
func explain(t *Trace) (which []int, ok bool) {
	for n := range len(allHabits) + 1 {
		for set := range 1 << len(allHabits) {
			if bits.OnesCount(uint(set)) != n {
				continue
			}
			var h habits
			which = nil
			for i, habit := range allHabits {
				if set>>i&1 != 0 {
					*habit.has(&h) = true
					which = append(which, i)
				}
			}
			all, err := play(t, plain(t, h), h, true)
			if err == nil && asRecorded(all) {
				return which, true
			}
		}
	}
	return nil, false
}
