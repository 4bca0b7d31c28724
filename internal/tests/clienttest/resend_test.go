package clienttest

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// resendBothWays returns the errors of Client.Resend and Tx.Resend to the queue q.
func (g *rig) resendBothWays(v amqpjms.View, o *amqpjms.ResendOptions) []error {
	q := amqpjms.Queue.Named("q")
	return []error{
		g.Resend(g.within(time.Minute), q, v, o),
		g.Transact(g.within(time.Minute), func(tx *amqpjms.Tx) error { return tx.Resend(q, v, o) }),
	}
}

func TestResendAppliesIDAndProperties(t *testing.T) {
	type row struct {
		options *amqpjms.ResendOptions
		id      any
		want    map[string]any
	}
	withRigs(t, map[string]row{
		"no options": {nil, uint64(7), map[string]any{"a-b": true, "__HDR_ARRIVAL": "0", "scheduledJobId": "mine"}},
		"a new id removes OpenWire's": {&amqpjms.ResendOptions{MessageID: must(amqpjms.ParseID("ID:new"))},
			"ID:new", map[string]any{"a-b": true, "scheduledJobId": "mine"}},
		"properties apply last": {&amqpjms.ResendOptions{Properties: []amqpjms.Entry{
			{Name: "_AMQ_DUPL_ID", Value: "new"}, {Name: "n", Value: 1}, {Name: "a-b"}, {Name: "c-d", Value: amqpjms.ValueOf("c-d", "x")},
		}}, uint64(7), map[string]any{"_AMQ_DUPL_ID": "new", "n": int64(1), "c-d": "x", "__HDR_ARRIVAL": "0", "scheduledJobId": "mine"}},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		m := &amqp.Message{Value: "x", Properties: &amqp.MessageProperties{MessageID: uint64(7)},
			ApplicationProperties: map[string]any{"a-b": true, "_AMQ_DUPL_ID": "old", "__HDR_ARRIVAL": "0", "scheduledJobId": "mine"}}
		require.NoError(t, errors.Join(g.resendBothWays(viewAsReceived(m), row.options)...))
		require.NoError(t, errors.Join(g.resendBothWays(amqpjms.View{Message: m}, row.options)...))
		require.Len(t, g.stored("q"), 4)
		for _, got := range g.stored("q") {
			require.Equal(t, row.id, got.Properties.MessageID)
			require.Equal(t, row.want, got.ApplicationProperties)
		}
		require.Len(t, m.ApplicationProperties, 4, "the received message does not change")
	})
}

func TestResendRefuses(t *testing.T) {
	type options = amqpjms.ResendOptions
	set := func(name string, value any) options {
		return options{Properties: []amqpjms.Entry{{Name: name, Value: value}}}
	}
	ofBytes := func(encoded string) amqpjms.View {
		raw := new(amqpjms.RawMessage)
		return amqpjms.Consumer{}.ViewRaw(must(raw, raw.Parse([]byte(encoded))), time.Now())
	}
	plain, past := viewAsReceived(&amqp.Message{Value: "x"}), time.UnixMilli(5)
	type row struct {
		view    amqpjms.View
		options options
		want    string
	}
	const expired = "has expired: to send it anyway, set a longer ResendOptions.TimeToLive"
	withRigs(t, map[string]row{
		"a negative delay":       {plain, options{DeliveryDelay: -1}, "negative (ResendOptions.DeliveryDelay)"},
		"a negative ttl":         {plain, options{TimeToLive: -1}, "negative (ResendOptions.TimeToLive)"},
		"a ttl below the delay":  {plain, options{TimeToLive: time.Second, DeliveryDelay: time.Minute}, "not longer than the delivery delay of 1m0s"},
		"a ttl of the delay":     {plain, options{TimeToLive: time.Minute, DeliveryDelay: time.Minute}, "not longer than the delivery delay"},
		"a ttl and none":         {plain, options{TimeToLive: time.Second, NoExpiration: true}, "conflicts with NoExpiration"},
		"setting a field":        {plain, set("JMSXGroupID", amqpjms.ValueOf("", "g")), "a field of the message"},
		"removing a field":       {plain, set("JMSPriority", nil), "a field of the message"},
		"a schedule":             {plain, set("AMQ_SCHEDULED_DELAY", 5), "set ResendOptions.DeliveryDelay"},
		"a type that JMS lacks":  {plain, set("wait", time.Second), `property "wait" of type time.Duration`},
		"a name that Java hides": {plain, set("a-b", 1), "Java identifier"},
		"a name twice":           {plain, options{Properties: []amqpjms.Entry{{Name: "a"}, {Name: "a", Value: 1}}}, "twice"},
		"the zero View":          {amqpjms.View{}, options{}, "want a received message"},
		"no bytes":               {ofBytes(""), options{}, "want a received message"},
		"a truncated body":       {ofBytes("\x00\x53\x75\xa0\x05abc"), options{}, "unexpected EOF"},
		"malformed properties":   {ofBytes("\x00\x53\x74\xc1\x05\x02\xa1\x01a\x3f"), options{}, "invalid format code 0x3f"},
		"a malformed delay":      {viewAsReceived(&amqp.Message{Annotations: amqp.Annotations{"x-opt-delivery-time": "soon"}}), options{}, "x-opt-delivery-time"},
		"an expired message":     {viewAsReceived(&amqp.Message{Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &past}}), options{}, expired},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		for _, err := range g.resendBothWays(row.view, &row.options) {
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorContains(t, err, row.want)
			require.NotErrorIs(t, err, amqpjms.ErrPermanent)
			require.Equal(t, row.want == expired, errors.Is(err, amqpjms.ErrExpired))
		}
		require.Empty(t, g.stored("q"))
	})
}

