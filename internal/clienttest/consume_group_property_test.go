package clienttest

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/recipes"
	"github.com/stretchr/testify/require"
)

const groupPropertyWarning = "JMSXGroupID as an application property"

// withGroupProperty encodes a text with the application property JMSXGroupID. As in rig.publish, "a/1" has the group-id "a".
func withGroupProperty(text string, property any) []byte {
	m := &amqp.Message{Value: text, ApplicationProperties: map[string]any{"JMSXGroupID": property}}
	if group, _, ok := strings.Cut(text, "/"); ok {
		m.Properties = &amqp.MessageProperties{GroupID: &group}
	}
	return must(m.MarshalBinary())
}

func (g *rig) requireGroupPropertyWarnings(want int) {
	g.t.Helper()
	require.Equal(g.t, want, strings.Count(g.logs.String(), groupPropertyWarning), g.logs.String())
}

func TestGroupPropertyWarning(t *testing.T) {
	type row struct {
		before  []string
		message []byte
		err     error // of every handler call
		key     func(amqpjms.View) (amqpjms.GroupKey, error)
		want    int
	}
	grouped := withGroupProperty("1", "a")
	noKey := func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, nil }
	withRigs(t, map[string]row{
		"first message":             {message: grouped, want: 1},
		"first message is retried":  {message: grouped, err: io.EOF, want: 1},
		"number":                    {message: withGroupProperty("1", int32(7)), want: 1},
		"later message is retried":  {before: []string{"0"}, message: grouped, err: io.EOF, want: 1},
		"later message is rejected": {before: []string{"0"}, message: grouped, err: amqpjms.Permanent(io.EOF), want: 1},
		"later message is healthy":  {before: []string{"0"}, message: grouped},
		"group-id too":              {message: withGroupProperty("a/1", "a"), err: io.EOF},
		"empty group-id too":        {message: withGroupProperty("/1", "a"), err: io.EOF},
		"only a group-id":           {before: []string{"a/0"}, err: io.EOF},
		"no group":                  {before: []string{"0"}, err: io.EOF},
		"null property":             {message: withGroupProperty("1", nil), err: io.EOF},
		"malformed properties":      {message: []byte("\x00\x53\x74\xc1\x03\x02\xa1\x0b\x00\x53\x77\xa1\x011"), err: io.EOF},
		"own key":                   {message: grouped, err: io.EOF, key: noKey},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", row.before...)
		if row.message != nil {
			g.broker.Publish("q", row.message)
		}
		o := amqpjms.ConsumeOptions{Attempts: 3, Key: row.key}
		require.NoError(t, <-g.consume(fromQueue("q"), &o, func(context.Context, amqpjms.View) error { return row.err }))
		require.Empty(t, g.stored("q"))
		g.requireGroupPropertyWarnings(row.want)
	})
}

func TestGroupPropertyWarningCoversAFailedBatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "0")
		g.broker.Publish("q", withGroupProperty("1", "a"))
		require.NoError(t, <-g.consumeBatches(amqpjms.ConsumeOptions{Attempts: 1, Batch: 2, BatchWait: time.Second}, func(texts []string) error {
			if len(texts) > 1 {
				return io.EOF
			}
			return nil
		}))
		g.requireGroupPropertyWarnings(1)
	})
}

func TestGroupPropertyWarnsOncePerConsumer(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.broker.Publish("q", withGroupProperty("1", "a"))
		g.broker.Publish("r", withGroupProperty("1", "a"))
		time.AfterFunc(time.Minute, g.broker.Cut)
		time.AfterFunc(2*time.Minute, g.broker.Cut)
		q, r := g.consume(fromQueue("q"), nil, failFor("1", io.EOF)), g.consume(fromQueue("r"), nil, nil)
		require.NoError(t, <-q)
		require.NoError(t, <-r)
		g.requireGroupPropertyWarnings(2)
	})
}

func TestGroupPropertyOrdersOnlyWithKey(t *testing.T) {
	type row struct {
		options amqpjms.ConsumeOptions
		second  []byte
		waits   bool
	}
	var manual amqpjms.ConsumeOptions
	recipes.HonorGroupProperty(&manual)
	withRigs(t, map[string]row{
		"no Key":            {second: withGroupProperty("2", "a")},
		"same property":     {manual, withGroupProperty("2", "a"), true},
		"same group-id":     {manual, withGroupProperty("a/2", nil), true},
		"the group-id wins": {manual, withGroupProperty("b/2", "a"), false},
		"another group":     {manual, withGroupProperty("2", "b"), false},
		"no group":          {manual, must((&amqp.Message{Value: "2"}).MarshalBinary()), false},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.broker.Publish("q", withGroupProperty("1", "a"))
		g.broker.Publish("q", row.second)
		require.NoError(t, <-g.consume(fromQueue("q"), &row.options, failFor("1", io.EOF)))
		require.Equal(t, row.waits, g.handled.String() == "", g.handled.String())
		require.NotContains(t, g.logs.String(), "given up")
	})
}
