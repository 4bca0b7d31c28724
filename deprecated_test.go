package amqpjms

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// The expected values for the deprecated names come from the tests and documentation of release e201a01.

func TestDeprecatedValues(t *testing.T) {
	id, err := IDFrom("order 7")
	require.NoError(t, err)
	at := time.UnixMilli(sent)
	for _, row := range []struct {
		call      string
		got, want any
	}{
		{"Unstated", Unstated, DeliveryMode(0)},
		{"DelayNotChosen", DelayNotChosen, DelayForm(0)},
		{"MessageID", id.MessageID(), "ID:AMQP_NO_PREFIX:order 7"},
		{"CorrelationID", id.CorrelationID(), "order 7"},
		{"JMSXGroupSeq(2^31)", JMSXGroupSeq(1 << 31), int32(math.MinInt32)},
		{"GroupSequence(-1)", GroupSequence(-1), uint32(math.MaxUint32)},
		{"ReachesSubscription, earlier", ReachesSubscription(at, at.Add(-time.Hour)), true},
		{"ReachesSubscription, same millisecond", ReachesSubscription(at, at.Add(999_999)), true},
		{"ReachesSubscription, later", ReachesSubscription(at, at.Add(time.Millisecond)), false},
		{"Refusal", DelayRequest{Form: DelayRelative, Time: 1}.Refusal(), &amqp.Error{
			Condition:   "amqp:not-implemented",
			Description: "delayed delivery is not supported, and the message asks for it by x-opt-delivery-delay",
		}},
	} {
		require.Equal(t, row.want, row.got, row.call)
	}
}

func TestDeprecatedProposePeer(t *testing.T) {
	p, known := ProposePeer(map[string]any{"product": "ActiveMQ", "version": "6.2.2"})
	require.True(t, known)
	require.Equal(t, ActiveMQ(), p)
	p, known = ProposePeer(nil, "DELAYED_DELIVERY")
	require.False(t, known)
	require.Equal(t, Peer{Delay: DelayAbsolute}, p)
}

