package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
)

// MaxDepth is the maximum nesting of lists, maps and arrays, including the descriptors of an
// array's elements. Other described values do not count, as they are not entered.
const MaxDepth = 100

// An Error is the first error of a [Reader].
type Error struct {
	Offset int   // in the Reader's input
	Err    error // io.ErrUnexpectedEOF if bytes are missing
}

func (e *Error) Error() string { return fmt.Sprintf("byte %d: %v", e.Offset, e.Err) }
func (e *Error) Unwrap() error { return e.Err }

// ErrTooDeep is the error for nesting beyond MaxDepth.
var ErrTooDeep = errors.New("nested too deep")

var (
	errUTF8      = errors.New("string is not valid UTF-8")
	errASCII     = errors.New("symbol is not ASCII")
	errChar      = errors.New("char is not a Unicode scalar value")
	errBoolean   = errors.New("boolean is not 0 or 1")
	errSmallSize = errors.New("size too small for its count")
	errOddMap    = errors.New("map with an odd number of keys and values")
)

// A Reader reads AMQP values from a slice. After its first error, all methods return zero values.
//
// Methods such as [Reader.List] enter a compound value, and [Reader.Leave] leaves it; in between,
// the reader ends where the value does. Returned bytes alias the input, clipped. Offsets refer to
// the slice passed to [NewReader]. A copy of a Reader continues independently.
type Reader struct {
	b     []byte // up to the end of the value entered last
	off   int
	depth int
	err   *Error
}

// NewReader returns a Reader for the values in b.
func NewReader(b []byte) Reader { return Reader{b: b} }

// Reset makes r read the values in b from offset off.
func (r *Reader) Reset(b []byte, off int) { r.b, r.off, r.depth, r.err = b, off, 0, nil }

// Offset returns where the next value starts.
func (r *Reader) Offset() int { return r.off }

// Len returns the number of bytes left.
func (r *Reader) Len() int { return len(r.b) - r.off }

// Since returns the bytes between offset start and the current one.
func (r *Reader) Since(start int) []byte { return r.b[start:r.off:r.off] }

// Remaining returns the bytes left.
func (r *Reader) Remaining() []byte { return r.b[r.off:len(r.b):len(r.b)] }

// Err returns the first error, or nil.
func (r *Reader) Err() *Error { return r.err }

// Fail makes err, standing at offset, the reader's error if it has none yet.
//
//go:noinline
func (r *Reader) Fail(offset int, err error) {
	if r.err == nil {
		r.err = &Error{Offset: offset, Err: err}
	}
	r.b = r.b[:r.off] // nothing is left to read
}

// short fails where bytes are missing.
//
//go:noinline
func (r *Reader) short() { r.Fail(len(r.b), io.ErrUnexpectedEOF) }

// Done fails if bytes are left.
func (r *Reader) Done() {
	if r.off != len(r.b) {
		r.leftOver()
	}
}

func (r *Reader) leftOver() { r.Fail(r.off, trailing(r.Len())) }

func trailing(n int) error {
	if n == 1 {
		return errors.New("unexpected trailing data (1 byte)")
	}
	return fmt.Errorf("unexpected trailing data (%d bytes)", n)
}

// Next returns the type of the next value without reading it, or None if there is none or its
// format code is undefined.
func (r *Reader) Next() Type {
	if uint(r.off) < uint(len(r.b)) {
		return typeOf(r.b[r.off])
	}
	return None
}

// code reads a format code, or returns 0 at the end.
func (r *Reader) code() byte {
	if r.off < len(r.b) {
		r.off++
		return r.b[r.off-1]
	}
	r.short()
	return 0
}

// wrong fails with the value whose code was read, which is not of the type asked
// for.
//
//go:noinline
func (r *Reader) wrong(code byte, want Type) {
	if got := typeOf(code); got != None {
		r.Fail(r.off-1, fmt.Errorf("got %v, want %v", got, want))
	} else {
		r.Fail(r.off-1, undefinedCode(code))
	}
}

// failNext is wrong for a value that has not been read. If it has the right type, it is truncated.
func (r *Reader) failNext(want Type) {
	if c := r.code(); typeOf(c) == want { // never a described value, whose code is 0
		r.short()
	} else {
		r.wrong(c, want)
	}
}

