package wire

import (
	"encoding/binary"
	"math"
	"slices"
	"unicode/utf8"
)

// Scalar reads a value of any type [amqp 1.6]. bits is a boolean, an integer with its sign extended, a
// char, a timestamp, or a float or double as a float64. data is a binary, text, uuid, decimal or array
// of ubyte, and otherwise nil. Other values are skipped. After an error only the type is set.
func (r *Reader) Scalar() (t Type, bits uint64, data []byte) {
	b, at := r.b, uint(r.off)
	if at >= uint(len(b)) {
		r.short()
		return None, 0, nil
	}
	code := b[at]
	t = typeOf(code)
	n := uint(sizes[code])
	if n >= size8 || at+n >= uint(len(b)) {
		switch t {
		case String, Symbol:
			data = r.Text()
		case Binary:
			data = r.Binary()
		case Array:
			data = r.ubytes()
		default:
			r.Skip()
		}
		return t, 0, data
	}
	r.off = int(at + 1 + n)
	switch code {
	case codeTrue:
		bits = 1
	case codeUbyte, codeSmallUint, codeSmallUlong:
		bits = uint64(b[at+1])
	case codeByte, codeSmallInt, codeSmallLong:
		bits = uint64(int8(b[at+1]))
	case codeUshort:
		bits = uint64(binary.BigEndian.Uint16(b[at+1:]))
	case codeShort:
		bits = uint64(int16(binary.BigEndian.Uint16(b[at+1:])))
	case codeUint:
		bits = uint64(binary.BigEndian.Uint32(b[at+1:]))
	case codeInt:
		bits = uint64(int32(binary.BigEndian.Uint32(b[at+1:])))
	case codeUlong, codeLong, codeDouble, codeTimestamp:
		bits = binary.BigEndian.Uint64(b[at+1:])
	case codeFloat:
		bits = math.Float64bits(float64(math.Float32frombits(binary.BigEndian.Uint32(b[at+1:]))))
	case codeBoolean:
		if bits = uint64(b[at+1]); bits > 1 {
			r.Fail(int(at+1), errBoolean)
			return Boolean, 0, nil
		}
	case codeChar:
		if bits = uint64(binary.BigEndian.Uint32(b[at+1:])); !utf8.ValidRune(rune(bits)) {
			r.Fail(int(at+1), errChar)
			return Char, 0, nil
		}
	case codeUUID, codeDecimal32, codeDecimal64, codeDecimal128:
		data = r.Since(int(at + 1))
	}
	return t, bits, data
}

// expect reports whether the next value has a type, and fails if not.
func (r *Reader) expect(t Type) bool {
	if r.Next() != t {
		r.failNext(t)
	}
	return r.err == nil
}

// bits returns the bits of a scalar that must have this type.
func (r *Reader) bits(t Type) (bits uint64) {
	if r.expect(t) {
		_, bits, _ = r.Scalar()
	}
	return bits
}

// These read a value of one type, and fail for any other. A timestamp is in milliseconds since
// 1970-01-01 UTC.

func (r *Reader) Ushort() uint16   { return uint16(r.bits(Ushort)) }
func (r *Reader) Ulong() uint64    { return r.bits(Ulong) }
func (r *Reader) Byte() int8       { return int8(r.bits(Byte)) }
func (r *Reader) Short() int16     { return int16(r.bits(Short)) }
func (r *Reader) Int() int32       { return int32(r.bits(Int)) }
func (r *Reader) Long() int64      { return int64(r.bits(Long)) }
func (r *Reader) Double() float64  { return math.Float64frombits(r.bits(Double)) }
func (r *Reader) Char() rune       { return rune(r.bits(Char)) }
func (r *Reader) Timestamp() int64 { return int64(r.bits(Timestamp)) }

