package clienttest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A copy that has timed out after 30 s still arrives. If each retry sent another, later copies would time out too.
func TestSlowDeadLetters(t *testing.T) {
	const letters = 60
	type row struct {
		handlers    int
		slowLink    bool          // otherwise the queue is slow
		each, pause time.Duration // the time for each copy, and an extra wait at the tenth
		preSettled  bool
	}
	rows := map[string]row{}
	for _, handlers := range []int{1, 4, 16} {
		for what, slowLink := range map[string]bool{"queue": false, "link": true} {
			if slowLink && handlers != 4 && testing.Short() { // each of these rows moves 24 MB
				continue
			}
			name := fmt.Sprintf("Handlers %d, %s takes ", handlers, what)
			rows[name+"20 s"] = row{handlers, slowLink, 20 * time.Second, 0, false}
			rows[name+"20 s, pre-settled"] = row{handlers, slowLink, 20 * time.Second, 0, true}
			rows[name+"40 s"] = row{handlers, slowLink, 40 * time.Second, 0, false}
			rows[name+"a minute once"] = row{handlers, slowLink, 20 * time.Second / time.Duration(handlers), time.Minute, false} // otherwise all are in time
		}
	}
	withRigs(t, rows, func(t *testing.T, g *rig, r row) {
		copies := 0
		nextCopy := func() time.Duration {
			copies++
			if copies == 10 {
				return r.each + r.pause
			}
			return r.each
		}
		size := 0
		if r.slowLink {
			size = 200_000 // only two copies fit in the transport's queue
			g.wrapSockets(func(conn net.Conn) net.Conn { return slowUplink(conn, size, nextCopy) })
		} else {
			g.answerInTurn(0, nextCopy)
		}
		g.dial()
		want := g.publishPoison(letters, size)
		start := time.Now()
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: r.preSettled}
		g.consume(from, &amqpjms.ConsumeOptions{Handlers: r.handlers, DeadLetter: amqpjms.Queue.Named("dead")}, givingUp)
		for g.consumer().GivenUp < letters && time.Since(start) < 59*time.Minute {
			time.Sleep(time.Second)
		}
		took := time.Since(start)
		time.Sleep(24 * time.Hour) // for the duplicates
		got := g.deadTexts()
		t.Logf("%d copies, and the last letter has moved after %v", len(got), took)
		mostCopies := 66
		if r.preSettled && !r.slowLink { // each handler's first copy times out before any is accepted late, so it is repeated
			mostCopies = max(mostCopies, letters+r.handlers)
		}
		require.LessOrEqual(t, len(got), mostCopies)
		require.LessOrEqual(t, took, time.Duration(mostCopies)*r.each+r.pause)
		require.True(t, slices.Equal(want, slices.Compact(got)), "the dead letters differ from the originals")
		require.Empty(t, g.stored("q"))
	})
}