func undefinedCode(code byte) error { return fmt.Errorf("invalid format code 0x%02x", code) }

// take reads n bytes of data, or returns nil if there are fewer.
func (r *Reader) take(n int) []byte {
	end := r.off + n
	if uint(n) > uint(len(r.b)-r.off) {
		r.short()
		return nil
	}
	b := r.b[r.off:end:end]
	r.off = end
	return b
}

// These read fixed widths. They return 0 if bytes are missing.
func (r *Reader) take1() uint8 {
	if r.off < len(r.b) {
		v := r.b[r.off]
		r.off++
		return v
	}
	r.short()
	return 0
}

func (r *Reader) take4() uint32 {
	if len(r.b)-r.off >= 4 {
		v := binary.BigEndian.Uint32(r.b[r.off:])
		r.off += 4
		return v
	}
	r.short()
	return 0
}

// size reads a size or count, of one or four bytes depending on the code.
func (r *Reader) size(code byte) int {
	if sizes[code] == size8 {
		return int(r.take1())
	}
	n := r.take4()
	if uint64(n) > uint64(r.Len()) { // before int(n) overflows 32 bits
		return r.Len() + 1
	}
	return int(n)
}

// Null reads a null, and returns false if the next value is not one.
func (r *Reader) Null() bool {
	if uint(r.off) < uint(len(r.b)) && r.b[r.off] == codeNull {
		r.off++
		return true
	}
	return false
}

// Name reads one value of any type, like [Reader.Skip], and returns the unchecked bytes of a
// symbol, or nil for other types.
func (r *Reader) Name() []byte {
	if b, at := r.b, r.off; at >= 0 && at < len(b)-2 && b[at] == codeSym8 {
		if n, rest := int(b[at+1]), b[at+2:len(b):len(b)]; n <= len(rest) {
			r.off = at + 2 + n
			return rest[:n:n]
		}
	}
	v := Reader{b: r.Value()}
	if v.Next() != Symbol {
		return nil
	}
	return v.variable(codeSym8)
}

// Pair reads a key and a value of any type, like [Reader.Skip]. It returns the unchecked bytes of the key, and the type of
// the value. keyType is String or Symbol. For a key of another type, and on error, it returns nil and None.
func (r *Reader) Pair(keyType Type) (name []byte, value Type) {
	b, key := r.b, uint(r.off)
	if key+1 < uint(len(b)) && typeOf(b[key]) == keyType && sizes[b[key]] == size8 { // as nearly all
		if at := key + 2 + uint(b[key+1]); at < uint(len(b)) {
			size := uint(sizes[b[at]])
			isShort := size < size8
			if size == size8 && at+1 < uint(len(b)) {
				size, isShort = 1+uint(b[at+1]), true
			}
			if isShort && at+size < uint(len(b)) {
				r.off = int(at + 1 + size)
				return b[key+2 : at : at], typeOf(b[at])
			}
		}
	}
	return r.rarePair(keyType)
}

func (r *Reader) rarePair(keyType Type) (name []byte, value Type) {
	isName := r.Next() == keyType
	key := r.Value()
	value = r.Next()
	r.Skip()
	if !isName || r.err != nil {
		return nil, None
	}
	return TextOf(key), value
}

// Seek searches a map of pairs for a symbol key. It stops before the value of the first match, and
// returns false if there is none. It skips other keys and values of any type.
func (r *Reader) Seek(pairs int, symbol string) bool {
	b, at := r.b, uint(r.off)
	for ; pairs > 0; pairs-- {
		if at+1 < uint(len(b)) && b[at] == codeSym8 && at+2+uint(b[at+1]) < uint(len(b)) { // as nearly all
			n := uint(b[at+1])
			value := at + 2 + n
			if n == uint(len(symbol)) && string(b[at+2:value]) == symbol {
				r.off = int(value)
				return true
			}
			if n := uint(sizes[b[value]]); n < size8 && value+n < uint(len(b)) {
				at = value + 1 + n
				continue
			}
			r.off = int(value)
		} else {
			r.off = int(at)
			if name := r.Name(); name != nil && string(name) == symbol {
				return true
			}
		}
		r.Skip()
		b, at = r.b, uint(r.off)
	}
	r.off = int(at)
	return false
}

