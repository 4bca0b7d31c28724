package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Broker-J keeps the poison message, which fills its queue.
func TestJudgeLetsASendWaitForAQueueOfSetAsideMessages(t *testing.T) {
	plan := func(limit int) (*scenario, *message) {
		s, m := withOneInput(brokerJ(), 0)
		m.poison, m.to.limit = true, limit
		sent := s.add("m1", m.to, 10)
		s.clients[0].calls = []callPlan{{method: send, after: time.Second, messages: []*message{sent}}}
		return s, sent
	}
	s, sent := plan(1)
	report, allowed := judged(t, s)
	require.Empty(t, report)
	require.True(t, allowed[fullQueueBlocksSend])
	require.False(t, sent.hasArrived())

	s, sent = plan(1)
	sent.arrivals = 1
	report, _ = judged(t, s)
	require.Contains(t, report, "1 calls of A have not returned", "a call must return once its message has arrived")

	s, sent = plan(1 << 20)
	report, allowed = judged(t, s)
	require.Empty(t, report)
	require.False(t, allowed[fullQueueBlocksSend])
	require.True(t, sent.hasArrived())
}

func TestJudgeExcusesOnlyACallThatCannotGetRoom(t *testing.T) {
	type state struct {
		call  *call
		queue *queue
		kept  *message
	}
	for name, row := range map[string]struct {
		change  func(state)
		excused int
	}{
		"it waits for good":           {func(state) {}, 1},
		"the queue has room":          {func(s state) { s.queue.bytes-- }, 0},
		"a consumer will make room":   {func(s state) { s.kept.setAside = false }, 0},
		"it has a deadline":           {func(s state) { s.call.deadline = time.Second }, 0},
		"it is a transaction":         {func(s state) { s.call.method = transact }, 0},
		"the queue filled much later": {func(s state) { s.queue.filledAt = time.Minute }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			plan, kept := &queuePlan{name: "in", limit: 10}, &message{}
			kept.setAside = true
			q := &queue{queuePlan: plan, bytes: plan.limit, entries: map[*entry]bool{{message: kept}: true}}
			c := &client{world: &world{queues: map[string]*queue{plan.name: q}, allowed: map[exception]bool{}}}
			k := &call{callPlan: callPlan{method: send, messages: []*message{{to: plan}}}, client: c}
			c.openCalls = map[*call]bool{k: true}
			row.change(state{k, q, kept})
			require.Equal(t, row.excused, c.callsWithoutRoom())
		})
	}
}
