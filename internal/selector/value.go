package selector

import (
	"math"
	"unicode/utf8"
	"unsafe"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A Kind is the type of a [Value].
type Kind uint8

const (
	unset   Kind = iota // not asked for yet
	Broken              // malformed; ends the evaluation
	Null                // absent, or an AMQP null
	Boolean             //
	Int                 // byte, short, int, ubyte, ushort
	Long                // long, uint, timestamp, and a ulong below 2^63
	Float               //
	Double              //
	String              // string, symbol
	Char                // compares as a string
	UUID                // compares as a string
	Other               // not null, and equals nothing
	all                 // see OfProperties
)

// A Value is the value of a name. It refers to the text that it was made of, which must not
// change while it is in use. The zero Value is null. It is small enough to stay in registers.
type Value struct {
	kind Kind
	num  uint64 // integer, bits of a float as a double, char, or 1 for true
	str  string // of String, or the 16 bytes of UUID
}

// OfNull and OfBroken return values without content.
func OfNull() Value   { return Value{kind: Null} }
func OfBroken() Value { return Value{kind: Broken} }

// OfProperties returns all application properties, an encoded map.
func OfProperties(encoded []byte) Value { return Value{kind: all, str: stringOf(encoded)} }

// OfBool returns a boolean.
func OfBool(b bool) Value {
	if b {
		return Value{kind: Boolean, num: 1}
	}
	return Value{kind: Boolean}
}

// OfInt returns an int.
func OfInt(n int32) Value { return Value{kind: Int, num: uint64(n)} }

// OfLong returns a long.
func OfLong(n int64) Value { return Value{kind: Long, num: uint64(n)} }

// Of returns an AMQP value from the results of [wire.Reader.Scalar], without copying data.
func Of(t wire.Type, bits uint64, data []byte) Value {
	v := Value{Other, bits, stringOf(data)}
	if int(t) < len(kinds) && (t != wire.Ulong || bits <= math.MaxInt64) {
		v.kind = kinds[t]
	}
	return v
}

// kinds has the Kind of each AMQP type that holds no other values.
var kinds = [...]Kind{
	wire.Null: Null, wire.Boolean: Boolean, wire.Float: Float, wire.Double: Double,
	wire.Byte: Int, wire.Short: Int, wire.Int: Int, wire.Ubyte: Int, wire.Ushort: Int,
	wire.Long: Long, wire.Uint: Long, wire.Ulong: Long, wire.Timestamp: Long,
	wire.String: String, wire.Symbol: String, wire.Char: Char, wire.UUID: UUID,
	wire.None: Other, wire.Binary: Other, wire.Decimal32: Other, wire.Decimal64: Other, wire.Decimal128: Other,
}

// OfFloat returns a float.
func OfFloat(f float32) Value { return Value{kind: Float, num: math.Float64bits(float64(f))} }

// OfDouble returns a double.
func OfDouble(f float64) Value { return Value{kind: Double, num: math.Float64bits(f)} }

// OfString returns a string.
func OfString(s string) Value { return Value{kind: String, str: s} }

// OfText returns a string from UTF-8 bytes, without copying them.
func OfText(b []byte) Value { return Value{kind: String, str: stringOf(b)} }

// stringOf returns bytes as a string without a copy, and bytesOf the bytes of such a string, which must
// not be written to.
func stringOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
func bytesOf(s string) []byte  { return unsafe.Slice(unsafe.StringData(s), len(s)) }

func (v *Value) long() int64      { return int64(v.num) }
func (v *Value) float64() float64 { return math.Float64frombits(v.num) }
func (v *Value) isInteger() bool  { return v.kind == Int || v.kind == Long }
func (v *Value) isNumber() bool   { return v.kind >= Int && v.kind <= Double }
func (v *Value) isText() bool     { return v.kind >= String && v.kind <= UUID }

// toFloat64 and toFloat32 convert a number as Java's binary numeric promotion does.
func (v *Value) toFloat64() float64 {
	if v.isInteger() {
		return float64(v.long())
	}
	return v.float64()
}

func (v *Value) toFloat32() float32 {
	if v.isInteger() {
		return float32(v.long())
	}
	return float32(v.float64())
}

// text returns the text of a string. That of a char or a uuid is formatted into buf.
func (v *Value) text(buf *[36]byte) string {
	b := buf[:0]
	switch v.kind {
	case Char:
		b = utf8.AppendRune(b, rune(v.num))
	case UUID:
		const digits = "0123456789abcdef"
		for i := range len(v.str) {
			if i == 4 || i == 6 || i == 8 || i == 10 {
				b = append(b, '-')
			}
			b = append(b, digits[v.str[i]>>4], digits[v.str[i]&15])
		}
	default:
		return v.str
	}
	return stringOf(b)
}

// sameText reports whether two texts are equal.
func sameText(a, b *Value) bool {
	if a.kind == String && b.kind == String {
		return a.str == b.str
	}
	var bufA, bufB [36]byte
	return a.text(&bufA) == b.text(&bufB)
}

// in returns the value of IN, or of NOT IN.
func (v *Value) in(s *set, not bool) Truth {
	if !v.isText() {
		return Unknown
	}
	var buf [36]byte
	return truthOf(s.has(v.text(&buf)) != not)
}

// like returns the value of LIKE, or of NOT LIKE.
func (v *Value) like(p *pattern, not bool) Truth {
	switch {
	case v.kind == Null:
		return Unknown
	case !v.isText():
		return truthOf(not)
	}
	var buf [36]byte
	return truthOf(p.matches(v.text(&buf)) != not)
}

// A Truth is the value of a condition. The zero Truth is Unknown.
type Truth int8

const (
	False Truth = iota - 1
	Unknown
	True
)

// String returns "false", "unknown" or "true".
func (t Truth) String() string {
	switch t {
	case False:
		return "false"
	case True:
		return "true"
	}
	return "unknown"
}

func truthOf(b bool) Truth {
	if b {
		return True
	}
	return False
}

// value returns a condition as an operand of = or <>.
func (t Truth) value() Value {
	if t == Unknown {
		return OfNull()
	}
	return OfBool(t == True)
}

// condition returns a value as a condition.
func (v *Value) condition() Truth {
	switch v.kind {
	case Null:
		return Unknown
	case Boolean:
		return truthOf(v.num == 1)
	}
	return False
}

// The operators that compare.
const (
	equal byte = iota
	unequal
	less
	lessEqual
	greater
	greaterEqual
)

// compare compares two values. [jms 3.8.1.1] [jms 3.8.1.2]
func compare(rel byte, a, b *Value) Truth {
	switch {
	case a.isInteger() && b.isInteger():
		return relate(rel, a.long(), b.long())
	case a.kind == Null || b.kind == Null:
		return Unknown
	case a.isNumber() && b.isNumber():
		if a.kind == Double || b.kind == Double {
			return relate(rel, a.toFloat64(), b.toFloat64())
		}
		return relate(rel, a.toFloat32(), b.toFloat32())
	case rel > unequal:
		return False
	case a.isText() && b.isText():
		return truthOf(sameText(a, b) == (rel == equal))
	case a.kind == Boolean && b.kind == Boolean:
		return truthOf((a.num == b.num) == (rel == equal))
	}
	return False // different types, also for <>
}

func relate[T int64 | float32 | float64](rel byte, a, b T) Truth {
	switch rel {
	case equal:
		return truthOf(a == b)
	case unequal:
		return truthOf(a != b)
	case less:
		return truthOf(a < b)
	case lessEqual:
		return truthOf(a <= b)
	case greater:
		return truthOf(a > b)
	}
	return truthOf(a >= b)
}

// calculate returns a op b by Java's rules, or null if an operand is not a number or an integer is
// divided by 0.
func calculate(op byte, a, b *Value) Value {
	switch {
	case !a.isNumber() || !b.isNumber():
		return OfNull()
	case a.kind == Double || b.kind == Double:
		return OfDouble(calculateFloat(op, a.toFloat64(), b.toFloat64()))
	case a.kind == Float || b.kind == Float:
		return OfFloat(calculateFloat(op, a.toFloat32(), b.toFloat32()))
	case op == '/' && b.num == 0:
		return OfNull()
	case a.kind == Long || b.kind == Long:
		return OfLong(calculateInt(op, a.long(), b.long()))
	}
	return OfInt(calculateInt(op, int32(a.long()), int32(b.long())))
}

func calculateFloat[T float32 | float64](op byte, a, b T) T {
	switch op {
	case '+':
		return a + b
	case '-':
		return a - b
	case '*':
		return a * b
	}
	return a / b
}

// calculateInt wraps around like Java. b must not be 0 for '/'.
func calculateInt[T int32 | int64](op byte, a, b T) T {
	switch op {
	case '+':
		return a + b
	case '-':
		return a - b
	case '*':
		return a * b
	}
	return a / b
}

// signed applies a sign, and returns null unless v is a number.
func signed(op byte, v *Value) Value {
	switch {
	case !v.isNumber():
		return OfNull()
	case op == '+':
		return *v
	case v.kind == Int:
		return OfInt(-int32(v.long()))
	case v.kind == Long:
		return OfLong(-v.long())
	}
	return Value{kind: v.kind, num: math.Float64bits(-v.float64())}
}
