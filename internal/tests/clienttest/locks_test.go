package clienttest

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A lockingQueue imitates a queue of Service Bus, by Microsoft's pages "Message transfers, locks, and
// settlement" and "Prefetch Azure Service Bus messages". A delivery locks its message for a time, also beyond the
// end of its link. An outcome after that has no effect, and after 10 deliveries the message is a dead letter.
type lockingQueue struct {
	lock       time.Duration
	preSettles bool
	silent     atomic.Bool // it delivers nothing

	mu        sync.Mutex
	messages  []*lockedMessage
	published int64
	dead      int
}

type lockedMessage struct {
	amqp.Message
	deliveries uint32
	until      time.Time
}

// serviceBus dials a broker whose every address is one lockingQueue.
func (g *rig) serviceBus(lock time.Duration) *lockingQueue {
	q := &lockingQueue{lock: lock}
	g.broker.Node, g.broker.Product, g.options.Peer = q, "", amqpjms.ServiceBus()
	g.dial()
	return q
}

func (q *lockingQueue) Publish(encoded []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := new(lockedMessage)
	must(m, m.UnmarshalBinary(encoded))
	q.published++
	m.Annotations = amqp.Annotations{"x-opt-sequence-number": q.published}
	q.messages = append(q.messages, m)
}

func (q *lockingQueue) Attach([]byte) amqptest.Source { return q }
func (q *lockingQueue) Close()                        {}

func (q *lockingQueue) Advance() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := len(q.messages)
	q.messages = slices.DeleteFunc(q.messages, func(m *lockedMessage) bool { return m.deliveries >= 10 && !m.isLocked() })
	q.dead += before - len(q.messages)
	return time.Now().Add(time.Second)
}

func (m *lockedMessage) isLocked() bool { return time.Now().Before(m.until) }

func (q *lockingQueue) Next() ([]byte, func(amqptest.Disposition)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.IndexFunc(q.messages, func(m *lockedMessage) bool { return m.deliveries < 10 && !m.isLocked() })
	if i < 0 || q.silent.Load() {
		return nil, nil
	}
	m := q.messages[i]
	m.Header = &amqp.MessageHeader{DeliveryCount: m.deliveries}
	m.deliveries, m.until = m.deliveries+1, time.Now().Add(q.lock)
	m.Annotations["x-opt-locked-until"] = m.until.Add(-time.Hour) // the service's clock is not ours
	if q.preSettles {
		q.messages = slices.Delete(q.messages, i, i+1)
		q.published-- // so the next message looks the same
		return must(m.MarshalBinary()), nil
	}
	delivery := m.deliveries
	return must(m.MarshalBinary()), func(d amqptest.Disposition) {
		q.mu.Lock()
		defer q.mu.Unlock()
		switch {
		case m.deliveries != delivery || !m.isLocked():
		case d.Accepted:
			q.messages = slices.DeleteFunc(q.messages, func(other *lockedMessage) bool { return other == m })
		default:
			m.until = time.Time{}
		}
	}
}

func (q *lockingQueue) requireAllAccepted(t *testing.T) {
	t.Helper()
	q.mu.Lock()
	defer q.mu.Unlock()
	assert.Zero(t, q.dead, "dead letters")
	require.Zero(t, len(q.messages), "messages left")
}

// failingFor returns a handler that fails for so long from now on, except for texts that start with "early".
func failingFor(outage time.Duration) func(context.Context, amqpjms.View) error {
	end := time.Now().Add(outage)
	return func(_ context.Context, v amqpjms.View) error {
		if time.Now().Before(end) && !strings.HasPrefix(textIn(v), "early") {
			return errors.New("the database is down")
		}
		return nil
	}
}

func TestOutageMakesNoDeadLettersAtServiceBus(t *testing.T) {
	type row struct {
		handlers, early int
		group           string
		apart           time.Duration
	}
	withRigs(t, map[string]row{
		"defaults":             {},
		"several handlers":     {handlers: 4},
		"one group":            {handlers: 4, group: "a/"},
		"with credit to spare": {early: 500},
		"messages trickle in":  {early: 500, handlers: 4, apart: time.Second},
	}, func(t *testing.T, g *rig, r row) {
		q := g.serviceBus(time.Minute)
		g.publish("q", numbered("early", r.early)...)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Handlers: r.handlers}, failingFor(15*time.Minute))
		texts := numbered(r.group, 20)
		for _, text := range texts {
			g.publish("q", text)
			time.Sleep(r.apart)
		}
		time.Sleep(14 * time.Minute)
		require.ErrorContains(t, g.consumer().Err, "stalled")
		time.Sleep(6 * time.Minute)
		q.requireAllAccepted(t)
		handled := strings.Fields(g.handled.String())[r.early:]
		require.Subset(t, handled, texts)
		require.LessOrEqual(t, len(handled), len(texts)+max(r.handlers, 1), "only those that were held have lost their lock")

		g.publish("q", numbered("", 1000)...)
		q.requireAllAccepted(t)
	})
}

