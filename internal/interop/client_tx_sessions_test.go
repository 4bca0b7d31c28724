//go:build interop

package interop

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Answered requests leave some sessions open for the next ones. Broker-J closes a connection that begins a 257th session.
func TestIdleSessionsOfRequestsStayWithinTheLimit(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		c, questions, replies, in := s.service(t), s.node(t, "questions"), s.node(t, "replies"), s.node(t, "in")
		s.service(t).respond(t, questions)
		c.request(t, questions, replies.destination, 20)
		for range 254 {
			c.mailbox(t, in.consumer())
		}
		c.request(t, questions, replies.destination, 5)
		require.Zero(t, c.Status().Reconnects)
	}, installedBrokerJ())
}

// Each request with a named reply queue holds a session until it is answered.
func TestConsumeTxWaitsForSessionsOfRequests(t *testing.T) {
	t.Parallel()
	beside := func(requests int, maxSessions uint16) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			var o amqpjms.ClientOptions
			o.Conn.MaxSessions = maxSessions
			c, other := s.serviceWith(t, o), s.service(t)
			in, out, questions, replies := s.node(t, "in"), s.node(t, "out"), s.node(t, "questions"), s.node(t, "replies")
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()

			attached, handled := make(chan bool, 100), make(chan bool, 100)
			running.Go(func() {
				o := &amqpjms.ConsumeOptions{Limit: 1, Attempts: 1, Attached: func() { attached <- true }}
				assert.NoError(t, c.ConsumeTx(ctx, in.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
					handled <- true
					return tx.Forward(out.destination, v)
				}))
			})
			arrival(t, attached)
			asked := other.mailbox(t, questions.consumer())
			for range requests {
				running.Go(func() {
					m := amqpjms.NewText("question")
					m.ReplyTo = replies.destination
					_, err := c.Request(ctx, questions.producer(), m)
					assert.NoError(t, err)
				})
			}
			for before := 0; before == 0 || before < len(asked.views); time.Sleep(time.Second) { // until no more get a session
				require.NoError(t, ctx.Err())
				before = len(asked.views)
			}
			require.Less(t, len(asked.views), requests, "requests with a session")

			other.sendTexts(t, in, "input")
			arrival(t, handled)
			time.Sleep(2 * time.Second) // for the commit to find no session
			for range requests {
				require.NoError(t, other.Reply(ctx, asked.next(t), amqpjms.NewText("reply")))
			}
			running.Wait()
			assert.Equal(t, []string{"input"}, other.takeTexts(t, out))
			assert.Empty(t, other.takeTexts(t, in))
		}
	}
	t.Run("the broker's limit", func(t *testing.T) { on(t, beside(300, 0), installedBrokerJ()) })
	t.Run("MaxSessions", func(t *testing.T) { on(t, beside(20, 16), javaBrokers()...) })
}
