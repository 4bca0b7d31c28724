//go:build interop

// This file checks the manual's advice on exclusive consumers, total order and consumer priority.

package interop

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestExclusiveConsumer(t *testing.T) {
	t.Parallel()
	t.Run("Broker-J", func(t *testing.T) {
		t.Parallel()
		block := "// in default/config/default.json, after the name\n" + exclusiveSetting(t, "Broker-J") + ",\n"
		c := brokerJWith(t, block, "ordered", "control")
		c.checkExclusiveConsumer(t, c.queue(t, "ordered"), c.queue(t, "control"), c.queue(t, "priority"))
	})
	t.Run("Artemis", func(t *testing.T) {
		t.Parallel()
		c := artemisWith(t, recommended(t, "artemis.md"), `<!-- inside <address-settings> -->
			<address-setting match="exclusive.#">`+exclusiveSetting(t, "Artemis")+`</address-setting>`)
		c.checkExclusiveConsumer(t, c.queue(t, "exclusive.ordered"), c.queue(t, "exclusive.control"), c.queue(t, "priority"))
	})
	t.Run("Classic", func(t *testing.T) {
		t.Parallel()
		s := installedActiveMQ().site(t)
		s.checkExclusiveConsumer(t, s.node(t, "ordered"), s.node(t, "control"), s.node(t, "priority"))
	})
	for _, queueType := range []string{"classic", "quorum"} {
		t.Run("RabbitMQ "+queueType, func(t *testing.T) {
			t.Parallel()
			s := installedRabbitMQ().site(t)
			exclusive := func() node {
				name := rand.Text()
				err := s.management.declare(patiently(t), name, map[string]any{"x-queue-type": queueType, exclusiveSetting(t, rabbit): true})
				require.NoError(t, err)
				return node{destination: amqpjms.Queue.Named(name)}
			}
			s.checkExclusiveConsumer(t, exclusive(), exclusive(), s.typed(t, "priority", queueType))
		})
	}
}

// exclusiveSetting returns the first code span in a broker's row of the manual's table.
func exclusiveSetting(t *testing.T, row string) string {
	t.Helper()
	pattern := regexp.MustCompile(`(?s)# One active consumer.*?\n\| ` + row + " \\| \\[?`(.*?)`")
	match := pattern.FindSubmatch(must(os.ReadFile("../../docs/groups.md")))
	require.NotNil(t, match, "groups.md has no setting for %s", row)
	return string(match[1])
}

// checkExclusiveConsumer needs two queues that are set up for an exclusive consumer, and a plain queue.
func (c *client) checkExclusiveConsumer(t *testing.T, ordered, control, plain node) {
	t.Run("total order with a Key", func(t *testing.T) { c.checkTotalOrder(t, ordered) })
	t.Run("a retry is overtaken without a Key", func(t *testing.T) { c.checkRetryIsOvertaken(t, control) })
	t.Run("priority", func(t *testing.T) { c.checkConsumerPriority(t, plain) })
}

// A replicaLog records which replica has handled which message, in one order for all replicas.
type replicaLog struct {
	handled atomic.Int64

	mu      sync.Mutex
	entries []string
}

// handler returns the handler of a replica. An attempt fails if fails returns true for the number of its message.
func (l *replicaLog) handler(replica string, fails func(n int) bool) func(context.Context, amqpjms.View) error {
	return func(_ context.Context, v amqpjms.View) error {
		n := must(strconv.Atoi(textIn(v)))
		if fails(n) {
			return errors.New("not yet")
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.entries = append(l.entries, handledBy(replica, n, n)...)
		l.handled.Add(1)
		return nil
	}
}

// await waits until n messages are handled, and returns all entries.
func (l *replicaLog) await(t *testing.T, n int) []string {
	t.Helper()
	awaitCount(t, &l.handled, n)
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries)
}

func neverFails(int) bool { return false }

// handledBy returns the entries of a replica that handles the messages first to last in order.
func handledBy(replica string, first, last int) (entries []string) {
	for n := first; n <= last; n++ {
		entries = append(entries, fmt.Sprint(replica, " ", n))
	}
	return entries
}

// sendUngrouped sends the numbers first to last as texts.
func (s service) sendUngrouped(t *testing.T, q node, first, last int) {
	t.Helper()
	var ms []*amqpjms.Message
	for n := first; n <= last; n++ {
		ms = append(ms, amqpjms.NewText(strconv.Itoa(n)))
	}
	s.sendAll(t, q, ms)
}

// awaitConsumer waits until the status of the service's only consumer meets a condition.
func (s service) awaitConsumer(t *testing.T, what string, met func(amqpjms.ConsumerStatus) bool) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		consumers := s.Status().Consumers
		assert.True(t, slices.ContainsFunc(consumers, met), "%+v", consumers)
	}, 6*patience, 5*time.Millisecond, what)
}

