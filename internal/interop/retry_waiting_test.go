//go:build interop

package interop

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Classic needs the maxPageSize of its page. The other brokers have their default settings. The test is not parallel,
// because its load would slow the other users of the shared brokers.
func TestManyWaitingRetries(t *testing.T) {
	on(t, func(t *testing.T, s *site) { s.checkManyWaiting(t, s.node(t, "orders")) }, installedArtemis(), installedBrokerJ())
	t.Run("quorum", func(t *testing.T) {
		t.Parallel()
		s := installedRabbitMQ().site(t)
		s.checkManyWaiting(t, s.typed(t, "orders", "quorum"))
	})
	t.Run("Classic", func(t *testing.T) {
		t.Parallel()
		c := classicWithLargePages(t)
		c.checkManyWaiting(t, c.queue(t, "orders"))
	})
}

// classicWithLargePages starts a Classic with the recommended settings, whose consumers can hold 20,000 messages.
func classicWithLargePages(t *testing.T) configured {
	const entry = `<policyEntry queue=">" `
	return classicWith(t, strings.Replace(recommended(t, "classic.md"), entry, entry+`maxPageSize="20000" `, 1))
}

// checkManyWaiting requires that 100 good messages pass 10,000 that wait ten minutes, and that the next consumer gets those
// 10,000 promptly after a stop. The messages are non-persistent, because Classic takes most of a minute to store so many.
func (c *client) checkManyWaiting(t *testing.T, q node) {
	const waiting, good = 10_000, 100
	var texts []string
	for i := range waiting {
		texts = append(texts, strconv.Itoa(i))
	}
	var backlog []*amqpjms.Message
	for _, text := range slices.Concat(texts, slices.Repeat([]string{"good"}, good)) {
		backlog = append(backlog, amqpjms.NewText(text))
	}
	s := c.service(t)
	_, err := s.SendAll(limitedTo(t, 12*patience), amqpjms.Producer{Destination: q.destination, Mode: amqpjms.NonPersistent}, backlog)
	require.NoError(t, err)

	var failed, passed atomic.Int64
	var health error
	ctx, stop := context.WithCancel(limitedTo(t, 6*patience))
	defer stop()
	require.NoError(t, s.Consume(ctx, q.consumer(), &amqpjms.ConsumeOptions{Held: 20_000}, func(_ context.Context, v amqpjms.View) error {
		if textIn(v) != "good" {
			failed.Add(1)
			return amqpjms.RetryAfter(10*time.Minute, errOutOfStock)
		}
		if passed.Add(1) == good {
			health = s.Status().Err
			stop()
		}
		return nil
	}))
	require.EqualValues(t, good, passed.Load())
	require.EqualValues(t, waiting, failed.Load())
	require.NoError(t, health)

	// If the stop released them, Classic would keep them for half a minute or more.
	next := c.service(t).mailbox(t, q.consumer())
	var got []string
	for range waiting {
		v := next.next(t)
		got = append(got, textIn(v))
		if c.broker.product != rabbit { // which counts every return
			require.EqualValues(t, 1, v.DeliveryCount())
		}
	}
	slices.Sort(texts) // messages without a group have no order
	slices.Sort(got)
	require.True(t, slices.Equal(texts, got), "the next consumer must get each waiting message once")
}
