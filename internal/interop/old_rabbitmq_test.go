//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// rabbitMQ3 is conda-forge's RabbitMQ 3 with its AMQP 1.0 plugin.
func rabbitMQ3() broker {
	b := broker{name: "R3", product: rabbit, version: versionOf("rabbitmq", "3.13.7"), peer: amqpjms.RabbitMQ3(), user: "guest", password: "guest"}
	b.configure = func(t testing.TB) *server {
		dir, programs := t.TempDir(), filepath.Join(cache(t), "rabbitmq-"+b.version)
		if _, err := os.Stat(filepath.Join(programs, "bin", "rabbitmq-server")); err != nil {
			out, err := exec.Command("micromamba", "create", "-qy", "-p", programs, "-c", "conda-forge", "rabbitmq-server="+b.version).CombinedOutput()
			require.NoError(t, err, "micromamba installs RabbitMQ 3: %s", out)
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, "enabled_plugins"), []byte("[rabbitmq_amqp1_0].\n"), 0o600))
		return rabbitFrom(t, programs, dir)
	}
	return b
}

// declareBy091 declares a new queue over AMQP 0-9-1, as RabbitMQ 3 has no management node.
func (c *client) declareBy091(t *testing.T, queueType string) node {
	t.Helper()
	_, port, _ := net.SplitHostPort(c.hostPort)
	name := rand.Text()
	out, err := exec.Command(pika(t), "python/declare.py", port, name, fmt.Sprintf(`{"x-queue-type": %q}`, queueType)).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return c.queue(t, name)
}

// onOldRabbitMQ runs a test on a classic queue and on a quorum queue of RabbitMQ 3.
func onOldRabbitMQ(t *testing.T, test func(t *testing.T, s *site, q node)) {
	for _, queueType := range []string{"classic", "quorum"} {
		t.Run(queueType, func(t *testing.T) {
			s := rabbitMQ3().site(t)
			test(t, s, s.declareBy091(t, queueType))
		})
	}
}

func TestOldRabbitMQKeepsMessagesAcrossARestart(t *testing.T) {
	server := rabbitMQ3().own(t)
	admin := rabbitMQ3().dial(t, server.hostPort)
	c, classic, quorum := admin.service(t), admin.declareBy091(t, "classic"), admin.declareBy091(t, "quorum")
	require.Equal(t, rabbitMQ3().clientPeer(), c.Peer())
	in := c.mailbox(t, classic.consumer())
	stamp := c.send(t, quorum.producer(), amqpjms.NewText("before"))
	time.Sleep(quorumQueueSaved)
	server.restart(t)
	in.attached(t, 2)
	c.sendTexts(t, classic, "after")
	in.expect(t, "after")
	kept := c.mailbox(t, quorum.consumer()).next(t)
	assert.Equal(t, "before", textIn(kept))
	assert.Equal(t, stamp.MessageID, must(kept.MessageID()))
}

func TestOldRabbitMQGivesTextToEachReader(t *testing.T) { onOldRabbitMQ(t, textReachesEachReader) }

// About one end of a session in 200 gets no answer.
//
// Without the plugin rabbitmq_amqp1_0, Dial fails on RabbitMQ 3 with "unexpected protocol version 0.9.1" (untested).
// RabbitMQ 3 lacks every feature that RabbitMQ 4 lacks. In a name, only a slash is encoded. The broker does not always
// confirm that a consumer has detached. The Client then reconnects a minute later, and OpenConsumer.Leave waits until its
// deadline. A send to a full queue with reject-publish returns ErrOutcomeUnknown.
//
// Request is refused there even with a ReplyTo. Reply fails if an AMQP 0-9-1 requester's queue is exclusive, durable or
// auto-delete. Instead, Send to Destination{Kind: Queue, Address: "/reply-queue/NAME"}, with the correlation id from
// View.Answer. For a direct reply-to, Reply works, although the log says that the reply was dropped.
func TestOldRabbitMQCanAlwaysBeDialed(t *testing.T) {
	url := rabbitMQ3().urlAt("amqp", rabbitMQ3().start(t))
	for range 1000 {
		dialService(t, url, amqpjms.ClientOptions{}).close(t)
	}
}

func TestOldRabbitMQLosesNoPreSettledMessage(t *testing.T) {
	onOldRabbitMQ(t, losesNoPreSettledMessage)
}

func TestOldRabbitMQKeepsToItsCredit(t *testing.T) {
	onOldRabbitMQ(t, func(t *testing.T, s *site, q node) {
		const count, batch, held = 15_000, 100, 2000
		c := s.service(t)
		want, ms := oneGroup(count)
		c.sendAll(t, q, ms)
		var got []serial
		attaches := 0
		o := &amqpjms.ConsumeOptions{Batch: batch, BatchWait: time.Minute, Held: held, Limit: count, Attached: func() { attaches++ }}
		require.NoError(t, c.ConsumeBatches(limitedTo(t, 2*time.Minute), q.consumer(), o, func(_ context.Context, views []amqpjms.View) error {
			assert.LessOrEqual(t, c.Status().Consumers[0].Held, held)
			assert.Equal(t, batch, len(views), "the batch after %d messages", len(got))
			got = append(got, must(serialsOf(views))...)
			time.Sleep(10 * time.Millisecond)
			return nil
		}))
		require.Equal(t, 1, attaches)
		require.Equal(t, want, got)
	})
}

