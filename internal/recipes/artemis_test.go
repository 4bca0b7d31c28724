package recipes

import (
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withProperty returns a received text that has the value as its property "the-value", between two others.
func withProperty(t *testing.T, value any) amqpjms.View {
	m := amqpjms.NewText("apples")
	m.Properties = []amqpjms.Entry{{Name: "before", Value: int32(1)}, {Name: "the-value", Value: amqpjms.ValueOf("the-value", value)}, {Name: "after", Value: true}}
	stamp, err := amqpjms.Producer{NoMessageID: true, TimeToLive: time.Hour}.Stamp(time.UnixMilli(5000), amqpjms.ID{})
	require.NoError(t, err)
	encoded, err := amqpjms.Editor{}.Append(nil, stamp, m)
	require.NoError(t, err)
	var raw amqpjms.RawMessage
	require.NoError(t, raw.Parse(encoded))
	return amqpjms.Consumer{}.ViewRaw(&raw, time.Now())
}

func dotNet(kind string, value any) amqpjms.Described {
	return amqpjms.Described{Descriptor: amqp.Symbol("com.microsoft:" + kind), Value: value}
}

func TestForArtemisChangesOnlyTheProperty(t *testing.T) {
	for name, row := range map[string]struct{ value, want any }{
		"timestamp":             {time.UnixMilli(1893553445678), int64(1893553445678)},
		"timestamp before 1970": {time.UnixMilli(-1), int64(-1)},
		"uuid":                  {amqp.UUID{0: 0xab, 15: 1}, "ab000000-0000-0000-0000-000000000001"},
		"DateTimeOffset":        {dotNet("datetime-offset", int64(640291502456780001)), int64(640291502456780001)},
		"TimeSpan":              {dotNet("timespan", int64(15_000_000)), int64(15_000_000)},
		"Uri":                   {dotNet("uri", "urn:order:7"), "urn:order:7"},
		"int stays":             {int32(7), int32(7)},
		"bytes stay":            {[]byte{1}, []byte{1}},
	} {
		t.Run(name, func(t *testing.T) {
			v, err := ForArtemis(newSite(t).Client, queue("orders"), withProperty(t, row.value))
			require.NoError(t, err)
			assert.Equal(t, withProperty(t, row.want).Encoded(), v.Encoded())
		})
	}
}

func TestForArtemisRefusesWhatItCannotConvert(t *testing.T) {
	for _, row := range []struct {
		value any
		want  string
	}{
		{[]any{"a"}, "list"},
		{map[string]any{"a": "b"}, "map"},
		{[]int64{1}, "array"},
		{amqpjms.RawValue{0x74, 4: 1}, "decimal32"},
		{amqpjms.RawValue{0x84, 8: 1}, "decimal64"},
		{amqpjms.RawValue{0x94, 16: 1}, "decimal128"},
		{dotNet("other", []any{"a"}), "list"},
	} {
		_, err := ForArtemis(newSite(t).Client, queue("orders"), withProperty(t, row.value))
		assert.ErrorContains(t, err, `property "the-value": cannot convert this `+row.want)
	}
}
