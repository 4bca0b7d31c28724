package simulation

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// If no seed chose a kind of fault, the simulation would still pass, and test less.
func TestSeedsChooseEachKindOfFault(t *testing.T) {
	chosen := map[faultKind]bool{}
	for seed := 1; seed <= 250; seed++ {
		for _, f := range choose(seed).faults {
			chosen[f.kind] = true
		}
	}
	for _, kind := range []faultKind{stallUp, stallDown, stallBoth, cut, reset, blackout, alarm, closedReceiver, closedSender, blockedLetters} {
		assert.True(t, chosen[kind], "no seed chooses the fault %q", kind)
	}
}
