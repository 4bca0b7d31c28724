package amqpjms

import (
	"database/sql/driver"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestValuePrintsItsContent(t *testing.T) {
	for want, content := range map[string]any{
		"absent":            Value{},
		"null":              nil,
		"":                  "",
		"grüne Äpfel":       "grüne Äpfel",
		"ab":                RawValue{0xa1, 2, 'a', 'b'},
		"7":                 int32(7),
		"true":              true,
		"01ff":              []byte{1, 255},
		"[true 0]":          RawValue{0xc0, 3, 2, 0x41, 0x43},
		`"a\nb\x1b[2J"`:     "a\nb\x1b[2J",
		`"\u009b\u202e"`:    "\u009b\u202e",
		`"map[k\r:[\x1b]]"`: map[string]any{"k\r": []any{"\x1b"}},
	} {
		v := ValueOf("p", content)
		assert.Equal(t, want+"|"+want+"|"+want, fmt.Sprintf("%s|%v|%+v", v, v, &v))
	}
	assert.Equal(t, "n=7", textLog("n", ValueOf("n", 7)))

	cycle := map[string]any{}
	cycle["a"] = cycle
	for i, malformed := range []any{RawValue{0xa1, 9}, "\xff", make(chan int), cycle} {
		assert.Regexp(t, "^amqpjms: ", ValueOf("p", malformed).String(), "value %d", i)
	}
}

type redactedValue struct{ Value }

func (redactedValue) String() string { return "hidden" }

func TestEmbeddingStructCanHideAValue(t *testing.T) {
	v := redactedValue{ValueOf("p", "secret")}
	assert.Equal(t, "hidden hidden hidden", fmt.Sprintf("%s %v %+v", v, v, v))
	assert.Equal(t, "v=hidden", textLog("v", v))
}

func TestValueAsQueryArgument(t *testing.T) {
	type region string
	for _, c := range []struct{ content, want any }{
		{Value{}, nil}, {nil, nil}, {RawValue{0x40}, nil},
		{"", ""}, {"a\n", "a\n"}, {region("eu"), "eu"}, {amqp.Symbol("s"), "s"}, {RawValue{0x73, 0, 0, 0, 'a'}, "a"},
		{amqp.UUID{15: 1}, "00000000-0000-0000-0000-000000000001"},
		{false, false}, {int8(-1), int64(-1)}, {uint64(math.MaxInt64), int64(math.MaxInt64)}, {float32(1.5), 1.5},
		{[]byte{1}, []byte{1}}, {RawValue{0xa0, 0}, []byte{}},
	} {
		got, err := driver.DefaultParameterConverter.ConvertValue(ValueOf("p", c.content))
		require.NoError(t, err, "%#v", c.content)
		assert.Equal(t, c.want, got)
	}
	got, err := ValueOf("p", RawValue{0x83, 0, 0, 0, 0, 0, 0, 0, 5}).Value()
	require.NoError(t, err)
	assert.True(t, time.UnixMilli(5).Equal(got.(time.Time)))

	for _, refused := range []any{uint64(math.MaxUint64), []any{1}, map[string]any{}, RawValue{0xa1, 9}, RawValue{0x74, 0, 0, 0, 0}, "\xff"} {
		assert.ErrorAs(t, errorOnly(ValueOf("p", refused).Value()), new(*ValueError), "%#v", refused)
	}
}
