package amqpjms

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/testsize"
	"github.com/stretchr/testify/require"
)

// A sendGenerator draws producers and messages, a few of them invalid. It stays within what go-amqp
// can decode and write; package goamqp lists the limits.
type sendGenerator struct{ *rand.Rand }

func drawn[T any](g sendGenerator, from ...T) T { return from[g.IntN(len(from))] }

func sendPeers() []Peer {
	return []Peer{{}, Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ(), RabbitMQ3(), ServiceBus(), delaying(DelayRelative), delaying(DelayProperty)}
}

func (g sendGenerator) text() string {
	if g.IntN(100) == 0 {
		return "\xff"
	}
	return drawn(g, "", "a", "ü €", "ID:1", strings.Repeat("x", 256))
}

func (g sendGenerator) optionalText() Opt[string] { return drawn(g, Opt[string]{}, Some(g.text())) }

func (g sendGenerator) scalar() any {
	return drawn[any](g, nil, true, int8(-1), int16(300), g.Int32(), int64(2), float32(0.5), g.Float64(), g.text(), "ID:job")
}

func (g sendGenerator) destination() Destination {
	return drawn(g, Destination{}, Destination{Kind: drawn(g, Queue, Topic, TemporaryQueue, TemporaryTopic), Name: drawn(g, "q", "a/b ü")})
}

func (g sendGenerator) producer(peer Peer) Producer {
	p := Producer{
		Peer: peer, Destination: g.destination(), Mode: drawn(g, ModeUnset, Persistent, NonPersistent),
		Priority: drawn(g, Opt[uint8]{}, Some(uint8(g.IntN(10)))), TimeToLive: drawn(g, 0, time.Hour, 2000*time.Hour),
		NoMessageID: g.IntN(4) == 0, UserID: drawn(g, "", "alice"), WireTTL: drawn(g, Opt[uint32]{}, Some[uint32](0), Some[uint32](90000)),
	}
	if peer.Delay.written() && g.IntN(2) == 0 {
		p.DeliveryDelay = time.Minute
	} else {
		p.NoTimestamp = g.IntN(4) == 0
	}
	return p
}

func (g sendGenerator) message() *Message {
	m := &Message{
		CorrelationID: drawn(g, ID{}, ulongID(g.Uint64()), uuidID([16]byte{1}), must(IDFrom("c")), must(IDFrom([]byte{1}))),
		ReplyTo:       g.destination(), Type: g.optionalText(), GroupID: g.optionalText(), GroupSeq: drawn(g, Opt[int32]{}, Some(int32(g.Uint32()))),
		Body: drawn(g, Body{}, Body{Value: amqp.Null{}}, Body{Value: g.text()}, NewText(g.text()).Body, Body{Value: []byte{1, 2}}, Body{Value: g.scalar()},
			Body{Value: map[string]any{"k": g.scalar()}}, Body{Value: Described{amqp.Symbol("d"), []any{g.scalar()}}},
			Body{Data: [][]byte{{1}, {2}}}, BytesBody(nil), Body{Sequences: [][]any{{g.scalar()}, {}}}, Body{Data: [][]byte{{1}}, Value: g.scalar()}),
	}
	m.Body.Annotation = drawn[any](g, m.Body.Annotation, nil, int8(g.IntN(7)), int64(g.IntN(6)))
	m.Body.ContentType = drawn(g, "", "", contentOctetStream, contentJavaObject, "application/json", "text/plain; charset=utf-16", "image/png")
	m.Body.ContentEncoding = drawn(g, "", "", "", "gzip", "utf-8")
	names := []string{"a", "b-c", propertyScheduledDelay, propertySchedulerAction}
	for _, p := range brokerProperties {
		names = append(names, p.name)
	}
	for _, name := range names {
		if g.IntN(4) == 0 {
			m.Properties = append(m.Properties, Entry{name, g.scalar()})
			if strings.HasPrefix(name, "JMSX") || g.IntN(3) == 0 {
				m.Properties[len(m.Properties)-1].Value = ValueOf(name, drawn[any](g, g.scalar(), uint8(1), []byte{1}))
			}
		}
	}
	if g.IntN(4) == 0 {
		m.Properties = append(m.Properties, Entry{drawn(g, "JMSXGroupID", "JMS_AMQP_REPLY_TO_GROUP_ID"), g.text()})
	}
	for _, name := range []string{"x-opt-partition-key", "x-opt-delivery-repeat", "x-cc"} {
		if g.IntN(3) == 0 {
			m.Annotations = append(m.Annotations, Entry{name, drawn[any](g, g.text(), amqp.Null{}, []any{g.scalar()}, time.UnixMilli(5))})
		}
	}
	return m
}

// bySetters builds m as an *amqp.Message.
func bySetters(e Editor, m *Message) (*amqp.Message, error) {
	out := &amqp.Message{Annotations: amqp.Annotations{}}
	for _, a := range m.Annotations {
		out.Annotations[a.Name] = a.Value
	}
	e.SetBody(out, m.Body)
	e.SetCorrelationID(out, m.CorrelationID)
	out.Properties = propertiesOf(out)
	out.Properties.GroupID = m.GroupID.pointer() // unchecked, as a property may replace it
	err := cmp.Or(e.SetReplyTo(out, m.ReplyTo), e.SetType(out, m.Type))
	if seq, ok := m.GroupSeq.Get(); ok {
		err = cmp.Or(err, e.SetProperty(out, "JMSXGroupSeq", seq))
	}
	for _, p := range m.Properties {
		if v, received := p.Value.(Value); received {
			out.ApplicationProperties = edited(out.ApplicationProperties, 1, func(own map[string]any) { own[p.Name] = must(v.Raw()) })
		} else {
			err = cmp.Or(err, e.SetProperty(out, p.Name, p.Value))
		}
	}
	return out, err
}

