package clienttest

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// withGroupProperty encodes a text with the application property JMSXGroupID. As in rig.publish, "a/1" has the group-id "a".
func withGroupProperty(text string, property any) []byte {
	m := &amqp.Message{Value: text, ApplicationProperties: map[string]any{"JMSXGroupID": property}}
	if group, _, ok := strings.Cut(text, "/"); ok {
		m.Properties = &amqp.MessageProperties{GroupID: &group}
	}
	return must(m.MarshalBinary())
}

func TestGroupPropertyOrders(t *testing.T) {
	type row struct {
		first  any // the property of a message that keeps failing
		second []byte
		key    func(amqpjms.View) (amqpjms.GroupKey, error)
		waits  bool
	}
	onlyGroupID := func(v amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom(v.Property("JMSXGroupID")) }
	paths := everyConsume()
	paths["Workers"] = func(g *rig, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(amqpjms.View) error) <-chan error {
		w, receiver := &amqpjms.Workers{Handlers: 1, Held: 2, Retries: 1000, Key: o.Key}, g.ownReceiver(from)
		return inBackground(func() error {
			err := w.Run(g.within(time.Hour), receiver, func(_ context.Context, v amqpjms.View) (amqpjms.Outcome, error) { return 0, handle(v) })
			if errors.Is(err, context.DeadlineExceeded) {
				return nil
			}
			return err
		})
	}
	for name, row := range map[string]row{
		"same property":           {first: "a", second: withGroupProperty("2", "a"), waits: true},
		"same group-id":           {first: "a", second: withGroupProperty("a/2", nil), waits: true},
		"same number":             {first: int32(7), second: withGroupProperty("2", "7"), waits: true},
		"the group-id wins":       {first: "a", second: withGroupProperty("b/2", "a")},
		"another group":           {first: "a", second: withGroupProperty("2", "b")},
		"null":                    {second: withGroupProperty("2", nil)},
		"empty":                   {first: "", second: withGroupProperty("2", "")},
		"a value without a text":  {first: []any{"a"}, second: withGroupProperty("2", []any{"a"})},
		"a Key of only group-ids": {first: "a", second: withGroupProperty("2", "a"), key: onlyGroupID},
	} {
		t.Run(name, func(t *testing.T) {
			withRigs(t, paths, func(t *testing.T, g *rig, consume consumeFunc) {
				g.dial()
				g.broker.Publish("q", withGroupProperty("1", row.first))
				done := consume(g, fromQueue("q"), amqpjms.ConsumeOptions{Key: row.key}, func(v amqpjms.View) error {
					if textIn(v) == "1" {
						return io.EOF
					}
					_, err := io.WriteString(&g.handled, textIn(v))
					return err
				})
				time.Sleep(time.Second) // so that the messages are in different batches
				g.broker.Publish("q", row.second)
				require.NoError(t, <-done)
				require.Equal(t, row.waits, g.handled.String() == "", g.handled.String())
				require.NotContains(t, g.logs.String(), "given up")
			})
		})
	}
}

func TestMalformedPropertiesAreNoGroup(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.broker.Publish("q", []byte("\x00\x53\x74\xc1\x03\x02\xa1\x0b\x00\x53\x77\xa1\x011"))
		require.NoError(t, <-g.consume(fromQueue("q"), nil, nil))
		require.Equal(t, "1", g.handled.String())
	})
}

// Artemis does not withhold such a group from the next consumer while it takes unsettled messages back.
func TestStopReleasesAGroupThatArtemisDoesNotKnow(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.announce(namedArtemis, "2.57.0")
		g.dial()
		g.broker.Publish("q", withGroupProperty("1", "a"))
		require.NoError(t, g.Consume(g.canceledAfter(time.Second), fromQueue("q"), nil, failAlways))
		require.Equal(t, 1, g.releases())
	})
}