// A job's one letter is tried at 0 s and 30.1 s, and both tries send a copy. The third try, at 60.3 s, is the first to wait.
// With a backoff of 10 s, a try starts every 40 s, and probes are at least 630 s apart, then 660 s, and so on.
func TestLateAnswerToDeadLetter(t *testing.T) {
	const s = time.Second
	lost, accepted, rejected := timedAnswer{0, amqptest.NoAnswer()}, amqptest.Accepted(), amqptest.Rejected()
	type row struct {
		answers []timedAnswer // to the first copies; the others are accepted at once
		at70s   func(*rig)    // may be nil
		backoff time.Duration
		copies  int
		ends    time.Duration // to the second
	}
	withRigs(t, map[string]row{
		"accepted during the backoff":   {answers: []timedAnswer{{35 * s, accepted}}, backoff: 10 * s, copies: 1, ends: 40 * s},
		"rejected during the backoff":   {answers: []timedAnswer{{35 * s, rejected}}, backoff: 10 * s, copies: 2, ends: 40 * s},
		"accepted during the wait":      {answers: []timedAnswer{{70 * s, accepted}, lost}, copies: 2, ends: 70 * s},
		"rejected during the wait":      {answers: []timedAnswer{{70 * s, rejected}, lost}, copies: 3, ends: 70 * s},
		"released during the wait":      {answers: []timedAnswer{{70 * s, amqptest.Released()}, lost}, copies: 3, ends: 70 * s},
		"modified during the wait":      {answers: []timedAnswer{{70 * s, amqptest.Modified()}, lost}, copies: 3, ends: 70 * s},
		"the first answer is lost":      {answers: []timedAnswer{lost}, copies: 2, ends: 30 * s},
		"two answers are lost":          {answers: []timedAnswer{lost, lost}, backoff: 10 * s, copies: 3, ends: (40 + 640) * s},
		"answers are lost for an hour":  {answers: slices.Repeat([]timedAnswer{lost}, 7), backoff: 10 * s, copies: 8, ends: (40 + 640 + 680 + 720 + 720 + 760 + 800) * s},
		"a later message has an answer": {answers: []timedAnswer{lost, lost}, at70s: func(g *rig) { _ = g.sendText("dead", "other") }, copies: 3, ends: 90 * s},
		"the broker closes the sender":  {answers: []timedAnswer{lost, lost}, at70s: func(g *rig) { g.broker.Detach("dead") }, copies: 3, ends: 70 * s},
		"the connection drops":          {answers: []timedAnswer{lost, lost}, at70s: func(g *rig) { g.broker.Cut() }, copies: 3, ends: 70 * s},
		"the copy after that answer is slow": {answers: []timedAnswer{lost, lost, {0, accepted}, {40 * s, accepted}}, copies: 3, ends: 130 * s,
			at70s: func(g *rig) { _ = g.sendText("dead", "other") }},
		"other senders fill the cache": {answers: []timedAnswer{{80 * s, accepted}, lost}, copies: 2, ends: 80 * s, at70s: func(g *rig) {
			for _, queue := range numbered("other", 200) {
				require.NoError(g.t, g.sendText(queue, "other"))
			}
		}},
	}, func(t *testing.T, g *rig, r row) {
		g.answerWith(r.answers...)
		g.dial()
		want := g.publishPoison(1, 0)
		o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		if r.backoff > 0 {
			o.Backoff = func(int) time.Duration { return r.backoff }
		}
		start := time.Now()
		ended := inBackground(func() error { return g.Consume(g.within(2*time.Hour), fromQueue("q"), o, givingUp) })
		if r.at70s != nil {
			time.Sleep(70 * s)
			r.at70s(g)
		}
		require.NoError(t, <-ended)
		require.Equal(t, r.ends, time.Since(start).Truncate(s))
		require.Equal(t, r.copies, g.frames("transfer", "poison"))
		require.Equal(t, want, g.deadTexts())
		require.Empty(t, g.stored("q"))
	})
}

// The letter that the broker never answers retries just ahead of the other, and must not take every probe.
func TestDeadLettersShareTheProbes(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		start := time.Now()
		g.broker.Outcome = func(_ string, m []byte) []byte {
			if bytes.Contains(m, []byte("never")) || time.Since(start) < 100*time.Second {
				return amqptest.NoAnswer()
			}
			return amqptest.Accepted()
		}
		g.dial()
		g.publish("q", "never")
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Handlers: 2, DeadLetter: amqpjms.Queue.Named("dead")}, givingUp)
		time.Sleep(5 * time.Second)
		want := g.publishPoison(1, 0)
		time.Sleep(25 * time.Minute)
		require.Equal(t, want, g.deadTexts())
	})
}

// The stop comes while the third try waits. The message returns to the broker, so another copy could be a duplicate.
func TestStopSendsNoCopyAfterLateRefusal(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Lag = func(string) time.Duration { return 85 * time.Second }
		g.broker.Outcome = func(string, []byte) []byte { return amqptest.Rejected() }
		g.dial()
		want := g.publishPoison(1, 0)
		require.NoError(t, g.Consume(g.within(70*time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, givingUp))
		require.Equal(t, 2, g.frames("transfer", "poison"))
		require.Equal(t, want, g.queued("q"))
	})
}