func TestDeprecatedJMSXUserID(t *testing.T) {
	for _, want := range []string{"", "guest"} {
		got, err := JMSXUserID([]byte(want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	got, err := JMSXUserID([]byte{0xff})
	require.ErrorAs(t, err, new(*ValueError))
	require.Empty(t, got)
}

func TestDeprecatedReceiver(t *testing.T) {
	r := Receiver{Peer{Delay: DelayProperty}, Destination{Kind: Topic, Name: "news"}, Persistent}
	at := time.UnixMilli(sent)
	require.Equal(t, Persistent, r.Read(&amqp.Message{}, at).DeliveryMode())

	v := r.Read(&amqp.Message{
		Header:                &amqp.MessageHeader{TTL: time.Minute},
		Properties:            &amqp.MessageProperties{CreationTime: &at},
		ApplicationProperties: map[string]any{"AMQ_SCHEDULED_DELAY": int64(5000)},
	}, at.Add(7*time.Millisecond))
	d, err := v.Destination()
	require.NoError(t, err)
	require.Equal(t, r.Destination, d)
	ms, err := v.DeliveryTime()
	require.NoError(t, err)
	require.Equal(t, int64(sent+5000), ms)
	ms, err = v.Expiration()
	require.NoError(t, err)
	require.Equal(t, int64(sent+60007), ms)
}

func TestDeprecatedSerialized(t *testing.T) {
	var m amqp.Message
	Writer{}.SetSerialized(&m, []byte{1})
	require.Equal(t, [][]byte{{1}}, m.Data)
	require.Equal(t, "application/x-java-serialized-object", *m.Properties.ContentType)
	object, err := SerializedBody(Serialized{1}).Object()
	require.NoError(t, err)
	require.Equal(t, Serialized{1}, object)
}

func TestDeprecatedToSend(t *testing.T) {
	null := amqp.Null{}
	for _, row := range []struct {
		rule    string
		b, want Body
	}{
		{"no section and no kind", Body{}, Body{Annotation: int8(3), Value: null}},
		{"no section", Body{Annotation: int8(2)}, Body{Annotation: int8(2), Value: null}},
		{"null", Body{Value: null}, Body{Annotation: int8(5), Value: null}},
		{"kind of another type", Body{Annotation: uint8(1), Value: "a"}, Body{Annotation: int8(1), Value: "a"}},
		{"invalid kind", Body{Annotation: "text", Data: [][]byte{{}}}, Body{Annotation: int8(3), Data: [][]byte{{}}}},
		{"sequence", Body{Sequences: [][]any{{}}}, Body{Annotation: int8(1), Sequences: [][]any{{}}}},
	} {
		require.Equal(t, row.want, row.b.ToSend(), row.rule)
	}
}

func TestDeprecatedRawMessage(t *testing.T) {
	var m RawMessage
	require.NoError(t, m.Parse(encoded(t, `00 53 70 c0 05 03 41 40 52 c8
		00 53 73 c0 13 0a 40 40 40 40 40 40 40 40 40 83 000001a22d1b6481
		00 53 74 c1 1b 02 a1 13 "AMQ_SCHEDULED_DELAY" 71 00001388 00 53 77 40`)))
	for _, row := range []struct {
		call string
		read func() (int64, error)
		want int64
	}{
		{"Timestamp", m.Timestamp, sent},
		{"DeliveryTime", m.DeliveryTime, sent},
		{"DeliveryTimeFrom", func() (int64, error) { return m.DeliveryTimeFrom(Peer{Delay: DelayProperty}) }, sent + 5000},
		{"Expiration", func() (int64, error) { return m.Expiration(time.UnixMilli(sent + 7)) }, sent + 207},
	} {
		got, err := row.read()
		require.NoError(t, err, row.call)
		require.Equal(t, row.want, got, row.call)
		allocs(t, 0, row.call, func() { _, _ = row.read() })
	}
	kind, err := m.Kind()
	require.NoError(t, err)
	require.Equal(t, TextMessage, kind)

	require.NoError(t, m.Parse(encoded(t, `00 53 72 c1 18 02 a3 13 "x-opt-delivery-time" 55 01
		00 53 73 c0 0b 0a 40 40 40 40 40 40 40 40 40 83`)))
	ms, err := m.DeliveryTime()
	require.NoError(t, err)
	require.Equal(t, int64(1), ms)
	_, err = m.Timestamp()
	require.EqualError(t, err, "amqpjms: creation-time at byte 45: unexpected EOF")

	require.NoError(t, m.Parse(encoded(t, `00 53 72 c1 17 02 a3 12 "x-opt-jms-msg-type" 51 05 00 53 77 a1 05`)))
	_, err = m.Kind()
	require.ErrorAs(t, err, new(*WireError), "a truncated body is an error even if the kind is annotated")
}

func TestDeprecatedGroups(t *testing.T) {
	a, err := RawValue{0xa1, 1, 'A'}.GroupKey()
	require.NoError(t, err)
	require.Equal(t, groupKey(t, "A"), a)
	_, err = RawValue{0x41, 0x41}.GroupKey()
	require.ErrorAs(t, err, new(*ValueError))

	g := NewAssigned(GroupOptions[int]{})
	c, d := g.Open(nil), g.Open(nil)
	g.Add(1, a)
	waiting, _ := g.Add(2, a)
	_, held, _ := c.Next()
	require.Equal(t, map[Ref]int{waiting: 2}, maps.Collect(g.All()))
	require.True(t, g.Pend(held))
	require.False(t, g.Pend(held), "already marked")
	require.True(t, g.Assign(a, d))
	require.Same(t, d, slices.Collect(g.ByGroup())[0].Heir)
	require.True(t, g.Unassign(a))
	require.Nil(t, slices.Collect(g.ByGroup())[0].Heir)
}

func TestDeprecatedServed(t *testing.T) {
	const (
		header   = `00 53 70 c0 02 01 42`
		other    = `a3 05 "x-opt" 41`
		absolute = `a3 13 "x-opt-delivery-time" 81 000001a22d1b7809`
		relative = `a3 14 "x-opt-delivery-delay" 71 00001388`
		enqueue  = `a3 1c "x-opt-scheduled-enqueue-time" 83 000001a22d1b7809`
		body     = ` 00 53 77 40`
	)
	f := Forwarder{From: ActiveMQ(), To: RabbitMQ(), Served: true}
	early := time.UnixMilli(sent + 4999)
	for _, row := range []struct{ rule, msg, want string }{
		{"delays that are not due", `00 53 72 c1 69 08` + enqueue + relative + other + absolute, header + `00 53 72 c1 09 02` + other},
		{"unreadable delay", `00 53 72 c1 18 02 a3 13 "x-opt-delivery-time" 56 02`, header},
		{"relative delay without a creation-time", `00 53 72 c1 1c 02` + relative, header},
	} {
		got, err := f.Append(nil, encoded(t, row.msg+body), early)
		require.NoError(t, err, row.rule)
		require.Equal(t, encoded(t, row.want+body), got, row.rule)
	}
	out, err := f.Forward(&amqp.Message{Annotations: amqp.Annotations{"x-opt": true, "x-opt-delivery-time": int64(sent + 5000)}}, early)
	require.NoError(t, err)
	require.Equal(t, amqp.Annotations{"x-opt": true}, out.Annotations)
}

func TestDeprecatedStampDelayForm(t *testing.T) {
	for _, peer := range []Peer{{}, {Delay: DelayNone}, {Delay: DelayAbsolute}, {Delay: DelayProperty}} {
		for _, row := range []struct {
			form                         DelayForm
			absolute, relative, property any
		}{
			{DelayAbsolute, int64(sent + 5000), nil, nil},
			{DelayRelative, nil, int64(5000), nil},
			{DelayProperty, nil, nil, int64(5000)},
		} {
			s := Stamp{Peer: peer, DelayForm: row.form, Timestamp: sent, DeliveryDelay: 5000, DeliveryTime: sent + 5000}
			var applied, appended amqp.Message
			require.NoError(t, s.Apply(&applied))
			b, err := Editor{}.Append(nil, s, &Message{})
			require.NoError(t, err)
			require.NoError(t, appended.UnmarshalBinary(b))
			iterated := amqp.Message{Annotations: amqp.Annotations{}, ApplicationProperties: maps.Collect(s.ApplicationProperties())}
			for name, value := range s.Annotations() {
				iterated.Annotations[name] = value
			}
			for how, m := range map[string]*amqp.Message{"applied": &applied, "appended": &appended, "iterated": &iterated} {
				got := []any{m.Annotations["x-opt-delivery-time"], m.Annotations["x-opt-delivery-delay"], m.ApplicationProperties["AMQ_SCHEDULED_DELAY"]}
				require.Equal(t, []any{row.absolute, row.relative, row.property}, got, "%v over %v, %s", row.form, peer.Delay, how)
			}
		}
		err := Stamp{Peer: peer, DelayForm: DelayNone, Timestamp: 1, DeliveryDelay: 5000}.Apply(&amqp.Message{})
		require.ErrorContains(t, err, "the peer cannot delay")
	}
}

// A program that does not set the deprecated fields writes the JSON that release 4e56a4a wrote.
func TestDeprecatedFieldsInJSON(t *testing.T) {
	stamp, err := Producer{Peer: Artemis(), DeliveryDelay: time.Second}.Stamp(time.UnixMilli(sent), ID{})
	require.NoError(t, err)
	for _, row := range []struct {
		v           any
		field, want string
	}{
		{stamp, "DelayForm", ""},
		{Stamp{DelayForm: 2}, "DelayForm", "2"},
		{Forwarder{}, "Served", ""},
		{Forwarder{Served: true}, "Served", "true"},
		{GroupStatus[int]{Heir: new(GroupConsumer[int])}, "Heir", ""},
	} {
		b, err := json.Marshal(row.v)
		require.NoError(t, err)
		var fields map[string]json.RawMessage
		require.NoError(t, json.Unmarshal(b, &fields))
		require.Equal(t, row.want, string(fields[row.field]), "%s in %s", row.field, b)
	}
}
