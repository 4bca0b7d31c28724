package amqpjms

import (
	"slices"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// kind returns the kind of message; see [View.Kind].
func (m *RawMessage) kind() (MessageKind, error) {
	annotation, err := m.kindAnnotation()
	if err != nil {
		return 0, err
	}
	if kind, err := messageKind(numberFrom(annotation)); err == nil && kind.ok {
		return kind.v, nil
	}
	var form bodyForm
	var value any
	for s, err := range m.BodySections() {
		if err != nil {
			return 0, err
		}
		switch s.Kind {
		case SectionData:
			form = formData
		case SectionAMQPSequence:
			form = formSequence
		case SectionAMQPValue:
			value = typeOf(s.Value)
			form = Body{Value: value}.form()
		}
	}
	contentType, err := m.kindContentType(annotation, form)
	if err != nil {
		return 0, err
	}
	return kindOf(annotation, contentType, form, value), nil
}

// kindAnnotation returns the annotation that tells the kind of message, nil if it is not an integer.
func (m *RawMessage) kindAnnotation() (any, error) {
	n, err := m.annotationNumber(AnnotationMessageKind)
	if n.kind == numberInteger {
		return n.n, nil
	}
	return nil, err
}

// kindContentType returns the content-type where the kind of message depends on it: where the
// annotation does not tell it, and there is no value or sequence.
func (m *RawMessage) kindContentType(annotation any, form bodyForm) (string, error) {
	if kind, err := messageKind(numberFrom(annotation)); err == nil && kind.ok || form > formData {
		return "", nil
	}
	v, err := m.Property(FieldContentType)
	contentType, _ := v.Text()
	return contentType, err
}

// decodeBody decodes the body: all of it, or only amqp-values and amqp-sequences of these types,
// with None for any type.
func (m *RawMessage) decodeBody(whole bool, types []wire.Type) (b Body, err error) {
	for s, err := range m.BodySections() {
		if err != nil {
			return Body{}, err
		}
		r := wire.NewReader(s.Value)
		t := r.Next()
		switch {
		case s.Kind == SectionData:
			b.Data = append(b.Data, r.Binary())
			continue
		case s.Kind == SectionFooter:
			continue
		case !whole && !slices.Contains(types, t) && !slices.Contains(types, wire.None):
			if s.Kind == SectionAMQPSequence {
				b.Sequences = [][]any{nil}
			} else {
				b.Value = typeOf(s.Value)
			}
			continue
		}
		v := readAny(&r, 0)
		if e := r.Err(); e != nil {
			return Body{}, wireError("body", s.Offset+len(s.Bytes)-len(s.Value), e)
		}
		switch {
		case s.Kind == SectionAMQPSequence:
			b.Sequences = append(b.Sequences, v.([]any))
		case v == nil:
			b.Value = amqp.Null{}
		default:
			b.Value = v
		}
	}
	if b.Annotation, err = m.kindAnnotation(); err == nil {
		b.ContentType, err = m.kindContentType(b.Annotation, b.form())
	}
	if err != nil {
		return Body{}, err
	}
	if !whole && (b.form() > formData || b.Kind() == BytesMessage) {
		return b, nil // neither applies
	}
	for _, f := range [...]struct {
		field PropertiesField
		to    *string
	}{{FieldContentType, &b.ContentType}, {FieldContentEncoding, &b.ContentEncoding}} {
		text, _, err := m.text(f.field)
		if err != nil {
			return Body{}, err
		}
		*f.to = string(text)
	}
	return b, nil
}

// typeOf returns an empty value of v's type, for the kind of the body.
func typeOf(v RawValue) any {
	r := wire.NewReader(v)
	switch t := r.Next(); t {
	case wire.Null:
		return amqp.Null{}
	case wire.String:
		return ""
	case wire.Symbol:
		return amqp.Symbol("")
	case wire.Binary:
		return []byte(nil)
	case wire.List:
		return []any(nil)
	case wire.Map:
		return map[any]any(nil)
	default:
		return unread(t.String())
	}
}
