//go:build interop

package interop

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// checkConsumerTimeout has one message fail for longer than the consumer timeout of a quorum queue, and then sends 20 more.
// The Client lifts that timeout, unless ConsumeOptions.Link keeps it.
//
// With the timeout, the Client warns once per Consume call, and Status.Err is set while the message keeps failing. An operator can change the
// timeout with the queue argument x-consumer-timeout, or the policy key consumer-timeout. A policy cannot exceed the
// argument, and running consumers keep their old timeout.
//
// A consumer that keeps the timeout needs DeadLetter, and Attempts that end sooner. With the default Backoff and a fast
// handler, 100 attempts take about 16 minutes, so a longer outage dead-letters good messages. If the attempts outlast the
// timeout, the message stays in the queue, and each redelivery creates another dead letter.
//
// RabbitMQ also takes back healthy messages that are held past the timeout, such as the rest of the failing message's group.
// They are then handled twice, and count toward Limit although they stay in the queue. If a handler outlasts the timeout,
// its message is handled repeatedly even though the handler succeeds. Status.Err is then set only once the call has run for
// HungAfter, so a shorter timeout needs a shorter HungAfter.
func checkConsumerTimeout(t *testing.T, b broker) {
	const timeout, later = 3 * time.Second, 20
	keep := func(o *amqp.ReceiverOptions) {
		o.Properties = map[string]any{"rabbitmq:consumer-timeout": nil}
	}
	for name, row := range map[string]struct {
		options amqpjms.ConsumeOptions
		stalls  bool
		dead    []string
	}{
		"default":            {},
		"kept":               {options: amqpjms.ConsumeOptions{Link: keep}, stalls: true},
		"kept, and Attempts": {options: amqpjms.ConsumeOptions{Link: keep, Attempts: 3}, dead: []string{"failing"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := b.site(t)
			arguments := map[string]any{"x-queue-type": "quorum", "x-consumer-timeout": timeout.Milliseconds()}
			require.NoError(t, s.management.declare(patiently(t), s.name, arguments))
			c, q, dead := s.service(t), declaredQueue(s.name), s.queue(t, s.name+".dead")

			var handled atomic.Int32
			var cured atomic.Bool
			o := row.options
			o.Handlers, o.DeadLetter = 4, dead.destination
			c.start(t, q.consumer(), o, func(_ context.Context, v amqpjms.View) error {
				if textIn(v) == "later" {
					handled.Add(1)
				} else if !cured.Load() {
					return errors.New("the database is down")
				}
				return nil
			})
			c.sendTexts(t, q, "failing")
			time.Sleep(3 * timeout)
			c.sendTexts(t, q, slices.Repeat([]string{"later"}, later)...)

			warnings := 0
			if row.stalls {
				warnings = 1
				time.Sleep(timeout)
				assert.Zero(t, handled.Load())
				assert.ErrorContains(t, c.Status().Err, "consumer timeout")
				cured.Store(true)
			}
			require.Eventually(t, func() bool { return handled.Load() == later }, 2*patience, 10*time.Millisecond)
			assert.NoError(t, c.Status().Err)
			assert.Equal(t, warnings, strings.Count(c.log.tail(), "consumer timeout"))
			assert.Equal(t, row.dead, c.textsIn(t, dead.destination.Name))
		})
	}
}
