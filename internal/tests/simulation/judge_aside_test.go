package simulation

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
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

func TestJudgeExcusesOnlyACallThatCannotGetRoom(t *testing.T) {
	for name, row := range map[string]struct {
		change  func(*call, *queue)
		excused int
	}{
		"it waits for good":         {func(*call, *queue) {}, 1},
		"the queue has room":        {func(_ *call, q *queue) { q.bytes-- }, 0},
		"the queue has no limit":    {func(_ *call, q *queue) { q.limit = 0 }, 0},
		"a consumer will make room": {func(_ *call, q *queue) { q.entries[&entry{message: &message{}}] = true }, 0},
		"it has no link":            {func(_ *call, q *queue) { q.senders[0].conn.socket.client = &client{} }, 0},
		"it has a deadline":         {func(k *call, _ *queue) { k.deadline = time.Second }, 0},
		"it is a transaction":       {func(k *call, _ *queue) { k.method = transact }, 0},
		"it had room for 5 s":       {func(_ *call, q *queue) { q.filledAt = 5 * time.Second }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			plan, kept := &queuePlan{name: "in", limit: 10}, &message{}
			kept.setAside = true
			q := &queue{queuePlan: plan, bytes: plan.limit, entries: map[*entry]bool{{message: kept}: true}}
			c := &client{world: &world{queues: map[string]*queue{plan.name: q}, allowed: map[exception]bool{}}}
			q.addSender(&connection{socket: &socket{client: c}}, &protocol.Link{})
			k := &call{method: send, messages: []*message{{to: plan}}, client: c}
			c.openCalls = map[*call]bool{k: true}
			row.change(k, q)
			require.Equal(t, row.excused, c.callsWithoutRoom())
		})
	}
}