// variable reads a value of variable size. code is its 8-bit form.
func (r *Reader) variable(code byte) []byte {
	var n int
	b, at := r.b, r.off
	switch {
	case len(b)-at > 1 && b[at] == code:
		n = int(b[at+1])
		at += 2
	case len(b)-at > 4 && b[at] == code|longForm:
		n = int(binary.BigEndian.Uint32(b[at+1:]))
		at += 5
	default:
		r.failNext(typeOf(code))
		return nil
	}
	if uint(n) > uint(len(b)-at) {
		r.short()
		return nil
	}
	r.off = at + n
	return b[at : at+n : at+n]
}

// ShortDescriptor reads and returns a descriptor between first and last in its usual form of one
// byte. first must not be 0. If the next value is anything else, it reads nothing and returns 0.
func (r *Reader) ShortDescriptor(first, last byte) byte {
	if b, at := r.b, r.off; at >= 0 && at < len(b)-2 && b[at] == codeDescribed && b[at+1] == codeSmallUlong && b[at+2]-first <= last-first {
		r.off += 3
		return b[at+2]
	}
	return 0
}

// Descriptor reads the descriptor of a described value [amqp 1.1.2]. It is a code, with a nil
// symbol, or a symbol, with code 0. Other types are errors.
func (r *Reader) Descriptor() (code uint64, symbol []byte) {
	if c := r.code(); c != codeDescribed { // keeps an error at the end of the input
		r.wrong(c, Described)
		return 0, nil
	}
	switch at := r.off; r.Next() {
	case Ulong:
		return r.Ulong(), nil
	case Symbol:
		return 0, r.Symbol()
	default:
		r.Skip() // sets the error of a malformed value
		r.Fail(at, errors.New("descriptor is not a ulong or symbol"))
		return 0, nil
	}
}

// An Outer is the end of the value around an entered one. [Reader.Leave] restores it.
type Outer int

// enter enters a list, map or array, and returns its count. code is the 8-bit form. A count is an
// error if it exceeds most, or the bytes of the items, except in an array, or is odd in a map.
func (r *Reader) enter(code byte, most int) (outer Outer, n int) {
	b, at := r.b, r.off
	var first, size int // of the items
	switch {
	case at < len(b)-2 && b[at] == code:
		first, size, n = at+3, int(b[at+1])-1, int(b[at+2])
	case at < len(b)-8 && b[at] == code|longForm:
		head := binary.BigEndian.Uint64(b[at+1 : at+9 : at+9])
		first, size, n = at+9, int(head>>32)-4, int(uint32(head))
	default:
		return r.enterRare(code)
	}
	if uint(size) > uint(len(b)-first) || r.depth >= MaxDepth {
		return r.enterRare(code)
	}
	r.b, r.off = r.b[:first+size], first
	r.depth++
	if n > most || uint(n) > uint(size) && code != codeArray8 || code == codeMap8 && n&1 != 0 {
		return r.wrongCount((at+1+first)/2, n, most) // size and count have the same width
	}
	return Outer(len(b)), n
}

// enterRare is enter for empty lists, and for values that cannot be entered.
func (r *Reader) enterRare(code byte) (outer Outer, n int) {
	switch b := r.b[r.off:]; {
	case r.depth >= MaxDepth && r.Next() == typeOf(code):
		r.Fail(r.off, ErrTooDeep)
	case len(b) > 0 && b[0] == codeList0 && code == codeList8:
		outer = Outer(len(r.b))
		r.off++
		r.b = r.b[:r.off]
		r.depth++
	case len(b) > 1 && b[0] == code && b[1] < 1,
		len(b) > 4 && b[0] == code|longForm && binary.BigEndian.Uint32(b[1:]) < 4:
		r.Fail(r.off+1, errSmallSize) // so that the error is not a missing byte
	default:
		r.failNext(typeOf(code))
	}
	return outer, 0
}

// wrongCount fails with the invalid count of a list or map, at offset at.
func (r *Reader) wrongCount(at, n, most int) (Outer, int) {
	switch {
	case uint(n) > uint(r.Len()):
		r.tooMany(at)
	case n > most:
		r.Fail(r.off, fmt.Errorf("%d fields, want at most %d", n, most))
	default:
		r.Fail(r.off, errOddMap)
	}
	return 0, 0
}

