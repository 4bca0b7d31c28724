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

	s, sent = plan(1)
	second := s.add("m2", sent.to, 10)
	second.arrivals = 1
	s.clients[0].calls = append(s.clients[0].calls, callPlan{method: send, after: time.Second, messages: []*message{second}})
	report, _ = judged(t, s)
	require.Contains(t, report, "calls of A have not returned", "one call does not excuse another")

	s, sent = plan(1 << 20)
	report, allowed = judged(t, s)
	require.Empty(t, report)
	require.False(t, allowed[fullQueueBlocksSend])
	require.True(t, sent.hasArrived())
}
