package simulation

import "fmt"

// A rule is one of the nine things that the judge checks. Each has one or more files judge_*.go.
type rule string

const (
	verdictsAreTrue rule = "1 (each verdict is true)"
	exactlyOnce     rule = "2 (a message is accepted after its handler has succeeded, and its outputs appear once)"
	healthyIsKept   rule = "3 (no healthy message is given up)"
	groupsInOrder   rule = "4 (groups keep their order)"
	workEnds        rule = "5 (all work ends, and leaves nothing open)"
	copiesAreRight  rule = "6 (a message that the broker would delete has one safety copy)"
	retriesAreRight rule = "7 (retries keep to their waits and to Attempts, and are counted)"
	hooksAreRight   rule = "8 (a hook sees each operation once, and changes only the trace)"
	namesAreChecked rule = "9 (no message goes to a name that Artemis refuses)"
)

// A finding is a breach of a rule.
type finding struct {
	rule   rule
	text   string
	about  *message // or nil
	events int      // of the trace, up to then
}

// fail notes a breach of a rule. m is the message that shows it, or nil.
func (w *world) fail(r rule, m *message, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.event("", "BREACH: %s", text)
	w.findings = append(w.findings, finding{r, text, m, len(w.trace.events)})
}

// report describes the first finding, since later ones may only follow from it. It is "" if there is none.
func (w *world) report() string {
	if len(w.findings) == 0 {
		return ""
	}
	f := w.findings[0]
	return fmt.Sprintf("on %s, rule %s: %s\n\n%v\n%s", w.quirks.name, f.rule, f.text, w.scenario, w.trace.leadingTo(f))
}
