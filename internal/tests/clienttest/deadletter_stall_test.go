package clienttest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The queue's reader begins once each letter has timed out, and then takes one every 22 s.
func TestWaitingDeadLetterStallsNoGoodMessage(t *testing.T) {
	const letters, step = 10, 100 * time.Millisecond
	rows := map[string]fullCase{}
	for _, handlers := range []int{1, 2} {
		name := fmt.Sprint("Handlers ", handlers)
		rows[name] = fullCase{options: amqpjms.ConsumeOptions{Handlers: handlers}}
		rows[name+", Settled"] = fullCase{options: amqpjms.ConsumeOptions{Handlers: handlers}, listen: 7 * time.Millisecond}
		rows[name+", pre-settled"] = fullCase{options: amqpjms.ConsumeOptions{Handlers: handlers}, preSettled: true}
		rows[name+", batches"] = fullCase{options: amqpjms.ConsumeOptions{Handlers: handlers, Batch: 2}}
	}
	withRigs(t, rows, func(t *testing.T, g *rig, c fullCase) {
		c.backlog, c.poison, c.handle = letters+300*c.options.Handlers*max(c.options.Batch, 1), firstFew(letters), 701*time.Millisecond
		timedOut := letters * 30 * time.Second / time.Duration(c.options.Handlers)
		g.answerInTurn(timedOut, func() time.Duration { return 22 * time.Second })
		s := newFullScene(g, c)
		s.makeRoom()
		s.start()
		time.Sleep(timedOut)
		var longest time.Duration
		for handled, since := int64(0), time.Now(); int(handled) < len(s.goodTexts) && longest < time.Hour; time.Sleep(step) {
			longest = max(longest, time.Since(since))
			if now := g.consumer().Handled; now > handled {
				handled, since = now, time.Now()
			}
		}
		s.until(func() bool { return g.consumer().GivenUp == letters })
		s.stop()
		time.Sleep(time.Hour) // for the duplicates

		require.LessOrEqual(t, longest, 2*time.Second, "the longest time between two good messages")
		require.Equal(t, s.poisonTexts, slices.Compact(slices.Sorted(slices.Values(s.letters()))))
		require.Equal(t, s.goodTexts, slices.Sorted(slices.Values(s.good)))
		require.Equal(t, c.options.Handlers, s.mostCalls, "callbacks at once")
	})
}

// Each letter has timed out by 360 s, and the next call of the handler ends at about 380 s. A stop comes 10 s after an
// operator has begun to empty the queue, so the letters must not wait for another call.
func TestEmptiedQueueTakesAllDeadLetters(t *testing.T) {
	const letters, ms = 12, time.Millisecond
	type row struct{ emptied, gap time.Duration }
	withRigs(t, map[string]row{
		"the call ends after the answers":   {375 * time.Second, 3 * ms},
		"the call ends amid the answers":    {380 * time.Second, 3 * ms},
		"the answers take most of a second": {379_600 * ms, 70 * ms},
	}, func(t *testing.T, g *rig, r row) {
		g.answerInTurn(r.emptied, func() time.Duration { return r.gap })
		s := newFullScene(g, fullCase{backlog: 20, poison: firstFew(letters), handle: 20 * time.Second})
		s.makeRoom()
		s.start()
		time.Sleep(r.emptied + 10*time.Second)
		s.cancel()
		require.NoError(t, <-s.ended)

		require.Equal(t, s.goodTexts[len(s.good):], g.queued("q"))
		require.Equal(t, s.poisonTexts, slices.Compact(slices.Sorted(slices.Values(s.letters()))))
		require.LessOrEqual(t, len(s.letters()), letters+1)
	})
}
