package amqpjms

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// appended returns a message that Append writes, decoded by go-amqp.
func appended(t *testing.T, e Editor, s Stamp, m *Message) *amqp.Message {
	t.Helper()
	b, err := e.Append(nil, s, m)
	require.NoError(t, err)
	return must(unmarshal(b))
}

func TestTextAsDataByEveryWay(t *testing.T) {
	const plain = "text/plain; charset=utf-8"
	e, s := Editor{Peer: ServiceBus()}, Stamp{Peer: ServiceBus()}
	for _, row := range []struct{ contentType, encoding, want string }{
		{"", "", plain},
		{"application/json", "", "application/json"},
		{"application/yaml", "", "application/yaml"},
		{"text/plain; charset=utf-16", "", plain},
		{plain, "gzip", plain},
		{"", "iso-8859-1", plain},
	} {
		m := Message{Body: Body{Value: "ü", ContentType: row.contentType, ContentEncoding: row.encoding}}
		var set, applied amqp.Message
		e.SetBody(&set, m.Body)
		Editor{}.SetBody(&applied, m.Body)
		require.NoError(t, s.Apply(&applied))
		for way, got := range map[string]*amqp.Message{
			"SetBody": &set, "Apply": &applied,
			"Append, Editor's peer": appended(t, e, Stamp{}, &m), "Append, stamp's peer": appended(t, Editor{}, s, &m),
		} {
			require.Equal(t, Body{Annotation: int8(5), ContentType: row.want, Data: [][]byte{{0xc3, 0xbc}}}, bodyOf(got), "%s %v", way, row)
		}
	}
	require.Equal(t, "x", appended(t, e, s, &Message{Body: must(ObjectBody("x"))}).Value, "an object is not text")
	_, err := e.Append(nil, s, NewText("\xff"))
	require.ErrorContains(t, err, "not valid UTF-8")

	m, dst := NewText("a"), make([]byte, 0, 256)
	m.More = 1
	require.Equal(t, "ab", string(must(unmarshal(append(must(e.Append(dst, s, m)), 'b'))).GetData()))
	require.Zero(t, testing.AllocsPerRun(10, func() { must(e.Append(dst, s, m)) }))
}

func TestSendsRefuseAlike(t *testing.T) {
	for _, row := range []struct {
		s   Stamp
		b   Body
		err string
	}{
		{Stamp{}, Body{Data: [][]byte{{1}}, Value: "a"}, "body mixed sections: want one of Data, Sequences and Value"},
		{Stamp{Peer: ServiceBus()}, Body{Sequences: [][]any{{}}, Value: "a"}, "body mixed sections: want one of Data, Sequences and Value"},
		{Stamp{}, Body{ContentEncoding: "ü"}, `content-encoding "ü": not ASCII`},
		{Stamp{UserID: "\xff"}, Body{}, `user id "\xff": not valid UTF-8`},
		{Stamp{Address: "\xff"}, Body{}, `to "\xff": not valid UTF-8`},
	} {
		_, err := Editor{}.Append(nil, row.s, &Message{Body: row.b})
		wantValueError(t, err, "amqpjms: "+row.err)
		var m amqp.Message
		Editor{}.SetBody(&m, row.b)
		before := m
		wantValueError(t, row.s.Apply(&m), "amqpjms: "+row.err)
		require.Equal(t, before, m)
	}
}

func TestAppendLeavesOutAbsentValues(t *testing.T) {
	s := must(Producer{Peer: Artemis(), DeliveryDelay: time.Second}.Stamp(sentAt(), ID{}))
	m := appended(t, Editor{}, s, &Message{Properties: []Entry{
		{"a", Value{}}, {"a", true}, {"b", RawValue(nil)}, {"AMQ_SCHEDULED_DELAY", Value{}},
		{"scheduledJobId", Value{}}, {"scheduledJobId", "ID:1"}, {"nil", nil}, {"null", ValueOf("", nil)},
	}})
	require.Equal(t, map[string]any{"a": true, "nil": nil, "null": nil}, m.ApplicationProperties)
}

func TestNoKeyIsWrittenTwice(t *testing.T) {
	for _, before := range []int{0, 31, 32, 40} {
		var m Message
		for i := range before {
			m.Properties = append(m.Properties, Entry{"p" + strconv.Itoa(i), true})
		}
		m.Properties = append(m.Properties, Entry{"a_HYPHEN_b", RawValue{0x41}}, Entry{"a-b", true})
		_, err := Editor{EscapePropertyNames: true}.Append(nil, Stamp{}, &m)
		wantValueError(t, err, `amqpjms: property "a-b": set twice`)
	}
	_, err := Editor{}.Append(nil, Stamp{}, &Message{Body: Body{Value: map[any]any{1: true, int64(1): true}}})
	wantValueError(t, err, `amqpjms: key of the body long: set twice`)
	err = Stamp{}.Apply(&amqp.Message{Annotations: amqp.Annotations{"x-a": true, amqp.Symbol("x-a"): true}})
	wantValueError(t, err, `amqpjms: annotation "x-a": set twice`)
}

