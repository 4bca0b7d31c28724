package amqpjms

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/google/uuid"
	otheruuid "github.com/amqpjms/amqpjms/internal/testuuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type redactedText string

func (redactedText) MarshalText() ([]byte, error) { return []byte("redacted"), nil }

func TestValueOfNamedType(t *testing.T) {
	type (
		region string
		count  int
		level  int8
		share  float32
		flag   bool
	)
	eu := region("eu")
	for name, row := range map[string]struct {
		v, plain any
		literal  string
	}{
		"string":  {eu, "eu", "'eu'"},
		"pointer": {&eu, "eu", "'eu'"},
		"int":     {count(7), int64(7), "7"},
		"int8":    {level(7), int8(7), "7"},
		"float32": {share(1.5), float32(1.5), "1.5"},
		"bool":    {flag(true), true, "TRUE"},
	} {
		t.Run(name, func(t *testing.T) {
			v := ValueOf("p", row.v)
			require.Equal(t, ValueOf("p", row.plain).Type(), v.Type())
			require.Equal(t, row.literal, must(SelectorLiteral(row.v)))
			require.Equal(t, Some(true), must(must(ParseSelector("p = "+row.literal)).EvaluateFunc(func(string) Value { return v })))
			require.Equal(t, row.v, must(v.Raw()))
			encode := func(v any) []byte {
				return must(Editor{}.Append(nil, Stamp{}, &Message{Properties: []Entry{{"p", v}}}))
			}
			require.Equal(t, encode(row.plain), encode(v))
		})
	}
	t.Run("bytes", func(t *testing.T) {
		got, err := ValueOf("p", json.RawMessage("{}")).Bytes()
		require.NoError(t, err)
		require.Equal(t, []byte("{}"), got)
	})
	t.Run("keeps its own JSON", func(t *testing.T) {
		require.JSONEq(t, `{"Type":"string","Value":"redacted"}`, string(must(json.Marshal(ValueOf("p", redactedText("a"))))))
	})
	t.Run("values that the Client refuses", func(t *testing.T) {
		for _, v := range []any{time.Second, json.Number("1"), region("\xff"), (*region)(nil)} {
			require.Error(t, errorOnly(SelectorLiteral(v)), "%T", v)
		}
	})
}

func TestUUIDAsID(t *testing.T) {
	id := uuid.MustParse("0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0")
	other := otheruuid.UUID(id)
	onWire := string(unhexed(t, "98 0f1e2d3c4b5a69788796a5b4c3d2e1f0")) // [amqp 1.6.18]
	for name, row := range map[string]struct {
		write  func(*amqp.Message, time.Time) (Stamp, error)
		shared amqp.MessageProperties
		read   func(*RawMessage) (ID, error)
	}{
		"Prepare":                {Producer{}.Prepare, amqp.MessageProperties{CorrelationID: id}, (*RawMessage).CorrelationID},
		"Prepare with a pointer": {Producer{}.Prepare, amqp.MessageProperties{CorrelationID: &id}, (*RawMessage).CorrelationID},
		"Complete":               {Producer{}.Complete, amqp.MessageProperties{CorrelationID: id}, (*RawMessage).CorrelationID},
		"Complete's message-id":  {Producer{}.Complete, amqp.MessageProperties{MessageID: id}, (*RawMessage).MessageID},

		"another package's":              {Producer{}.Prepare, amqp.MessageProperties{CorrelationID: other}, (*RawMessage).CorrelationID},
		"a pointer to another package's": {Producer{}.Prepare, amqp.MessageProperties{CorrelationID: &other}, (*RawMessage).CorrelationID},
		"another package's message-id":   {Producer{}.Complete, amqp.MessageProperties{MessageID: other}, (*RawMessage).MessageID},
	} {
		t.Run(name, func(t *testing.T) {
			before := row.shared
			m := &amqp.Message{Properties: &row.shared, Value: "\xff"}
			_, err := row.write(m, sentAt())
			require.ErrorContains(t, err, "UTF-8")
			require.Same(t, &row.shared, m.Properties, "nothing changes on error")

			m.Value = "valid"
			_, err = row.write(m, sentAt())
			require.NoError(t, err)
			require.Equal(t, before, row.shared)
			encoded := must(m.MarshalBinary())
			require.Contains(t, string(encoded), onWire)
			require.Equal(t, "ID:AMQP_UUID:0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0", must(row.read(parseRaw(t, encoded))).JMSCorrelationID())
		})
	}
}