// tooMany fails with a count that exceeds the bytes of the items, at offset at.
func (r *Reader) tooMany(at int) {
	r.Fail(at, fmt.Errorf("count too large for %d bytes: %w", r.Len(), io.ErrUnexpectedEOF))
}

// Leave leaves the list, map or array that was entered last. Unread bytes in it are an error.
func (r *Reader) Leave(outer Outer) {
	r.Done()
	if r.err != nil {
		return
	}
	r.b = r.b[:outer]
	r.depth--
}

// LeaveEarly is like Leave, but ignores unread bytes.
func (r *Reader) LeaveEarly(outer Outer) {
	if r.err == nil {
		r.off = len(r.b)
		r.b = r.b[:outer]
		r.depth--
	}
}

// List enters a list and returns its count, which never exceeds its bytes, and the argument for
// [Reader.Leave] [amqp 1.6.22].
func (r *Reader) List() (outer Outer, n int) { return r.enter(codeList8, math.MaxInt) }

// Fields is List for the fields of a composite type. A count above most is an error; trailing
// fields may be missing [amqp 1.4].
func (r *Reader) Fields(most int) (outer Outer, n int) { return r.enter(codeList8, most) }

// Map enters a map and returns its number of pairs and the argument for [Reader.Leave] [amqp
// 1.6.23].
func (r *Reader) Map() (outer Outer, pairs int) {
	outer, n := r.enter(codeMap8, math.MaxInt)
	return outer, n / 2
}

// Array enters an array. It returns the constructor of its elements, a format code with optional
// descriptors, their count, and the argument for [Reader.Leave] [amqp 1.6.24]. Read the elements
// with [Reader.Element]. Their count exceeds the array's bytes only within [mostEmpty].
func (r *Reader) Array() (outer Outer, constructor []byte, n int) {
	count := r.off + 2 // offset of the count
	if r.Len() > 0 && r.b[r.off] == codeArray32 {
		count = r.off + 5
	}
	outer, n = r.enter(codeArray8, math.MaxInt)
	if constructor = r.constructor(n, count); constructor == nil {
		n = 0
	}
	return outer, constructor, n
}

// A ZeroWidthError reports an array that is valid AMQP, but exceeds [mostEmpty].
type ZeroWidthError struct{ count, most uint32 }

func (e ZeroWidthError) Error() string {
	return fmt.Sprintf("too many array elements of zero width: got %d, want at most %d", e.count, e.most)
}

// Unwrap returns [io.ErrUnexpectedEOF], as for every count that is too large.
func (ZeroWidthError) Unwrap() error { return io.ErrUnexpectedEOF }

// mostEmpty returns how many elements without data an array can have in any case. AMQP has no limit,
// but this one keeps four bytes from decoding to more than 256.
func mostEmpty(code byte) int {
	if typeOf(code) == Boolean {
		return 255
	}
	return 32
}

// constructor reads the constructor of an array of n elements, whose count is at an offset. It
// returns nil on error.
func (r *Reader) constructor(n, count int) []byte {
	start := r.off
	for described := 1; r.Next() == Described; described++ {
		if described+r.depth > MaxDepth {
			r.Fail(r.off, ErrTooDeep)
			break
		}
		r.off++
		r.Skip()
	}
	elem := r.code()
	if sizes[elem] == undefined {
		r.Fail(r.off-1, undefinedCode(elem))
	}
	if sizes[elem] != 0 {
		if uint(n) > uint(r.Len()) {
			r.tooMany(count)
		}
	} else if most := max(len(r.b)-start, mostEmpty(elem)); uint(n) > uint(most) {
		r.Fail(count, ZeroWidthError{uint32(n), uint32(most)})
	}
	if r.err != nil {
		return nil
	}
	return r.Since(start)
}

// ElementType returns the type of elements with a constructor, or Described if it has descriptors.
func ElementType(constructor []byte) Type {
	if len(constructor) == 0 {
		return None
	}
	return typeOf(constructor[0])
}

// ubytes reads an array and returns its elements if they are ubytes, or else nil.
func (r *Reader) ubytes() []byte {
	outer, constructor, n := r.Array()
	var b []byte
	if len(constructor) == 1 && constructor[0] == codeUbyte {
		b = r.take(n)
		r.Leave(outer)
	} else {
		r.LeaveEarly(outer)
	}
	return b
}

