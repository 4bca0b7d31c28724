package protocol

import (
	"encoding/binary"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// composite encodes a described list. Nil fields are null.
func composite(descriptor uint64, fields ...[]byte) []byte {
	var items []byte
	for _, f := range fields {
		if f == nil {
			f = wire.AppendNull(nil)
		}
		items = append(items, f...)
	}
	b := wire.AppendDescriptor(nil, descriptor)
	b = binary.BigEndian.AppendUint32(append(b, 0xd0), uint32(4+len(items)))
	return append(binary.BigEndian.AppendUint32(b, uint32(len(fields))), items...)
}

// Fields encodes a map from symbols to encoded values, or null if there are none.
func Fields(entries map[string][]byte) []byte {
	if len(entries) == 0 {
		return wire.AppendNull(nil)
	}
	b := wire.Begin(nil)
	for key, value := range entries {
		b = append(wire.AppendSymbol(b, key), value...)
	}
	return wire.End(b, 0, wire.Map, 2*len(entries))
}

// fieldsOf returns the encoded fields of a composite, and the bytes after it.
func fieldsOf(b []byte) (fields [][]byte, rest []byte) {
	if len(b) == 0 || b[0] == 0x40 {
		return nil, nil
	}
	r := wire.NewReader(b)
	r.Descriptor()
	start := r.Offset()
	r.Skip()
	end := r.Offset()
	if r.Err() != nil {
		return nil, nil
	}
	list := wire.NewReader(b[start:end])
	_, n := list.List()
	for range n {
		fields = append(fields, list.Value())
	}
	return fields, b[end:]
}

func descriptorOf(b []byte) uint64 {
	r := wire.NewReader(b)
	code, _ := r.Descriptor()
	return code
}

// at returns field i, or nil.
func at(fields [][]byte, i int) []byte {
	if i >= len(fields) {
		return nil
	}
	return fields[i]
}

func number(b []byte) uint32 {
	r := wire.NewReader(b)
	return r.Uint()
}

func text(b []byte) string {
	r := wire.NewReader(b)
	if r.Next() == wire.Symbol {
		return string(r.Symbol())
	}
	return string(r.String())
}

func symbols(b []byte) (list []string) {
	r := wire.NewReader(b)
	if r.Next() == wire.Symbol {
		return []string{string(r.Symbol())}
	}
	_, constructor, n := r.Array()
	for range n {
		e := r.Element(constructor)
		list = append(list, string(e.Symbol()))
	}
	return list
}

// symbolsOf encodes a field that has any number of symbols [amqp 1.4].
func symbolsOf(list []string) []byte {
	switch len(list) {
	case 0:
		return nil
	case 1:
		return wire.AppendSymbol(nil, list[0])
	}
	const array32, symbol32 = 0xf0, 0xb3
	items := append(binary.BigEndian.AppendUint32(nil, uint32(len(list))), symbol32)
	for _, s := range list {
		items = append(binary.BigEndian.AppendUint32(items, uint32(len(s))), s...)
	}
	return append(binary.BigEndian.AppendUint32([]byte{array32}, uint32(len(items))), items...)
}

func isTrue(b []byte) bool { return string(b) == "\x41" || string(b) == "\x56\x01" }

func isSet(b []byte) bool { return len(b) > 0 && b[0] != 0x40 }

const emptyList = 0x45

func uintOf(n uint32) []byte { return wire.AppendUint(nil, n) }

func binaryOf(b []byte) string {
	r := wire.NewReader(b)
	return string(r.Binary())
}

// textsOf returns the entries of a map whose values are text, or described text such as a selector.
func textsOf(b []byte) map[string]string {
	r := wire.NewReader(b)
	_, pairs := r.Map()
	texts := make(map[string]string, pairs)
	for range pairs {
		key, value := text(r.Value()), wire.NewReader(r.Value())
		if rest := value.Remaining(); len(rest) > 0 && rest[0] == 0 {
			value.Descriptor()
		}
		texts[key] = text(value.Remaining())
	}
	return texts
}
