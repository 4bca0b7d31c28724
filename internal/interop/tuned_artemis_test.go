//go:build interop

// This file restarts replicas on an Artemis that delays redeliveries, and pages.

package interop

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This test needs Artemis 2.31 or later. INTEROP_OLD=artemis-2.31.2 selects that release.
//
// With default-group-rebalance-pause-dispatch, a new replica makes an Artemis queue stop silently until the next send, and
// one failing message stops every group, so leave that setting false. With fewer consumers than
// default-consumers-before-dispatch, a queue looks empty, so leave that at 0.
//
// A redelivery-delay also delays the healthy messages that a consumer releases, which reorders their groups, or a whole
// exclusive queue. The Client's shutdown does not avoid that if Artemis is older than 2.31, if the consumer has a Key, or if
// a sender sets the group in an application property. Nor does a job with Limit, UntilEmpty or a deadline that ends while a
// message is still failing, nor Workers, nor a ConsumeTx whose commit fails. With persist-delivery-count-before-delivery, or
// a durable queue on activemq.notifications, a shutdown reorders groups mostly if several consumers of one Client stop
// together. Even without those settings, another connection that keeps dropping can make a shutdown reorder groups.
//
// An address starts to page at its max-size-bytes, or at global-max-size, if its address-full-policy is PAGE, which is the
// default. At that moment Artemis sometimes reorders a SendAll. One Send at a time, or Transact to a single destination,
// keeps the order.
//
// These are Artemis's symptoms. "Incorrect Routing Type" means that the name is of the other kind, queue or topic. "filter
// mismatch", AMQ229082 and AMQ229083 mean that a consumer's selector, topic or NoLocal conflicts with an existing queue. The
// broker logs AMQ224127 if a busy or failing group blocks the queue, which leaves other replicas idle. It logs AMQ222148 or
// AMQ222289 if a dead letter is lost, because its dead-letter address has no queue, or because of
// auto-create-dead-letter-resources. A slow-consumer-policy of KILL shows as a repeated "connection lost". With
// default-group-rebalance, the queue can stop delivering when a replica joins.
func TestTunedArtemis(t *testing.T) {
	t.Parallel()
	c := artemis().withXML(t, "ConfiguredArtemis", "tuned-artemis.xml", []string{recommended(t, "artemis.md")})
	for _, delay := range []struct{ name, prefix string }{{"1 ms", "brief."}, {"1 s", ""}} {
		for _, call := range []string{"Consume", "ConsumeBatches", "ConsumeTx"} {
			t.Run(delay.name+", "+call, func(t *testing.T) {
				r := rollingRestart{call: call, in: c.queue(t, delay.prefix+call), restarts: testsize.Pick(16, 200)}
				require.Zero(t, r.run(t, c.client), "groups out of order")
				require.Contains(t, c.pagedAddresses(), r.in.destination.Name)
			})
		}
	}
	t.Run("a Key loses the order", func(t *testing.T) {
		r := rollingRestart{call: "Consume", in: c.queue(t, "keyed"), restarts: 4}
		r.options.Key = func(v amqpjms.View) (amqpjms.GroupKey, error) {
			return amqpjms.GroupKeyFrom(v.Property("JMSXGroupID"))
		}
		require.Positive(t, r.run(t, c.client), "groups out of order")
	})
}

// pagedAddresses returns the addresses for which an Artemis has written pages.
func (c configured) pagedAddresses() (names []string) {
	for _, file := range must(filepath.Glob(filepath.Join(filepath.Dir(c.path), "data/paging/*/address.txt"))) {
		names = append(names, strings.TrimSpace(string(must(os.ReadFile(file)))))
	}
	return names
}

// A rollingRestart shuts down and restarts two replicas in turn, while they work on a backlog and more is sent.
type rollingRestart struct {
	call     string // the method of the Client that consumes
	options  amqpjms.ConsumeOptions
	in       node
	restarts int

	out     node // of ConsumeTx
	log     *groupLog
	effects atomic.Int64 // unlike the log, this counts duplicates
}

// run returns how many groups were out of order. It requires that each message takes effect once, and that no
// delivery count rises.
func (r *rollingRestart) run(t *testing.T, c *client) int {
	const groups, backlog, perRestart = 25, 60, 4 // the last two count rounds of one message for each group
	body := amqpjms.NewText(strings.Repeat("x", 8000)).Body
	producer, rounds := c.service(t), 0
	send := func(more int) {
		for range more { // one round at a time, since Artemis can reorder the messages in flight when it starts to page
			rounds++
			ms := make([]*amqpjms.Message, groups)
			for group := range ms {
				ms[group] = inGroup(fmt.Sprint(group), int32(rounds))
				ms[group].Body = body
			}
			producer.sendAll(t, r.in, ms)
		}
	}
	r.log = newGroupLog(func(string, int32) bool { return false })
	if r.call == "ConsumeTx" {
		r.out = c.queue(t, r.in.destination.Name+".out")
		defer r.start(t, c.service(t), "Consume", r.out)()
	}
	send(backlog)
	stops := [2]func(){r.start(t, c.service(t), r.call, r.in), r.start(t, c.service(t), r.call, r.in)}
	for i := range r.restarts {
		send(perRestart)
		awaitCount(t, &r.log.handled, (i+1)*perRestart*groups)
		stops[i%2]()
		stops[i%2] = r.start(t, c.service(t), r.call, r.in)
	}
	reordered := r.log.reordered(t, rounds*groups)
	stops[0]()
	stops[1]()
	require.EqualValues(t, rounds*groups, r.effects.Load(), "messages that took effect")
	return reordered
}

// start runs a replica until stop shuts it down gracefully.
func (r *rollingRestart) start(t *testing.T, s service, call string, from node) (stop func()) {
	work := func(v amqpjms.View) {
		assert.EqualValues(t, 1, v.DeliveryCount(), "delivery count")
		time.Sleep(2 * time.Millisecond)
	}
	apply := func(ctx context.Context, v amqpjms.View) error {
		work(v)
		r.effects.Add(1)
		return r.log.handle(ctx, v)
	}
	o := r.options
	o.Handlers = 4
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		var err error
		switch call {
		case "Consume":
			err = s.Consume(ctx, from.consumer(), &o, apply)
		case "ConsumeBatches":
			o.Batch = 10
			err = s.ConsumeBatches(ctx, from.consumer(), &o, func(ctx context.Context, batch []amqpjms.View) error {
				for _, v := range batch {
					assert.NoError(t, apply(ctx, v))
				}
				return nil
			})
		case "ConsumeTx":
			err = s.ConsumeTx(ctx, from.consumer(), &o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				work(v)
				_, err := tx.Send(r.out.producer(), inGroup(must(v.GroupID()).Or(""), must(v.GroupSeq()).Or(0)))
				return err
			})
		}
		assert.NoError(t, err)
	})
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		s.close(t)
	})
	t.Cleanup(stop)
	return stop
}
