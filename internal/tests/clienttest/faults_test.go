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

// Products as they name themselves.
const (
	namedArtemis = "apache-activemq-artemis"
	namedClassic = "ActiveMQ"
	namedBrokerJ = "Apache Qpid Broker-J Core"
	namedRabbit  = "RabbitMQ"
)

const faultWarning = "the broker may mistreat a message"

func withProperty(name string, v any) *amqpjms.Message {
	m := amqpjms.NewText(privateBody)
	m.Properties = []amqpjms.Entry{{Name: name, Value: amqpjms.ValueOf(name, v)}}
	return m
}

func withAnnotation(name string, v any) *amqpjms.Message {
	m := amqpjms.NewText(privateBody)
	m.Annotations = []amqpjms.Entry{{Name: name, Value: v}}
	return m
}

// received returns a message as a consumer has got it from another broker.
func received(p amqpjms.Producer, m *amqpjms.Message) amqpjms.View {
	p.Peer = amqpjms.Peer{Delay: amqpjms.DelayAbsolute}
	return viewOfBytes(must(amqpjms.Editor{}.Append(nil, must(p.Stamp(time.Now(), amqpjms.NewID())), m)), time.Now())
}

func viewOfBytes(encoded []byte, at time.Time) amqpjms.View {
	var raw amqpjms.RawMessage
	return amqpjms.Consumer{}.ViewRaw(must(&raw, raw.Parse(encoded)), at)
}

func TestClientRefusesWhatBrokerCannotTake(t *testing.T) {
	type row struct {
		product string
		m       *amqpjms.Message
		delay   time.Duration
		want    string
	}
	withRigs(t, map[string]row{
		"timestamp and delay":  {namedClassic, withProperty("when", time.Unix(1, 0)), time.Hour, `property "when": at ActiveMQ Classic, a timestamp`},
		"annotation and delay": {namedClassic, withAnnotation("x-opt-enqueued-time", time.Unix(1, 0)), time.Hour, `annotation "x-opt-enqueued-time"`},
		"name and delay":       {namedClassic, withProperty("JMSXDeliveryCount", "two"), time.Hour, `property "JMSXDeliveryCount"`},
		"cron entry and delay": {namedClassic, withProperty("AMQ_SCHEDULED_CRON", "0 22-2 * * *"), time.Hour, `property "AMQ_SCHEDULED_CRON"`},
		"list of symbols":      {namedClassic, withProperty("p", []any{amqp.Symbol("s")}), 0, `property "p"`},
		"list":                 {namedBrokerJ, withProperty("p", []any{"s"}), 0, `property "p": at Qpid Broker-J, a list`},
		"reserved key":         {namedRabbit, withAnnotation("kafka_key", "k"), 0, "start it with x-"},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, "4.2.5")
		g.options.AssumeScheduler = true
		g.dial()
		p, ctx := toQueue("q"), t.Context()
		p.DeliveryDelay = row.delay
		ways := map[string]error{"Forward": g.Forward(ctx, p.Destination, received(p, row.m))}
		_, ways["Send"] = g.Send(ctx, p, row.m)
		_, ways["SendAll"] = g.SendAll(ctx, p, []*amqpjms.Message{row.m})
		if row.product != namedRabbit {
			_, ways["Request"] = g.Request(ctx, p, row.m)
			ways["Tx.Send"] = g.Transact(ctx, func(tx *amqpjms.Tx) error { _, err := tx.Send(p, row.m); return err })
			ways["Tx.Forward"] = g.Transact(ctx, func(tx *amqpjms.Tx) error { return tx.Forward(p.Destination, received(p, row.m)) })
		}
		if row.delay == 0 {
			ways["Reply"] = g.Reply(ctx, received(p, &amqpjms.Message{ReplyTo: p.Destination}), row.m)
		}
		for way, err := range ways {
			require.ErrorIs(t, err, amqpjms.ErrNotSent, way)
			require.ErrorContains(t, err, row.want, way)
			require.Equal(t, row.delay > 0, errors.Is(err, amqpjms.ErrUnsupported), "%s: %v", way, err)
		}
		require.Zero(t, g.frames("transfer", ""))
	})
}

func TestRefusalOfAScheduledMessageIsUnsupported(t *testing.T) {
	type row struct {
		product string
		form    amqpjms.DelayForm
		delay   time.Duration
	}
	withRigs(t, map[string]row{
		"a schedule alone":             {product: namedClassic},
		"with a delay for some plugin": {namedBrokerJ, amqpjms.DelayRelative, time.Hour},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler, g.options.Peer.Delay = row.product, true, row.form
		g.dial()
		p, m := toQueue("q"), withProperty("p", []any{amqp.Symbol("s")})
		p.DeliveryDelay = row.delay
		m.Properties = append(m.Properties, amqpjms.Entry{Name: "AMQ_SCHEDULED_CRON", Value: "0 3 * * *"})
		_, err := g.Send(t.Context(), p, m)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, `property "p"`)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
	})
}

