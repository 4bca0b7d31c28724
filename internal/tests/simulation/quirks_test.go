package simulation

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestQuirksNameLiveTests(t *testing.T) {
	live, named := read(t, "../../interop/*_test.go"), regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(read(t, "quirks.go"), -1)
	require.NotEmpty(t, named)
	for _, name := range named {
		assert.True(t, strings.Contains(live, "func "+name+"("), "internal/interop has no %s", name)
	}
}

// withOneInput returns a scenario in which a Client consumes a message that it hands back so often.
func withOneInput(h quirks, handBacks int) (*scenario, *message) {
	s, _ := withSmallQueue()
	in := &queuePlan{name: "in", kind: input}
	m := s.add("m0", in, 10)
	s.quirks, s.deliveryLimit, s.queues, in.backlog, m.handBacks = h, h.defaultLimit, append(s.queues, in), []*message{m}, handBacks
	s.clients = []*clientPlan{{name: "A", ending: stays, consumers: []consumerPlan{{from: in, handlers: 1, slowness: 1}}}}
	return s, m
}

func TestBrokerDropsAMessageAtItsLimit(t *testing.T) {
	s, m := withOneInput(artemis(), 100)
	report, allowed := judged(t, s)
	require.Empty(t, report)
	require.Equal(t, 10, m.runs)
	require.True(t, allowed[handingBackCounts])
}

// A second Client attaches while the first has the message.
func TestOnlyClassicKeepsAReturnedMessageWithItsLink(t *testing.T) {
	for _, h := range []quirks{artemis(), classic()} {
		s, m := withOneInput(h, 1)
		m.takes = 500 * time.Millisecond
		s.clients = append(s.clients, &clientPlan{name: "B", start: m.takes / 2, ending: stays, consumers: s.clients[0].consumers})
		report, _ := judged(t, s)
		require.Empty(t, report)
		require.Equal(t, map[string]string{"Artemis": "B", "Classic": "A"}[h.name], m.holder.job.client.name)
	}
}

// The alarm begins with the first message, and lasts beyond the deadline of the second.
func TestAlarmHoldsUpSends(t *testing.T) {
	s, out := withSmallQueue()
	a := &clientPlan{name: "A", ending: stays, calls: []callPlan{
		{method: send, messages: []*message{s.add("m0", out, 10)}},
		{method: send, after: time.Second, deadline: time.Second, messages: []*message{s.add("m1", out, 10)}},
		{method: send, after: 3 * time.Second, messages: []*message{s.add("m2", out, 20<<10)}},
	}}
	s.quirks, s.window, s.maxFrame, s.clients = rabbitMQ(), 8, 1<<10, []*clientPlan{a}
	s.faults = []fault{{kind: alarm, client: a, after: "transfer", lasts: time.Minute}}
	report, _ := judged(t, s)
	require.Empty(t, report)
	require.NotNil(t, s.messages[1].notSentBy)
	require.Equal(t, 1, s.messages[2].arrivals)
}

func TestDeletedExchangeFailsSends(t *testing.T) {
	s, _ := withSmallQueue()
	gone := &queuePlan{name: "gone", kind: unroutable}
	a := &clientPlan{name: "A", ending: stays, calls: []callPlan{
		{method: send, messages: []*message{s.add("m0", gone, 10)}},
		{method: sendAll, after: time.Second, messages: []*message{s.add("m1", gone, 10), s.add("m2", gone, 10)}},
	}}
	s.quirks, s.queues, s.clients = rabbitMQ(), append(s.queues, gone), []*clientPlan{a}
	report, _ := judged(t, s)
	require.Empty(t, report)
	require.NotNil(t, s.messages[0].notSentBy)
	require.ErrorContains(t, s.messages[0].notSentBy.err, "amqp:not-found")
	require.NotNil(t, s.messages[1].notSentBy)
}
