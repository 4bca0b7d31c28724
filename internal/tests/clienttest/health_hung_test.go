package clienttest

import (
	"cmp"
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestHungAfter(t *testing.T) {
	type row struct {
		name      string
		hungAfter time.Duration
	}
	withRigs(t, map[string]row{
		"the default": {"a handler", 0},
		"handler":     {"a handler", time.Minute},
		"Key":         {"ConsumeOptions.Key", time.Minute},
		"Settled":     {"ConsumeOptions.Settled", time.Minute},
		"Attached":    {"ConsumeOptions.Attached", time.Minute},
	}, func(t *testing.T, g *rig, row row) {
		limit := cmp.Or(row.hungAfter, 30*time.Minute)
		call := func(name string) {
			if name == row.name {
				time.Sleep(limit + 20*time.Second)
			}
		}
		g.dial()
		g.publish("q", "1")
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{
			HungAfter: row.hungAfter,
			Attached:  func() { call("ConsumeOptions.Attached") },
			Key:       func(amqpjms.View) (k amqpjms.GroupKey, _ error) { call("ConsumeOptions.Key"); return k, nil },
			Settled:   func(amqpjms.View, error) { call("ConsumeOptions.Settled") },
		}, func(ctx context.Context, _ amqpjms.View) error { call("a handler"); return ctx.Err() })
		time.Sleep(limit - time.Second)
		require.NoError(t, g.Status().Err)
		require.NotContains(t, g.logs.String(), "may hang")
		time.Sleep(2 * time.Second)
		require.Contains(t, g.logged("consumer may hang"), row.name+" has run for")
		g.requireHealth(15*time.Second, row.name+" has run for")
		time.Sleep(5 * time.Second)
		g.requireHealth(2*time.Minute, "")
		require.Equal(t, "1", g.handled.String(), "nothing was canceled")
		require.Equal(t, 1, strings.Count(g.logs.String(), "consumer may hang"))
	})
}

func TestHungAfterCountsEachCallByItself(t *testing.T) {
	withRigs(t, map[string]time.Duration{"a minute": time.Minute, "never": math.MaxInt64}, func(t *testing.T, g *rig, limit time.Duration) {
		g.dial()
		g.publish("q", numbered("", 3)...)
		o := &amqpjms.ConsumeOptions{HungAfter: limit, Settled: func(amqpjms.View, error) { time.Sleep(50 * time.Second) }}
		g.consume(fromQueue("q"), o, taking(50*time.Second))
		g.requireHealth(10*time.Minute, "")
		require.NotContains(t, g.logs.String(), "may hang")
	})
}

func TestHungAfterOutlastsTheLinkAndAStop(t *testing.T) {
	withRigs(t, map[string]bool{"a lost link": false, "a stop": true}, func(t *testing.T, g *rig, stops bool) {
		g.dial()
		g.publish("q", "1")
		ctx, stop := context.WithCancel(t.Context())
		o := &amqpjms.ConsumeOptions{HungAfter: time.Minute, Grace: time.Hour}
		done := inBackground(func() error { return g.Consume(ctx, fromQueue("q"), o, taking(2*time.Minute)) })
		time.Sleep(time.Second)
		if stops {
			stop()
		} else {
			g.broker.Cut()
		}
		time.Sleep(time.Minute)
		require.ErrorContains(t, g.Status().Err, "a handler has run for")
		g.logged("consumer may hang")
		stop()
		require.NoError(t, <-done)
	})
}

func TestNegativeHungAfterIsRefused(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		require.ErrorContains(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{HungAfter: -1}, nil), "negative (ConsumeOptions.HungAfter)")
	})
}
