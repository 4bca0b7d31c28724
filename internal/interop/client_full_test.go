//go:build interop

// This file consumes from brokers that are so full that they block dead letters.

package interop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The first try of each dead letter blocks for 30 s, so the brokers run at once, and count as one parallel test.
// The test takes about 90 s.
//
// While a dead letter waits for room, messages outside its group go on, except on Azure Service Bus or if Classic's store is
// full. Once the broker has room, the copies that are due go ahead of new messages, but may wait for a running handler. If
// its link ends, a pre-settled consumer or non-durable subscriber can lose its waiting dead letters. Classic's
// sendFailIfNoSpaceAfterTimeout can then discard even a copy that was already sent, so it should stay unset.
//
// A nearly full disk also blocks senders, even if the queues are empty. Artemis then logs "Disk Full", and its limit is
// max-disk-usage. Broker-J logs VHT-1006, and its limit is store.filesystem.maxUsagePercent. RabbitMQ logs "disk resource
// limit alarm", and its limit is disk_free_limit.
func TestClientDrainsFullBroker(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup
	running.Go(func() { t.Run("Artemis", drainFullArtemis) })
	running.Go(func() { t.Run("RabbitMQ", drainRabbitMQInAlarm) })
	running.Wait()
}

// The backlog fills the broker, so the dead letters can move only after good messages have made room.
func drainFullArtemis(t *testing.T) {
	c := artemisWith(t, recommended(t, "artemis.md"), `<!-- inside <core> --><global-max-size>1M</global-max-size>
		<!-- inside <address-settings> -->
		<address-setting match="full.#"><address-full-policy>BLOCK</address-full-policy></address-setting>`)
	b, producer := newPoisonedBacklog(t, c.client), c.service(t)
	for b.add(t, producer) {
		require.Less(t, len(b.good), 5000, "the broker takes every message")
	}
	producer.close(t)
	b.requireDrained(t, c.service(t), func() {})
}

func drainRabbitMQInAlarm(t *testing.T) {
	server := installedRabbitMQ().own(t)
	c := installedRabbitMQ().dial(t, server.hostPort)
	b, s := newPoisonedBacklog(t, c), c.service(t)
	for range 600 { // more than the consumer's window
		require.True(t, b.add(t, s))
	}
	server.shell(t, "rabbitmqctl set_vm_memory_high_watermark 0")
	for b.add(t, s) {
		require.Less(t, len(b.good), 5000, "the broker takes every message")
	}
	b.requireDrained(t, c.service(t), func() { server.shell(t, "rabbitmqctl set_vm_memory_high_watermark 0.6") })
}

// A poisonedBacklog is a queue with two poison messages near its front.
type poisonedBacklog struct {
	queue, dead  node
	good, poison []string // the texts that the broker has accepted
}

func newPoisonedBacklog(t *testing.T, c *client) *poisonedBacklog {
	return &poisonedBacklog{queue: c.queue(t, "full.orders"), dead: c.queue(t, "full.dead")}
}

// add sends the next message. It returns false if the broker blocks the send.
func (b *poisonedBacklog) add(t *testing.T, s service) bool {
	n := len(b.good) + len(b.poison)
	kind, texts := "good", &b.good
	if n == 3 || n == 7 {
		kind, texts = "poison", &b.poison
	}
	text := fmt.Sprintf("%s %04d %s", kind, n, strings.Repeat("x", 1000))
	_, err := s.Send(limitedTo(t, patience), b.queue.producer(), amqpjms.NewText(text))
	if errors.Is(err, amqpjms.ErrNotSent) && errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	require.NoError(t, err)
	*texts = append(*texts, text)
	return true
}

// requireDrained requires that one handler gets all good messages although dead letters are blocked. It then calls
// unblock, and requires that the poison messages move to the dead-letter queue.
func (b *poisonedBacklog) requireDrained(t *testing.T, s service, unblock func()) {
	in := s.start(t, b.queue.consumer(), amqpjms.ConsumeOptions{Handlers: 1, DeadLetter: b.dead.destination},
		func(ctx context.Context, v amqpjms.View) error {
			if strings.HasPrefix(textIn(v), "poison") {
				return refuseAll(ctx, v)
			}
			return nil
		})
	var handled []string
	for deadline := time.After(15 * patience); len(handled) < len(b.good); {
		select {
		case v := <-in.views:
			if text := textIn(v); !slices.Contains(b.poison, text) {
				handled = append(handled, text)
			}
		case <-deadline:
			t.Fatalf("handled %d of %d good messages", len(handled), len(b.good))
		}
	}
	slices.Sort(handled)
	require.True(t, slices.Equal(b.good, handled), "the handled messages differ from those sent")
	require.True(t, s.log.contains("cannot move a message"), "the broker has blocked no dead letter")

	unblock()
	require.Eventually(t, func() bool { return s.Status().Consumers[0].Held == 0 }, 6*patience, 10*time.Millisecond, "all messages settled")
	require.NoError(t, s.Status().Err)
	in.stop()
	require.ElementsMatch(t, b.poison, s.takeTexts(t, b.dead))
	s.requireEmpty(t, b.queue)
}
