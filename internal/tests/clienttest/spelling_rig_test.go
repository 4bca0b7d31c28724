package clienttest

import (
	"encoding/binary"
	"math/rand/v2"
	"net"
	"slices"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A compositeType describes a type that a broker sends [amqp 2.7] [amqp 3.4] [amqp 3.5] [amqp 4.5] [amqp 5.3.3].
type compositeType struct {
	name   string
	fields string // a letter for each field: s for multiple symbols, m for a map of any values, and . for others
}

var compositeTypes = map[uint64]compositeType{
	0x10: {"open", ".....ssssm"}, 0x11: {"begin", ".....ssm"}, 0x12: {"attach", "...........ssm"},
	0x13: {"flow", "..........m"}, 0x14: {"transfer", "..........."}, 0x15: {"disposition", "......"},
	0x16: {"detach", "..."}, 0x17: {"end", "."}, 0x18: {"close", "."}, 0x1d: {"error", "..m"},
	0x24: {"accepted", ""}, 0x25: {"rejected", "."}, 0x26: {"released", ""}, 0x27: {"modified", "..m"},
	0x28: {"source", ".....m...ss"}, 0x29: {"target", ".....ms"},
	0x30: {"coordinator", "s"}, 0x33: {"declared", "."}, 0x34: {"transactional-state", ".."},
	0x40: {"sasl-mechanisms", "s"}, 0x44: {"sasl-outcome", ".."},
}

// oddValues returns valid values that few peers write.
func oddValues() []string {
	return []string{
		"\x73\x00\x00\x00a",                                     // char
		"\x74\x22\x50\x00\x01",                                  // decimal32
		"\x84" + "12345678",                                     // decimal64
		"\x94" + "1234567812345678",                             // decimal128
		"\xe0\x06\x01\x73\x00\x00\x00a",                         // array of char
		"\xe0\x02\x03\x41",                                      // array of true, whose elements have no bytes
		"\xf0\x00\x00\x00\x05\x00\x01\x00\x00\x40",              // 65,536 nulls
		"\xe0\x05\x01\xc0\x02\x01\x41",                          // array of lists
		"\xe0\x06\x01\xe0\x03\x01\x50\x07",                      // array of arrays
		"\xe0\x07\x02\x00\x53\x01\x50\x07\x08",                  // array of described values
		"\xc1\x04\x02\xa0\x00\x41",                              // map with a binary key
		"\xc1\x06\x02\x00\x53\x01\x45\x41",                      // map whose key is a described list
		"\xc0\x06\x01\x73\x00\x00\x00a",                         // list with a char
		"\x00\x53\x28\x45",                                      // source
		"\x00\xa3\x03x:y\xa1\x01a", "\x98" + "1234567812345678", // described string and uuid
	}
}

// A speller writes a value again, in a random encoding with the same meaning. It also adds unknown properties.
type speller struct{ *rand.Rand }

func (s speller) flip() bool { return s.IntN(2) == 0 }

func (s speller) value(r *wire.Reader) []byte {
	switch t := r.Next(); {
	case t == wire.Described:
		return s.described(r)
	case t == wire.Map:
		return s.compound(0xc1, s.entries(r))
	case s.flip(): // keep the broker's encoding, which is the smallest
	case t == wire.Boolean:
		return []byte{0x56, byte(r.Bits(t))}
	case t == wire.Uint:
		return binary.BigEndian.AppendUint32([]byte{0x70}, r.Uint())
	case t == wire.Ulong:
		return binary.BigEndian.AppendUint64([]byte{0x80}, r.Ulong())
	case t == wire.Binary:
		return withLongSize(0xb0, r.Binary())
	case t == wire.String:
		return withLongSize(0xb1, r.String())
	case t == wire.Symbol:
		return withLongSize(0xb3, r.Symbol())
	}
	return r.Value()
}

func withLongSize(code byte, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{code}, uint32(len(data))), data...)
}

// compound encodes a list, map or array. code is that of its short form, and only an array has a constructor.
func (s speller) compound(code byte, items [][]byte, constructor ...byte) []byte {
	data := append(constructor, slices.Concat(items...)...)
	switch {
	case code == 0xc0 && len(items) == 0 && s.flip():
		return []byte{0x45}
	case len(data) < 255 && s.flip():
		return append([]byte{code, byte(1 + len(data)), byte(len(items))}, data...)
	}
	return withLongSize(code+0x10, append(binary.BigEndian.AppendUint32(nil, uint32(len(items))), data...))
}