// startActiveAndStandby starts two replicas of an exclusive queue. The active one handles message 1 before the
// standby starts, so that the broker has chosen it. Only the active one's attempts can fail.
//
// Broker-J refuses the standby instead of letting it wait. The standby keeps retrying, so its Status.Err is set although
// nothing is wrong.
func (c *client) startActiveAndStandby(t *testing.T, q node, o amqpjms.ConsumeOptions, l *replicaLog, fails func(n int) bool) (active service, stop func()) {
	t.Helper()
	from := q.consumer()
	if c.broker.product == activeMQ().product {
		from.Destination.Name += exclusiveSetting(t, "Classic")
	}
	active, standby := c.service(t), c.service(t)
	first := active.start(t, from, o, l.handler("active", fails)).attached(t, 1)
	active.sendUngrouped(t, q, 1, 1)
	l.await(t, 1)

	second := standby.start(t, from, o, l.handler("standby", neverFails))
	if c.broker.product == brokerJ().product {
		standby.awaitConsumer(t, "the refusal", func(s amqpjms.ConsumerStatus) bool {
			_, refused := errors.AsType[*amqp.Error](s.Err)
			return refused
		})
		require.Error(t, standby.Status().Err)
	} else {
		second.attached(t, 1)
	}
	return active, first.stop
}

// checkTotalOrder lets the active replica retry one message until it succeeds, and then shuts the replica down
// while it retries another.
func (c *client) checkTotalOrder(t *testing.T, q node) {
	const retried, handedOver, lastHeld, last = 2, 6, 10, 15
	var l replicaLog
	var recovered atomic.Bool
	o := amqpjms.ConsumeOptions{
		Handlers: 4,
		Key:      func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom("all") },
		Backoff:  func(int) time.Duration { return 50 * time.Millisecond },
	}
	active, stop := c.startActiveAndStandby(t, q, o, &l, func(n int) bool {
		return n == retried && !recovered.Load() || n == handedOver
	})
	active.sendUngrouped(t, q, retried, lastHeld)
	active.awaitConsumer(t, "all messages wait behind the retry", func(s amqpjms.ConsumerStatus) bool {
		return s.Handled == 1 && s.Retried > 0 && s.Held == lastHeld-1
	})
	recovered.Store(true)
	l.await(t, handedOver-1)

	stop()
	active.sendUngrouped(t, q, lastHeld+1, last)
	require.Equal(t, slices.Concat(handledBy("active", 1, handedOver-1), handledBy("standby", handedOver, last)), l.await(t, last))
}

// checkRetryIsOvertaken lets message 2 fail until the later messages are handled.
func (c *client) checkRetryIsOvertaken(t *testing.T, q node) {
	const retried, last = 2, 10
	var l replicaLog
	active, _ := c.startActiveAndStandby(t, q, amqpjms.ConsumeOptions{}, &l, func(n int) bool {
		return n == retried && l.handled.Load() < last-1
	})
	active.sendUngrouped(t, q, retried, last)
	want := slices.Concat(handledBy("active", 1, 1), handledBy("active", retried+1, last), handledBy("active", retried, retried))
	require.Equal(t, want, l.await(t, last))
}

// startWithPriority starts a replica with a consumer priority, and returns once it is attached.
func (c *client) startWithPriority(t *testing.T, q node, priority int32, held int, handle func(context.Context, amqpjms.View) error) {
	t.Helper()
	from, o := q.consumer(), amqpjms.ConsumeOptions{Held: held}
	property := func(name string) func(*amqp.ReceiverOptions) {
		return func(o *amqp.ReceiverOptions) { o.Properties = map[string]any{name: priority} }
	}
	switch c.broker.product {
	case activeMQ().product:
		from.Destination.Name += fmt.Sprint("?consumer.priority=", priority)
	case rabbit:
		o.Link = property("rabbitmq:priority")
	default:
		o.Link = property("priority")
	}
	c.service(t).start(t, from, o, handle).attached(t, 1)
}

// checkConsumerPriority shows that the preferred replica gets all of a burst of at most half of Held, and that the
// other replica gets the excess of a larger burst.
func (c *client) checkConsumerPriority(t *testing.T, q node) {
	const held, burst = 40, 10
	var l replicaLog
	var stuck atomic.Bool
	producer, sent := c.service(t), 0
	send := func(n int) []string {
		producer.sendUngrouped(t, q, sent+1, sent+n)
		sent += n
		return l.await(t, sent)[sent-n:]
	}
	// Only a delivery proves that the broker has a replica's credit.
	awaitCredit := func(replica string) {
		for ctx := patiently(t); !slices.Equal(send(1), handledBy(replica, sent, sent)); {
			require.NoError(t, ctx.Err(), "the %s replica gets no message", replica)
		}
	}
	c.startWithPriority(t, q, 1, held, l.handler("other", neverFails))
	awaitCredit("other")
	c.startWithPriority(t, q, 9, held, l.handler("preferred", func(int) bool { return stuck.Load() }))
	awaitCredit("preferred")
	got := send(burst)
	require.Equal(t, handledBy("preferred", sent-burst+1, sent), got)

	// The preferred replica now finishes nothing, so only the other one can raise the count.
	stuck.Store(true)
	producer.sendUngrouped(t, q, sent+1, sent+held+burst)
	l.await(t, sent+burst)
}
