//go:build interop

// This file has the scenarios that show whether a broker's settings keep groups in order and moving.

package interop

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A groupLog records the order in which all replicas together handle each group.
type groupLog struct {
	fails func(group string, seq int32) bool // says whether this attempt fails

	arrived, handled atomic.Int64 // handled does not count duplicates

	mu   sync.Mutex
	seqs map[string][]int32
}

func newGroupLog(fails func(group string, seq int32) bool) *groupLog {
	return &groupLog{fails: fails, seqs: map[string][]int32{}}
}

func (l *groupLog) handle(_ context.Context, v amqpjms.View) error {
	group, seq := must(v.GroupID()).Or(""), must(v.GroupSeq()).Or(0)
	if l.fails(group, seq) {
		return errors.New("not yet")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.seqs[group], seq) {
		l.seqs[group] = append(l.seqs[group], seq)
		l.handled.Add(1)
	}
	return nil
}

// replica consumes until the test ends, and returns once it is attached.
func (l *groupLog) replica(t *testing.T, s service, q node, o amqpjms.ConsumeOptions) *mailbox {
	t.Helper()
	o.Handlers = 4
	o.Key = func(v amqpjms.View) (amqpjms.GroupKey, error) {
		l.arrived.Add(1)
		return amqpjms.GroupKeyFrom(v.Property("JMSXGroupID"))
	}
	return s.start(t, q.consumer(), o, l.handle).attached(t, 1)
}

// reordered waits until n messages are handled, and returns the number of groups that were out of order.
func (l *groupLog) reordered(t *testing.T, n int) (groups int) {
	t.Helper()
	awaitCount(t, &l.handled, n)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seqs := range l.seqs {
		if !slices.IsSorted(seqs) {
			groups++
		}
	}
	return groups
}

func awaitCount(t *testing.T, count *atomic.Int64, n int) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.GreaterOrEqual(t, count.Load(), int64(n))
	}, 12*patience, 5*time.Millisecond)
}

// silence is how long a test watches for something that must not happen.
const silence = 3 * time.Second

func inGroup(group string, seq int32) *amqpjms.Message {
	return &amqpjms.Message{GroupID: amqpjms.Some(group), GroupSeq: amqpjms.Some(seq)}
}

// sendGroup sends the messages first to last of one group.
func (s service) sendGroup(t *testing.T, q node, group string, first, last int) {
	t.Helper()
	var ms []*amqpjms.Message
	for seq := first; seq <= last; seq++ {
		ms = append(ms, inGroup(group, int32(seq)))
	}
	s.sendAll(t, q, ms)
}

// sendRound sends message number seq of each of the groups prefix0, prefix1 and so on.
func (s service) sendRound(t *testing.T, q node, prefix string, groups int, seq int32) {
	t.Helper()
	ms := make([]*amqpjms.Message, groups)
	for i := range ms {
		ms[i] = inGroup(fmt.Sprint(prefix, i), seq)
	}
	for chunk := range slices.Chunk(ms, 500) {
		s.sendAll(t, q, chunk)
	}
}

// requireOrderAcrossReplicas gives two replicas 3,000 groups. Some messages keep failing until their successors are sent.
func (c *client) requireOrderAcrossReplicas(t *testing.T, q node) {
	const failing, healthy = 20, 2980
	var recovered atomic.Bool
	l := newGroupLog(func(group string, seq int32) bool { return group[0] == 'f' && seq == 1 && !recovered.Load() })
	producer := c.service(t)
	for range 2 {
		l.replica(t, c.service(t), q, amqpjms.ConsumeOptions{})
	}
	random := rand.New(rand.NewPCG(1, 2))
	for seq := int32(1); seq <= 2; seq++ {
		for _, i := range random.Perm(failing) { // in a fixed order, a round robin could keep them together by chance
			producer.send(t, q.producer(), inGroup(fmt.Sprint("failing", i), seq))
		}
		producer.sendRound(t, q, "healthy", healthy, seq)
	}
	awaitCount(t, &l.handled, 2*healthy)
	recovered.Store(true)
	require.Zero(t, l.reordered(t, 2*(failing+healthy)))
}

// retriedGroups is the number of groups that a scenario tries to reorder.
const retriedGroups = 10

// reordersDuringRetry lets one replica retry the first messages of some groups while other groups pass. Then a second
// replica joins, and the next messages are sent. It reports whether any of them overtakes.
func (c *client) reordersDuringRetry(t *testing.T, q node, others int, firstSeq int32) bool {
	var recovered atomic.Bool
	l := newGroupLog(func(group string, seq int32) bool { return group[0] == 'f' && seq == firstSeq && !recovered.Load() })
	producer := c.service(t)
	l.replica(t, c.service(t), q, amqpjms.ConsumeOptions{})
	producer.sendRound(t, q, "failing", retriedGroups, firstSeq)
	producer.sendRound(t, q, "healthy", others, 1)
	awaitCount(t, &l.arrived, retriedGroups+others)

	second := c.service(t)
	l.replica(t, second, q, amqpjms.ConsumeOptions{})
	second.sendRound(t, q, "failing", retriedGroups, firstSeq+1)
	awaitCount(t, &l.arrived, 2*retriedGroups+others)
	require.Eventually(t, func() bool { return second.Status().Consumers[0].Held == 0 }, patience, time.Millisecond)
	recovered.Store(true)
	return l.reordered(t, 2*retriedGroups+others) > 0
}

