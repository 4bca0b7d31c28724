package clienttest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestOneHandlerKeepsStreamOrder(t *testing.T) {
	type row struct {
		version, call string // no version stands for a broker that says that the source is a stream
		options       amqpjms.ConsumeOptions
		plain, groups bool // the messages have no offsets; each has its own group
		want          string
	}
	const ordered, overtaken = "a b c", "b c a"
	noGroup := func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, nil }
	withRigs(t, map[string]row{
		"Consume":                {want: ordered},
		"ConsumeBatches":         {call: "ConsumeBatches", want: ordered},
		"several groups":         {groups: true, want: ordered},
		"a stream of RabbitMQ 3": {version: "3.13.7", want: ordered},
		"a queue of RabbitMQ 3":  {version: "3.13.7", plain: true, want: overtaken},
		"copies in a queue":      {version: "4.2.5", want: overtaken},
		"the zero key":           {options: amqpjms.ConsumeOptions{Key: noGroup}, want: overtaken},
		"two handlers":           {options: amqpjms.ConsumeOptions{Handlers: 2}, want: overtaken},
	}, func(t *testing.T, g *rig, r row) {
		g.announce("RabbitMQ", r.version)
		if r.version == "" {
			g.serveStreams()
		}
		g.dial()
		for i, text := range strings.Fields(ordered) {
			m := amqp.Message{Value: text}
			if !r.plain {
				m.Annotations = amqp.Annotations{"x-stream-offset": int64(i)}
			}
			if r.groups {
				m.Properties = &amqp.MessageProperties{GroupID: &text}
			}
			g.broker.Publish(must(g.Peer().Address(amqpjms.Queue.Named("q"))), must(m.MarshalBinary()))
		}
		failures := 0
		r.options.Limit = 3
		require.NoError(t, g.consumeBy(r.call, fromQueue("q"), r.options, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "a" && failures < 6 {
				failures++
				return errors.New("the database is down")
			}
			_, err := g.handled.Write([]byte(textIn(v)))
			return err
		}))
		got := g.handled.String()
		if r.options.Handlers > 1 { // b and c can run concurrently
			got = strings.Replace(got, "c b", "b c", 1)
		}
		require.Equal(t, r.want, got)
		require.NotContains(t, g.logs.String(), "app_id")
	})
}