// A stream of RabbitMQ 3 drops a message's properties and group, and changes its type and timestamp. The two amqp1_0.convert
// settings keep the properties, and the rest must travel in the body.
//
// Those settings are amqp1_0.convert_amqp091_headers_to_app_props and amqp1_0.convert_app_props_to_amqp091_headers, both set
// to true in rabbitmq.conf. They also keep the headers of AMQP 0-9-1 senders that are strings or integers. No test sets
// them.
func TestOldRabbitMQResumesAStream(t *testing.T) {
	s := rabbitMQ3().site(t)
	stream := s.declareBy091(t, "stream")
	c, proxy := s.serviceBehind(t, withoutTaps)
	want, ms := oneGroup(50)
	sent := make(chan struct{})
	var cut sync.Once
	in := c.start(t, stream.consumer(), amqpjms.ConsumeOptions{}, func(ctx context.Context, v amqpjms.View) error {
		if must(serialOf(v)) == 2 {
			cut.Do(func() {
				<-sent
				proxy.cut()
				<-ctx.Done()
			})
		}
		return ctx.Err()
	}).attached(t, 1)
	s.service(t).sendAll(t, stream, ms)
	close(sent)
	for _, n := range append([]serial{0, 1, 2}, want[2:]...) {
		in.expect(t, n.text())
	}
}

// On a quorum queue of RabbitMQ 3, UntilEmpty can fail after 15 s if messages arrive or are requeued while the job runs.
// They stay queued for the next run. Even a trickle of new messages makes the job stop receiving, with or without
// PreSettled, so such a job should end by Limit or its context. A classic queue keeps a group's order at a shutdown, whereas
// a quorum queue may not.
func TestOldRabbitMQEndsAJob(t *testing.T) {
	onOldRabbitMQ(t, func(t *testing.T, s *site, q node) {
		c := s.service(t)
		for _, count := range []serial{0, 1, 1000} {
			want, ms := oneGroup(count)
			c.sendAll(t, q, ms)
			var got []serial
			require.NoError(t, c.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(_ context.Context, v amqpjms.View) error {
				got = append(got, must(serialOf(v)))
				return nil
			}))
			require.Equal(t, want, got)
		}
	})
}

// After it has answered a drain, a quorum queue can stop delivering to the link. The job must not take that for the end.
func TestOldRabbitMQEndsNoJobWithAMessageLeft(t *testing.T) {
	onOldRabbitMQ(t, func(t *testing.T, s *site, q node) {
		c := s.service(t)
		c.sendTexts(t, q, "first")
		handled := make(chan string, 20)
		o := &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 2, Held: 10}
		err := c.Consume(patiently(t), q.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
			handled <- textIn(v)
			if textIn(v) != "first" {
				return nil
			}
			time.Sleep(time.Second) // the idle handler makes the job ask
			for range 5 {
				if _, err := c.Send(ctx, q.producer(), amqpjms.NewText("late")); err != nil {
					return err
				}
			}
			return nil
		})
		left := c.takeTexts(t, q)
		require.Equal(t, 6, len(handled)+len(left))
		require.Equal(t, len(left) > 0, err != nil, "%d messages are left, and the error is %v", len(left), err)
	})
}

// Check names a part, and the Client warns of it, exactly if a queue of 3.13 fails on it.
//
// On RabbitMQ 3, a full queue with reject-publish closes the connection, so such a queue needs its own Client.
func TestOldRabbitMQFailsOnWhatCheckNames(t *testing.T) {
	long := strings.Repeat("x", 256)
	onOldRabbitMQ(t, func(t *testing.T, s *site, q node) {
		for name, fields := range map[string]amqp.MessageProperties{
			"ulong message-id":            {MessageID: uint64(7)},
			"ulong correlation-id":        {CorrelationID: uint64(7)},
			"uuid and binary":             {MessageID: amqp.UUID{200}, CorrelationID: []byte{255}},
			"correlation-id of 255 bytes": {CorrelationID: long[1:]},
			"long correlation-id":         {CorrelationID: long},
			"long binary message-id":      {MessageID: []byte(long)},
			"long reply-to":               {ReplyTo: &long},
			"long content-type":           {ContentType: &long},
			"long content-encoding":       {ContentEncoding: &long},
			"long subject and group":      {Subject: &long, GroupID: &long},
		} {
			t.Run(name, func(t *testing.T) {
				c, m := s.service(t), &amqp.Message{Properties: &fields, Value: "x"}
				named := strings.Contains(fmt.Sprint(must(amqpjms.CheckMessage(m, c.Peer()))), "ends the sender's link")
				err := c.Forward(patiently(t), q.destination, amqpjms.Consumer{}.ViewRaw(encode(t, m), time.Now()))
				assert.Equal(t, named && strings.HasPrefix(s.version(), "3.13."), err != nil, "%v", err)
				assert.Equal(t, named, c.log.contains("may mistreat"))
			})
		}
		t.Run("delivery annotation", func(t *testing.T) {
			m := &amqp.Message{DeliveryAnnotations: amqp.Annotations{"x-hop": "a"}, Value: "x"}
			assert.Contains(t, fmt.Sprint(must(amqpjms.CheckMessage(m, s.broker.peer))), "ends the sender's link")
			assert.NoError(t, s.service(t).Forward(patiently(t), q.destination, amqpjms.Consumer{}.ViewRaw(encode(t, m), time.Now())), "which drops it")
			sender, err := s.session.NewSender(patiently(t), s.broker.address(t, q.destination), nil)
			require.NoError(t, err)
			assert.Error(t, sender.Send(limitedTo(t, patience), m, nil))
		})
	})
}
