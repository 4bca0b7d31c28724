package chars

import "github.com/amqpjms/amqpjms/internal/wire"

// A payload is the position in a delivery's payload, a sequence of sections. levels are the open
// values of the current section.
type payload struct {
	pos    uint64
	skip   uint64 // bytes of data left to skip
	head   wire.Head
	array  bool // next is the format code of an array's elements
	depth  int
	levels [1 + wire.MaxDepth]level // the section and the open values in it
}

type level struct {
	end       uint64 // end of the value; for a described value, of the value around it
	left      uint32 // values left
	element   byte   // format code of the elements in an array of maps
	described bool
}

func (p *payload) reset() {
	p.pos, p.skip, p.head, p.array, p.depth = 0, 0, wire.Head{}, false, 0
}

// complete reports whether the payload can end here.
func (p *payload) complete() bool {
	return p.depth == 0 && p.skip == 0 && !p.head.Begun() && !p.array
}

// rewrite processes the next bytes of the payload. It returns the number of format codes changed,
// and false for malformed data.
func (p *payload) rewrite(b []byte, decimals bool) (changed uint64, ok bool) {
	for {
		if p.skip > 0 {
			n := min(uint64(len(b)), p.skip)
			b, p.skip, p.pos = b[n:], p.skip-n, p.pos+n
			if p.skip > 0 {
				return changed, true
			}
		}
		for p.depth > 0 && !p.array && !p.head.Begun() { // leave complete values
			l := &p.levels[p.depth-1]
			if l.element == 0 { // shortcut for most values
				for l.left > 0 {
					n := wire.Simple(b)
					if n == 0 || uint64(n) > l.end-p.pos {
						break
					}
					b, p.pos = b[n:], p.pos+uint64(n)
					l.left--
				}
			}
			if l.left > 0 {
				break
			}
			if !l.described && p.pos != l.end {
				return changed, false
			}
			p.depth--
		}
		if len(b) == 0 {
			return changed, true
		}
		n, did, ok := p.next(b, decimals)
		b, p.pos = b[n:], p.pos+uint64(n)
		if did {
			changed++
		}
		if !ok {
			return changed, false
		}
	}
}

// elements processes the format code of an array's elements, and skips them unless they are maps:
// nothing in others needs a change, or go-amqp cannot decode it.
func (p *payload) elements(code *byte, array *level, decimals bool) (changed, ok bool) {
	array.element = *code
	typ := wire.TypeOf(*code)
	if typ == wire.Map {
		return false, true
	}
	left := array.end - p.pos - 1
	size, fixed := wire.FixedSize(*code)
	if typ == wire.None || fixed && left != uint64(array.left)*uint64(size) {
		return false, false
	}
	r := wire.Readable(*code, decimals)
	changed, *code = r != *code, r
	array.left, p.skip = 0, left
	return changed, true
}

// next processes part of a value's start, or an array's format code, and returns the number of
// bytes used. It does not change p.pos.
func (p *payload) next(b []byte, decimals bool) (n int, changed, ok bool) {
	end := ^uint64(0) // the length of a payload is unknown
	var top *level
	if p.depth > 0 {
		top = &p.levels[p.depth-1]
		end = top.end
	}
	if p.array {
		p.array = false
		changed, ok = p.elements(&b[0], top, decimals)
		return 1, changed, ok
	}
	if !p.head.Begun() && top != nil && top.element != 0 {
		p.head.Begin(top.element)
	}
	h := &p.head
	n, done, ok := h.Read(b)
	pos := p.pos + uint64(n)
	switch {
	case !ok || pos > end:
		return n, false, false
	case !done:
		return n, false, true
	}
	code, typ, size, count := h.Code(), h.Type(), uint64(h.Size), h.Count
	*h = wire.Head{}
	if typ == wire.None || size > end-pos || top == nil && typ != wire.Described {
		return n, false, false
	}
	if top != nil {
		top.left--
	}
	l := level{end: pos + size, left: count}
	switch typ {
	case wire.Described:
		l = level{end: end, left: 2, described: true}
	case wire.Map:
		if count%2 != 0 {
			return n, false, false
		}
	case wire.List:
	case wire.Array:
		if count == 0 && size == 0 {
			return n, false, true
		}
		if size == 0 {
			return n, false, false
		}
		p.array = true
	default:
		if r := wire.Readable(code, decimals); r != code {
			b[n-1], changed = r, true
		}
		p.skip = size
		return n, changed, true
	}
	if p.depth == len(p.levels) {
		return n, false, false
	}
	p.levels[p.depth] = l
	p.depth++
	return n, false, true
}
