package amqpjms

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/testsize"
	"github.com/stretchr/testify/require"
)

// equalsLiteral reports whether a property equals a literal.
func equalsLiteral(t *testing.T, property any, literal string) bool {
	got, err := parseSelector(t, "p = "+literal).EvaluateFunc(func(name string) Value { return ValueOf(name, property) })
	require.NoError(t, err)
	return got.Or(false)
}

func TestSelectorLiteral(t *testing.T) {
	for want, value := range map[string]any{
		"''":                                     "",
		"'x'' OR ''a''=''a'":                     "x' OR 'a'='a",
		"'s'":                                    amqp.Symbol("s"),
		"'v'":                                    ValueOf("p", "v"),
		"TRUE":                                   true,
		"FALSE":                                  false,
		"7":                                      7,
		"255":                                    uint8(255),
		"(-9223372036854775808)":                 int64(math.MinInt64),
		"2.0":                                    2.0,
		"(-1e+300)":                              -1e300,
		"0.10000000149011612":                    float32(0.1),
		"1764547200000":                          time.UnixMilli(1764547200000),
		"'00000000-0000-0000-0000-000000000001'": amqp.UUID{15: 1},
	} {
		got, err := SelectorLiteral(value)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.True(t, equalsLiteral(t, value, got), got)
	}
	for _, value := range []any{nil, Value{}, "\xff", math.NaN(), math.Inf(-1), uint64(1 << 63), []byte("x"), Persistent, RawValue("\xa1")} {
		got, err := SelectorLiteral(value)
		require.ErrorAs(t, err, new(*ValueError), "%#v", value)
		require.Empty(t, got)
	}
}

func TestSelectorLiteralMatchesOneString(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"'", "''", `"`, `\`, `\u0027`, "%", "_", " OR TRUE", "--", "/*", "\n", "\x00", " ", "ö", "😀", "\ufffd"}
	text := func() (s string) {
		for range r.IntN(5) {
			s += pieces[r.IntN(len(pieces))]
		}
		return s
	}
	for range testsize.Pick(1000, 100_000) {
		s := text()
		literal, err := SelectorLiteral(s)
		require.NoError(t, err)
		for _, p := range []string{s, s + text(), text()} {
			require.Equal(t, p == s, equalsLiteral(t, p, literal), "%q = %q", p, literal)
		}
	}
}

func TestSelectorJSON(t *testing.T) {
	for want, text := range map[string]string{`"a = 'x'"`: "a = 'x'", `""`: ""} {
		data, err := json.Marshal(parseSelector(t, text))
		require.NoError(t, err)
		require.Equal(t, want, string(data))
		s := parseSelector(t, "before")
		require.NoError(t, json.Unmarshal(data, &s))
		require.Equal(t, text, s.String())
	}
	for data, ok := range map[string]bool{`{}`: true, `null`: true, `"a ="`: false, `7`: false, `{"text": "a"}`: false} {
		s := parseSelector(t, "before")
		require.Equal(t, ok, json.Unmarshal([]byte(data), &s) == nil, data)
		require.Equal(t, "before", s.String(), data)
	}
}
