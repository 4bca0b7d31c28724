//go:build interop

package interop

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file checks what rabbitmq.md says about variations of its recommended settings.

func TestVariationsOfRabbitMQsSettings(t *testing.T) {
	t.Parallel()
	b := installedRabbitMQ()
	c := b.startConfigured(t, b.configure(t), "")
	t.Run("a lifted limit keeps the order", c.testLiftedLimitKeepsOrder)
	t.Run("a queue with its own dead-letter exchange", c.testOwnDeadLetterExchange)
	t.Run("another virtual host", c.testAnotherVirtualHost)
	t.Run("a consistent hash", c.testConsistentHash)
	t.Run("waiting dead letters", c.testWaitingDeadLetters) // these two come last, because they delete dead
	t.Run("a policy's overflow", c.testOverflowOfPolicy)
}

// Without a delivery limit, a quorum queue puts returned messages at its back.
//
// With a delivery limit of -1, an interrupted replay reorders the queue too.
func (c configured) testLiftedLimitKeepsOrder(t *testing.T) {
	const total, beforeStop = 400, 10
	var sent []string
	for n := range total {
		sent = append(sent, strconv.Itoa(n))
	}
	for _, name := range []string{"lifted", "disabled"} {
		require.NoError(t, c.management.declareQueue(patiently(t), name, "quorum"))
		s, q := c.service(t), node{destination: amqpjms.Queue.Named(name)}
		c.server.shell(t, fmt.Sprintf(`rabbitmqctl set_policy %s '^%[1]s$' '{"delivery-limit": -1}'`, name))
		if name == "lifted" {
			c.server.shell(t, liftingTheLimit(t, name))
		}
		for _, text := range sent {
			m := amqpjms.NewText(text)
			m.GroupID = amqpjms.Some("one")
			s.send(t, q.producer(), m)
		}

		var handled []string
		for _, stopAt := range []int{beforeStop, total} {
			ctx, stop := context.WithCancel(patiently(t))
			require.NoError(t, s.Consume(ctx, q.consumer(), nil, func(_ context.Context, v amqpjms.View) error {
				handled = append(handled, textIn(v))
				if len(handled) == stopAt {
					stop()
				}
				return nil
			}))
			stop()
		}
		assert.ElementsMatch(t, sent, handled, name)
		assert.Equal(t, name == "lifted", slices.Equal(sent, handled), "%s: %v", name, handled)
	}
}

// A queue can have its own dead-letter exchange from a policy, or from the argument x-dead-letter-exchange. A dead letter
// keeps its original routing key, unless dead-letter-routing-key replaces it, and the result must match a binding.
func (c configured) testOwnDeadLetterExchange(t *testing.T) {
	c.management.request(t, "PUT", "/exchanges/own", map[string]any{"type": "direct", "durable": true})
	s, letters := c.service(t), c.queue(t, "letters")
	for _, queueType := range []string{"classic", "quorum"} {
		name := "own-" + queueType
		require.NoError(t, c.management.declare(patiently(t), name, map[string]any{"x-queue-type": queueType, "x-dead-letter-exchange": "own"}))
		c.bindQueue(t, "own", letters, name)
		q := node{destination: amqpjms.Queue.Named(name)}
		s.sendAndReject(t, q, "without the policy")
		s.requireOnly(t, letters, "without the policy")

		dead := c.declared(t, "dead", "classic")
		c.giveOwnPolicy(t, q, tableKeys(t, anyWorkQueue))
		s.sendAndReject(t, q, "with the policy")
		s.requireOnly(t, q)
		s.requireOnly(t, letters)
		s.requireOnly(t, dead)
	}
}

func (c configured) bindQueue(t *testing.T, exchange string, q node, key string) {
	t.Helper()
	c.management.request(t, "POST", "/bindings", map[string]any{
		"source": exchange, "destination_queue": q.destination.Name, "binding_key": key, "arguments": map[string]any{},
	})
}

func (c configured) testAnotherVirtualHost(t *testing.T) {
	adapt := strings.NewReplacer(`"vhost": "/"`, `"vhost": "shop"`, "/tmp", t.TempDir())
	c.server.shell(t, `rabbitmqctl add_vhost shop; rabbitmqctl set_permissions -p shop guest '.*' '.*' '.*'; `+adapt.Replace(recommended(t, "rabbitmq.md")))
	c.awaitListed(t, "list_queues -p shop name", "orders", "dead")

	s := dialService(t, c.broker.urlAt("amqp", c.hostPort)+"/shop", amqpjms.ClientOptions{})
	s.sendAndReject(t, node{destination: amqpjms.Queue.Named("orders")}, "kept")
	s.requireOnly(t, node{destination: amqpjms.Queue.Named("dead")}, "kept")
}