func (s speller) described(r *wire.Reader) []byte {
	start := r.Offset()
	code, _ := r.Descriptor()
	descriptor, t := r.Since(start), compositeTypes[code]
	switch form := s.IntN(4); {
	case t.name == "": // a filter
		return append(descriptor, s.value(r)...)
	case form == 1:
		descriptor = binary.BigEndian.AppendUint64([]byte{0, 0x80}, code)
	case form == 2:
		descriptor = wire.AppendSymbol([]byte{0}, "amqp:"+t.name+":list")
	case form == 3:
		descriptor = append([]byte{0}, withLongSize(0xb3, []byte("amqp:"+t.name+":list"))...)
	}
	var fields [][]byte
	needed := 0
	outer, n := r.List()
	for i, letter := range t.fields {
		field := wire.NewReader([]byte{0x40})
		if i < n {
			field = wire.NewReader(r.Value())
		}
		if field.Next() != wire.Null {
			needed = i + 1
		}
		fields = append(fields, s.field(letter, &field))
	}
	r.Leave(outer)
	if s.flip() {
		fields = fields[:needed+s.IntN(len(fields)-needed+1)]
	}
	return append(descriptor, s.compound(0xc0, fields)...)
}

func (s speller) field(letter rune, r *wire.Reader) []byte {
	switch {
	case letter == '.', r.Next() == wire.Null && s.flip():
		return s.value(r)
	case letter == 's':
		return s.symbols(r)
	}
	items, odd := s.entries(r), oddValues()
	for _, i := range s.Perm(len(odd))[:s.IntN(4)] {
		key := wire.AppendSymbol(nil, "x-unknown-"+string(rune('a'+i)))
		items = slices.Insert(items, 2*s.IntN(len(items)/2+1), key, []byte(odd[i]))
	}
	return s.compound(0xc1, items)
}

// entries returns the keys and values of a map, which may be null.
func (s speller) entries(r *wire.Reader) (items [][]byte) {
	if r.Next() == wire.Null {
		return nil
	}
	outer, pairs := r.Map()
	for range 2 * pairs {
		items = append(items, s.value(r))
	}
	r.Leave(outer)
	return items
}

// symbols encodes a field with any number of symbols. One symbol needs no array, and an empty array is like null [amqp 1.4].
func (s speller) symbols(r *wire.Reader) []byte {
	var symbols []string
	if r.Next() != wire.Null {
		symbols = r.Symbols()
	}
	encode := func(symbol string) []byte { return wire.AppendSymbol(nil, symbol) }
	if s.flip() {
		encode = func(symbol string) []byte { return withLongSize(0xb3, []byte(symbol)) }
	}
	if len(symbols) == 1 && s.flip() {
		return encode(symbols[0])
	}
	var elements [][]byte
	for _, symbol := range symbols {
		elements = append(elements, encode(symbol)[1:])
	}
	return s.compound(0xe0, elements, encode("")[0])
}

// A rewrittenConn replaces the performative of each frame that a broker sends.
type rewrittenConn struct {
	net.Conn
	rewrite func(performative *wire.Reader) []byte
	in, out []byte
}

func (c *rewrittenConn) Read(b []byte) (int, error) {
	const head = 8
	for len(c.out) == 0 {
		size := head
		if len(c.in) >= head && string(c.in[:4]) != "AMQP" {
			size = int(binary.BigEndian.Uint32(c.in))
		}
		if len(c.in) < size {
			n, err := c.Conn.Read(b)
			if err != nil {
				return 0, err
			}
			c.in = append(c.in, b[:n]...)
			continue
		}
		c.out, c.in = c.in[:size], c.in[size:]
		if size > head {
			r := wire.NewReader(c.out[head:])
			performative := c.rewrite(&r)
			c.out = slices.Concat(c.out[:head], performative, r.Remaining())
			binary.BigEndian.PutUint32(c.out, uint32(len(c.out)))
		}
	}
	n := copy(b, c.out)
	c.out = c.out[n:]
	return n, nil
}
