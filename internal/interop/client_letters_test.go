//go:build interop

package interop

import (
	"bytes"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (s service) letters(t *testing.T, dead node) (letters []amqpjms.Letter) {
	t.Helper()
	require.NoError(t, s.DeadLetters(patiently(t), dead.destination, func(l amqpjms.Letter) error {
		letters = append(letters, l)
		return nil
	}))
	return letters
}

func (s service) letterTexts(t *testing.T, dead node) (texts []string) {
	t.Helper()
	for _, l := range s.letters(t, dead) {
		texts = append(texts, textIn(l.View))
	}
	return texts
}

// strictQuorumQueue returns a quorum queue that deletes a message at its second return.
func (s *site) strictQuorumQueue(t *testing.T) node {
	name := s.name + "-strict"
	require.NoError(t, s.management.declare(patiently(t), name, map[string]any{"x-queue-type": "quorum", "x-delivery-limit": int64(1)}))
	return s.broker.node(t, "queue", amqpjms.Queue.Named(name))
}

// onDeadLetterQueues runs a test on each installed broker, and on a quorum queue with a delivery limit of 1.
func onDeadLetterQueues(t *testing.T, test func(t *testing.T, s *site, dead node)) {
	on(t, func(t *testing.T, s *site) { test(t, s, s.node(t, "dead")) }, installed()...)
	t.Run("quorum", func(t *testing.T) {
		t.Parallel()
		s := installedRabbitMQ().site(t)
		test(t, s, s.strictQuorumQueue(t))
	})
}

func TestClientListsAndReplaysDeadLetters(t *testing.T) {
	onDeadLetterQueues(t, func(t *testing.T, s *site, dead node) {
		c, q, began := s.service(t), s.node(t, "queue"), time.Now().Truncate(time.Millisecond)
		var texts []string
		for i := range 20 {
			texts = append(texts, strconv.Itoa(i))
		}
		c.sendTexts(t, q, texts...)
		require.NoError(t, c.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: len(texts), DeadLetter: dead.destination}, refuseAll))
		for range 3 {
			require.Equal(t, texts, c.letterTexts(t, dead))
		}

		n, err := c.Replay(patiently(t), dead.destination, func(l amqpjms.Letter) (to amqpjms.Destination) {
			assert.Equal(t, "no such account", l.Reason)
			assert.WithinRange(t, l.Time, began, time.Now())
			if textIn(l.View) == "1" {
				return l.Origin
			}
			return to
		})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		rest := append([]string{"0"}, texts[2:]...)
		require.Equal(t, rest, c.letterTexts(t, dead))

		require.Equal(t, len(rest), must(c.Replay(patiently(t), dead.destination, nil)))
		require.Empty(t, c.letters(t, dead))
		c.requireOnly(t, q, append([]string{"1"}, rest...)...)
	})
}

// Classic is left out, because a listing of its shared ActiveMQ.DLQ would hold the letters of other tests.
func TestClientReadsBrokersOwnLetters(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		q, dead := s.withDeadLetters(t, s.name, "classic")
		c := s.service(t)
		c.sendTexts(t, q, s.name)
		c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, refuseAll)
		var own amqpjms.Letter
		for deadline := time.Now().Add(patience); own.Source == "" && time.Now().Before(deadline); {
			for _, l := range c.letters(t, dead) {
				if textIn(l.View) == s.name {
					own = l
				}
			}
		}
		require.Equal(t, q.destination, own.Origin)
		if s.broker.product == rabbit {
			require.Equal(t, "rejected", own.Reason)
			require.NotZero(t, own.Time)
		}
	}, installedArtemis(), installedBrokerJ(), installedRabbitMQ())
}

// Before RabbitMQ 4.3, a letter with a data body and no to or subject looks as if it came from AMQP 0-9-1, so the listing
// stops there too.
func TestListingOfQuorumQueueLosesNothing(t *testing.T) {
	t.Parallel()
	t.Run("user-id, routing keys and priorities", func(t *testing.T) {
		s := installedRabbitMQ().site(t)
		c, dead, other := s.service(t), s.strictQuorumQueue(t), s.node(t, "other")
		s.transmit(t, dead.destination, &amqp.Message{Value: "user", Properties: &amqp.MessageProperties{UserID: []byte("guest")}})
		s.transmit(t, dead.destination, &amqp.Message{Value: "cc", Annotations: amqp.Annotations{"x-cc": []any{other.destination.Name}}})
		s.transmit(t, dead.destination, &amqp.Message{Data: [][]byte{[]byte("data")}, Properties: &amqp.MessageProperties{Subject: new("not from AMQP 0-9-1")}})
		s.transmit(t, dead.destination, &amqp.Message{Value: "urgent", Header: &amqp.MessageHeader{Priority: 9}})
		for range 3 {
			require.Len(t, c.letters(t, dead), 4)
		}
		for _, l := range c.letters(t, dead) {
			switch textIn(l.View) {
			case "user":
				assert.Equal(t, []byte("guest"), must(l.Annotation("x-opt-amqpjms-user-id").Raw()))
			case "cc":
				assert.Equal(t, []any{other.destination.Name}, must(l.Annotation("x-opt-amqpjms-cc").Raw()))
			}
		}
		c.requireOnly(t, other, "cc")
	})
	t.Run("nested headers", func(t *testing.T) {
		s := installedRabbitMQ().site(t)
		c, dead := s.service(t), s.strictQuorumQueue(t)
		run := func(action string) string {
			_, port, _ := net.SplitHostPort(s.hostPort)
			var out bytes.Buffer
			cmd := exec.Command(pika(t), filepath.Join("python", "nested.py"), port, dead.destination.Name, action)
			cmd.Stdout = &out
			require.NoError(t, startPeer(t, "the AMQP 0-9-1 client", cmd).finish(3*patience))
			return out.String()
		}
		run("publish")
		require.ErrorContains(t, c.DeadLetters(patiently(t), dead.destination, func(amqpjms.Letter) error { return nil }), "nested AMQP 0-9-1 headers")
		require.Contains(t, run("get"), `"order": {"id": 7}`)
	})
}
