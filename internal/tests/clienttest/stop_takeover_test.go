// This file tests the stop of a consumer on Classic that has taken over the groups of another replica. Classic does not mark
// the messages that the replica has returned, and puts any that return later behind them.

package clienttest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// takeOver starts a consumer, and lets it run until it trusts its messages to be new. Another replica then returns the
// texts. The handler takes pace for each message, which decides the size of the window, but it calls last for the text
// "last/0". takeOver returns once that call has begun.
func (g *rig) takeOver(o *amqpjms.ConsumeOptions, pace time.Duration, texts []string, last func(context.Context) error) (stop func(), ended <-chan error) {
	const own = 600
	g.classic()
	g.dial()
	g.publish("q", texts...)
	replica := g.ownReceiver(fromQueue("q"))
	require.NoError(g.t, replica.IssueCredit(uint32(len(texts))))
	synctest.Wait()
	g.publish("q", numbered("own/", own)...)

	ctx, stop := context.WithCancel(g.within(time.Hour))
	reached := make(chan struct{})
	ended = inBackground(func() error {
		return g.Consume(ctx, fromQueue("q"), o, func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "last/0" {
				close(reached)
				return last(ctx)
			}
			time.Sleep(pace)
			return nil
		})
	})
	time.Sleep(own*pace + time.Second)
	require.EqualValues(g.t, own, g.consumer().Handled)
	require.NoError(g.t, replica.Close(g.t.Context()))
	<-reached
	synctest.Wait()
	return stop, ended
}

// returnedTexts returns 150 messages of one group, with "last/0" after the first ten.
func returnedTexts() []string { return slices.Insert(numbered("a/", 150), 10, "last/0") }

// requireRestInOrder checks that the queue has the messages that followed "last/0" in returnedTexts, in their order.
func (g *rig) requireRestInOrder() {
	rest := slices.DeleteFunc(g.queued("q"), func(text string) bool { return strings.HasPrefix(text, "last/") })
	require.Equal(g.t, returnedTexts()[11:], rest)
}

// finishingAfter returns a function for takeOver that succeeds after a time, unless its context ends first.
func finishingAfter(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
}

func TestStopKeepsTheOrderOfAGroupThatWasTakenOver(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		stop, ended := g.takeOver(nil, 10*time.Millisecond, returnedTexts(), finishingAfter(time.Second))
		require.Less(t, g.consumer().Held, 20, "the broker still has most of the group")
		stop()
		require.NoError(t, <-ended)
		g.requireRestInOrder()
	})
}

func TestHungHandlerDoesNotReorderOtherGroups(t *testing.T) {
	withRigs(t, map[string]time.Duration{"a long Grace": 30 * time.Second, "a short Grace": time.Second}, func(t *testing.T, g *rig, grace time.Duration) {
		canceledAt := make(chan time.Time, 1)
		stop, ended := g.takeOver(&amqpjms.ConsumeOptions{Grace: grace}, 10*time.Millisecond, returnedTexts(), func(ctx context.Context) error {
			<-ctx.Done()
			canceledAt <- time.Now()
			return ctx.Err()
		})
		began := time.Now()
		stop()
		require.ErrorIs(t, <-ended, amqpjms.ErrGraceOverrun)
		require.Equal(t, grace, time.Since(began), "the stop takes no longer than Grace")
		require.Equal(t, grace, (<-canceledAt).Sub(began), "the handler has all of Grace")
		g.requireRestInOrder()
	})
}

func TestHungHandlerDoesNotReorderOtherGroupsIfCloseHasLessTimeThanGrace(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		_, ended := g.takeOver(nil, 10*time.Millisecond, returnedTexts(), finishingAfter(time.Hour))
		require.ErrorIs(t, g.Close(g.within(20*time.Second)), context.DeadlineExceeded)
		<-ended
		g.requireRestInOrder()
	})
}

// Until Grace is almost over, the returned messages stay at the broker. The handler then still gets its outcome.
func TestStopFetchesLateForASlowHandler(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		stop, ended := g.takeOver(nil, 10*time.Millisecond, returnedTexts(), finishingAfter(29*time.Second))
		held := g.consumer().Held
		stop()
		time.Sleep(26 * time.Second)
		require.Equal(t, held, g.consumer().Held)
		require.NoError(t, <-ended)
		require.Equal(t, returnedTexts()[11:], g.queued("q"))
	})
}

// The consumer holds only its handler's message, so it has nothing to release. A fetch could raise delivery counts in vain.
func TestStopFetchesNothingForASlowHandlersOwnMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		stop, ended := g.takeOver(nil, time.Second, returnedTexts(), finishingAfter(29*time.Second))
		require.Equal(t, 1, g.consumer().Held)
		stop()
		require.NoError(t, <-ended)
		require.Zero(t, g.releases())
		require.Equal(t, returnedTexts()[11:], g.queued("q"))
	})
}
