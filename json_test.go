package amqpjms

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func jsonOf[T any](t *testing.T, v T) string {
	t.Helper()
	b, err := json.Marshal(v)
	require.NoError(t, err)
	return string(b)
}

func TestJSONRoundTrip(t *testing.T) {
	h := Header{Persistent, Some[uint8](9), Some[uint32](0), Some(false), Some[uint32](math.MaxUint32)}
	assert.Equal(t, `{"Mode":2,"Priority":9,"TTL":0,"FirstAcquirer":false,"DeliveryCount":4294967295}`, jsonOf(t, h))
	for _, want := range []any{
		h, Header{}, Opt[string]{}, Some(""), Some("{}"), Some("null"), Some(Header{}), Some(ID{}), Some(int64(math.MaxInt64)),
		Producer{Peer: RabbitMQ(), Destination: Topic.Named("t"), Priority: Some[uint8](0), WireTTL: Some[uint32](0), TimeToLive: time.Hour},
		Consumer{Peer: Artemis(), Destination: Queue.Named("q"), NodeDefault: Persistent, Selector: "a < 1"},
		Stamp{Peer: BrokerJ(), Header: h, MessageID: ulongID(42), Timestamp: 1},
		Answer{GroupID: Some("")}, Change{Header: Some(h)},
	} {
		got := reflect.New(reflect.TypeOf(want))
		require.NoError(t, json.Unmarshal([]byte(jsonOf(t, want)), got.Interface()))
		assert.Equal(t, want, got.Elem().Interface())
	}
}

func TestOptUnmarshalJSON(t *testing.T) {
	for _, unset := range []string{"{}", "{\n }", "null"} {
		o := Some[uint8](7)
		require.NoError(t, json.Unmarshal([]byte(unset), &o))
		assert.Zero(t, o, unset)
	}
	for _, wrong := range []string{"256", "-1", `"9"`, `{"v":9}`, "[]", "{", ""} {
		o := Some[uint8](7)
		assert.Error(t, o.UnmarshalJSON([]byte(wrong)), wrong)
		assert.Equal(t, Some[uint8](7), o, wrong)
	}
}

func TestValueJSON(t *testing.T) {
	for want, v := range map[string]any{
		`{}`:                                        Value{},
		`{"Type":"null","Value":null}`:              nil,
		`{"Type":"int","Value":7}`:                  int32(7),
		`{"Type":"boolean","Value":false}`:          RawValue{0x42},
		`{"Type":"string","Value":""}`:              "",
		`{"Type":"char","Value":"a"}`:               RawValue{0x73, 0, 0, 0, 'a'},
		`{"Type":"double","Value":"NaN"}`:           math.NaN(),
		`{"Type":"timestamp","Value":"5"}`:          time.UnixMilli(5),
		`{"Type":"binary","Value":"AQ=="}`:          []byte{1},
		`{"Type":"list","Value":[true,0]}`:          RawValue{0xc0, 3, 2, 0x41, 0x43},
		`{"Type":"map","Encoded":"wQMCQUM="}`:       RawValue{0xc1, 3, 2, 0x41, 0x43},
		`{"Type":"decimal32","Encoded":"dAAAAAA="}`: RawValue{0x74, 0, 0, 0, 0},
	} {
		assert.Equal(t, want, jsonOf(t, ValueOf("p", v)))
	}
	cycle := map[string]any{}
	cycle["a"] = cycle
	for i, malformed := range []any{RawValue{0xa1, 9}, "\xff", make(chan int), cycle} {
		assert.Regexp(t, `^{"Error":"amqpjms: `, jsonOf(t, ValueOf("p", malformed)), "value %d", i)
	}
}

func TestGroupKeyJSON(t *testing.T) {
	for want, v := range map[string]any{
		`{}`:                              nil,
		`{"Type":"string","Value":"a b"}`: amqp.Symbol("a b"),
		`{"Type":"long","Value":"-1"}`:    int8(-1),
		`{"Type":"double","Value":"1.5"}`: 1.5,
		`{"Type":"binary","Value":"ab"}`:  []byte{0xab},
	} {
		k, err := GroupKeyFrom(v)
		require.NoError(t, err)
		assert.Equal(t, want, jsonOf(t, k))
	}
}