// withoutReturn has the consumers whose unfinished messages are lost when the link ends.
func withoutReturn() map[string]amqpjms.Consumer {
	return map[string]amqpjms.Consumer{
		"pre-settled": {Destination: amqpjms.Queue.Named("q"), PreSettled: true},
		"non-durable": {Destination: amqpjms.Topic.Named("q")},
	}
}

// Three letters are retried at 30.1 s, and if necessary at 60.3 s. If their last try waited, a link that ended soon after would lose them.
func TestDeadLetterThatCannotReturnIsRepeated(t *testing.T) {
	const s, inBackoff = time.Second, 30*time.Second + 50*time.Millisecond
	lost, accepted, rejected := timedAnswer{0, amqptest.NoAnswer()}, amqptest.Accepted(), amqptest.Rejected()
	for name, r := range map[string]struct {
		answers []timedAnswer
		movedBy time.Duration
	}{
		"no answer to two tries":          {slices.Repeat([]timedAnswer{lost}, 6), 61 * s},
		"one copy is accepted in time":    {[]timedAnswer{{20 * s, accepted}, lost, lost}, 31 * s},
		"one copy is rejected late":       {[]timedAnswer{{inBackoff, rejected}, lost, lost, {s, accepted}}, 32 * s},
		"silence after a late acceptance": {[]timedAnswer{{inBackoff, accepted}, lost, lost}, 61 * s},
	} {
		t.Run(name, func(t *testing.T) {
			withRigs(t, withoutReturn(), func(t *testing.T, g *rig, from amqpjms.Consumer) {
				g.answerWith(r.answers...)
				g.dial()
				g.consume(from, &amqpjms.ConsumeOptions{Handlers: 3, DeadLetter: amqpjms.Queue.Named("dead")}, givingUp)
				want := g.publishPoison(3, 0)
				time.Sleep(r.movedBy)
				require.Equal(t, want, g.deadTexts())
			})
		})
	}
}

// The first copy is accepted late, before the second letter's copy is sent and lost.
func TestLateAcceptanceBeforeDeadLetterCausesNoWait(t *testing.T) {
	withRigs(t, withoutReturn(), func(t *testing.T, g *rig, from amqpjms.Consumer) {
		g.answerWith(timedAnswer{30*time.Second + 50*time.Millisecond, amqptest.Accepted()}, timedAnswer{0, amqptest.NoAnswer()})
		g.dial()
		g.consume(from, &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, givingUp)
		g.publish("q", "earlier")
		time.Sleep(time.Minute)
		want := g.publishPoison(1, 0)
		time.Sleep(31 * time.Second)
		require.Equal(t, want, g.deadTexts())
	})
}

// The queue pauses for 35 s, and then needs three minutes for the letters. If each retry sent a copy, the stop would lose some.
func TestDeadLetterThatCannotReturnWaitsForSlowQueue(t *testing.T) {
	withRigs(t, withoutReturn(), func(t *testing.T, g *rig, from amqpjms.Consumer) {
		g.answerInTurn(35*time.Second, func() time.Duration { return 1200 * time.Millisecond })
		g.dial()
		var want []string
		o := &amqpjms.ConsumeOptions{Handlers: 16, DeadLetter: amqpjms.Queue.Named("dead"), Attached: func() { want = g.publishPoison(150, 0) }}
		require.NoError(t, g.Consume(g.within(4*time.Minute), from, o, givingUp))
		require.Len(t, want, 150)
		require.Equal(t, want, slices.Compact(g.deadTexts()))
	})
}