func TestResendRefusesIgnoredDelay(t *testing.T) {
	type row struct{ product, want string }
	withRigs(t, map[string]row{
		"no scheduler":   {classicProduct, "schedulerSupport"},
		"unknown broker": {"", "delivery delay 1h0m0s: the broker cannot delay (ClientOptions.Peer)"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product = row.product
		g.dial()
		for _, err := range g.resendBothWays(viewOfSent(amqpjms.NewText("x")), &amqpjms.ResendOptions{DeliveryDelay: time.Hour}) {
			require.ErrorIs(t, err, amqpjms.ErrUnsupported)
			require.ErrorContains(t, err, row.want)
		}
	})
}

func TestResendOmitsEmptyReplyToOnlyForADelayOnClassic(t *testing.T) {
	type row struct {
		product, replyTo string
		delay, kept      time.Duration // of the options, and of the message
		omitted          bool
	}
	withRigs(t, map[string]row{
		"a new delay":                 {product: classicProduct, delay: time.Hour, omitted: true},
		"the message's delay":         {product: classicProduct, kept: time.Hour, omitted: true},
		"an elapsed delay":            {product: classicProduct, kept: -time.Hour},
		"no delay":                    {product: classicProduct},
		"a named reply-to":            {product: classicProduct, delay: time.Hour, replyTo: "replies"},
		"Artemis":                     {product: artemisProduct, delay: time.Hour},
		"Classic only by the options": {delay: time.Hour},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler = row.product, true
		if row.product == "" {
			g.options.Peer = amqpjms.ActiveMQ()
		}
		g.dial()
		m := &amqp.Message{Value: "x", Properties: &amqp.MessageProperties{ReplyTo: &row.replyTo}}
		if row.kept != 0 {
			m.Annotations = amqp.Annotations{amqpjms.AnnotationDeliveryTime: time.Now().Add(row.kept).UnixMilli()}
		}
		for _, v := range []amqpjms.View{viewOfUnknownPeer(m), {Message: m}} {
			require.NoError(t, errors.Join(g.resendBothWays(v, &amqpjms.ResendOptions{DeliveryDelay: row.delay})...))
		}
		stored := slices.Concat(g.stored("q"), g.stored("queue://q"))
		require.Len(t, stored, 4)
		for _, got := range stored {
			if row.omitted {
				require.Nil(t, got.Properties.ReplyTo)
				require.Equal(t, time.Now().Add(time.Hour).UnixMilli(), got.Annotations[amqpjms.AnnotationDeliveryTime])
			} else {
				require.Equal(t, &row.replyTo, got.Properties.ReplyTo)
			}
		}
	})
}

// An empty reply-to makes Classic store a message unread, which hides the message's other faults.
func TestResendKeepsEmptyReplyToThatHidesAFault(t *testing.T) {
	type row struct {
		body       any
		properties map[string]any
		refused    bool
	}
	withRigs(t, map[string]row{
		"text and ordinary properties":      {"3 🍎", map[string]any{"region": "EU", "count": uint32(1)}, false},
		"a nested map of JMS values":        {map[string]any{"item": map[string]any{"count": int32(1)}}, nil, false},
		"a fault that is there either way":  {map[string]any{"counts": []int32{1}}, nil, false},
		"a property that garbles the body":  {"x", map[string]any{"JMS_AMQP_NATIVE": false}, true},
		"a map that can end the connection": {map[string]any{"item": map[string]any{"count": uint32(1)}}, nil, true},
	}, func(t *testing.T, g *rig, row row) {
		m := &amqp.Message{Value: row.body, Properties: &amqp.MessageProperties{ReplyTo: new(string)}, ApplicationProperties: row.properties}
		g.broker.Product, g.options.AssumeScheduler = classicProduct, true
		g.dial()
		errs := g.resendBothWays(viewOfUnknownPeer(m), &amqpjms.ResendOptions{DeliveryDelay: time.Hour})
		if !row.refused {
			require.NoError(t, errors.Join(errs...))
			require.Len(t, g.stored("queue://q"), 2)
			return
		}
		for _, err := range errs {
			require.ErrorIs(t, err, amqpjms.ErrUnsupported)
			require.ErrorContains(t, err, "field reply-to")
		}
		require.Zero(t, g.frames("transfer", "queue://q"))
	})
}

func TestResendBlamesAFatalFaultBehindAnEmptyReplyTo(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		properties := map[string]any{"JMS_AMQP_NATIVE": int32(1), "JMSDeliveryMode": "NON_PERSISTENT"}
		m := &amqp.Message{Value: "x", Properties: &amqp.MessageProperties{ReplyTo: new(string)}, ApplicationProperties: properties}
		g.broker.Product, g.options.AssumeScheduler = classicProduct, true
		g.dial()
		for _, err := range g.resendBothWays(viewOfUnknownPeer(m), &amqpjms.ResendOptions{DeliveryDelay: time.Hour}) {
			require.ErrorIs(t, err, amqpjms.ErrUnsendable)
			require.ErrorContains(t, err, `property "JMS_AMQP_NATIVE"`)
		}
		require.Zero(t, g.frames("transfer", "queue://q"))
	})
}

