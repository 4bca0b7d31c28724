// Package wire reads and appends the types of AMQP 1.0. Only this package knows format codes.
//
// A [Reader] reads values from a slice and keeps its first error. It checks every size and count
// against the bytes left, and none determines the size of an allocation. The Append functions use
// the smallest encoding of a value.
//
// Comments cite AMQP 1.0, part 1: [amqp 1.6.9] is section 1.6.9.
package wire

import "strconv"

// Format codes [amqp 1.6].
const (
	codeDescribed  = 0x00
	codeNull       = 0x40
	codeTrue       = 0x41
	codeFalse      = 0x42
	codeUint0      = 0x43
	codeUlong0     = 0x44
	codeList0      = 0x45
	codeUbyte      = 0x50
	codeByte       = 0x51
	codeSmallUint  = 0x52
	codeSmallUlong = 0x53
	codeSmallInt   = 0x54
	codeSmallLong  = 0x55
	codeBoolean    = 0x56
	codeUshort     = 0x60
	codeShort      = 0x61
	codeUint       = 0x70
	codeInt        = 0x71
	codeFloat      = 0x72
	codeChar       = 0x73
	codeDecimal32  = 0x74
	codeUlong      = 0x80
	codeLong       = 0x81
	codeDouble     = 0x82
	codeTimestamp  = 0x83
	codeDecimal64  = 0x84
	codeDecimal128 = 0x94
	codeUUID       = 0x98
	codeVbin8      = 0xa0
	codeStr8       = 0xa1
	codeSym8       = 0xa3
	codeVbin32     = 0xb0
	codeStr32      = 0xb1
	codeSym32      = 0xb3
	codeList8      = 0xc0
	codeMap8       = 0xc1
	codeList32     = 0xd0
	codeMap32      = 0xd1
	codeArray8     = 0xe0
	codeArray32    = 0xf0

	longForm = 0x10 // set if a code of variable size has a 4-byte size, not a 1-byte one
)

// A Type is a type of AMQP, whatever its encoding. The zero Type is None.
type Type uint8

// The types of AMQP [amqp 1.6], and the described type [amqp 1.1.2].
const (
	None Type = iota
	Null
	Boolean
	Ubyte
	Ushort
	Uint
	Ulong
	Byte
	Short
	Int
	Long
	Float
	Double
	Decimal32
	Decimal64
	Decimal128
	Char
	Timestamp
	UUID
	Binary
	String
	Symbol
	List
	Map
	Array
	Described

	anyDecimal // any of the three, in errors
)

// IsInteger reports whether t is one of the eight types of integer.
func (t Type) IsInteger() bool { return Ubyte <= t && t <= Long }

// String returns the type's name in the specification.
func (t Type) String() string {
	switch t {
	case None:
		return "no value"
	case Null:
		return "null"
	case Boolean:
		return "boolean"
	case Ubyte:
		return "ubyte"
	case Ushort:
		return "ushort"
	case Uint:
		return "uint"
	case Ulong:
		return "ulong"
	case Byte:
		return "byte"
	case Short:
		return "short"
	case Int:
		return "int"
	case Long:
		return "long"
	case Float:
		return "float"
	case Double:
		return "double"
	case Decimal32:
		return "decimal32"
	case Decimal64:
		return "decimal64"
	case Decimal128:
		return "decimal128"
	case Char:
		return "char"
	case Timestamp:
		return "timestamp"
	case UUID:
		return "uuid"
	case Binary:
		return "binary"
	case String:
		return "string"
	case Symbol:
		return "symbol"
	case List:
		return "list"
	case Map:
		return "map"
	case Array:
		return "array"
	case Described:
		return "described value"
	case anyDecimal:
		return "decimal"
	}
	return "Type(" + strconv.Itoa(int(t)) + ")"
}

// typeOf returns the type of a format code, or None if it is undefined.
func typeOf(code byte) Type { return types[code] }

// types is indexed by format code, and never written.
var types = [256]Type{
	codeDescribed: Described,
	codeNull:      Null,
	codeTrue:      Boolean, codeFalse: Boolean, codeBoolean: Boolean,
	codeUbyte:  Ubyte,
	codeUshort: Ushort,
	codeUint0:  Uint, codeSmallUint: Uint, codeUint: Uint,
	codeUlong0: Ulong, codeSmallUlong: Ulong, codeUlong: Ulong,
	codeByte:     Byte,
	codeShort:    Short,
	codeSmallInt: Int, codeInt: Int,
	codeSmallLong: Long, codeLong: Long,
	codeFloat:      Float,
	codeDouble:     Double,
	codeDecimal32:  Decimal32,
	codeDecimal64:  Decimal64,
	codeDecimal128: Decimal128,
	codeChar:       Char,
	codeTimestamp:  Timestamp,
	codeUUID:       UUID,
	codeVbin8:      Binary, codeVbin32: Binary,
	codeStr8: String, codeStr32: String,
	codeSym8: Symbol, codeSym32: Symbol,
	codeList0: List, codeList8: List, codeList32: List,
	codeMap8: Map, codeMap32: Map,
	codeArray8: Array, codeArray32: Array,
}

// The high half of a format code determines the size of the data [amqp 1.2]: fixed from 0x4 to 0x9,
// and from 0xa a size of one byte if even, four if odd. sizes has, for each code, the fixed size,
// size8, size32 or undefined.
const (
	size8     = 0xf1
	size32    = 0xf4
	undefined = 0xff
)

// sizes is indexed by format code. As a constant string it needs no initialization and is
// read-only.
const sizes = "" +
	/* 0x00 */ x16 + x16 + x16 + x16 +
	/* 0x40 */ "\x00\x00\x00\x00\x00\x00" + x2 + x8 +
	/* 0x50 */ "\x01\x01\x01\x01\x01\x01\x01" + x1 + x8 +
	/* 0x60 */ "\x02\x02" + x2 + x4 + x8 +
	/* 0x70 */ "\x04\x04\x04\x04\x04" + x1 + x2 + x8 +
	/* 0x80 */ "\x08\x08\x08\x08\x08" + x1 + x2 + x8 +
	/* 0x90 */ x4 + "\x10" + x1 + x2 + "\x10" + x1 + x2 + x4 +
	/* 0xa0 */ "\xf1\xf1\xff\xf1" + x4 + x8 +
	/* 0xb0 */ "\xf4\xf4\xff\xf4" + x4 + x8 +
	/* 0xc0 */ "\xf1\xf1" + x2 + x4 + x8 +
	/* 0xd0 */ "\xf4\xf4" + x2 + x4 + x8 +
	/* 0xe0 */ "\xf1" + x1 + x2 + x4 + x8 +
	/* 0xf0 */ "\xf4" + x1 + x2 + x4 + x8

// Runs of undefined codes.
const (
	x1  = "\xff"
	x2  = x1 + x1
	x4  = x2 + x2
	x8  = x4 + x4
	x16 = x8 + x8
)