func TestOtherHandlersGoOnBesideARetryAtServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.serviceBus(time.Minute)
		g.publish("q", "bad")
		g.publish("q", numbered("early", 100)...)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Handlers: 2}, failingFor(time.Hour))
		time.Sleep(time.Second)
		require.ElementsMatch(t, numbered("early", 100), strings.Fields(g.handled.String()))
	})
}

// During a retry, the Client takes back its credit with a drain.
func TestConsumerWaitsForALateAnswerToItsDrainAtServiceBus(t *testing.T) {
	type row struct {
		job   bool
		early int // each success adds a credit
	}
	withRigs(t, map[string]row{"service": {false, 200}, "job": {true, 200}, "one credit is left": {false, 1}}, func(t *testing.T, g *rig, r row) {
		var drains atomic.Int32
		g.broker.IgnoresDrain = func() bool { return drains.Add(1) == 1 }
		q := g.serviceBus(time.Minute)
		g.publish("q", numbered("early", r.early)...)
		g.publish("q", "retried")
		done := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: r.job}, failingFor(time.Second))
		flows := g.frames("flow", "")
		require.EqualValues(t, 1, drains.Load())
		time.Sleep(10 * time.Second)
		require.Equal(t, flows, g.frames("flow", ""), "no credit and no other drain until the answer")
		g.broker.UseUpCredit("q")
		g.publish("q", "late")
		require.NoError(t, <-done)
		q.requireAllAccepted(t)
	})
}

func TestRedeliveryReplacesAWaitingMessageAtServiceBus(t *testing.T) {
	withRigs(t, map[string]bool{"single messages": false, "batches": true}, func(t *testing.T, g *rig, batches bool) {
		q := g.serviceBus(time.Minute)
		texts := numbered("a/", 5)
		g.publish("q", texts...)
		var settled []string
		o := &amqpjms.ConsumeOptions{Held: 100, UntilEmpty: true, Settled: func(v amqpjms.View, _ error) {
			settled = append(settled, textIn(v)+" #"+strconv.Itoa(int(v.DeliveryCount())))
		}}
		o.Backoff = func(int) time.Duration { return 7 * time.Second }
		handle := failingFor(200 * time.Second)
		if batches {
			require.NoError(t, g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(ctx context.Context, batch []amqpjms.View) error {
				return handle(ctx, batch[0])
			}))
		} else {
			require.NoError(t, <-g.consume(fromQueue("q"), o, handle))
		}
		require.Equal(t, []string{"a/0 #4", "a/1 #4", "a/2 #4", "a/3 #4", "a/4 #4"}, settled)
		q.requireAllAccepted(t)
	})
}

func TestRedeliveryOfARunningMessageIsHandledAtServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		q := g.serviceBus(time.Minute)
		g.publish("q", "slow")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 10, UntilEmpty: true}, func(_ context.Context, v amqpjms.View) error {
			if v.DeliveryCount() == 1 {
				time.Sleep(150 * time.Second)
			}
			return nil
		}))
		require.Equal(t, "slow slow", g.handled.String(), "the third delivery replaces the second")
		q.requireAllAccepted(t)
	})
}

func TestLookAlikesAreNotReplacedAtServiceBus(t *testing.T) {
	withRigs(t, map[string]bool{"other sequence numbers": false, "pre-settled": true}, func(t *testing.T, g *rig, preSettles bool) {
		g.serviceBus(time.Minute).preSettles = preSettles
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 10}, failingFor(5*time.Second))
		g.publish("q", "tick", "tick", "tick")
		time.Sleep(30 * time.Second)
		require.Equal(t, "tick tick tick", g.handled.String())
	})
}

