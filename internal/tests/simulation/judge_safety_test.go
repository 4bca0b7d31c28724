package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// withSafetyQueue is withOneInput on RabbitMQ, whose safety queue is missing.
func withSafetyQueue(handBacks int) (*scenario, *message) {
	s, m := withOneInput(rabbitMQ(), handBacks)
	m.to.safety = &queuePlan{name: m.to.name + safetySuffix, kind: missing}
	s.queues = append(s.queues, m.to.safety)
	return s, m
}

func TestQuorumQueueDropsAMessageAfterItsCopy(t *testing.T) {
	s, m := withSafetyQueue(100)
	m.returnedBefore = 18
	report, allowed := judged(t, s)
	require.Empty(t, report)
	require.Equal(t, 3, m.runs)
	require.True(t, m.dropped)
	require.True(t, m.hasLastCopy)
	require.False(t, allowed[lastCopyFails])
}

// The broker notices A's death after a minute, and gives the message to B, whose death it has not noticed yet.
func TestOnlyALiveClientMustCopyALastDelivery(t *testing.T) {
	for _, b := range []clientPlan{{ending: stays}, {ending: isKilled, stop: 3 * time.Second}} {
		s, m := withSafetyQueue(0)
		m.returnedBefore, m.takes = 19, 10*time.Second
		a := s.clients[0]
		a.ending, a.stop = isKilled, 2*time.Second
		b.name, b.start, b.consumers = "B", time.Second, a.consumers
		s.clients = append(s.clients, &b)
		report, allowed := judged(t, s)
		require.Empty(t, report)
		require.Equal(t, "B", m.lastDelivery.job.client.name)
		require.Equal(t, b.ending == stays, m.hasLastCopy)
		require.Equal(t, b.ending == isKilled, allowed[lastCopyIsUnheard])
	}
}

func TestPoisonWaitsForTheManagementNode(t *testing.T) {
	for _, ignores := range []bool{false, true} {
		s, m := withSafetyQueue(0)
		m.poison, s.manager = true, managerPlan{until: time.Minute, ignores: ignores}
		report, _ := judged(t, s)
		require.Empty(t, report)
		require.Equal(t, 1, m.deadLetters)
		require.Greater(t, len(m.holder.job.client.sockets), 2, "the first declaration fails")
	}
}

// No Client can know that this Classic deletes a persistent message of an ordinary queue.
func TestJudgeMissesADeletedMessage(t *testing.T) {
	s, m := withOneInput(classic(), 0)
	m.poison, m.to.safety = true, s.queues[0]
	report, _ := judged(t, s)
	require.Contains(t, report, "m0 is rejected without a safety copy")
}

func TestBrokerJKeepsAMessageThatIsUndeliverableHere(t *testing.T) {
	s, m := withOneInput(brokerJ(), 0)
	m.poison, s.clients[0].consumers[0].untilEmpty = true, true
	report, _ := judged(t, s)
	require.Empty(t, report)
	require.Equal(t, 16, m.runs)
	require.True(t, m.setAside)
	require.False(t, m.left)
}
