package simulation

import (
	"testing"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/assert"
)

// Few seeds have a commit that misses its input, so these cases start from the books. In each, a job has had a loss,
// its handler has succeeded, and it accepts a message that has a dead letter in the transaction "new".
func TestJudgeSettledAfterMissedCommit(t *testing.T) {
	for _, c := range []struct {
		name   string
		books  record
		says   []resultKind
		blamed bool
	}{
		{"a missed commit had the dead letter", record{missedCommits: 1, missedDeadLetters: 1, deadLetterIn: "old"}, []resultKind{wasGivenUp, wasHandled}, false},
		{"a missed commit had the outputs", record{missedCommits: 1, deadLetterIn: "new"}, []resultKind{wasHandled, wasGivenUp}, false},
		{"handled, but only missed outputs explain a dead letter elsewhere", record{missedCommits: 1}, []resultKind{wasHandled, wasHandled}, true},
		{"handled, but both commits had a dead letter", record{missedCommits: 1, missedDeadLetters: 1, deadLetterIn: "new"}, []resultKind{wasGivenUp, wasHandled}, true},
		{"given up twice, but only one commit had a dead letter", record{missedCommits: 1, deadLetterIn: "new"}, []resultKind{wasGivenUp, wasGivenUp}, true},
		{"handled, but no commit was missed", record{deadLetterIn: "old"}, []resultKind{wasHandled}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := &world{scenario: &scenario{quirks: artemis()}, allowed: map[exception]bool{}}
			m := &message{record: c.books}
			m.deadLetters, m.succeeded, m.left = 1, true, true
			j := &job{client: &client{world: w}, jobRecord: newJobRecord()}
			j.from, j.listens = &queuePlan{transacted: true, deadLetter: true}, true
			j.lastSucceeded[m], j.lost[m], j.unanswered[m] = true, 1, 1
			j.noteResult(m, protocol.State{Outcome: protocol.Accepted, Transaction: "new"})
			for _, kind := range c.says {
				w.judgeSettled(j, result{m, kind})
			}
			w.judgeReports(j)
			assert.Equal(t, c.blamed, len(w.findings) > 0)
		})
	}
}
