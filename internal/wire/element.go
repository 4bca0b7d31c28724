package wire

// ElementData reads a value whose format code is known, as in an array, and returns its bytes
// after the size. Unlike [Reader.Element] it does not copy.
func (r *Reader) ElementData(code byte) []byte {
	switch size := sizes[code]; size {
	case size8, size32:
		return r.take(r.size(code))
	case undefined:
		r.wrong(code, None)
		return nil
	default:
		return r.take(int(size))
	}
}

// MapElement is [Reader.Map] for an element of an array of maps with this format code.
func (r *Reader) MapElement(code byte) (outer Outer, pairs int) {
	outer, n := r.enterData(code)
	return outer, n / 2
}

// TooDeep reads a value inside depth levels, and reports whether its nesting exceeds MaxDepth.
// Described values count as levels. It skips what is malformed, and does not copy.
func (r *Reader) TooDeep(depth int) bool { return r.Len() > 0 && r.tooDeep(r.code(), depth) }

func (r *Reader) tooDeep(code byte, depth int) bool {
	t := typeOf(code)
	switch {
	case !nests(t):
		r.ElementData(code)
		return false
	case depth >= MaxDepth:
		return true
	case t == Described:
		descriptor := r.TooDeep(depth + 1)
		return descriptor || r.TooDeep(depth+1)
	case code == codeList0:
		return false
	}
	in := Reader{b: r.ElementData(code)}
	n := in.size(code)
	if t == Array {
		for code = in.code(); code == codeDescribed && in.err == nil; code = in.code() {
			in.Skip()
		}
		if !nests(typeOf(code)) {
			return false
		}
	}
	for ; n > 0 && in.err == nil; n-- {
		if t != Array {
			code = in.code()
		}
		if in.err == nil && in.tooDeep(code, depth+1) {
			return true
		}
	}
	return false
}

// Holds reports whether test returns true for any value nested in the encoded value v, down to MaxDepth. test also
// gets the item's depth, from 1, and whether it is a map's key. A malformed item is nil. test must not keep an item.
// Holds skips the elements of an array whose type cannot contain other values. Its memory is linear in len(v).
func Holds[V ~[]byte](v V, test func(item V, depth int, isKey bool) bool) bool {
	var element []byte
	return len(v) > 0 && holds(v[0], v[1:], 1, &element, test)
}

// holds is Holds for a value's format code and the bytes after it, whose items have the given depth. An array's element
// has no format code of its own, so test gets a copy with the code. All those copies share the buffer element.
func holds[V ~[]byte](code byte, rest []byte, depth int, element *[]byte, test func(V, int, bool) bool) bool {
	t, r := typeOf(code), NewReader(rest)
	if depth > MaxDepth || !nests(t) || code == codeList0 {
		return false
	}
	passes := func(isKey bool) bool {
		item := r.Value()
		return test(item, depth, isKey) || len(item) > 0 && holds(item[0], item[1:], depth+1, element, test)
	}
	if t == Described {
		if descriptor := r.Next(); descriptor != Ulong && descriptor != Symbol {
			return test(nil, depth, false)
		}
		r.Skip()
		return passes(false)
	}
	_, n := r.enterData(code)
	if t != Array {
		if t == Map {
			n /= 2
		}
		for ; n > 0 && r.err == nil; n-- {
			if t == Map && passes(true) || passes(false) {
				return true
			}
		}
		return false
	}
	for constructor := r.constructor(n, r.off); n > 0 && nests(ElementType(constructor)); n-- {
		code, start := constructor[len(constructor)-1], r.off
		if r.ElementData(code); r.err != nil {
			return test(nil, depth, false)
		}
		*element = append(append((*element)[:0], code), r.Since(start)...)
		if test(*element, depth, false) || holds(code, r.Since(start), depth+1, element, test) {
			return true
		}
	}
	return false
}

// nests reports whether values of a type hold other values.
func nests(t Type) bool { return t == List || t == Map || t == Array || t == Described }
