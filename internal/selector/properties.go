package selector

import (
	"encoding/binary"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A sought is a name to look for among application properties.
type sought struct {
	key  uint64 // of a name of up to eight bytes, see firstBytes
	name string
	n    int32 // its number in the selector
}

// findProperties prepares [frame.readProperties].
func (e *Expr) findProperties() {
	for i, name := range e.names {
		if name.Field == Property {
			s := sought{name: name.Text, n: int32(i)}
			if len(s.name) <= 8 {
				s.key = firstBytes(append([]byte(s.name), make([]byte, 8)...), len(s.name))
				e.last |= 1 << (s.key >> 56 & 63)
			}
			e.sought = append(e.sought, s)
		}
	}
	const few = 8 // compare these one by one
	if len(e.sought) > few {
		e.index = make(map[string]int32, len(e.sought))
		for _, s := range e.sought {
			e.index[s.name] = s.n
		}
	}
}

// Format codes of values read without a [wire.Reader].
const (
	codeStr8 = 0xa1
	codeMap8 = 0xc1
)

// readProperties reads all application properties that the selector names, in one pass that ends
// with the last of them. The first of duplicate names counts. A missing name is null, or Broken if
// the map is malformed before it.
//
// It finds the usual keys itself. With a [wire.Reader] alone, "Parse and Matches" in
// BenchmarkSelectors takes up to a third longer.
func (f *frame) readProperties(b []byte) {
	var r wire.Reader
	at, pairs := 3, 0
	if len(b) > 2 && b[0] == codeMap8 && int(b[1]) == len(b)-2 && b[2]&1 == 0 && b[2] < b[1] {
		pairs = int(b[2]) / 2
	} else {
		r.Reset(b, 0)
		_, pairs = r.Map()
		at = r.Offset()
		b = b[:at+r.Len()]
	}
	for missing := len(f.sought); pairs > 0 && r.Err() == nil; pairs-- {
		var n int32
		if n, at, pairs = f.seek(b, at, pairs); pairs == 0 {
			break
		} else if n == rare {
			r.Reset(b, at)
			n = f.key(&r)
			at = r.Offset()
		}
		if n >= 0 && f.values[n].kind == unset {
			at = read(&f.values[n], &r, b, at)
			if missing--; missing == 0 {
				return
			}
		} else if r.Err() == nil {
			r.Reset(b, at)
			r.Skip()
			at = r.Offset()
		}
	}
	rest := Null
	if r.Err() != nil || at != len(b) {
		rest = Broken
	}
	for i := range f.sought {
		if v := &f.values[f.sought[i].n]; v.kind == unset {
			v.kind = rest
		}
	}
}

// notASCII has the bits that are 0 in ASCII.
const notASCII = 0x8080808080808080

// firstBytes returns the first n bytes of b, 1 to 8, as a number whose highest byte is the last of them.
// b must have at least eight.
func firstBytes(b []byte, n int) uint64 {
	return binary.LittleEndian.Uint64(b) << ((64 - 8*n) & 63)
}

const (
	unknownName int32 = -1 - iota // the selector does not have the name
	rare                          // seek does not handle the key
)

// seek skips pairs up to the first whose key is a name in the selector, and returns the name's
// number and the offset of the value. It stops early at a complex pair, with rare and the offset of
// the key, or with unknownName and the offset of the value. It is fast because it calls no
// functions and handles only short ASCII keys and short values.
func (f *frame) seek(b []byte, at, pairs int) (n int32, value, left int) {
	if f.index != nil {
		return rare, at, pairs
	}
	sought, last := f.sought, f.last
	rest := b[at:]
	for ; pairs > 0; pairs-- {
		if len(rest) < 10 || rest[0] != codeStr8 {
			break
		}
		size := int(rest[1])
		if uint(size-1) >= 8 || size+3 >= len(rest) {
			break
		}
		key := firstBytes(rest[2:], size)
		if key&notASCII != 0 {
			break
		}
		if last&(1<<(key>>56&63)) != 0 {
			for i := range sought {
				if s := &sought[i]; s.key == key && len(s.name) == size {
					return s.n, len(b) - len(rest) + 2 + size, pairs
				}
			}
		}
		end := size + 4 + int(rest[size+3])
		if code := rest[size+2]; code != codeStr8 {
			width, ok := wire.FixedSize(code)
			if !ok {
				return unknownName, len(b) - len(rest) + 2 + size, pairs
			}
			end = size + 3 + int(width)
		}
		if end > len(rest) {
			break
		}
		rest = rest[end:]
	}
	return rare, len(b) - len(rest), pairs
}

// key reads a key and returns the number of that name, or unknownName.
func (f *frame) key(r *wire.Reader) int32 {
	key := r.Text()
	if f.index != nil {
		if n, ok := f.index[string(key)]; ok {
			return n
		}
		return unknownName
	}
	for i := range f.sought {
		if f.sought[i].name == string(key) {
			return f.sought[i].n
		}
	}
	return unknownName
}

// read reads the AMQP value at an offset of b, and returns its end. A malformed value is Broken. If
// its end is unknown, r has an error.
func read(v *Value, r *wire.Reader, b []byte, at int) int {
	if r.Reset(b, at); r.Next() == wire.String { // the usual type
		*v = OfText(r.Text())
	} else {
		*v = Of(r.Scalar())
	}
	if r.Err() != nil {
		r.Reset(b, at)
		r.Skip()
		*v = OfBroken()
	}
	return r.Offset()
}