// Each place that refuses a uuid.UUID or an ID names a conversion, and accepts the converted value.
func TestRefusedIDsNameTheirConversion(t *testing.T) {
	prepare := func(m amqp.Message) error { return errOf(Producer{}.Prepare(&m, sentAt())) }
	complete := func(m amqp.Message) error { return errOf(Producer{}.Complete(&m, sentAt())) }
	compose := func(m Message) error { return errOf(Editor{}.Append(nil, Stamp{}, &m)) }
	correlated := func(v any) *amqp.Message {
		return &amqp.Message{Properties: &amqp.MessageProperties{CorrelationID: v}, Value: ""}
	}
	raw := parseRaw(t, must(correlated(nil).MarshalBinary()))
	for name, use := range map[string]func(v any) error{
		"SelectorLiteral":     func(v any) error { return errOf(SelectorLiteral(v)) },
		"correlation-id":      func(v any) error { return prepare(*correlated(v)) },
		"message-id":          func(v any) error { return complete(amqp.Message{Properties: &amqp.MessageProperties{MessageID: v}}) },
		"body":                func(v any) error { return prepare(amqp.Message{Value: v}) },
		"key in a body":       func(v any) error { return prepare(amqp.Message{Value: map[any]any{v: ""}}) },
		"annotation":          func(v any) error { return prepare(amqp.Message{Annotations: amqp.Annotations{"x-a": v}}) },
		"property":            func(v any) error { return prepare(amqp.Message{ApplicationProperties: map[string]any{"p": v}}) },
		"Complete's property": func(v any) error { return complete(amqp.Message{ApplicationProperties: map[string]any{"p": v}}) },
		"CheckMessage":        func(v any) error { return errOf(CheckMessage(correlated(v), Peer{})) },
		"Forward":             func(v any) error { return errOf(Forwarder{}.Forward(correlated(v), sentAt())) },
		"SetProperty":         func(v any) error { return Editor{}.SetProperty(new(amqp.Message), "p", v) },
		"JMSXGroupID":         func(v any) error { return Editor{}.SetProperty(new(amqp.Message), "JMSXGroupID", v) },
		"MapBody":             func(v any) error { return errOf(MapBody(map[string]any{"k": v})) },
		"ObjectBody":          func(v any) error { return errOf(ObjectBody([]any{v})) },
		"Message.Properties":  func(v any) error { return compose(Message{Properties: []Entry{{"p", v}}}) },
		"Message.Annotations": func(v any) error { return compose(Message{Annotations: []Entry{{"x-a", v}}}) },
		"Message.Body":        func(v any) error { return compose(Message{Body: Body{Value: v}}) },
		"Change":              func(v any) error { return errOf(Change{Annotations: []Entry{{"x-a", v}}}.AppendTo(nil, raw)) },
	} {
		t.Run(name, func(t *testing.T) {
			u, id := uuid.UUID{1}, NewID()
			require.Error(t, use(id))
			require.Equal(t, use(u), use(otheruuid.UUID(u)), "another package's")
			require.Equal(t, use(&u), use((*otheruuid.UUID)(&u)), "a pointer to another package's")
			for v, conversions := range map[any]map[string]any{
				u:  {"convert it to an amqp.UUID": amqp.UUID(u), "use its String method": u.String()},
				id: {"use ID.Value": id.Value(), "use its String method": id.String()},
			} {
				if err := use(v); err != nil {
					advice := err.Error()[strings.LastIndex(err.Error(), ": ")+2:]
					require.Contains(t, conversions, advice, err)
					assert.NoError(t, use(conversions[advice]))
				}
			}
		})
	}
}

func TestUUIDOfAnyPackage(t *testing.T) {
	plain := amqp.UUID{0: 1, 7: 2, 15: 3}
	results := func(v any) []any {
		encoded := must(Editor{}.Append(nil, Stamp{}, &Message{Annotations: []Entry{{"x-a", v}}}))
		return []any{must(IDFrom(v)), must(GroupKeyFrom(v)), must(ObjectBody(v)), must(SelectorLiteral(v)), ValueOf("v", v).Type(), encoded}
	}
	for _, v := range []any{uuid.UUID(plain), otheruuid.UUID(plain)} {
		require.Equal(t, results(plain), results(v))
		require.Zero(t, testing.AllocsPerRun(10, func() { _, _ = IDFrom(v) }))
	}

	type digest [16]byte
	for _, v := range append(otheruuid.Others(), [16]byte{}, digest{}) {
		require.ErrorContains(t, errOf(IDFrom(v)), "want string, uint64")
		m := &amqp.Message{Properties: &amqp.MessageProperties{CorrelationID: v}}
		require.Error(t, errOf(Producer{}.Prepare(m, sentAt())), "%#v", v)
	}
}
