//go:build interop

package interop

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// noticedAfter is how long the broker's side of a connection outlasts the Client's in these tests.
const noticedAfter = 10 * time.Second

// serviceResetAt returns a service whose socket fails once, for it alone, in place of the first bytes
// that contain a mark.
func (c *client) serviceResetAt(t *testing.T, mark string) service {
	var reset sync.Once
	proxies := make(chan *faultProxy, 1)
	tap := func(b []byte) {
		if bytes.Contains(b, []byte(mark)) {
			reset.Do(func() { (<-proxies).resetClients(noticedAfter) })
		}
	}
	s, proxy := c.serviceBehind(t, func() proxyTaps { return proxyTaps{tap, tap} })
	proxies <- proxy
	return s
}

// The Client never sees the messages that the broker has sent to its lost link. So it cannot tell that
// they have come back, and waits as long as it may.
func TestUntilEmptyAfterResetWithCreditOut(t *testing.T) {
	t.Parallel()
	onAllAtOnce(t, func(t *testing.T, s *site) {
		const only = "the only message"
		c, other, q := s.serviceResetAt(t, only), s.service(t), s.node(t, "queue")
		other.sendTexts(t, q, only)
		var handled []string
		require.NoError(t, c.Consume(limitedTo(t, startLimit), q.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(_ context.Context, v amqpjms.View) error {
			handled = append(handled, textIn(v))
			return nil
		}))
		assert.Equal(t, []string{only}, handled)
		assert.Positive(t, c.Status().Reconnects)
	}, installed()...)
}

// The broker has the acceptance of the last input, but the commit never reaches it.
func TestUntilEmptyAfterResetAtCommit(t *testing.T) {
	t.Parallel()
	const discharge = "\x00\x53\x77\x00\x53\x32"
	on(t, func(t *testing.T, s *site) {
		c, other, in, out := s.serviceResetAt(t, discharge), s.service(t), s.node(t, "in"), s.node(t, "out")
		other.sendTexts(t, in, "input")
		require.NoError(t, c.ConsumeTx(limitedTo(t, startLimit), in.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return tx.Forward(out.destination, v)
		}))
		assert.Equal(t, []string{"input"}, other.takeTexts(t, out))
		assert.Positive(t, c.Status().Reconnects)
	}, javaBrokers()...)
}