// The property that hash-header names must be a string, and each queue needs the manual's policy keys. Changing the
// exchange's bindings moves groups to other queues, so empty the queues first. A broker restart can move groups too, unless
// the broker uses Khepri, the default metadata store from 4.2. Without Khepri, stop the senders and empty the queues before
// a planned restart.
func (c configured) testConsistentHash(t *testing.T) {
	const groups, each = 100, 3
	c.server.shell(t, `RABBITMQ_ENABLED_PLUGINS_FILE=~/enabled_plugins rabbitmq-plugins --longnames --node interop@127.0.0.1 enable rabbitmq_consistent_hash_exchange`)
	s := c.service(t)
	for header, spreads := range map[string]bool{"": false, "JMSXGroupID": false, "customer": true} {
		exchange, arguments := "hash"+header, map[string]any{}
		if header != "" {
			arguments["hash-header"] = header
		}
		c.management.request(t, "PUT", "/exchanges/"+exchange, map[string]any{"type": "x-consistent-hash", "durable": true, "arguments": arguments})
		queues := []node{c.queue(t, exchange+"1"), c.queue(t, exchange+"2")}
		for _, q := range queues {
			c.bindQueue(t, exchange, q, "10") // the key is the queue's weight
		}
		for n := range groups * each {
			group := fmt.Sprint("g", n%groups)
			m := amqpjms.NewText(group)
			m.GroupID, m.Properties = amqpjms.Some(group), []amqpjms.Entry{{Name: "customer", Value: group}}
			s.send(t, amqpjms.Producer{Destination: amqpjms.Topic.Named("/exchanges/" + exchange)}, m)
		}

		first, second := s.takeTexts(t, queues[0]), s.takeTexts(t, queues[1])
		assert.Equal(t, groups*each, len(first)+len(second), header)
		assert.Equal(t, spreads, len(first) > 0 && len(second) > 0, header)
		for _, group := range first {
			assert.NotContains(t, second, group)
		}
	}
}

// With at-least-once, a quorum queue delivers its waiting dead letters some minutes after the dead-letter queue is back.
// Meanwhile they count toward the work queue's length limit. Newer dead letters can overtake them, so if their order
// matters, stop the consumers until the waiting ones have arrived.
//
// The queue deletes its waiting dead letters if its policy is cleared, even for a moment, or if a policy that lacks
// at-least-once or reject-publish takes over.
func (c configured) testWaitingDeadLetters(t *testing.T) {
	c.shortenIntervals(t)
	q, dead := c.declareWithPolicy(t, "waiting", "quorum")
	c.giveOwnPolicy(t, q, tableKeys(t, quorumWorkQueue)+`, "max-length": 3`)
	c.management.request(t, "DELETE", "/queues/dead", amqp.Null{})
	s := c.service(t)
	s.rejectAll(t, q, []string{"1", "2", "3", "4"}) // a quorum queue exceeds its limit by one
	c.awaitListed(t, "list_queues name messages messages_ready", "waiting\t4\t0")
	_, err := s.Send(limitedTo(t, patience), q.producer(), amqpjms.NewText("5"))
	assert.ErrorIs(t, err, amqpjms.ErrNotSent, "the letters count toward the length limit")

	c.server.shell(t, `rabbitmqctl set_policy --priority 1000 later '^waiting$' '{`+tableKeys(t, anyWorkQueue)+`}'`)
	c.awaitListed(t, "list_queues name policy messages", "waiting\tlater\t0")
	require.NoError(t, c.management.declareQueue(patiently(t), "dead", "classic"))
	s.requireOnly(t, dead)
}

// A policy's overflow loses to the argument of a classic queue. It wins on a quorum queue, which then keeps no dead letters.
func (c configured) testOverflowOfPolicy(t *testing.T) {
	c.server.shell(t, setPolicy("dropping", "^dropping", `"overflow": "drop-head", "max-length": 1`))
	classic, _ := c.declareAsRecommended(t, "dropping-classic", "classic")
	quorum, _ := c.declareAsRecommended(t, "dropping-quorum", "quorum")
	c.management.request(t, "DELETE", "/queues/dead", amqp.Null{})
	s := c.service(t)
	s.sendTexts(t, classic, "1")
	_, err := s.Send(patiently(t), classic.producer(), amqpjms.NewText("2"))
	assert.ErrorIs(t, err, amqpjms.ErrNotSent)

	s.sendTexts(t, quorum, "1", "2", "3")
	c.awaitListed(t, "list_queues name messages", "dropping-quorum\t1")
}