func TestAppendAnnotations(t *testing.T) {
	m := NewText("")
	m.Annotations = []Entry{{"x-b", "k"}, {"x-c", nil}, {"x-d", Value{}}, {"x-a", []any{true}}, {"x-e", amqp.Null{}}}
	b := must(Editor{}.Append(nil, Stamp{}, m))
	require.Equal(t, encoded(t, `00 53 72 c1 2e 08 a3 12 "x-opt-jms-msg-type" 51 05 a3 03 "x-b" a1 01 "k" a3 03 "x-a" c0 02 01 41 a3 03 "x-e" 40`),
		parseRaw(t, b).MessageAnnotations)
	require.Zero(t, testing.AllocsPerRun(10, func() { must(Editor{}.Append(b[:0], Stamp{}, m)) }))

	m.Annotations = []Entry{{"x-opt-delivery-repeat", int32(2)}}
	require.Contains(t, appended(t, Editor{}, Stamp{}, m).Annotations, "x-opt-delivery-repeat", "a new schedule")
	m.Properties = []Entry{{"scheduledJobId", "ID:1"}}
	require.NotContains(t, appended(t, Editor{}, Stamp{}, m).Annotations, "x-opt-delivery-repeat", "a schedule that has run")

	for want, annotations := range map[string][]Entry{
		`"ü": not ASCII`:   {{"ü", true}},
		`"x-a": set twice`: {{"x-a", true}, {"x-a", true}},
		`"x-a" of type complex128: not an AMQP type`:                                {{"x-a", 1i}},
		`"x-opt-delivery-time": cannot be set directly: set Producer.DeliveryDelay`: {{"x-opt-delivery-time", int64(1)}},
		`"x-opt-reply-type": cannot be set directly: set Message.ReplyTo`:           {{"x-opt-reply-type", "queue"}},
	} {
		_, err := Editor{}.Append(nil, Stamp{}, &Message{Annotations: annotations})
		wantValueError(t, err, "amqpjms: annotation "+want)
	}
	for name := range (Stamp{}).Annotations() {
		_, stamped := annotationSource(name)
		require.True(t, stamped, name)
	}
}

func TestForwardKeepsKindWithoutBody(t *testing.T) {
	rows := map[string]MessageKind{}
	for kind := range TextMessage + 1 {
		rows[fmt.Sprintf(`00 53 72 c1 17 02 a3 12 "x-opt-jms-msg-type" 51 %02x`, int(kind))] = kind
	}
	for c, kind := range map[string]MessageKind{
		"application/octet-stream": BytesMessage, "application/x-java-serialized-object": ObjectMessage, "text/plain": TextMessage, "image/png": PlainMessage,
	} {
		rows[fmt.Sprintf(`00 53 73 c0 %02x 07 40 40 40 40 40 40 a3 %02x %q`, len(c)+9, len(c), c)] = kind
	}
	for in, kind := range rows {
		for _, to := range []Peer{{}, ServiceBus()} {
			out := must(Forwarder{To: to}.Forward(must(unmarshal(encoded(t, in))), sentAt()))
			require.Equal(t, kind, must(Consumer{}.ViewRaw(parseRaw(t, must(out.MarshalBinary())), sentAt()).Kind()), "%s to %v", in, to)
			require.Equal(t, kind == BytesMessage, len(out.Data) == 1, "%s to %v: data", in, to)
		}
	}
}

// Parts keeps a null annotation, so a bridge could otherwise stop every consumer of a queue.
func TestNullAnnotationIsNotSentToRabbitMQ(t *testing.T) {
	_, m, err := Consumer{}.ViewRaw(parseRaw(t, encoded(t, `00 53 72 c1 0d 04 a3 03 "x-a" 40 a3 03 "x-b" 41`)), sentAt()).Parts()
	require.NoError(t, err)
	for peer, kept := range map[Peer]bool{RabbitMQ(): false, Artemis(): true} {
		applied := &amqp.Message{Annotations: amqp.Annotations{"x-a": nil, "x-b": true}}
		require.NoError(t, Stamp{Peer: peer}.Apply(applied))
		for way, b := range map[string][]byte{
			"stamp":  must(Editor{}.Append(nil, Stamp{Peer: peer}, &m)),
			"editor": must(Editor{Peer: peer}.Append(nil, Stamp{}, &m)),
			"Apply":  must(applied.MarshalBinary()),
		} {
			v := Consumer{}.ViewRaw(parseRaw(t, b), sentAt())
			require.Equal(t, kept, v.Annotation("x-a").Exists(), "%s, %s", peer.Product, way)
			require.True(t, v.Annotation("x-b").Exists(), "%s, %s", peer.Product, way)
		}
	}
}
