//go:build interop

package interop

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A flood is 32 goroutines that send until their first error, or until it is stopped.
type flood struct {
	sent   atomic.Int64
	cancel func()
	probe  func() error // one more send, which soon gives up
	done   sync.WaitGroup
	errs   [32]error
}

const floodLatency = 25 * time.Millisecond

// distantService returns a service with latency, so that a flood has transfers in flight when the
// broker takes back its credit or window. Only then do go-amqp's counters wrap.
func (c *client) distantService(t *testing.T) service {
	proxy := startSlowProxy(t, c.hostPort, floodLatency, withoutTaps)
	return dialService(t, c.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
}

func (s service) flood(t *testing.T, to node, size int, pause time.Duration) *flood {
	ctx, cancel := context.WithCancel(t.Context())
	f, m := &flood{cancel: cancel}, amqpjms.NewText(strings.Repeat("x", size))
	f.probe = func() error {
		_, err := s.Send(limitedTo(t, 2*time.Second), to.producer(), m)
		return err
	}
	for i := range f.errs {
		f.done.Go(func() {
			time.Sleep(time.Duration(i) * 2 * floodLatency / time.Duration(len(f.errs))) // spread them over a round trip
			for ; f.errs[i] == nil; time.Sleep(pause) {
				_, f.errs[i] = s.Send(ctx, to.producer(), m)
				if f.errs[i] == nil {
					f.sent.Add(1)
				}
			}
		})
	}
	return f
}

// awaitMore waits until more messages than these are accepted.
func (f *flood) awaitMore(t *testing.T, than int64) {
	t.Helper()
	require.Eventually(t, func() bool { return f.sent.Load() > than }, 3*patience, time.Millisecond, "more than %d messages", than)
}

// awaitStandstill waits until nothing is accepted or leaves for a while, and returns the number accepted.
func (f *flood) awaitStandstill(t *testing.T, most int64) int64 {
	t.Helper()
	for {
		before := f.sent.Load()
		require.LessOrEqual(t, before, most, "accepted messages")
		err := f.probe()
		if errors.Is(err, amqpjms.ErrNotSent) && f.sent.Load() == before {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			return before
		}
	}
}

// stop checks that no send has failed by itself.
func (f *flood) stop(t *testing.T) {
	t.Helper()
	f.cancel()
	f.done.Wait()
	for _, err := range f.errs {
		require.ErrorIs(t, err, context.Canceled)
	}
}

// Broker-J takes back the credit of a queue that has 100 KB.
//
// While a broker is full, Status.NotSent or Unknown rises. Until a send times out, Blocked grows, as does Busy if a handler
// is sending, but on Classic Blocked can stay 0. A send that times out returns ErrOutcomeUnknown, and its message can still
// arrive. With Artemis's FAIL policy, RabbitMQ 4's reject-publish or Classic's sendFailIfNoSpace, the send fails with
// ErrNotSent instead, although Artemis still blocks a link that opens while the address is full. For a full disk, Artemis
// logs AMQ222210.
//
// Plain go-amqp reports a full queue as "credit limit exceeded", but can also say that just because its context has ended.
// If amqp:resource-limit-exceeded comes with "local-idle-timeout expired", the cause is an idle timeout, not a full broker.
//
// Timeouts need not mean a full queue. After a quorum queue's node was killed, RabbitMQ 4.2.5 can forget a session that had
// just begun to send. Every dead letter to that queue then times out, as does every send, until the program dials a new
// Client.
func TestClientWaitsForFullQueue(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.distantService(t), s.queue(t, "block."+s.name)
		f := c.flood(t, q, 1000, 0)
		f.awaitMore(t, 50)
		sent := f.awaitStandstill(t, 500)
		t.Logf("the queue took %d messages", sent)
		require.GreaterOrEqual(t, c.Status().Blocked, time.Second)
		f.stop(t)

		in := c.mailbox(t, q.consumer())
		for range sent {
			in.next(t)
		}
		c.sendTexts(t, q, "there is room again")
	}, installedBrokerJ())
}

