package amqpjms

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A Message holds what an application sets on a message, for [Editor.Append] to encode without an
// *amqp.Message. The zero Message is empty.
type Message struct {
	CorrelationID  ID          // JMSCorrelationID
	ReplyTo        Destination // JMSReplyTo
	Type           Opt[string] // JMSType
	GroupID        Opt[string] // JMSXGroupID
	GroupSeq       Opt[int32]  // JMSXGroupSeq
	ReplyToGroupID Opt[string] // JMS_AMQP_REPLY_TO_GROUP_ID
	TTL            Opt[uint32] // JMS_AMQP_TTL: replaces the stamp's ttl; 0 removes it
	Body           Body

	// Properties are written in this order. For the types of values see [Editor.SetProperties]. A
	// [Value] or [RawValue], for example from [View.ApplicationProperties], is written as received,
	// whatever its name and type. Stale properties of brokers are left out; see [Stamp.Apply].
	Properties []Entry

	// More is the number of bytes that the caller appends to the result of Append, to copy a long
	// body only once. They continue Body, which must be data, a binary or a string, and for a
	// string must be valid UTF-8.
	More int

	// MessageID, unless it is zero, replaces the id of the stamp. A message that is sent again with the
	// same id can be recognized as a duplicate.
	MessageID ID `json:",omitzero"`
}

// NewText returns a TextMessage. Invalid UTF-8 is an error when it is sent.
func NewText(text string) *Message {
	return &Message{Body: Body{Annotation: int8(TextMessage), Value: text}}
}

// SetField sets the field for a property, by the rules of [Editor.SetProperties], and reports
// whether there is one: GroupID for JMSXGroupID, the content-type of Body for
// JMS_AMQP_CONTENT_TYPE, and so on. On error m does not change. Append calls it for Properties; it
// is exported for programs with such fields in their own message type.
func (m *Message) SetField(name string, value any) (isField bool, err error) {
	f := propertyField(name)
	if f == nil {
		return false, nil
	}
	fields := m.fields()
	if err := f.set(&fields, value); err != nil {
		return true, err
	}
	m.setFields(&fields)
	return true, nil
}

// fields returns the fields of m that properties can set.
func (m *Message) fields() fieldSettings {
	return fieldSettings{GroupID: m.GroupID, ReplyToGroupID: m.ReplyToGroupID, GroupSeq: m.GroupSeq, TTL: m.TTL,
		ContentType: Opt[string]{m.Body.ContentType, true}, ContentEncoding: Opt[string]{m.Body.ContentEncoding, true}}
}

// setFields sets these fields.
func (m *Message) setFields(f *fieldSettings) {
	m.GroupID, m.ReplyToGroupID, m.GroupSeq, m.TTL = f.GroupID, f.ReplyToGroupID, f.GroupSeq, f.TTL
	m.Body.ContentType, m.Body.ContentEncoding = f.ContentType.Or(""), f.ContentEncoding.Or("")
}

// Append appends an encoded message to dst, ready to be sent. It has the same content as with
// [Stamp.Apply] and go-amqp, in the smallest encodings and a fixed order. The stamp is from
// [Producer.Stamp], and the body is the result of [Body.Outgoing]. If the Editor has no Peer, the
// reply-to is an address of the stamp's.
//
// Errors, of type *[ValueError], are those of Apply and of the Editor's setters, and duplicate
// properties; on error it returns dst unchanged. It allocates to grow dst, and for map bodies,
// prefixes of reply-to, properties that set fields, and escaped names.
func (e Editor) Append(dst []byte, s Stamp, m *Message) ([]byte, error) {
	if slices.ContainsFunc(m.Properties, setsField) {
		fields, err := m.withFields()
		if err != nil {
			return dst, err
		}
		own := *m
		own.setFields(&fields)
		m = &own
	}
	replyTo, err := cmp.Or(e.Peer, s.Peer).Address(m.ReplyTo)
	if err != nil {
		return dst, err
	}
	if err := s.complete(); err != nil {
		return dst, err
	}
	if err := m.check(&s); err != nil {
		return dst, err
	}
	body := m.Body.Outgoing(s.Peer)
	h := s.Header
	if ttl, ok := m.TTL.Get(); ok {
		h.TTL = headerTTL(int64(ttl))
	}
	b := m.appendAnnotations(h.AppendTo(dst), &s, body.Annotation)
	b = m.appendFields(b, &s, replyTo, &body)
	if b, err = e.appendProperties(b, &s, m.Properties, m.history(&s)); err != nil {
		return dst, err
	}
	if b, err = body.appendSections(b, m.More); err != nil {
		return dst, err
	}
	return b, nil
}

// setsField reports whether a property sets a field.
func setsField(p Entry) bool { return propertyField(p.Name) != nil && !p.received() }

// received reports whether the value is one of a message, which goes on as it came.
func (e *Entry) received() bool {
	switch e.Value.(type) {
	case Value, RawValue:
		return true
	}
	return false
}