// Boolean reads a boolean [amqp 1.6.2].
func (r *Reader) Boolean() bool {
	switch b, at := r.b, r.off; {
	case at < len(b) && b[at] == codeTrue:
		r.off = at + 1
		return true
	case at < len(b) && b[at] == codeFalse:
		r.off = at + 1
		return false
	case len(b)-at > 1 && b[at] == codeBoolean:
		if b[at+1] > 1 {
			r.Fail(at+1, errBoolean)
			return false
		}
		r.off = at + 2
		return b[at+1] == 1
	}
	r.failNext(Boolean)
	return false
}

// Ubyte reads a ubyte [amqp 1.6.3].
func (r *Reader) Ubyte() uint8 {
	if b, at := r.b, r.off; len(b)-at > 1 && b[at] == codeUbyte {
		r.off = at + 2
		return b[at+1]
	}
	r.failNext(Ubyte)
	return 0
}

// Uint reads a uint [amqp 1.6.5].
func (r *Reader) Uint() uint32 {
	switch b, at := r.b, r.off; {
	case len(b)-at > 4 && b[at] == codeUint:
		r.off = at + 5
		return binary.BigEndian.Uint32(b[at+1:])
	case len(b)-at > 1 && b[at] == codeSmallUint:
		r.off = at + 2
		return uint32(b[at+1])
	case at < len(b) && b[at] == codeUint0:
		r.off = at + 1
		return 0
	}
	r.failNext(Uint)
	return 0
}

// Float reads a float [amqp 1.6.11]. Unlike Scalar, it keeps every bit of a NaN.
func (r *Reader) Float() float32 {
	if c := r.code(); c != codeFloat {
		r.wrong(c, Float)
		return 0
	}
	return math.Float32frombits(r.take4())
}

// Decimal reads a decimal32, decimal64 or decimal128 and returns its 4, 8 or 16 bytes, as Go has no
// type for it [amqp 1.6.13 to 1.6.15].
func (r *Reader) Decimal() []byte {
	switch c := r.code(); c {
	case codeDecimal32, codeDecimal64, codeDecimal128:
		return r.take(int(sizes[c]))
	default:
		r.wrong(c, anyDecimal)
		return nil
	}
}

// UUID reads a uuid [amqp 1.6.18].
func (r *Reader) UUID() (u [16]byte) {
	if r.expect(UUID) {
		copy(u[:], r.ElementData(r.code()))
	}
	return u
}

// Binary reads a binary, not nil even if empty [amqp 1.6.19].
func (r *Reader) Binary() []byte { return r.variable(codeVbin8) }

// String reads a string, valid UTF-8 [amqp 1.6.20].
func (r *Reader) String() []byte {
	b := r.variable(codeStr8)
	if !isASCII(b) && !utf8.Valid(b) { // ASCII, as most are, is told faster
		r.Fail(r.off-len(b), errUTF8)
		return nil
	}
	return b
}

// Symbol reads a symbol, ASCII [amqp 1.6.21].
func (r *Reader) Symbol() []byte {
	b := r.variable(codeSym8)
	if !isASCII(b) {
		at := slices.IndexFunc(b, func(x byte) bool { return x >= utf8.RuneSelf })
		r.Fail(r.off-len(b)+at, errASCII)
		return nil
	}
	return b
}

// Text reads a string or a symbol.
func (r *Reader) Text() []byte {
	if b, at := r.b, uint(r.off); at+1 < uint(len(b)) && (b[at] == codeStr8 || b[at] == codeSym8) {
		if end := at + 2 + uint(b[at+1]); end <= uint(len(b)) {
			if text := b[at+2 : end : end]; isASCII(text) { // the usual case
				r.off = int(end)
				return text
			}
		}
	}
	if r.Next() == Symbol {
		return r.Symbol()
	}
	return r.String()
}

// IsASCII reports whether s is ASCII.
func IsASCII(s string) bool { return isASCII([]byte(s)) } // which does not copy

// isASCII looks at eight bytes at a time. It is just small enough to be inlined.
func isASCII(b []byte) bool {
	var bits uint64
	for ; len(b) > 8; b = b[8:] {
		bits |= binary.LittleEndian.Uint64(b)
	}
	for _, c := range b {
		bits |= uint64(c)
	}
	return bits&0x8080808080808080 == 0
}
