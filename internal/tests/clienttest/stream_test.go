package clienttest

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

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
	})
}

func TestStreamWithoutMessagesResumesAtFirstAttach(t *testing.T) {
	type row struct {
		version, call string // no version stands for a broker that says that the source is a stream
		preSettled    bool
		offset        any
		rewinds       bool
	}
	withRigs(t, map[string]row{
		"Consume":                {rewinds: true},
		"ConsumeBatches":         {call: "ConsumeBatches", rewinds: true},
		"pre-settled":            {preSettled: true},
		"the program's offset":   {offset: "next"},
		"a queue":                {version: "4.2.5"},
		"a source of RabbitMQ 3": {version: "3.13.7"},
	}, func(t *testing.T, g *rig, r row) {
		g.announce("RabbitMQ", r.version)
		if r.version == "" {
			g.serveStreams()
		}
		g.dial()
		from := fromQueue("q")
		from.PreSettled = r.preSettled
		var attaches []time.Time
		o := amqpjms.ConsumeOptions{Attached: func() { attaches = append(attaches, time.Now()) }}
		if r.offset != nil {
			o.Link = func(o *amqp.ReceiverOptions) {
				o.Filters = append(o.Filters, amqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, r.offset))
			}
		}
		ended := inBackground(func() error {
			return g.consumeBy(r.call, from, o, func(context.Context, amqpjms.View) error { return nil })
		})
		for range 2 {
			time.Sleep(time.Minute)
			g.broker.Cut()
		}
		require.NoError(t, <-ended)

		var ages []time.Duration
		age := regexp.MustCompile(`(?s)stream-offset-spec.{2}(\d+s)`)
		for _, f := range g.broker.Frames() {
			if match := age.FindSubmatch(f.Body); f.Name == "attach" && match != nil {
				ages = append(ages, must(time.ParseDuration(string(match[1]))))
			}
		}
		require.Len(t, attaches, 3)
		if !r.rewinds {
			require.Empty(t, ages)
			return
		}
		require.Len(t, ages, 2)
		for i, age := range ages {
			require.WithinRange(t, attaches[i+1].Add(-age), attaches[0].Add(-2*time.Second), attaches[0].Add(-time.Second))
		}
	})
}
