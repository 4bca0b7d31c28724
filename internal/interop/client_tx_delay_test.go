//go:build interop

package interop

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A delay counts from the send, not from the commit, and nothing arrives before the commit (AMQ-8320).
func TestTransactCountsDelayFromSend(t *testing.T) {
	classic := schedulingActiveMQ()
	on(t, func(t *testing.T, s *site) {
		const slow = 4 * time.Second
		delays := []time.Duration{slow / 4, slow + 2*time.Second} // one ends before the commit, and one after it
		c, q, app := s.service(t), s.node(t, "queue"), startApp(t, s.url())
		app.must(t, command{Op: "subscribe", Consumer: "delayed", Destination: &q.jms})
		receive := func(limit time.Duration) *view {
			timeout := limit.Milliseconds()
			return app.must(t, command{Op: "receive", Consumer: "delayed", Timeout: &timeout}).Message
		}
		stamps := map[string]amqpjms.Stamp{} // by body
		require.NoError(t, c.Transact(patiently(t), func(tx *amqpjms.Tx) error {
			for _, delay := range delays {
				p, before := s.producer(q), time.Now()
				p.DeliveryDelay = delay
				stamp, err := tx.Send(p, amqpjms.NewText(delay.String()))
				require.NoError(t, err)
				assert.WithinRange(t, time.UnixMilli(stamp.DeliveryTime).Add(-delay), before.Truncate(time.Millisecond), time.Now())
				stamps[jms(delay.String()).String()] = stamp
			}
			require.Nil(t, receive(slow), "a message before the commit")
			return nil
		}))
		for range delays {
			got := receive(2 * patience)
			require.NotNil(t, got, "a message after the commit")
			require.Contains(t, stamps, got.Body.String())
			stamp := stamps[got.Body.String()]
			delete(stamps, got.Body.String())
			assert.Equal(t, jms(stamp.Timestamp), got.JMSTimestamp)
			assert.Equal(t, jms(stamp.DeliveryTime), got.JMSDeliveryTime)
			late := time.Since(time.UnixMilli(stamp.DeliveryTime))
			t.Logf("%v arrived %v after its delivery time", got.Body, late)
			if s.broker.name == classic.name {
				late += time.Second // its scheduler rounds its start down
			}
			assert.Positive(t, late)
		}
	}, classic, installedArtemis(), brokerJ()) // the installed Broker-J's queues refuse delays
}
