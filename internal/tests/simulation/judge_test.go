package simulation

import (
	"slices"
	"testing"
	"testing/synctest"
)

// Each row spoils the scenarios of Artemis in a way that no Client can know of, so the judge must object.
func TestJudgeFindsBreaches(t *testing.T) {
	each := func(spoil func(*message)) func(*scenario) {
		return func(s *scenario) {
			for _, m := range s.messages {
				spoil(m)
			}
		}
	}
	for name, row := range map[string]struct {
		spoil func(*scenario)
		want  rule
	}{
		"a rejected message arrives": {each(func(m *message) {
			if m.to != nil && m.to.kind == topic && m.input == nil {
				m.to.kind = crowded
			}
		}), verdictsAreTrue},
		"an output is already there": {each(func(m *message) {
			if m.input != nil && m.to != nil {
				m.arrivals = 1
			}
		}), exactlyOnce},
		"the handlers of healthy messages fail": {each(func(m *message) {
			m.failed = -1000 // so that the first failures are not in the books
		}), healthyIsKept},
		"a group is not marked as one": {each(func(m *message) {
			if m.to != nil && len(m.to.backlog) > 0 && m != m.to.backlog[0] && m.group == "" {
				m.previous = m.to.backlog[0]
			}
		}), groupsInOrder},
		"messages return that no handler has handed back": {func(s *scenario) {
			s.deliveryLimit = 1
			each(func(m *message) { m.handedBack = -1000 })(s)
		}, healthyIsKept},
		"the dead-letter queue is full": {func(s *scenario) { s.queues[0].kind = full }, workEnds},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			found := false
			for seed := 1; !found; seed++ {
				if seed > 500 {
					t.Fatalf("no breach of rule %s", row.want)
				}
				if s := choose(seed); s.quirks.name == artemis().name {
					row.spoil(s)
					synctest.Test(t, func(*testing.T) {
						w := run(s, false)
						w.locked(func() { found = slices.ContainsFunc(w.findings, func(f finding) bool { return f.rule == row.want }) })
					})
				}
			}
		})
	}
}