// reordersLongBatch sends 40 MB of one group in a single SendAll, faster than its consumer works, and reports
// whether any message overtakes.
func (c *client) reordersLongBatch(t *testing.T, q node) bool {
	l := newGroupLog(func(_ string, seq int32) bool {
		if seq == 1 {
			time.Sleep(silence) // a head start for the sender, in case the broker's disk is slow
		}
		time.Sleep(3 * time.Millisecond)
		return false
	})
	l.replica(t, c.service(t), q, amqpjms.ConsumeOptions{})
	ms := make([]*amqpjms.Message, 2000) // more than can be in flight, so that new ones arrive while others wait for room
	body := amqpjms.NewText(strings.Repeat("x", 20_000)).Body
	for i := range ms {
		ms[i] = inGroup("group", int32(i+1))
		ms[i].Body = body
	}
	_, err := c.service(t).SendAll(limitedTo(t, 12*patience), q.producer(), ms)
	require.NoError(t, err)
	return l.reordered(t, len(ms)) > 0
}

// reordersModes sends a group whose messages use the modes in turn, and reports whether any message overtakes.
func (c *client) reordersModes(t *testing.T, q node, modes ...amqpjms.DeliveryMode) bool {
	const messages = 10
	s, l := c.service(t), newGroupLog(func(string, int32) bool { return false })
	for i := range messages {
		s.send(t, amqpjms.Producer{Destination: q.destination, Mode: modes[i%len(modes)]}, inGroup("group", int32(i+1)))
	}
	l.replica(t, s, q, amqpjms.ConsumeOptions{})
	return l.reordered(t, messages) > 0
}

// checkOrderAfterReconnect drops the connection of the only consumer while it retries a message. The consumer
// reconnects, and the group's next messages are sent, before the broker notices.
func (c *client) checkOrderAfterReconnect(t *testing.T, q node, wantOrder bool) {
	const messages = 257 // more than the dead link can have credit for, so that the broker must use the new one or wait
	var recovered atomic.Bool
	l := newGroupLog(func(_ string, seq int32) bool { return seq == 1 && !recovered.Load() })
	s, proxy := c.serviceBehind(t, withoutTaps)
	in := l.replica(t, s, q, amqpjms.ConsumeOptions{})
	s.sendGroup(t, q, "group", 1, 1)
	in.next(t)
	proxy.resetClients(time.Hour)
	in.attached(t, 2)
	recovered.Store(true)
	s.sendGroup(t, q, "group", 2, messages)
	if wantOrder {
		time.Sleep(silence)
		require.Zero(t, l.handled.Load(), "messages that have overtaken the one on the dead link")
	} else {
		awaitCount(t, &l.handled, 1)
	}
	proxy.cutHalfOpen()
	inOrder := l.reordered(t, messages) == 0
	// Broker-J can still reorder a backlog as it changes hands. A quorum queue does so only at a second return.
	if !wantOrder || c.broker.product == rabbit {
		require.Equal(t, wantOrder, inOrder)
	}
}

// checkBacklogOfOneGroup shows that a failing group with this backlog blocks both replicas, and that each of the
// manual's workarounds lets other groups pass.
func (c *client) checkBacklogOfOneGroup(t *testing.T, backlog int) {
	const others = 100
	for _, test := range []struct {
		name    string
		options amqpjms.ConsumeOptions
		want    int // handled messages
	}{
		{"default", amqpjms.ConsumeOptions{}, 0},
		{"Held", amqpjms.ConsumeOptions{Held: backlog + others}, others},
		{"Attempts", amqpjms.ConsumeOptions{Attempts: 5}, backlog - 1 + others},
	} {
		t.Run(test.name, func(t *testing.T) {
			q, producer := c.queue(t, "backlog-"+test.name), c.service(t)
			sending, sent := context.WithCancel(t.Context())
			defer sent()
			l := newGroupLog(func(group string, seq int32) bool {
				<-sending.Done() // or the attempts could end before there is a backlog
				return group == "failing" && seq == 1
			})
			for range 2 {
				l.replica(t, c.service(t), q, test.options)
			}
			producer.sendGroup(t, q, "failing", 1, backlog)
			producer.sendRound(t, q, "healthy", others, 1)
			sent()
			if test.want == 0 {
				awaitCount(t, &l.arrived, 256) // the window is full
				time.Sleep(silence)
			}
			require.Zero(t, l.reordered(t, test.want))
			require.EqualValues(t, test.want, l.handled.Load())
		})
	}
}

// startBehindFailingGroup sends 3,000 messages of a failing group and one of a healthy group. Then it starts a
// consumer whose window has room for them all.
func (c *client) startBehindFailingGroup(t *testing.T, q node) *groupLog {
	s, l := c.service(t), newGroupLog(func(group string, _ int32) bool { return group == "failing" })
	for sent := 0; sent < 3000; sent += 500 {
		s.sendGroup(t, q, "failing", sent+1, sent+500)
	}
	s.sendGroup(t, q, "healthy", 1, 1)
	l.replica(t, s, q, amqpjms.ConsumeOptions{Held: 4000})
	return l
}
