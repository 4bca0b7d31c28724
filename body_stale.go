package amqpjms

import "github.com/amqpjms/amqpjms/internal/wire"

// hasStaleKind reports whether the getter for b's stated kind cannot read b, as when a program replaces only the Value
// of a body. Unlike Body.check, it judges only types, and reads no string, data or map.
func (b *Body) hasStaleKind() bool {
	if stated, _ := MessageKindFrom(b.Annotation); !stated.ok || stated.v == ObjectMessage { // an object can be anything
		return false
	}
	switch kind := b.Kind(); b.form() {
	case formData:
		return kind == MapMessage || kind == StreamMessage
	case formSequence:
		return kind != StreamMessage
	case formValue:
		if raw, ok := b.Value.(RawValue); ok && raw.typ() == wire.String { // ValueOf would read the whole string
			return kind != TextMessage
		}
		v := ValueOf("", b.Value)
		return !v.IsNull() && !kind.canHold(&v.s)
	}
	return false
}

// canHold reports whether the getter for this kind reads an amqp-value of s's type.
func (k MessageKind) canHold(s *scalar) bool {
	switch s.typ {
	case wire.String, wire.Symbol:
		return k == TextMessage
	case wire.Binary:
		return k == BytesMessage
	case wire.Array:
		return k == BytesMessage && s.data != nil // of ubyte
	case wire.Map:
		return k == MapMessage
	case wire.List:
		return k == StreamMessage
	}
	return false
}
