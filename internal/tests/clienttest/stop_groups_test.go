// This file tests which messages a stopping consumer releases on Artemis, and which it leaves to the end of its link.

package clienttest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func (g *rig) releases() int { return g.outcomes(string(amqptest.Released())) }

// canceledAfter returns a context that is canceled, as by a signal, long before its deadline.
func (g *rig) canceledAfter(d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(g.within(time.Hour))
	time.AfterFunc(d, cancel)
	return ctx
}

func failAlways(context.Context, amqpjms.View) error { return errors.New("not now") }

func TestStopLeavesGroupedMessagesUnsettledOnArtemis(t *testing.T) {
	const all, ungrouped = 3, 1
	type row struct {
		product, version string
		chosen           amqpjms.Peer
		key              func(amqpjms.View) (amqpjms.GroupKey, error)
		returned         int // by a disposition
	}
	oneGroup := func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom("all") }
	withRigs(t, map[string]row{
		"2.31":                         {product: namedArtemis, version: "2.31.0", returned: ungrouped},
		"a vendor's build":             {product: namedArtemis, version: "2.33.0.vendor-00010", returned: ungrouped},
		"3.0":                          {product: namedArtemis, version: "3.0.0", returned: ungrouped},
		"with another Peer":            {product: namedArtemis, version: "2.57.0", chosen: amqpjms.BrokerJ(), returned: ungrouped},
		"2.30":                         {product: namedArtemis, version: "2.30.0", returned: all},
		"2.4":                          {product: namedArtemis, version: "2.4.0", returned: all},
		"no version":                   {product: namedArtemis, returned: all},
		"with a Key":                   {product: namedArtemis, version: "2.57.0", key: oneGroup, returned: all},
		"no product":                   {version: "2.57.0", chosen: amqpjms.Artemis(), returned: all},
		"a router with Artemis's Peer": {product: "skupper-router", version: "3.4.0", chosen: amqpjms.Artemis(), returned: all},
		"Broker-J with Artemis's Peer": {product: namedBrokerJ, version: "10.1.0", chosen: amqpjms.Artemis(), returned: all},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, row.version)
		g.options.Peer = row.chosen
		g.dial()
		g.publish("q", "a/1", "no group", "a/2")
		o := amqpjms.ConsumeOptions{Held: all, Key: row.key, Settled: func(amqpjms.View, error) { t.Error("Settled is called") }}
		require.NoError(t, g.Consume(g.canceledAfter(time.Second), fromQueue("q"), &o, failAlways))
		require.Equal(t, row.returned, g.outcomes(""))
		require.Equal(t, []string{"a/1", "no group", "a/2"}, g.queued("q"))
	})
}

// A last-value queue deletes a released value, but keeps one that returns with the end of its link.
func TestStopLeavesLastValuesUnsettledOnArtemis(t *testing.T) {
	type row struct {
		product, version string
		property         string // of a message without a group
		key              func(amqpjms.View) (amqpjms.GroupKey, error)
		released         int
	}
	const lastValue = "_AMQ_LVQ_NAME"
	noGroup := func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, nil }
	withRigs(t, map[string]row{
		"2.31":             {product: namedArtemis, version: "2.31.0", property: lastValue},
		"2.57":             {product: namedArtemis, version: "2.57.0", property: lastValue},
		"another property": {product: namedArtemis, version: "2.57.0", property: "symbol", released: 1},
		"with a Key":       {product: namedArtemis, version: "2.57.0", property: lastValue, key: noGroup, released: 1},
		"2.30":             {product: namedArtemis, version: "2.30.0", property: lastValue, released: 1},
		"Broker-J":         {product: namedBrokerJ, version: "10.1.0", property: lastValue, released: 1},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, row.version)
		g.dial()
		value := &amqp.Message{Value: "value", ApplicationProperties: map[string]any{row.property: "ACME"}}
		g.broker.Publish("q", must(value.MarshalBinary()))
		o := &amqpjms.ConsumeOptions{Held: 2, Key: row.key}
		require.NoError(t, g.Consume(g.canceledAfter(time.Second), fromQueue("q"), o, failAlways))
		require.Equal(t, row.released, g.releases())
		require.Equal(t, row.released, g.outcomes(""))
		require.Equal(t, []string{"value"}, g.queued("q"))
	})
}

func TestStopReleasesAPlainMessageBetweenLastValuesOnArtemis(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.announce(namedArtemis, "2.57.0")
		g.dial()
		publishValue := func(key string) {
			value := &amqp.Message{Value: key, ApplicationProperties: map[string]any{"_AMQ_LVQ_NAME": key}}
			g.broker.Publish("q", must(value.MarshalBinary()))
		}
		publishValue("first")
		g.publish("q", "plain")
		publishValue("second")
		require.NoError(t, g.Consume(g.canceledAfter(time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{Held: 3}, failAlways))
		require.Equal(t, 1, g.releases())
		require.Equal(t, []string{"first", "plain", "second"}, g.queued("q"))
	})
}

