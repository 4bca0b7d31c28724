package simulation

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// withSmallQueue returns a scenario without Clients, on Classic, whose small queue has room for 2,000 bytes.
func withSmallQueue() (s *scenario, out *queuePlan) {
	out = &queuePlan{name: "out", kind: small, limit: 2000, pace: time.Millisecond}
	return &scenario{quirks: classic(), sessions: 100, maxFrame: 128 << 10, credit: 10, chance: newDice(1), network: networkPlan{time.Millisecond, 1 << 30, 1 << 20},
		queues: []*queuePlan{{name: deadLetters, kind: letters}, out}}, out
}

func (s *scenario) add(label string, to *queuePlan, size int) *message {
	m := &message{label: label, to: to, size: size}
	s.messages = append(s.messages, m)
	return m
}

// judged runs a scenario, and returns the judge's report and the exceptions that it has needed.
func judged(t *testing.T, s *scenario) (report string, allowed map[exception]bool) {
	synctest.Test(t, func(*testing.T) {
		w := run(s, false)
		w.locked(func() { report, allowed = w.report(), w.allowed })
	})
	return report, allowed
}

// The first transaction fills the queue, and then waits 7 s for room for its large message.
func TestJudgeLetsTransactFailBehindAnotherOfItsClient(t *testing.T) {
	s, out := withSmallQueue()
	s.clients = []*clientPlan{{name: "A", ending: stays, calls: []callPlan{
		{method: transact, messages: []*message{s.add("m0", out, out.limit), s.add("m1", out, 2<<20)}},
		{method: transact, after: time.Second, messages: []*message{s.add("m2", out, 10)}},
	}}}
	report, allowed := judged(t, s)
	require.Empty(t, report)
	require.True(t, allowed[fullQueueFailsTransact])
}

// A killed Client leaves a transaction open. The rest of the room is enough for one output, but not for two.
func TestJudgeCountsRoomThatAnotherClientPartlyTakes(t *testing.T) {
	plan := func(outputSize int) *scenario {
		s, out := withSmallQueue()
		in, stuck := &queuePlan{name: "in", kind: input, transacted: true, attempts: 1, deadLetter: true}, &queuePlan{name: "full", kind: full}
		m := s.add("m0", in, 10)
		m.outputs = []*message{s.add("m0.0", out, outputSize), s.add("m0.1", out, 10)}
		m.outputs[0].input, m.outputs[1].input = m, m
		s.queues, in.backlog = append(s.queues, in, stuck), []*message{m}
		s.clients = []*clientPlan{
			{name: "A", start: 2 * time.Second, ending: stays, consumers: []consumerPlan{{from: in, handlers: 1}}},
			{name: "B", stop: time.Second, ending: isKilled, calls: []callPlan{{method: transact, messages: []*message{s.add("m1", out, 1200), s.add("m2", stuck, 10)}}}},
		}
		return s
	}
	report, allowed := judged(t, plan(900))
	require.Empty(t, report)
	require.True(t, allowed[othersTakeRoom])

	alone := plan(2000)
	alone.clients = alone.clients[:1]
	report, _ = judged(t, alone)
	require.Contains(t, report, "m0 is given up", "without the other Client, nothing excuses the dead letter")
}