// eachSend calls compare with generated sends to every peer. compare reports whether the message was
// accepted, as most must be.
func eachSend(t *testing.T, compare func(t *testing.T, g sendGenerator, e Editor, p Producer, m *Message) bool) {
	peers := sendPeers()
	n, accepted := testsize.Pick(900, 27000), 0
	for seed := range n {
		g, peer := sendGenerator{rand.New(rand.NewPCG(uint64(seed), 0))}, peers[seed%len(peers)]
		e := Editor{Peer: peer, AnyPropertyName: g.IntN(2) == 0, EscapePropertyNames: g.IntN(2) == 0}
		if !t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			if compare(t, g, e, g.producer(peer), g.message()) {
				accepted++
			}
		}) {
			return
		}
	}
	require.Greater(t, accepted, n/2)
}

func TestAppendAgreesWithPrepare(t *testing.T) {
	eachSend(t, func(t *testing.T, _ sendGenerator, e Editor, p Producer, m *Message) bool {
		var prepared Stamp
		want, refused := bySetters(e, m)
		if refused == nil {
			prepared, refused = p.Prepare(want, sentAt())
		}
		got, err := e.Append(nil, must(p.Stamp(sentAt(), prepared.MessageID)), m)
		require.Equal(t, refused == nil, err == nil, "Prepare: %v; Append: %v", refused, err)
		if err == nil {
			requireSameMessage(t, golden.Case{}, must(want.MarshalBinary()), got)
		}
		return err == nil
	})
}

func TestForwarderAppendAgreesWithForward(t *testing.T) {
	eachSend(t, func(t *testing.T, g sendGenerator, e Editor, p Producer, m *Message) bool {
		in, err := e.Append(nil, must(p.Stamp(sentAt(), ulongID(1))), m)
		if err != nil {
			return false
		}
		raw := parseRaw(t, in)
		in = must(Change{ // as a broker or another client might
			Header:                Some(raw.Header.CountDelivery(ModeUnset)),
			DeliveryAnnotations:   []Entry{{"x-hop", g.IntN(2) == 0}},
			Annotations:           []Entry{drawn(g, Entry{"x-other", true}, Entry{Name: AnnotationMessageKind}, Entry{AnnotationDeliveryDelay, drawn[any](g, int32(5), "soon", amqp.Null{})})},
			ApplicationProperties: []Entry{{drawn(g, brokerProperties[:]...).name, drawn[any](g, true, "ID:job", int64(2))}},
		}.AppendTo(nil, raw))
		f, now := Forwarder{From: p.Peer, To: drawn(g, sendPeers()...)}, sentAt().Add(drawn(g, 0, time.Hour))
		decoded := must(unmarshal(in))
		out, refused := f.Forward(decoded, now)
		got, err := f.Append(nil, in, now)
		if refused != nil {
			require.EqualError(t, err, refused.Error())
			return false
		}
		require.NoError(t, err)
		want := must(out.MarshalBinary())
		if b := bodyOf(decoded); b.form() == formNone { // go-amqp decodes a null as no body, so Forward writes a new one
			if b.Annotation != nil || b.ContentType != "" {
				require.Equal(t, b.Kind(), must(Consumer{}.ViewRaw(parseRaw(t, want), now).Kind()))
			}
			want, got = withoutBody(t, want), withoutBody(t, got)
		}
		requireSameMessage(t, golden.Case{}, want, got)
		return true
	})
}

// withoutBody returns a message without its body, its kind, and the properties that depend on them.
func withoutBody(t *testing.T, b []byte) []byte {
	c := Change{Annotations: []Entry{{Name: AnnotationMessageKind}}, ApplicationProperties: []Entry{{Name: propertyCompressed}, {Name: propertyLargeSize}}}
	return must(c.AppendTo(nil, parseRaw(t, b[:len(b)-len(parseRaw(t, b).Body)])))
}

func TestForwarderRemovesNullsThatEndReceivers(t *testing.T) {
	const header, kind = "005370c0020142", "005372c11702a312782d6f70742d6a6d732d6d73672d74797065"
	for _, row := range []struct {
		rule     string
		to       Peer
		in, want string
	}{
		{"annotation for RabbitMQ", RabbitMQ(), "005372c10702a303782d6140" + "005377a10178", "005377a10178"},
		{"annotation for others", Artemis(), "005372c10702a303782d6140" + "005377a10178", "005372c10702a303782d6140" + "005377a10178"},
		{"text for Service Bus", ServiceBus(), "00537740", kind + "5105"},
		{"bytes for Service Bus", ServiceBus(), kind + "5103" + "00537740", kind + "5103" + "005375a000"},
		{"the footer stays", ServiceBus(), "00537740" + "005378c10702a303782d6141", kind + "5105" + "005378c10702a303782d6141"},
		{"body for others", Artemis(), "00537740", "00537740"},
	} {
		t.Run(row.rule, func(t *testing.T) {
			f, in := Forwarder{To: row.to}, must(hex.DecodeString(row.in))
			got := must(f.Append(nil, in, sentAt()))
			require.Equal(t, header+row.want, hex.EncodeToString(got))

			m := must(unmarshal(in))
			if m.Value == nil { // go-amqp drops the null
				m.Value = amqp.Null{}
			}
			requireSameMessage(t, golden.Case{}, got, must(must(f.Forward(m, sentAt())).MarshalBinary()))
			require.Equal(t, must(unmarshal(in)).Annotations, m.Annotations, "the original does not change")
		})
	}
}

func TestAppendRefusesNil(t *testing.T) {
	_, err := Editor{}.Append(nil, Stamp{}, nil)
	require.ErrorAs(t, err, new(*ValueError))
}
