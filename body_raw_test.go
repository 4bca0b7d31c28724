package amqpjms

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// inArraysOfMaps returns v as the value of the key true in an array of one map, levels times over.
func inArraysOfMaps(v []byte, levels int) []byte {
	for range levels {
		size := func(more int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(len(v)+more)) }
		v = slices.Concat([]byte{0xf0}, size(14), []byte{0, 0, 0, 1, 0xd1}, size(5), []byte{0, 0, 0, 2, 0x41}, v)
	}
	return v
}

func TestObjectInNestedArraysIsNotCopied(t *testing.T) {
	object := func(levels int) ([]byte, any, error) {
		msg := append(encoded(t, `00 53 77`), inArraysOfMaps(encoded(t, `e0 04 01 a0 01 07`), levels)...)
		v, err := Consumer{}.ViewRaw(parseRaw(t, msg), sentAt()).Object()
		return msg, v, err
	}
	msg, v, err := object(49)
	require.NoError(t, err)
	for range 49 {
		v = v.([]map[any]any)[0][true]
	}
	require.Same(t, &msg[len(msg)-1], &v.([][]byte)[0][0])
	_, _, err = object(50)
	require.ErrorContains(t, err, "nested too deep")
}

func TestMalformedMapInArray(t *testing.T) {
	for array, want := range map[string]string{
		`e0 03 01 c1 00`:          "unexpected EOF",
		`e0 04 01 c1 05 00`:       "unexpected EOF",
		`e0 05 01 c1 02 04 41`:    "count too large",
		`e0 05 01 c1 02 01 41`:    "odd number",
		`e0 05 01 c1 02 00 41`:    "trailing data",
		`e0 06 01 d1 ff ff ff ff`: "unexpected EOF",
	} {
		_, err := viewOfBytes(t, `00 53 77 `+array).Object()
		require.ErrorContains(t, err, want, array)
	}
}

func TestWrongKindNamesObject(t *testing.T) {
	_, err := viewOfBytes(t, `00 53 77 c1 01 00`).Map()
	require.ErrorContains(t, err, "got ObjectMessage, want MapMessage: read it with Object")
	_, err = viewOfBytes(t, `00 53 77 45`).Stream()
	require.ErrorContains(t, err, "got ObjectMessage, want StreamMessage: read it with Object")
}

func TestErrorsDoNotQuoteBodies(t *testing.T) {
	const secret = "987654321"
	const invalid = secret + "\xff"
	concealed := func(_ any, err error) {
		t.Helper()
		require.Error(t, err)
		require.NotContains(t, err.Error(), secret)
	}
	concealed(TextBody(invalid))
	concealed(TextDataBody(invalid))
	concealed(MapBody(map[string]any{invalid: nil}))
	concealed(MapBody(map[string]any{secret: invalid}))
	concealed(StreamBody([]any{invalid}))
	concealed(Body{Value: invalid}.Text())
	concealed(Body{ContentType: "text/plain", Data: [][]byte{[]byte(invalid)}}.Text())
	concealed(ValueOf("k", invalid).Text())
	concealed(ValueOf("k", secret).Byte())
	concealed(ValueOf("k", secret+"x").Double())
	concealed(ValueOf("k", uint64(9876543210000000000)).Long())
	for _, v := range []any{invalid, amqp.Symbol(invalid), []string{invalid}, map[string]any{invalid: nil}, map[string]any{secret: struct{}{}},
		map[any]any{secret: invalid}, amqp.Annotations{uint32(987654321): nil}, time.Date(987654321, 1, 1, 0, 0, 0, 0, time.UTC)} {
		concealed(ObjectBody(v))
		concealed(Producer{}.Prepare(&amqp.Message{Value: v}, sentAt()))
		concealed(Producer{}.Prepare(&amqp.Message{Sequence: [][]any{{v}}}, sentAt()))
		concealed(Editor{}.Append(nil, Stamp{}, &Message{Body: Body{Value: v}}))
		concealed(Editor{}.Append(nil, Stamp{}, &Message{Body: Body{Sequences: [][]any{{v}}}}))
	}
}

func TestZeroWidthElementsDoNotAllocate(t *testing.T) {
	allocations := func(count string) float64 {
		v := viewOfBytes(t, `00 53 77 e0 02 `+count+` 41`)
		return testing.AllocsPerRun(10, func() { must(v.Object()) })
	}
	require.Equal(t, allocations("02"), allocations("ff"))
}

// The value after the descriptors is missing, which only a reader that passes them all can see.
func TestDeepDescriptorsAreRefusedAtTheLimit(t *testing.T) {
	_, err := RawValue(bytes.Repeat([]byte{0x00, 0x44}, 1000)).decode()
	require.ErrorContains(t, err, "nested too deep")
}