// withFields returns the fields of m, including those set by properties.
func (m *Message) withFields() (fieldSettings, error) {
	fields := m.fields()
	var seen map[string]bool
	for i, p := range m.Properties {
		if !setsField(p) {
			continue
		}
		f := propertyField(p.Name)
		if namedTwice(m.Properties[:i], p.Name, &seen) {
			return fieldSettings{}, setTwice(p.Name)
		}
		if err := f.set(&fields, p.Value); err != nil {
			return fieldSettings{}, err
		}
	}
	return fields, nil
}

// check returns an error for a field that cannot be written.
func (m *Message) check(s *Stamp) error {
	if ttl := int64(m.TTL.Or(0)); ttl > 0 && ttl < s.DeliveryDelay {
		return &ValueError{What: "JMS_AMQP_TTL", Value: milliseconds(ttl), Err: fmt.Errorf("shorter than the delivery delay of %s", milliseconds(s.DeliveryDelay))}
	}
	for _, text := range [...]struct{ what, value string }{
		{"type", m.Type.v}, {"group id", m.GroupID.v}, {"reply-to group id", m.ReplyToGroupID.v}, {"user id", s.UserID}, {"to", s.Address},
	} {
		if err := checkText(text.what, text.value); err != nil {
			return err
		}
		if err := checkSize(text.what, len(text.value)); err != nil {
			return err
		}
	}
	if err := checkSymbol(FieldContentType.String(), m.Body.ContentType); err != nil {
		return err
	}
	return checkSymbol(FieldContentEncoding.String(), m.Body.ContentEncoding)
}

// appendAnnotations appends the message annotations. kind is that of the message, or nil.
func (m *Message) appendAnnotations(b []byte, s *Stamp, kind any) []byte {
	before := len(b)
	b = wire.AppendDescriptor(b, uint64(SectionMessageAnnotations))
	start, n := len(b), 0
	b = wire.Begin(b)
	byteOf := func(name string, value int8) {
		b = wire.AppendByte(wire.AppendSymbol(b, name), value)
		n += 2
	}
	if s.Destination.Kind.valid() {
		byteOf(AnnotationDestination, s.Destination.Kind.Annotation())
	}
	if m.ReplyTo.Kind.valid() {
		byteOf(AnnotationReplyTo, m.ReplyTo.Kind.Annotation())
	}
	if kind, ok := kind.(int8); ok {
		byteOf(AnnotationMessageKind, kind)
	}
	if form := s.Peer.Delay; s.DeliveryDelay > 0 && !delayForms[form].property {
		b = wire.AppendSymbol(b, delayForms[form].name)
		if value := form.milliseconds(s.DeliveryTime, s.DeliveryDelay); delayForms[form].timestamp {
			b = wire.AppendTimestamp(b, value)
		} else {
			b = wire.AppendLong(b, value)
		}
		n += 2
	}
	if n == 0 {
		return b[:before]
	}
	return wire.End(b, start, wire.Map, n)
}

// appendFields appends the properties section.
func (m *Message) appendFields(b []byte, s *Stamp, replyTo string, body *Body) []byte {
	before := len(b)
	b = wire.AppendDescriptor(b, uint64(SectionProperties))
	start := len(b)
	b = wire.Begin(b)
	fields, end, n := 0, len(b), 0 // number of fields, and the end of the last one set
	field := func(isSet bool) bool {
		if fields++; !isSet {
			b = wire.AppendNull(b)
		}
		return isSet
	}
	mark := func() { end, n = len(b), fields }
	text := func(v string, isSet, symbol bool) {
		if !field(isSet) {
			return
		}
		if symbol {
			b = wire.AppendSymbol(b, v)
		} else {
			b = wire.AppendString(b, v)
		}
		mark()
	}
	id := func(id ID) {
		if field(!id.IsZero()) {
			b = id.AppendTo(b)
			mark()
		}
	}
	time := func(ms int64) {
		if field(ms != 0) {
			b = wire.AppendTimestamp(b, ms)
			mark()
		}
	}
	id(cmp.Or(m.MessageID, s.MessageID))
	if field(s.UserID != "") {
		b = wire.AppendBinary(b, s.UserID)
		mark()
	}
	text(s.Address, !s.Destination.IsZero(), false)
	text(m.Type.v, m.Type.ok, false)
	text(replyTo, !m.ReplyTo.IsZero(), false)
	id(m.CorrelationID)
	text(body.ContentType, body.ContentType != "", true)
	text(body.ContentEncoding, body.ContentEncoding != "", true)
	time(s.Expiration)
	time(s.Timestamp)
	text(m.GroupID.v, m.GroupID.ok, false)
	if sequence, ok := groupSequence(m.GroupSeq).Get(); field(ok) {
		b = wire.AppendUint(b, sequence)
		mark()
	}
	text(m.ReplyToGroupID.v, m.ReplyToGroupID.ok, false)
	if n == 0 {
		return b[:before]
	}
	return wire.End(b[:end], start, wire.List, n)
}