// The expired message has its outcome already, and waits in a batch behind the failing one.
func TestStopSettlesADecidedMessageOfAGroupOnArtemis(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.announce(namedArtemis, "2.57.0")
		g.dial()
		g.publish("q", "a/1")
		group, past := "a", time.Now().Add(-time.Hour)
		expired := &amqp.Message{Value: "a/2", Properties: &amqp.MessageProperties{GroupID: &group, AbsoluteExpiryTime: &past}}
		g.broker.Publish("q", must(expired.MarshalBinary()))
		o := &amqpjms.ConsumeOptions{Batch: 2, Held: 2, SkipExpired: true}
		require.NoError(t, g.ConsumeBatches(g.canceledAfter(time.Second), fromQueue("q"), o, func(context.Context, []amqpjms.View) error {
			return errors.New("not now")
		}))
		require.Equal(t, 1, g.outcomes(""))
		require.Zero(t, g.releases())
	})
}

// The next run of a job relies on the broker's redelivery-delay to get past a message that keeps failing.
func TestJobReleasesGroupsOnArtemisOnlyIfItHoldsAFailedMessage(t *testing.T) {
	type row struct {
		options amqpjms.ConsumeOptions
		ends    func(*rig, time.Duration) context.Context
	}
	jobs := map[string]row{
		"Limit":      {amqpjms.ConsumeOptions{Held: 3, Limit: 5}, (*rig).canceledAfter},
		"UntilEmpty": {amqpjms.ConsumeOptions{Held: 3, UntilEmpty: true}, (*rig).canceledAfter},
		"deadline":   {amqpjms.ConsumeOptions{Held: 3}, (*rig).within},
	}
	run := func(g *rig, job row, handle func(context.Context, amqpjms.View) error) {
		g.announce(namedArtemis, "2.57.0")
		g.dial()
		g.publish("q", "a/1", "a/2", "a/3")
		err := g.Consume(job.ends(g, time.Second), fromQueue("q"), &job.options, handle)
		require.Equal(g.t, job.options.Limit > 0 || job.options.UntilEmpty, errors.Is(err, context.Canceled), "%v", err)
	}
	t.Run("failed", func(t *testing.T) {
		withRigs(t, jobs, func(t *testing.T, g *rig, job row) {
			run(g, job, failAlways)
			require.Equal(t, 3, g.releases())
		})
	})
	t.Run("healthy", func(t *testing.T) {
		withRigs(t, jobs, func(t *testing.T, g *rig, job row) {
			run(g, job, func(context.Context, amqpjms.View) error {
				time.Sleep(2 * time.Second)
				return nil
			})
			require.Zero(t, g.releases())
			require.Equal(t, []string{"a/2", "a/3"}, g.queued("q"))
		})
	})
}

// Artemis delays the input of a commit that it rolls back, so it must delay the rest of the group too.
func TestFailedCommitReleasesItsGroupOnArtemis(t *testing.T) {
	type row struct {
		outcome   []byte
		stopAfter time.Duration
	}
	refused := amqptest.RejectedWith("amqp:transaction:rollback")
	withTxRigs(t, map[string]row{
		"refused":               {refused, time.Minute},
		"refused during a stop": {refused, time.Second},
		"unknown outcome":       {amqptest.NoAnswer(), time.Minute},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(namedArtemis, "2.57.0")
		outcome := row.outcome
		g.broker.Commit = func([][]byte) []byte {
			defer func() { outcome = amqptest.Accepted() }()
			return outcome
		}
		g.dial()
		g.publish("q", "a/1", "a/2")
		time.AfterFunc(3*time.Second, func() { // an operator ends the wait for an unanswered commit
			g.broker.DetachWith(amqptest.Coordinator, amqptest.Failure("amqp:link:detach-forced", nil))
		})
		slowRelay := func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(2 * time.Second)
			return relay(ctx, tx, v)
		}
		require.NoError(t, g.ConsumeTx(g.canceledAfter(row.stopAfter), fromQueue("q"), &amqpjms.ConsumeOptions{Held: 2}, slowRelay))
		require.Equal(t, 1, g.releases())
	})
}

// The connection drops in place of the detach, and the broker notices after a minute.
func TestUntilEmptyWaitsForAGroupThatWasLeftUnsettled(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.announce(namedArtemis, "2.57.0")
		first := cutAtDetach{halfOpen{g.broker.Dial()}}
		defer time.AfterFunc(time.Minute, func() { first.Conn.Close() }).Stop()
		defer first.Conn.Close()
		g.dialsFirst(first)
		g.dial()
		g.publish("q", "a/1")
		require.NoError(t, g.Consume(g.canceledAfter(time.Second), fromQueue("q"), nil, failAlways))
		require.Zero(t, g.releases())
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), nil))
		require.Equal(t, "a/1", g.handled.String())
	})
}