// Element reads an element of the array entered last, and returns a Reader of it, encoded as a
// value in new memory. It has the constructor's format code but not its descriptors, which would
// let the cost exceed the size of the array. The Reader continues this one's depth and error, with
// offsets of its own.
func (r *Reader) Element(constructor []byte) Reader {
	code := constructor[len(constructor)-1]
	start := r.off
	if r.ElementData(code); r.err != nil {
		return Reader{err: r.err}
	}
	return Reader{b: slices.Concat([]byte{code}, r.b[start:r.off]), depth: r.depth}
}

// Skip reads one value of any type without checking the content of lists, maps and arrays beyond
// their size. It skips described values of any depth.
func (r *Reader) Skip() {
	if b, at := r.b, r.off; at < len(b) {
		n := uint64(sizes[b[at]]) // an int of 32 bits is too small
		switch left := len(b) - at; {
		case n < size8:
			n++
		case n == size8 && left > 1:
			n = 2 + uint64(b[at+1])
		case n == size32 && left > 4:
			n = 5 + uint64(binary.BigEndian.Uint32(b[at+1:]))
		default:
			n = math.MaxUint64
		}
		if n <= uint64(len(b)-at) {
			r.off = at + int(n)
			return
		}
	}
	r.skip()
}

// SkipN skips n values.
func (r *Reader) SkipN(n int) {
	b, at := r.b, r.off
	for ; n > 0 && at < len(b); n-- {
		if b[at] == codeNull { // the usual case for fields
			at++
			continue
		}
		size := int(sizes[b[at]])
		switch {
		case size < size8:
			size++
		case size == size8 && at+1 < len(b):
			size = 2 + int(b[at+1])
		default:
			size = len(b) + 1 // let Skip handle it
		}
		if size > len(b)-at {
			break
		}
		at += size
	}
	r.off = at
	for ; n > 0; n-- {
		r.Skip()
	}
}

// skip is Skip for rare types and errors.
func (r *Reader) skip() {
	for values := 1; values > 0; values-- {
		c := r.code()
		switch size := sizes[c]; size {
		case size8, size32:
			r.take(r.size(c))
		case undefined:
			if r.err != nil {
				return
			}
			if c != codeDescribed {
				r.wrong(c, None)
				return
			}
			values += 2 // descriptor and value
		default:
			r.take(int(size))
		}
	}
}

// SkipMap skips a map. Another type is an error, and so is a size too small for the count.
func (r *Reader) SkipMap() {
	b, at := r.b, r.off
	first, size := 0, -1 // of the items
	switch {
	case at < len(b)-2 && b[at] == codeMap8:
		first, size = at+3, int(b[at+1])-1
	case at < len(b)-8 && b[at] == codeMap32:
		first, size = at+9, int(binary.BigEndian.Uint32(b[at+1:at+5:at+5]))-4
	}
	if uint(size) > uint(len(b)-first) {
		r.enterRare(codeMap8) // for its error
		return
	}
	r.off = first + size
}

// Value reads one value of any type, like [Reader.Skip], and returns its encoding, or nil on error.
func (r *Reader) Value() []byte {
	start := r.off
	r.Skip()
	if r.err != nil {
		return nil
	}
	return r.Since(start)
}

// Symbols reads an array of symbols, or a single one [amqp 1.7]. It accepts strings too.
func (r *Reader) Symbols() []string {
	if r.Next() != Array {
		return []string{r.symbolOrString()}
	}
	outer, constructor, n := r.Array()
	symbols := make([]string, 0, min(n, r.Len()))
	for ; n > 0 && r.err == nil; n-- {
		at := r.off
		e := r.Element(constructor)
		if symbols = append(symbols, e.symbolOrString()); e.err != nil {
			r.Fail(at, e.err.Err)
		}
	}
	if r.Leave(outer); r.err != nil {
		return nil
	}
	return symbols
}

// symbolOrString is like Text, but its error asks for a symbol.
func (r *Reader) symbolOrString() string {
	if r.Next() == String {
		return string(r.String())
	}
	return string(r.Symbol())
}