func TestUntilEmptyWaitsForTheLocksOfServiceBus(t *testing.T) {
	type row struct {
		lock, ends time.Duration
		cuts       bool
	}
	withRigs(t, map[string]row{
		"detach":                  {lock: time.Minute, ends: 90 * time.Second},
		"detach and longest lock": {lock: 5 * time.Minute, ends: 330 * time.Second},
		"cut with credit out":     {lock: 5 * time.Minute, ends: 405 * time.Second, cuts: true},
	}, func(t *testing.T, g *rig, r row) {
		q, start := g.serviceBus(r.lock), time.Now()
		var ended atomic.Bool
		done := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 4, Held: 4}, func(ctx context.Context, _ amqpjms.View) error {
			if !ended.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		g.publish("q", "a")
		time.Sleep(30 * time.Second)
		g.publish("q", "b")
		ended.Store(true)
		if r.cuts {
			g.broker.Cut()
		} else {
			g.broker.Detach("q")
		}
		require.NoError(t, <-done)
		require.Equal(t, "a b", g.handled.String())
		require.WithinDuration(t, start.Add(r.ends), time.Now(), 5*time.Second)
		q.requireAllAccepted(t)
	})
}

func TestAMessageThatWasHandedBackDoesNotShowThatOtherLocksHaveEnded(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		q := g.serviceBus(time.Minute)
		var detached atomic.Bool
		g.publish("q", "locked", "back")
		done := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 2, Held: 2}, func(ctx context.Context, v amqpjms.View) error {
			switch {
			case detached.Load():
			case textIn(v) == "back":
				q.silent.Store(true)
				return amqpjms.ErrRedeliver
			default:
				<-ctx.Done()
			}
			return ctx.Err()
		})
		detached.Store(true)
		g.broker.Detach("q")
		synctest.Wait()
		q.silent.Store(false)
		require.NoError(t, <-done)
		q.requireAllAccepted(t)
	})
}

// Any credit would fetch the same messages again whenever their locks expire.
func TestLongBackoffBesideASuccessMakesNoDeadLettersAtServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		q := g.serviceBus(10 * time.Second)
		g.publish("q", "a/1", "early", "a/2", "a/3")
		o := &amqpjms.ConsumeOptions{Handlers: 2, Backoff: func(int) time.Duration { return 2 * time.Minute }}
		handle := failingFor(time.Minute)
		g.consume(fromQueue("q"), o, func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "early" {
				time.Sleep(time.Second)
			}
			return handle(ctx, v)
		})
		time.Sleep(3 * time.Minute)
		q.requireAllAccepted(t)
	})
}

func TestMessagesArriveDuringADrainAtServiceBus(t *testing.T) {
	type row struct {
		early   int // each success adds a credit
		answers bool
	}
	withRigs(t, map[string]row{"before the answer": {200, true}, "instead of an answer": {1, false}}, func(t *testing.T, g *rig, r row) {
		var drains atomic.Int32
		g.broker.IgnoresDrain = func() bool { return drains.Add(1) == 1 }
		q := g.serviceBus(time.Minute)
		g.publish("q", numbered("early", r.early)...)
		g.publish("q", "retried")
		done := g.consume(fromQueue("q"), untilEmpty(), failingFor(time.Second))
		require.EqualValues(t, 1, drains.Load())
		g.publish("q", "late", "later")
		if r.answers {
			g.broker.UseUpCredit("q")
		}
		require.NoError(t, <-done)
		q.requireAllAccepted(t)
	})
}

// The drain that takes back the credit was sent while a message was held.
func TestUntilEmptyNeedsTwoAnswersAfterARetryAtServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var drains atomic.Int32
		g.broker.IgnoresDrain = func() bool { return drains.Add(1) == 1 }
		g.serviceBus(time.Minute)
		g.publish("q", "early", "retried")
		done := g.consume(fromQueue("q"), untilEmpty(), failingFor(time.Second))
		time.Sleep(10*time.Second + 5*time.Millisecond)
		require.EqualValues(t, 1, drains.Load())
		g.broker.UseUpCredit("q")
		require.NoError(t, <-done)
		require.EqualValues(t, 1+2, drains.Load())
	})
}

// publishInSequence stores a message with a sequence number of Service Bus in the queue q.
func (g *rig) publishInSequence(number int64, text string) {
	g.broker.Publish("q", must((&amqp.Message{Value: text, Annotations: amqp.Annotations{"x-opt-sequence-number": number}}).MarshalBinary()))
	synctest.Wait()
}