// RabbitMQ takes back the session window, and ends a session that goes on.
func TestClientWaitsForMemoryAlarm(t *testing.T) {
	server := installedRabbitMQ().own(t)
	admin := installedRabbitMQ().dial(t, server.hostPort)
	c := admin.distantService(t)
	floods := []*flood{c.flood(t, admin.queue(t, "small"), 1000, 0), c.flood(t, admin.queue(t, "several-frames"), 140_000, 200*time.Millisecond)}
	for _, f := range floods {
		f.awaitMore(t, 0)
	}
	server.shell(t, "rabbitmqctl set_vm_memory_high_watermark 0")
	var sent []int64
	for _, f := range floods {
		sent = append(sent, f.awaitStandstill(t, f.sent.Load()+100_000))
	}
	_, err := c.Send(limitedTo(t, time.Second), amqpjms.Producer{Destination: amqpjms.Queue.Named("interop")}, amqpjms.NewText("on a new link"))
	assert.ErrorIs(t, err, amqpjms.ErrNotSent)
	assert.GreaterOrEqual(t, c.Status().Blocked, time.Second)
	assert.NoError(t, c.Status().Err)

	server.shell(t, "rabbitmqctl set_vm_memory_high_watermark 0.6")
	for i, f := range floods {
		f.awaitMore(t, sent[i]+100)
		f.stop(t)
	}
}

// RabbitMQ rejects a message for a topic if one queue is full, though the others take it.
//
// An error matches both ErrNotAccepted and ErrOutcomeUnknown if RabbitMQ or an unknown broker rejects a message for a topic,
// if a broker answers with the outcome modified, or if Classic refuses a message because one queue of a virtual or composite
// destination is full. Some consumers may have received that message, so a sender must check for ErrNotSent before it sends
// again. Classic can have delivered copies even after ErrNotSent if a full destination both forwards and keeps messages
// (forwardOnly="false"), or if a later part of a composite destination fails for a reason other than space.
func TestClientReportsPartlyRefusedMessage(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, topic, roomy, full := s.service(t), s.topic(t, s.name), s.queue(t, s.name), s.name+".full"
		require.NoError(t, s.management.declare(patiently(t), full, map[string]any{"x-max-length": int64(0), "x-overflow": "reject-publish"}))
		for _, queue := range []string{s.name, full} {
			verb, to, replyTo := "POST", "/bindings", "$me"
			require.NoError(t, s.management.requests.Send(patiently(t), &amqp.Message{
				Properties: &amqp.MessageProperties{MessageID: queue, To: &to, Subject: &verb, ReplyTo: &replyTo},
				Value:      map[string]any{"source": "amq.topic", "destination_queue": queue, "binding_key": s.name, "arguments": map[string]any{}},
			}, nil))
			require.Equal(t, "204", *must(s.management.answers.Receive(patiently(t), nil)).Properties.Subject)
		}
		stamp, err := c.Send(patiently(t), topic.producer(), amqpjms.NewText(""))
		assert.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		assert.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		assert.NotErrorIs(t, err, amqpjms.ErrNotSent)
		assert.Equal(t, stamp.MessageID, must(c.mailbox(t, roomy.consumer()).next(t).MessageID()))
	}, installedRabbitMQ())
}

// Artemis drains a sender when a full address rejects a message, and gives no credit until there is room.
func TestClientKeepsFailingAtFullAddress(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.queue(t, "fail."+s.name)
		send := func() error {
			_, err := c.Send(patiently(t), q.producer(), amqpjms.NewText(strings.Repeat("x", 10_000)))
			return err
		}
		sent := 0
		for ; send() == nil; sent++ {
			require.Less(t, sent, 100, "the address takes every message")
		}
		for range 20 {
			err := send()
			var remote *amqp.Error
			require.ErrorAs(t, err, &remote)
			require.Contains(t, remote.Description, "is full")
			require.ErrorIs(t, err, amqpjms.ErrNotSent)
		}
		in := c.mailbox(t, q.consumer())
		for range sent {
			in.next(t)
		}
		require.Eventually(t, func() bool { return send() == nil }, patience, 10*time.Millisecond, "the address has room again")
	}, installedArtemis())
}
