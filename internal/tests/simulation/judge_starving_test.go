package simulation

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Few seeds leave a job idle for long behind a blocked dead letter, and those few only in some runs, so this scenario is scripted.
func TestJudgeFindsStarvingBehindABlockedDeadLetter(t *testing.T) {
	plan := func() (*scenario, *message) {
		s, poison := withOneInput(artemis(), 0)
		poison.poison, poison.to.deadLetter = true, true
		s.faults = []fault{{kind: blockedLetters, client: s.clients[0], lasts: 4 * idleLimit}}
		return s, poison
	}
	s, poison := plan()
	report, _ := judged(t, s)
	require.Empty(t, report, "a job may be idle while it holds only the message whose letter is blocked")
	require.Equal(t, 1, poison.runs)

	s, poison = plan()
	poison.runs = -1 // so that its run is not in the books, and it seems to wait for a handler
	report, _ = judged(t, s)
	require.Contains(t, report, "rule "+string(workEnds))
	require.Contains(t, report, "has called no handler for 40s, although it holds m0")
}
