//go:build interop

package interop

import (
	"context"
	"net"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestReplayKeepsTheRoutingKeyOnRabbitMQ(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ name, exchange, topic string }{
		{"the default topic exchange", "amq.topic", ""},
		{"another exchange", "amq.fanout", "/exchanges/amq.fanout/"},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := installedRabbitMQ().site(t)
			q, dead := s.withDeadLetters(t, s.name, "classic")
			require.NoError(t, s.management.call(patiently(t), "POST", "/bindings", map[string]any{
				"source": row.exchange, "destination_queue": s.name, "binding_key": s.name + ".*", "arguments": map[string]any{},
			}))
			c := s.service(t)
			c.send(t, amqpjms.Producer{Destination: amqpjms.Topic.Named(row.topic + s.name + ".canceled")}, amqpjms.NewText("a"))

			// The Client makes the first letter, and the broker the second.
			var seen []amqpjms.Destination
			for _, deadLetter := range []amqpjms.Destination{dead.destination, {}, dead.destination} {
				o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: deadLetter}
				require.NoError(t, c.Consume(patiently(t), q.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
					seen = append(seen, must(v.Destination()))
					return refuseAll(ctx, v)
				}))
				c.awaitLetters(t, dead, 1)
				require.Equal(t, 1, must(c.Replay(patiently(t), dead.destination, nil)))
			}
			require.Equal(t, amqpjms.Topic, seen[0].Kind)
			require.Contains(t, seen[0].Name, s.name+".canceled")
			require.Equal(t, []amqpjms.Destination{seen[0], seen[0], seen[0]}, seen)
			c.requireOnly(t, q, "a")
		})
	}
}

func TestLetterThatFailedInASecondQueueHasNoOrigin(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		second, brokersDead := s.withDeadLetters(t, s.name, "classic")
		c, first, dead := s.service(t), s.node(t, "first"), s.node(t, "dead")
		c.sendTexts(t, first, s.name)
		require.NoError(t, c.Consume(patiently(t), first.consumer(), &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: dead.destination}, refuseAll))
		require.NoError(t, c.Resend(patiently(t), second.destination, c.awaitLetters(t, dead, 1)[0].View, nil))
		c.start(t, second.consumer(), amqpjms.ConsumeOptions{}, refuseAll)
		var own amqpjms.Letter
		for deadline := time.Now().Add(patience); own.Source == "" && time.Now().Before(deadline); {
			for _, l := range c.letters(t, brokersDead) {
				if textIn(l.View) == s.name {
					own = l
				}
			}
		}
		require.Contains(t, own.Caution, "moved it from another queue")
		require.Zero(t, own.Origin)
	}, installedRabbitMQ(), installedBrokerJ())
}

// A plain go-amqp sender's data without the field to has the very same bytes as a message from AMQP 0-9-1, so it stays too.
func TestReplayLeavesALetterFromAMQP091(t *testing.T) {
	t.Parallel()
	s := installedRabbitMQ().site(t)
	q, dead := s.withDeadLetters(t, s.name, "classic")
	_, port, _ := net.SplitHostPort(s.hostPort)
	publish := exec.Command(pika(t), filepath.Join("python", "nested.py"), port, s.name, "publish")
	require.NoError(t, startPeer(t, "the AMQP 0-9-1 client", publish).finish(3*patience))
	c := s.service(t)
	c.send(t, q.producer(), &amqpjms.Message{Body: amqpjms.BytesBody([]byte("from a JMS sender"))})
	require.NoError(t, c.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: 2}, refuseAll))
	c.awaitLetters(t, dead, 2)

	n, err := c.Replay(patiently(t), dead.destination, nil)
	require.ErrorContains(t, err, "AMQP 0-9-1")
	require.Equal(t, 1, n)
	require.Equal(t, "nested", string(must(c.awaitLetters(t, dead, 1)[0].Payload())))
}

// checkListingOfNewQuorumQueues needs RabbitMQ 4.3, whose quorum queues have many priorities, and can delay a return.
func checkListingOfNewQuorumQueues(t *testing.T, b broker) {
	s := b.site(t)
	c, dead := s.service(t), s.typed(t, "dead", "quorum")
	for _, text := range []string{"low 1", "low 2"} {
		c.send(t, amqpjms.Producer{Destination: dead.destination, Priority: amqpjms.Some[uint8](0)}, amqpjms.NewText(text))
	}
	var texts []string
	require.NoError(t, c.DeadLetters(patiently(t), dead.destination, func(l amqpjms.Letter) error {
		if len(texts) == 0 {
			c.sendTexts(t, dead, "new")
		}
		texts = append(texts, textIn(l.View))
		return nil
	}))
	require.Subset(t, texts, []string{"low 1", "low 2"})

	arguments := map[string]any{"x-queue-type": "quorum", "x-delayed-retry-type": "all", "x-delayed-retry-min": int64(60_000)}
	require.NoError(t, s.management.declare(patiently(t), s.name, arguments))
	err := c.DeadLetters(patiently(t), amqpjms.Queue.Named(s.name), func(amqpjms.Letter) error { return nil })
	require.ErrorIs(t, err, amqpjms.ErrUnsupported)
}
