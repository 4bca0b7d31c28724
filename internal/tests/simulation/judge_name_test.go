package simulation

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withMisnamedQueue is withOneInput on Artemis, where the name of the queue for replies is wrong for a minute. The Client
// sends one message to that queue at the start, and one after the repair.
func withMisnamedQueue(kind queueKind, late lateness) (s *scenario, early, later *message) {
	s, _ = withOneInput(artemis(), 0)
	s.misnamed, s.repairedAt, s.lateness = &queuePlan{name: namedReplies, kind: plain}, time.Minute, late
	s.queues = append(s.queues, s.misnamed, &queuePlan{name: serviceAddress, kind: kind})
	early, later = s.add("m1", s.misnamed, 10), s.add("m2", s.misnamed, 10)
	s.clients[0].calls = []callPlan{{method: send, messages: []*message{early}}, {method: send, after: 2 * time.Minute, messages: []*message{later}}}
	return s, early, later
}

func TestOnlyATimelyAnswerStopsAMessageForAWrongName(t *testing.T) {
	for name, row := range map[string]struct {
		kind      queueKind
		delay     time.Duration
		isStopped bool
	}{
		"the service answers at once": {service, 0, true},
		"it answers a little late":    {service, 500 * time.Millisecond, true},
		"it answers too late":         {service, 2 * time.Second, false},
		"it never answers":            {service, never, false},
		"it refuses the question":     {forbidden, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, early, later := withMisnamedQueue(row.kind, lateness{until: never, delay: row.delay})
			report, allowed := judged(t, s)
			require.Empty(t, report)
			require.Equal(t, !row.isStopped, early.seen)
			require.Equal(t, !row.isStopped, allowed[failedQuestionLoses])
			require.True(t, later.hasArrived())
		})
	}
}

// A Client checks no reply, so a reply to the misnamed queue stands for a message that has skipped its check.
func TestJudgeCatchesAMessageForARefusedName(t *testing.T) {
	s, _, _ := withMisnamedQueue(service, lateness{})
	a := s.clients[0]
	m := s.add("m3", a.consumers[0].from, 10)
	m.reply = s.add("m3.reply", nil, 10)
	m.reply.input = m
	a.calls = append(a.calls, callPlan{method: namedRequest, after: time.Second, messages: []*message{m}})
	report, _ := judged(t, s)
	require.Contains(t, report, "A/1 sends m3.reply to replies, although the service has refused that name")
}

func nameCases() []exceptionCase {
	misname := func(b *books) { b.misnamed, b.repairedAt = b.out.queuePlan, 2*time.Hour }
	return []exceptionCase{
		{failedQuestionLoses, artemis(), func(b *books) {
			misname(b)
			b.s.firstFailureAt, b.m.firstDeliveredAt, b.c.knownSince = time.Minute, 2*time.Minute, 3*time.Minute
		}, func(b *books) { b.judgeName(b.s, b.out, b.output) }, changes{
			"no question has failed":               func(b *books) { b.s.firstFailureAt, b.c.knownSince = 0, 0 },
			"it has failed on another connection":  func(b *books) { b.s = b.attach(b.j).conn.socket },
			"it has failed after the refusal":      func(b *books) { b.s.firstFailureAt = 4 * time.Minute },
			"the input has come after the refusal": func(b *books) { b.m.firstDeliveredAt = 4 * time.Minute },
			"the call has come after the refusal":  func(b *books) { b.output.input, b.output.calledAt = nil, 4*time.Minute },
		}},
		{refusalOutlastsFailure, artemis(), func(b *books) {
			misname(b)
			b.c.lastRefusalAt, b.c.lastFailureAt, b.k.err = time.Minute, 2*time.Minute, errors.New("Artemis would drop the message")
		}, func(b *books) { b.judgeFailedCall(b.k) }, changes{
			"no question has failed since the refusal": func(b *books) { b.c.lastFailureAt = time.Second },
			"the service has refused nothing":          func(b *books) { b.c.lastRefusalAt = 0 },
			"it has refused another name":              func(b *books) { b.misnamed = b.in.queuePlan },
			"the call has another error":               func(b *books) { b.k.err = errors.New("it failed") },
		}},
	}
}

// If no seed chose a kind of service, the simulation would still pass, and test less.
func TestSeedsChooseEachKindOfService(t *testing.T) {
	var refuses, isPrompt, isLate, isSilent bool
	for seed := 1; seed <= 250; seed++ {
		s := choose(seed)
		last := s.queues[len(s.queues)-1]
		refuses = refuses || last.name == serviceAddress && last.kind == forbidden
		if delay := s.lateness.delay; s.misnamed != nil {
			isPrompt, isLate, isSilent = isPrompt || delay == 0, isLate || delay > 0 && delay < never, isSilent || delay == never
		}
	}
	assert.Equal(t, []bool{true, true, true, true}, []bool{refuses, isPrompt, isLate, isSilent})
}