// The first copy is accepted late, so the second letter's retry, at 32 s, would wait for its own answer.
func TestPreSettledStopRepeatsDeadLetter(t *testing.T) {
	type row struct{ stop, refusal time.Duration }
	withRigs(t, map[string]row{
		"before the wait":            {20 * time.Second, time.Hour},
		"while it waits for refusal": {35 * time.Second, 40 * time.Second},
	}, func(t *testing.T, g *rig, r row) {
		g.answerWith(timedAnswer{31 * time.Second, amqptest.Accepted()}, timedAnswer{r.refusal, amqptest.Rejected()})
		g.dial()
		want := g.publishPoison(2, 0)
		o := &amqpjms.ConsumeOptions{Handlers: 2, DeadLetter: amqpjms.Queue.Named("dead"), Backoff: func(n int) time.Duration {
			return 2*time.Second + time.Duration(n-1)*time.Minute // there is no third try within Grace
		}}
		require.NoError(t, g.Consume(g.within(r.stop), withoutReturn()["pre-settled"], o, givingUp))
		require.Equal(t, want, g.deadTexts())
	})
}

func TestLateRefusalOfDeadLetterIsReported(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Lag = func(string) time.Duration { return 40 * time.Second }
		g.broker.Outcome = func(string, []byte) []byte { return amqptest.RejectedWith("x:no-room") }
		g.dial()
		g.publishPoison(1, 0)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, givingUp)
		time.Sleep(2 * time.Minute)
		require.Contains(t, g.logs.String(), "x:no-room")
		require.Positive(t, g.Status().NotSent)
		require.Equal(t, 1, g.consumer().Held)
	})
}

// Two tries send a copy, and the third only waits. Each copy may have arrived.
func TestUnansweredDeadLetterIsNotCountedAsNotSent(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Outcome = func(string, []byte) []byte { return amqptest.NoAnswer() }
		g.dial()
		g.publishPoison(1, 0)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, givingUp)
		time.Sleep(100 * time.Second)
		require.EqualValues(t, 3, g.Status().Unknown)
		require.Zero(t, g.Status().NotSent)
	})
}

func givingUp(context.Context, amqpjms.View) error { return amqpjms.Permanent(io.EOF) }

// publishPoison stores n messages in the queue q, and returns their texts in sorted order.
func (g *rig) publishPoison(n, padding int) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprintf("poison %03d %s", i, strings.Repeat("~", padding)))
	}
	g.publish("q", texts...)
	return texts
}

// deadTexts returns the sorted texts of the poison messages in the queue dead.
func (g *rig) deadTexts() (texts []string) {
	for _, m := range g.stored("dead") {
		if text, _ := m.Value.(string); strings.HasPrefix(text, "poison") {
			texts = append(texts, text)
		}
	}
	slices.Sort(texts)
	return texts
}

type timedAnswer struct {
	after time.Duration
	state []byte
}

// answerWith sets the broker's answers to the next messages. It accepts the others at once.
func (g *rig) answerWith(answers ...timedAnswer) {
	due := map[int64][]byte{}
	g.broker.Lag = func(string) time.Duration {
		a := timedAnswer{0, amqptest.Accepted()}
		if len(answers) > 0 {
			a, answers = answers[0], answers[1:]
		}
		a.after += time.Duration(len(due)) // keeps simultaneous messages apart
		due[time.Now().Add(a.after).UnixNano()] = a.state
		return a.after
	}
	g.broker.Outcome = func(string, []byte) []byte { return due[time.Now().UnixNano()] }
}

// answerInTurn makes the broker pause, and then store one message at a time. Each takes as long as lag says.
func (g *rig) answerInTurn(pause time.Duration, lag func() time.Duration) {
	free := time.Now().Add(pause)
	g.broker.Lag = func(string) time.Duration {
		wait := max(time.Until(free), 0) + lag()
		free = time.Now().Add(wait)
		return wait
	}
}

// slowUplink relays a connection to the broker. A poison message's padding, of size bytes, takes as long as lag says.
// Other bytes take no time, because go-amqp closes under a mutex, which stops virtual time.
func slowUplink(broker net.Conn, size int, lag func() time.Duration) net.Conn {
	here, there := net.Pipe()
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // until either side closes
		to.Close()
	}
	go relay(there, broker)
	var perByte time.Duration
	go relay(hookedConn{broker, func(b []byte) {
		if bytes.Contains(b, []byte("poison")) {
			perByte = lag() / time.Duration(size)
		}
		time.Sleep(time.Duration(bytes.Count(b, []byte("~"))) * perByte)
	}}, there)
	return here
}
