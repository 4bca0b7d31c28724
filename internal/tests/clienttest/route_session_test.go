package clienttest

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A refused name sends nothing on its link, so no transfer shows that the broker has ended that link's session.
func TestQuestionDoesNotBorrowAnEndedSession(t *testing.T) {
	withRigs(t, map[string]string{"the repaired name works": "app.dead", "another wrong name is refused": "app.other"}, func(t *testing.T, g *rig, queue string) {
		change := g.manage(misplacedQueue())
		g.dial()
		require.ErrorContains(t, g.forwardTo("app.dead"), `name it "app::app.dead"`)
		time.Sleep(time.Second)
		g.broker.EndSessions("app.dead", nil)
		change(resources{"queue.app.dead": `["app.dead"]`, "queue.app.other": `["app"]`, "address.app.other": `[[]]`})
		time.Sleep(time.Second)

		errRepaired := g.forwardTo("app.dead")
		if queue == "app.dead" {
			require.NoError(t, errRepaired)
		} else {
			require.ErrorContains(t, g.forwardTo(queue), `name it "app::app.other"`)
		}
		require.Zero(t, g.Status().Reconnects)
	})
}

// The question about the letter's source borrows the consumer's session, which ends before the answer comes.
func TestStopOfAConsumerLeavesOtherMessagesChecked(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.manage(misplacedQueue())
		delay := g.delayAnswers()
		g.dial()
		require.NoError(t, g.forwardTo("dead"))
		delay.Store(int64(5 * time.Second))
		g.publish("q", "x")
		done := inBackground(func() error {
			o := &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead"), Grace: time.Second}
			return g.Consume(g.within(time.Second), fromQueue("q"), o, givingUp)
		})
		errSend := g.forwardTo("app.dead")
		require.Error(t, <-done)
		require.ErrorContains(t, errSend, `name it "app::app.dead"`)
	})
}
