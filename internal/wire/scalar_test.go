package wire

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScalar(t *testing.T) {
	for _, row := range []struct {
		value     string
		typ       Type
		bits      int64
		data, err string
	}{
		{value: "41", typ: Boolean, bits: 1},
		{value: "56 02", typ: Boolean, err: "byte 1: boolean is not 0 or 1"},
		{value: "53 ff", typ: Ulong, bits: 255},
		{value: "55 ff", typ: Long, bits: -1},
		{value: "60 ffff", typ: Ushort, bits: 65535},
		{value: "61 ffff", typ: Short, bits: -1},
		{value: "70 ffffffff", typ: Uint, bits: 1<<32 - 1},
		{value: "71 ffffff", typ: Int, err: "byte 4: unexpected EOF"},
		{value: "72 3f800000", typ: Float, bits: 0x3ff0000000000000},
		{value: "73 0000d800", typ: Char, err: "byte 1: char is not a Unicode scalar value"},
		{value: "74 00000001", typ: Decimal32},
		{value: "a1 02 c3b6", typ: String, data: "ö"},
		{value: "a3 02 c3b6", typ: Symbol, err: "byte 2: symbol is not ASCII"},
		{value: "e0 03 01 50 61", typ: Array, data: "a"},
		{value: "45", typ: List},
		{value: "", err: "byte 0: unexpected EOF"},
	} {
		r := NewReader(x(row.value))
		typ, bits, data := r.Scalar()
		require.Equal(t, row.typ, typ, row.value)
		require.Equal(t, row.bits, int64(bits), row.value)
		require.Equal(t, row.data, string(data), row.value)
		r.Done()
		if row.err == "" {
			require.Nil(t, r.Err(), row.value)
		} else {
			require.EqualError(t, r.Err(), row.err, row.value)
		}
	}
}

func TestTextOf(t *testing.T) {
	for value, want := range map[string][]byte{
		"\xa1\x02ab": []byte("ab"), "\xb1\x00\x00\x00\x02ab": []byte("ab"), // strings
		"\xa3\x02ab": []byte("ab"), "\xb3\x00\x00\x00\x02ab": []byte("ab"), // symbols
		"\xa1\x00": {}, "\xa1\x01\xff": {0xff},
		"\xa0\x02ab": nil, "\x40": nil, "\xb1\x00": nil, // a binary, a null, and a cut string
	} {
		r := NewReader([]byte(value))
		require.Equal(t, want, TextOf(r.Value()), "%x", value)
	}
}
