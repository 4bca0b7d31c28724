package amqpjms

import (
	"encoding/json"
	"testing"
	"time"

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
