package transport

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// This file rewrites the valid encodings that go-amqp cannot read.

// descriptorNames has the symbolic descriptors that a broker can send outside messages, by their codes [amqp 1.5].
var descriptorNames = [...]string{
	0x10: "amqp:open:list", 0x11: "amqp:begin:list", 0x12: "amqp:attach:list", 0x13: "amqp:flow:list",
	0x14: "amqp:transfer:list", 0x15: "amqp:disposition:list", 0x16: "amqp:detach:list", 0x17: "amqp:end:list",
	0x18: "amqp:close:list", 0x1d: "amqp:error:list", 0x23: "amqp:received:list", 0x24: "amqp:accepted:list",
	0x25: "amqp:rejected:list", 0x26: "amqp:released:list", 0x27: "amqp:modified:list", 0x28: "amqp:source:list",
	0x29: "amqp:target:list", 0x30: "amqp:coordinator:list", 0x33: "amqp:declared:list", 0x34: "amqp:transactional-state:list",
	0x40: "amqp:sasl-mechanisms:list", 0x42: "amqp:sasl-challenge:list", 0x44: "amqp:sasl-outcome:list",
}

// readDescriptor reads a descriptor in any encoding. For an unknown symbol, it returns a code that no type has.
func readDescriptor(r *wire.Reader) uint64 {
	code, symbol := r.Descriptor()
	if symbol == nil {
		return code
	}
	if i := slices.Index(descriptorNames[:], string(symbol)); i > 0 {
		return uint64(i)
	}
	return math.MaxUint64
}

// compositeLevels is how deep AMQP nests composites: an attach has a source, whose default outcome can have an error.
const compositeLevels = 4

// respell returns a composite, such as a performative or an outcome, in a form that go-amqp can read. It shortens the
// descriptors of so many levels of composites, and drops the map entries that go-amqp cannot decode. It returns b itself
// if nothing needs to change, or if b is malformed, which screen and go-amqp then judge.
func respell(b []byte, levels int) []byte {
	r := wire.NewReader(b)
	code := readDescriptor(&r)
	if levels == 0 || code > math.MaxUint8 {
		return b
	}
	changed := r.Offset() != shortDescriptorSize
	var fields [maxFields][]byte
	outer, n := r.Fields(maxFields)
	for i := range n {
		typ, field := r.Next(), r.Value()
		switch typ {
		case wire.Described:
			fields[i] = respell(field, levels-1)
		case wire.Map:
			fields[i] = decodableEntries(field, code == stateModified)
		default:
			fields[i] = field
		}
		changed = changed || !bytes.Equal(fields[i], field)
	}
	r.Leave(outer)
	if !changed || r.Err() != nil {
		return b
	}
	return appendComposite(nil, code, fields[:n]...)
}

// decodableEntries returns a map without the well-formed entries that go-amqp cannot decode. go-amqp wants text as the
// keys, except in annotations. A dropped filter counts as one that the peer has not accepted.
func decodableEntries(b []byte, annotations bool) []byte {
	r := wire.NewReader(b)
	outer, n := r.Map()
	entries, kept := make([]byte, 0, len(b)), 0
	for range n {
		typ, key, value := r.Next(), r.Value(), r.Value()
		if r.Err() != nil {
			break
		}
		takesKey := typ == wire.Symbol || typ == wire.String || annotations && typ.IsInteger()
		if takesKey && isDecodable(value) || isMalformed(key) || isMalformed(value) {
			entries, kept = append(append(entries, key...), value...), kept+1
		}
	}
	r.Leave(outer)
	if kept == n || r.Err() != nil {
		return b
	}
	return wire.AppendMap(nil, kept, entries)
}

// isMalformed reports whether a value breaks the rules of encoding, or is nested too deeply.
func isMalformed(value []byte) bool {
	r := wire.NewReader(value)
	r.Walk()
	return r.Err() != nil && !errors.As(r.Err(), new(wire.ZeroWidthError))
}

// isDecodable reports whether go-amqp can decode a value. Trying it on each tiny value would take too much memory.
//
// The value is tried alone, which fails for two oddities that can work inside a frame: an array of mostly empty strings,
// and a filter with one of AMQP's own descriptors. Both are dropped.
func isDecodable(value []byte) bool {
	return len(value) == 1 || wire.Simple(value) > 0 || decodeValue(value) != nil
}

// decodeValue returns a value as go-amqp decodes it, or nil if go-amqp cannot do that safely.
func decodeValue(b []byte) any {
	if screen(b) != nil {
		return nil
	}
	defer func() { _ = recover() }() // go-amqp panics on some map keys
	var m amqp.Message
	if err := m.UnmarshalBinary(append(wire.AppendDescriptor(nil, sectionValue), b...)); err != nil {
		return nil
	}
	return m.Value
}