// appendProperties appends the application properties, except those that set fields or are stale.
func (e Editor) appendProperties(b []byte, s *Stamp, properties []Entry, past history) ([]byte, error) {
	if len(properties) == 0 && s.Peer.Delay != DelayProperty {
		return b, nil
	}
	before := len(b)
	b = wire.AppendDescriptor(b, uint64(SectionApplicationProperties))
	start, n := len(b), 0
	b = wire.Begin(b)
	var seen map[string]bool
	for i := range properties {
		p := &properties[i]
		if setsField(*p) {
			continue
		}
		producers := p.Name == propertyScheduledDelay && s.Peer.Delay == DelayProperty
		if p.Name == propertyScheduledDelay && !producers {
			if err := s.checkScheduled(); err != nil {
				return b, err
			}
		}
		key, err := p.Name, error(nil)
		if p.received() {
			err = checkText("property", key)
		} else {
			key, err = e.PropertyKey(key)
		}
		if err != nil {
			return b, err
		}
		if namedTwice(properties[:i], p.Name, &seen) {
			return b, setTwice(p.Name)
		}
		switch p.Value.(type) {
		case nil, bool, int8, int16, int32, int64, float32, float64, string, Value, RawValue:
		default:
			return b, checkProperty("property "+quote(p.Name), p.Value)
		}
		entry := len(b)
		if b, err = appendAny(wire.AppendString(b, key), "", p.Value, 0); err != nil {
			_, err = appendAny(nil, "property "+quote(p.Name), p.Value, 0) // named
			return b, err
		}
		if producers || past != 0 && past.outdatesProperty(p.Name) {
			b = b[:entry] // only check it: the producer overrides or removes it
		} else {
			n += 2
		}
	}
	if s.Peer.Delay == DelayProperty && s.DeliveryDelay > 0 {
		b = wire.AppendLong(wire.AppendString(b, propertyScheduledDelay), s.DeliveryDelay)
		n += 2
	}
	if n == 0 {
		return b[:before], nil
	}
	return endValue(b, start, SectionApplicationProperties.String(), wire.Map, n)
}

func setTwice(name string) error {
	return &ValueError{What: "property", Value: quote(name), Err: errors.New("set twice")}
}

// namedTwice reports whether an earlier property has this name. With many properties it uses a set
// of names.
func namedTwice(before []Entry, name string, seen *map[string]bool) bool {
	const many = 32
	if len(before) <= many {
		for i := range before {
			if before[i].Name == name {
				return true
			}
		}
		return false
	}
	if *seen == nil {
		*seen = make(map[string]bool, len(before))
		for i := range before {
			(*seen)[before[i].Name] = true
		}
	}
	twice := (*seen)[name]
	(*seen)[name] = true
	return twice
}

// appendSections appends the body sections. The last one is more bytes longer, which the caller
// appends.
func (b Body) appendSections(dst []byte, more int) (_ []byte, err error) {
	const what = "body"
	value := func(data []byte, text string, t wire.Type) error {
		if more < 0 {
			return &ValueError{What: "rest of the body (Message.More)", Value: strconv.Itoa(more), Err: errors.New("negative")}
		}
		if err := checkSize(what, len(data)+len(text)+more); err != nil {
			return err
		}
		dst = append(append(wire.AppendSize(dst, t, len(data)+len(text)+more), data...), text...)
		return nil
	}
	form := b.form()
	switch form {
	case formData:
		for i, data := range b.Data {
			dst = wire.AppendDescriptor(dst, uint64(SectionData))
			if i < len(b.Data)-1 {
				dst, err = appendAny(dst, what, data, 0)
			} else {
				err = value(data, "", wire.Binary)
			}
			if err != nil {
				return dst, err
			}
		}
		return dst, nil
	case formNull, formValue:
		dst = wire.AppendDescriptor(dst, uint64(SectionAMQPValue))
		switch v := b.Value.(type) {
		case string:
			if err := checkText("text", v); err != nil {
				return dst, err
			}
			err = value(nil, v, wire.String)
			return dst, err
		case []byte:
			err = value(v, "", wire.Binary)
			return dst, err
		}
	}
	if more != 0 {
		return dst, &ValueError{What: "rest of the body (Message.More)", Value: strconv.Itoa(more), Err: errors.New("the body is not data, a string or a binary")}
	}
	switch form {
	case formNull, formValue:
		return appendAny(dst, what, b.Value, 0)
	case formSequence:
		for _, sequence := range b.Sequences {
			if dst, err = appendList(wire.AppendDescriptor(dst, uint64(SectionAMQPSequence)), what, sequence, 0); err != nil {
				return dst, err
			}
		}
	case formMixed:
		return dst, b.wrong("want one of Data, Sequences and Value")
	}
	return dst, nil
}
