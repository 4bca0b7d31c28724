//go:build interop

package interop

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A txEntry records what becomes of one input of TestLedgerTx.
type txEntry struct {
	calls, successes int // of handlers

	// The copies in each queue at the end.
	first, second, dead, left int
}

// A txResult is the judgement of a txEntry.
type txResult string

const (
	txSplit      txResult = "both outputs once"
	txDead       txResult = "one dead letter"
	txDuplicated txResult = "duplicated"
	txPartial    txResult = "only one of its outputs"
	txLost       txResult = "lost"
	txLeft       txResult = "still in its queue"
)

func (e txEntry) result() txResult {
	switch {
	case max(e.first, e.second)+e.dead+e.left > 1:
		return txDuplicated
	case e.first != e.second:
		return txPartial
	case e.first == 1:
		return txSplit
	case e.dead == 1:
		return txDead
	case e.left == 1:
		return txLeft
	}
	return txLost
}

func (e txEntry) missing() bool { return e.second+e.dead == 0 }

// A txBook has an entry for each serial.
type txBook []txEntry

// called records a call of a handler, and tells the splitter how to go on.
func (b txBook) called(n serial) string {
	e := &b[n]
	e.calls++
	switch {
	case n.panicsOnce() && e.calls == 1:
		return "panic"
	case n.failsOnce() && e.calls == 1, n.failsAlways():
		return "fail"
	case n.failsPermanently():
		return "refuse"
	}
	e.successes++
	return "succeed"
}

// logTotals logs how many inputs have each result.
func (b txBook) logTotals(t *testing.T) {
	totals, again := map[txResult]int{}, 0
	for _, e := range b {
		totals[e.result()]++
		if e.successes > 1 {
			again++
		}
	}
	t.Logf("%d inputs, %d handled again after a success: %v", len(b), again, totals)
}

// auditExactlyOnce requires that each input has the one result that its handler asked for.
// The input must have left its queue, and have either both outputs once, or one dead letter and no output.
func (b txBook) auditExactlyOnce(t *testing.T) {
	var wrong, repeated int
	for i, e := range b {
		want := txSplit
		if n := serial(i); n.failsAlways() || n.failsPermanently() {
			want = txDead
		}
		if e.result() != want {
			wrong++
			if wrong <= 20 {
				t.Errorf("input %d: got %q, want %q: %+v", i, e.result(), want, e)
			}
		}
		repeated += max(e.successes-1, 0)
	}
	assert.Positive(t, repeated, "no fault has interrupted any work")
}

// auditDuplicates requires that nothing is lost, and that faults alone have caused duplicates: a handler
// that fails after a Send would cause them anyway.
func (b txBook) auditDuplicates(t *testing.T) {
	var duplicated int
	for n, e := range b {
		assert.False(t, e.missing(), "input %d is missing: %+v", n, e)
		if e.result() == txDuplicated && e.successes == e.calls {
			duplicated++
		}
	}
	t.Logf("%d inputs whose handlers never failed have duplicates", duplicated)
	assert.Positive(t, duplicated)
}

func TestTxBookJudgesCopies(t *testing.T) {
	for e, want := range map[txEntry]txResult{
		{first: 1, second: 1}:          txSplit,
		{dead: 1}:                      txDead,
		{first: 1, second: 2}:          txDuplicated,
		{dead: 2}:                      txDuplicated,
		{first: 1, dead: 1}:            txDuplicated,
		{first: 1, second: 1, left: 1}: txDuplicated,
		{second: 1}:                    txPartial,
		{left: 1}:                      txLeft,
		{}:                             txLost,
	} {
		assert.Equal(t, want, e.result(), "%+v", e)
	}
}
