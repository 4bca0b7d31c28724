//go:build interop

package interop

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A jobQueue is a queue of numbered messages, with a record of what became of them.
type jobQueue struct {
	node
	t      *testing.T
	site   *site
	groups int    // job n is in group n % groups; 0 means no groups
	series string // is part of the names of groups, so a new one starts new groups
	sent   int

	mu      sync.Mutex
	handled []int // in the order of the first success
	dead    []int
}

// jobs returns an empty jobQueue. On RabbitMQ it is a quorum queue.
func (s *site) jobs(t *testing.T, groups int) *jobQueue {
	q, dead := s.withDeadLetters(t, s.name, "quorum")
	j := &jobQueue{node: q, t: t, site: s, groups: groups}
	from := dead.consumer()
	if s.broker.product != rabbit { // all tests share the dead-letter queue
		from.Selector = "jobs = '" + q.destination.Name + "'"
	}
	s.service(t).start(t, from, amqpjms.ConsumeOptions{}, func(_ context.Context, v amqpjms.View) error {
		j.record(&j.dead, textIn(v))
		return nil
	})
	return j
}

// add sends count jobs in order. It does not wait for each, which would take a write to disk.
func (j *jobQueue) add(count int) {
	ctx, b := limitedTo(j.t, startLimit), j.site.broker
	sender, err := j.site.session.NewSender(ctx, b.address(j.t, j.destination), &amqp.SenderOptions{TargetCapabilities: b.kindCapabilities(amqpjms.Queue)})
	require.NoError(j.t, err)
	defer sender.Close(ctx)
	receipts := make([]amqp.SendReceipt, count)
	for i := range receipts {
		m := text(strconv.Itoa(j.sent))
		m.ApplicationProperties = map[string]any{"jobs": j.destination.Name}
		prepare(j.t, j.site.producer(j.node), m)
		if j.groups > 0 {
			m.Properties.GroupID = new(j.groupOf(j.sent))
		}
		receipts[i], err = sender.SendWithReceipt(ctx, m, nil)
		require.NoError(j.t, err)
		j.sent++
	}
	for _, receipt := range receipts {
		state, err := receipt.Wait(ctx)
		require.NoError(j.t, err)
		require.IsType(j.t, &amqp.StateAccepted{}, state)
	}
}

// groupOf returns the group of job n. No other queue has it: in the shared dead-letter queue, the broker
// would keep the group for the consumer of another test, whose selector does not match.
func (j *jobQueue) groupOf(n int) string { return fmt.Sprint(j.site.name, "-", j.series, n%j.groups) }

func (j *jobQueue) record(list *[]int, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if n, err := strconv.Atoi(text); assert.NoError(j.t, err) && !slices.Contains(*list, n) {
		*list = append(*list, n)
	}
}

func (j *jobQueue) handle(_ context.Context, v amqpjms.View) error {
	j.record(&j.handled, textIn(v))
	return nil
}

// finished reports whether every job was handled or dead-lettered.
func (j *jobQueue) finished() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	seen := slices.Concat(j.handled, j.dead)
	slices.Sort(seen)
	return len(slices.Compact(seen)) == j.sent
}

// await waits until the condition holds or no job is left.
func (j *jobQueue) await(condition func() bool) {
	j.t.Helper()
	if !assert.Eventually(j.t, func() bool { return condition() || j.finished() }, 6*patience, 5*time.Millisecond) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.t.Fatalf("the consumer stalled: of %d jobs, %v were handled and %v dead-lettered", j.sent, ranges(j.handled), ranges(j.dead))
	}
}

// ranges shortens 1 2 3 7 to 1-3 7.
func ranges(numbers []int) (parts []string) {
	for i, first := 0, 0; i < len(numbers); i++ {
		if i+1 < len(numbers) && numbers[i+1] == numbers[i]+1 {
			continue
		}
		part := strconv.Itoa(numbers[first])
		if first < i {
			part += "-" + strconv.Itoa(numbers[i])
		}
		parts, first = append(parts, part), i+1
	}
	return parts
}

// audit waits for all jobs, and checks that the broker gave up only these.
func (j *jobQueue) audit(givenUp ...int) {
	j.t.Helper()
	j.await(j.finished)
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.Equal(j.dead, givenUp) {
		j.t.Errorf("%d of %d jobs were handled and %d dead-lettered, starting with %v; want %v dead-lettered",
			len(j.handled), j.sent, len(j.dead), j.dead[:min(5, len(j.dead))], givenUp)
	}
}

// auditOrder checks that the jobs before end were first handled in the order of their groups.
func (j *jobQueue) auditOrder(end int) {
	j.t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	last := map[int]int{}
	for _, n := range j.handled {
		if n >= end {
			continue
		}
		if n < last[n%j.groups] {
			j.t.Fatalf("job %d was first handled after job %d of its group; the order was %v", n, last[n%j.groups], ranges(j.handled))
		}
		last[n%j.groups] = n
	}
}

// count returns how many jobs were handled.
func (j *jobQueue) count() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.handled)
}

// onShapes runs a test with 1 and 16 handlers and each number of groups, in parallel.
func onShapes(t *testing.T, name string, groupCounts []int, test func(t *testing.T, s *site, handlers, groups int), brokers ...broker) {
	for _, handlers := range []int{1, 16} {
		for _, groups := range groupCounts {
			t.Run(fmt.Sprintf("%s,handlers=%d,groups=%d", name, handlers, groups), func(t *testing.T) {
				t.Parallel()
				on(t, func(t *testing.T, s *site) { test(t, s, handlers, groups) }, brokers...)
			})
		}
	}
}