// At a broker that does not name its product, a fault that is not fatal causes only a warning. The delay still needs a scheduler.
func TestClientTestsTheSchedulerForAMessageWithAFault(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.options.Peer = "", amqpjms.ActiveMQ()
		g.dial()
		p := toQueue("q")
		p.DeliveryDelay = time.Hour
		_, err := g.Send(t.Context(), p, withProperty("when", time.Unix(1, 0)))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.ErrorContains(t, err, "schedulerSupport")
	})
}

func TestClientRefusesCCOnlyWhereItIsRead(t *testing.T) {
	withRigs(t, map[string]string{"4.0": "4.0.5", "4.2": "4.2.5"}, func(t *testing.T, g *rig, version string) {
		g.announce(namedRabbit, version)
		g.dial()
		news := amqpjms.Producer{Destination: amqpjms.Topic.Named("news")}
		must(g.Send(t.Context(), news, withAnnotation("x-cc", []any{"a"})))
		for _, cc := range []any{"a", []string{"a"}} {
			if _, err := g.Send(t.Context(), news, withAnnotation("x-cc", cc)); version == "4.0.5" {
				require.NoError(t, err)
			} else {
				requireFate(t, err, amqpjms.ErrNotSent)
				require.ErrorContains(t, err, `annotation "x-cc"`)
			}
		}
		require.NotContains(t, g.logs.String(), faultWarning)
	})
}

func TestClientWarnsOnceOfFault(t *testing.T) {
	type row struct {
		product string
		peer    amqpjms.Peer
		m       *amqpjms.Message
	}
	both := withProperty("when", time.Unix(1, 0))
	both.Annotations = []amqpjms.Entry{{Name: "x-opt-list", Value: []any{amqp.Symbol("s")}}}
	withRigs(t, map[string]row{
		"no delay":                  {product: namedClassic, m: withProperty("when", time.Unix(1, 0))},
		"stored unread, so no harm": {product: namedClassic, m: both},
		"array in a map":            {product: namedClassic, m: &amqpjms.Message{Body: amqpjms.Body{Value: map[string]any{"k": []float64{1.5}}}}},
		"only a stream fails":       {product: namedRabbit, m: withAnnotation("x-stream-filter-value", int64(7))},
		"a version serves it":       {product: namedRabbit, m: withProperty("p", amqpjms.RawValue("\xe0\x02\x02\x41"))},
		"product is not detected":   {peer: amqpjms.ActiveMQ(), m: withProperty("when", time.Unix(1, 0))},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, "4.2.5")
		g.options.Peer = row.peer
		g.dial()
		for range 3 {
			must(g.Send(t.Context(), toQueue("q"), row.m))
			require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), received(toQueue("q"), row.m)))
		}
		require.Equal(t, 6, g.frames("transfer", ""))
		require.Equal(t, 1, strings.Count(g.logs.String(), faultWarning), g.logs.String())
	})
}

// A new message has one section, but a copy keeps those of its sender.
func TestClientWarnsOfForwardedSections(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = namedClassic
		g.dial()
		sections := [][]any{{"a"}, {"b"}, {"c"}}
		must(g.Send(t.Context(), toQueue("q"), &amqpjms.Message{Body: amqpjms.Body{Sequences: sections}}))
		require.NotContains(t, g.logs.String(), faultWarning)
		require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), viewAsReceived(&amqp.Message{Sequence: sections})))
		require.Contains(t, g.logs.String(), faultWarning)
	})
}

// An older Proton-J takes these values, so the Client sends them, even with a delay.
func TestClientWarnsOfDeepValue(t *testing.T) {
	lists := func(depth int) (v any) {
		for range depth {
			v = []any{v}
		}
		return v
	}
	inBody := func(depth int) *amqpjms.Message {
		return &amqpjms.Message{Body: must(amqpjms.ObjectBody(lists(depth)))}
	}
	type row struct {
		product  string
		m        *amqpjms.Message
		warnings int
	}
	withRigs(t, map[string]row{
		"body 32 deep at Classic":       {namedClassic, inBody(32), 0},
		"body 33 deep at Classic":       {namedClassic, inBody(33), 1},
		"annotation 31 deep at Artemis": {namedArtemis, withAnnotation("x-deep", lists(31)), 0},
		"annotation 32 deep at Artemis": {namedArtemis, withAnnotation("x-deep", lists(32)), 1},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler = row.product, true
		g.dial()
		p := toQueue("q")
		p.DeliveryDelay = time.Minute
		must(g.Send(t.Context(), p, row.m))
		require.Equal(t, 1, g.frames("transfer", ""))
		require.Equal(t, row.warnings, strings.Count(g.logs.String(), "send the value as text or bytes"), g.logs.String())
	})
}