// Each of these would still make Classic deliver the message at once.
func TestResendRefusesOtherFaultsOfADelayOnClassic(t *testing.T) {
	type row struct {
		replyTo    string
		properties map[string]any
		blamed     string
	}
	withRigs(t, map[string]row{
		"a blank reply-to":             {" ", nil, "field reply-to"},
		"a reply-to with only a kind":  {"queue://", nil, "field reply-to"},
		"a time beside an empty field": {"", map[string]any{"at": time.Unix(1, 0)}, `property "at"`},
	}, func(t *testing.T, g *rig, row row) {
		m := &amqp.Message{Properties: &amqp.MessageProperties{ReplyTo: &row.replyTo}, ApplicationProperties: row.properties}
		g.broker.Product, g.options.AssumeScheduler = classicProduct, true
		g.dial()
		for _, err := range g.resendBothWays(viewOfUnknownPeer(m), &amqpjms.ResendOptions{DeliveryDelay: time.Hour}) {
			require.ErrorIs(t, err, amqpjms.ErrUnsupported)
			require.ErrorContains(t, err, row.blamed)
		}
		require.Zero(t, g.frames("transfer", "queue://q"))
	})
}

// viewOfUnknownPeer returns a view whose reply-to Resend does not translate.
func viewOfUnknownPeer(m *amqp.Message) amqpjms.View {
	raw := new(amqpjms.RawMessage)
	return amqpjms.Consumer{}.ViewRaw(must(raw, raw.Parse(must(m.MarshalBinary()))), time.Now())
}

func TestResendChecksExpirationAfterAnOutage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.crash()
		time.AfterFunc(time.Minute, func() { g.down.Store(false) })
		v := viewAsReceived(&amqp.Message{Header: &amqp.MessageHeader{TTL: 10 * time.Second}, Value: "x"})
		require.ErrorIs(t, g.Resend(g.within(time.Hour), amqpjms.Queue.Named("q"), v, nil), amqpjms.ErrExpired)
		require.Empty(t, g.stored("q"))
	})
}

func TestResendWarnsOfAKeptIDAtServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.options.Peer = "", amqpjms.ServiceBus()
		g.dial()
		v := viewOfSent(&amqpjms.Message{MessageID: amqpjms.NewID()})
		require.NoError(t, errors.Join(g.resendBothWays(v, &amqpjms.ResendOptions{MessageID: amqpjms.NewID()})...))
		require.NotContains(t, g.logs.String(), "duplicate detection")
		require.NoError(t, errors.Join(g.resendBothWays(v, nil)...))
		require.Equal(t, 1, strings.Count(g.logs.String(), "duplicate detection"))
	})
}