func TestAnotherMessageWithTheSameSequenceNumberReplacesNoneAtServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.ServiceBus())
		g.dial()
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 10}, failingFor(time.Second))
		g.publishInSequence(1, "first")
		g.publishInSequence(1, "second")
		time.Sleep(10 * time.Second)
		require.ElementsMatch(t, []string{"first", "second"}, g.calls())
	})
}

// The commit accepts the delivery whose lock has expired, so the new delivery needs an outcome of its own.
func TestRedeliveryDuringACommitIsSettledAtServiceBus(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.ServiceBus())
		g.broker.Lag = func(string) time.Duration { return time.Second }
		g.dial()
		g.publishInSequence(1, "x")
		done := g.consumeTx(amqpjms.ConsumeOptions{Held: 10, UntilEmpty: true}, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return nil })
		time.Sleep(1500 * time.Millisecond) // between the declare and the end of the commit
		g.publishInSequence(1, "x")
		require.NoError(t, <-done)
		require.Equal(t, "x x", g.handled.String())
		require.Empty(t, g.queued("q"))
	})
}

func TestAbortedDeliveryIsSkippedAtServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.serviceBus(time.Minute)
		g.consume(fromQueue("q"), nil, nil)
		g.broker.Abort("q", []byte("\x00\x53"))
		g.publish("q", "next")
		require.Equal(t, "next", g.handled.String())
	})
}

func TestUntilEmptyWaitsForTheLockOfAMessageThatAwaitedARetry(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		q := g.serviceBus(10 * time.Second)
		g.publish("q", "a")
		done := g.consume(fromQueue("q"), untilEmpty(), failingFor(time.Second))
		g.broker.Detach("q")
		require.NoError(t, <-done)
		q.requireAllAccepted(t)
	})
}

func TestUntilEmptyWaitsForTheLockOfAHandlerThatOutlastedGrace(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		q := g.serviceBus(10 * time.Second)
		g.publish("q", "a")
		err := g.Consume(g.within(time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{Grace: time.Second}, taking(5*time.Second))
		require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
		_ = g.Consume(g.within(15*time.Second), fromQueue("q"), untilEmpty(), asTextSays) // may wait for the longest lock
		q.requireAllAccepted(t)
	})
}

// The outcomes and the detach of a second consumer never arrive, so its message stays locked for longer.
func TestAnExpiredLockDoesNotShowThatServiceBusHasDroppedAConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		first := &mutedConn{Conn: g.broker.Dial()}
		g.dialsFirst(first)
		q := g.serviceBus(20 * time.Second)
		g.publish("q", "a")
		done := inBackground(func() error {
			return g.Consume(g.within(30*time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 1}, failingFor(18*time.Second))
		})
		time.Sleep(5 * time.Second)
		g.publish("q", "b")
		o := &amqpjms.ConsumeOptions{Held: 1, Grace: time.Second}
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), o, func(context.Context, amqpjms.View) error {
			first.muted.Store(true)
			return errors.New("not now")
		}))
		g.broker.Cut()
		<-done // it may wait for the longest lock
		q.requireAllAccepted(t)
	})
}

// Without a sign that the locks have ended, the job would wait for the longest lock that a queue can have.
func TestUntilEmptyEndsWhenTheNewestLockHasExpired(t *testing.T) {
	type row struct {
		texts []string
		cuts  bool
	}
	withRigs(t, map[string]row{
		"cut without credit":              {[]string{"held", "held"}, true},
		"an older one was handed back":    {[]string{"back", "held"}, false},
		"the newest was accepted in vain": {[]string{"held", "accepted"}, false},
	}, func(t *testing.T, g *rig, r row) {
		first := &mutedConn{Conn: g.broker.Dial()}
		g.dialsFirst(first)
		q, start := g.serviceBus(10*time.Second), time.Now()
		g.publish("q", r.texts...)
		done := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 2, Held: 2}, func(ctx context.Context, v amqpjms.View) error {
			if v.DeliveryCount() > 1 {
				return nil
			}
			time.Sleep(time.Second)
			switch textIn(v) {
			case "back":
				return amqpjms.ErrRedeliver
			case "held":
				<-ctx.Done()
			}
			return ctx.Err()
		})
		first.muted.Store(true)
		time.Sleep(2 * time.Second)
		first.muted.Store(false)
		if r.cuts {
			g.broker.Cut()
		} else {
			g.broker.Detach("q")
		}
		require.NoError(t, <-done)
		require.WithinDuration(t, start.Add(10*time.Second), time.Now(), 2*time.Second)
		q.requireAllAccepted(t)
	})
}