func TestClientRefusesUnreadMessageOnlyUntilItIsDue(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.options.AssumeScheduler = namedClassic, true
		g.dial()
		p, m := toQueue("q"), withProperty("when", time.Unix(1, 0))
		p.DeliveryDelay = time.Minute
		delayed := received(p, m)
		m.Properties = append(m.Properties, amqpjms.Entry{Name: "AMQ_SCHEDULED_DELAY", Value: int64(60_000)})
		scheduled := received(toQueue("q"), m)
		for _, v := range []amqpjms.View{delayed, scheduled} {
			require.ErrorIs(t, g.Forward(t.Context(), p.Destination, v), amqpjms.ErrUnsupported)
		}
		time.Sleep(time.Minute)
		for _, v := range []amqpjms.View{delayed, scheduled} {
			require.NoError(t, g.Forward(t.Context(), p.Destination, v))
		}
		m.Properties[1] = amqpjms.Entry{Name: "AMQ_SCHEDULED_CRON", Value: "0 * * * *"}
		_, err := g.Send(t.Context(), toQueue("q"), m)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
	})
}

func TestClientWrapsDeadLetterThatBrokerCannotTake(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = namedBrokerJ
		g.dial()
		encoded := received(toQueue("q"), withProperty("p", []any{"s"})).Encoded()
		g.broker.Publish("q", encoded)
		options := &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consume(fromQueue("q"), options, func(context.Context, amqpjms.View) error { return io.EOF }))
		require.Empty(t, g.stored("q"))
		dead := g.stored("dead")[0]
		require.Equal(t, encoded, dead.GetData())
		require.Equal(t, map[string]any{"DeadLetterReason": "EOF", "DeadLetterSource": "q"}, g.withoutTime(dead))
	})
}

func TestClientForwardDeductsTimeSinceReceipt(t *testing.T) {
	type row struct {
		ttl, kept, want time.Duration
		unknown         bool // the time of receipt
	}
	withRigs(t, map[string]row{
		"some is left":       {ttl: 2 * time.Second, kept: 1500 * time.Millisecond, want: 500 * time.Millisecond},
		"none is left":       {ttl: 2 * time.Second, kept: time.Hour, want: time.Millisecond},
		"no ttl":             {kept: time.Hour},
		"no time of receipt": {ttl: 2 * time.Second, kept: time.Hour, want: 2 * time.Second, unknown: true},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		m, at, to := &amqp.Message{Header: &amqp.MessageHeader{Durable: true, Priority: 7, TTL: row.ttl}, Value: "1"}, time.Now(), amqpjms.Queue.Named("q")
		if row.unknown {
			at = time.Time{}
		}
		time.Sleep(row.kept)
		for _, v := range []amqpjms.View{viewOfBytes(must(m.MarshalBinary()), at), amqpjms.Consumer{}.View(m, at)} {
			require.NoError(t, g.Forward(t.Context(), to, v))
			require.NoError(t, g.Transact(t.Context(), func(tx *amqpjms.Tx) error { return tx.Forward(to, v) }))
		}
		require.Len(t, g.stored("q"), 4)
		for _, forwarded := range g.stored("q") {
			require.Equal(t, &amqp.MessageHeader{Durable: true, Priority: 7, TTL: row.want}, forwarded.Header)
		}
	})
}

func TestClientForwardNamesWayPastRelativeDelay(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		to := amqpjms.Queue.Named("q")
		v := viewAsReceived(&amqp.Message{Value: "1", Annotations: amqp.Annotations{amqpjms.AnnotationDeliveryDelay: int64(5000)}})
		err := g.Forward(t.Context(), to, v)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "if the delay is over, resend the message")

		var raw amqpjms.RawMessage
		require.NoError(t, raw.Parse(v.Encoded()))
		change := amqpjms.Change{Annotations: []amqpjms.Entry{{Name: amqpjms.AnnotationDeliveryDelay}}}
		require.NoError(t, g.Forward(t.Context(), to, viewOfBytes(must(change.AppendTo(nil, &raw)), time.Now())))
		require.Equal(t, "1", g.stored("q")[0].Value)
	})
}