// Forward keeps a message's expiry, reply-to and schedule on purpose, so it warns only of what the broker does to a group.
func TestForwardWarnsOnlyOfADelayedGroup(t *testing.T) {
	type row struct {
		from     amqpjms.Peer
		next     string
		producer amqpjms.Producer // which sent the message a minute ago
		message  amqpjms.Message
		want     string
	}
	artemis, classic := amqpjms.Artemis(), amqpjms.ActiveMQ()
	grouped, later := amqpjms.Message{GroupID: amqpjms.Some("g")}, amqpjms.Producer{DeliveryDelay: time.Hour}
	withRigs(t, map[string]row{
		"expired":    {from: artemis, next: artemisProduct, producer: amqpjms.Producer{TimeToLive: time.Second}},
		"a reply-to": {from: artemis, next: brokerJProduct, message: amqpjms.Message{ReplyTo: amqpjms.TemporaryQueue.Named("r")}},
		"a schedule": {from: classic, next: classicProduct, message: amqpjms.Message{Properties: []amqpjms.Entry{{Name: "AMQ_SCHEDULED_PERIOD", Value: int64(500)}}}},

		"a delayed group at Artemis":  {from: artemis, next: artemisProduct, producer: later, message: grouped, want: "reorder"},
		"a delayed group at Classic":  {from: artemis, next: classicProduct, producer: later, message: grouped, want: "reorder"},
		"a delayed group at Broker-J": {from: artemis, next: brokerJProduct, producer: later, message: grouped},
		"a group that is due":         {from: artemis, next: artemisProduct, producer: amqpjms.Producer{DeliveryDelay: time.Second}, message: grouped},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler, row.producer.Peer = row.next, true, row.from
		g.dial()
		var raw amqpjms.RawMessage
		stamp := must(row.producer.Stamp(time.Now().Add(-time.Minute), amqpjms.NewID()))
		require.NoError(t, raw.Parse(must(amqpjms.Editor{}.Append(nil, stamp, &row.message))))
		for range 2 {
			require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), amqpjms.Consumer{Peer: row.from}.ViewRaw(&raw, time.Now())))
		}
		require.Contains(t, g.logs.String(), row.want)
		require.Equal(t, min(len(row.want), 1), strings.Count(g.logs.String(), "level=WARN"), g.logs.String())
	})
}

// A broker whose clock is ahead delivers a delayed message a moment early.
func TestResendWaitsForAMessageThatIsNearlyDue(t *testing.T) {
	type row struct {
		peer                amqpjms.Peer
		left, limit, waited time.Duration
		options             amqpjms.ResendOptions
		want                error
	}
	withRigs(t, map[string]row{
		"the peer cannot delay":  {peer: amqpjms.RabbitMQ(), left: time.Second, waited: time.Second},
		"the peer may not delay": {peer: amqpjms.BrokerJ(), left: 20 * time.Millisecond, waited: 20 * time.Millisecond},
		"the peer always delays": {peer: amqpjms.Artemis(), left: time.Second},
		"too long to wait":       {peer: amqpjms.RabbitMQ(), left: 1001 * time.Millisecond, want: amqpjms.ErrUnsupported},
		"a new delay":            {peer: amqpjms.RabbitMQ(), left: time.Second, options: amqpjms.ResendOptions{DeliveryDelay: time.Second}, want: amqpjms.ErrUnsupported},
		"the context ends":       {peer: amqpjms.RabbitMQ(), left: time.Second, limit: time.Millisecond, waited: time.Millisecond, want: amqpjms.ErrNotSent},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.Peer = "", row.peer
		g.dial()
		ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(row.limit, time.Hour))
		defer cancel()
		start := time.Now()
		early := &amqp.Message{Value: "1", Annotations: amqp.Annotations{amqpjms.AnnotationDeliveryTime: start.Add(row.left).UnixMilli()}}
		require.ErrorIs(t, g.Resend(ctx, amqpjms.Queue.Named("q"), viewAsReceived(early), &row.options), row.want)
		require.Equal(t, row.waited, time.Since(start))
		require.Equal(t, row.want == nil, g.frames("transfer", "") == 1)
	})
}

// A Client's own message stays with its product, whatever its Peer calls that product.
func TestResendWithinAClientWhosePeerNamesAnotherProduct(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.options.Peer = artemisProduct, amqpjms.ActiveMQ()
		g.dial()
		request := withProperty("when", time.UnixMilli(7))
		request.ReplyTo = amqpjms.TemporaryQueue.Named("r")
		var raw amqpjms.RawMessage
		require.NoError(t, raw.Parse(received(toQueue("q"), request).Encoded()))
		require.NoError(t, g.Resend(t.Context(), amqpjms.Queue.Named("q"), amqpjms.Consumer{Peer: g.Peer()}.ViewRaw(&raw, time.Now()), nil))
		require.IsType(t, time.Time{}, g.stored("queue://q")[0].ApplicationProperties["when"])
	})
}
