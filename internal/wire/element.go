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

// nests reports whether values of a type hold other values.
func nests(t Type) bool { return t == List || t == Map || t == Array || t == Described }
