package amqpjms

import (
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// This file writes the edits of outgoing.go to an *amqp.Message and to bytes.

// dropsAnnotation reports whether a message annotation is left out.
func (e *edits) dropsAnnotation(name string, value any) bool {
	return e.past != 0 && e.past.outdatesAnnotation(name) || e.dropsNulls && ValueOf(name, value).IsNull()
}

// applyTo writes the body, properties and annotations of d to m. It does not write to the maps of m, which other messages
// can share. to is the kind of a new message's destination. The caller writes the header and the fields.
func (e *edits) applyTo(m *amqp.Message, d *draft, to DestinationKind) {
	e.past.removeFrom(m)
	if e.textAsData {
		e.body.moveTextToData()
	}
	if e.hasBody {
		m.Data, m.Sequence, m.Value = e.body.Data, e.body.Sequences, e.body.Value
	}
	if !d.isNew() && len(m.Annotations) == 0 && e.delay.name == "" && e.body.Annotation == nil {
		return // keep even an empty section
	}
	a := make(amqp.Annotations, len(m.Annotations)+3)
	for key, value := range m.Annotations {
		name, _ := textFrom(key)
		role := roleOf(name)
		isReplaced := role >= roleDelay || role == roleKind && e.body.Annotation != nil || d.isNew() && role.isStamped()
		if !isReplaced && !e.dropsAnnotation(name, value) {
			a[key] = value
		}
	}
	if to.valid() {
		a[AnnotationDestination] = to.Annotation()
	}
	if e.delay.name != "" {
		a[e.delay.name] = e.delay.value()
	}
	if e.body.Annotation != nil && !(e.dropsNulls && isNull(e.body.Annotation)) {
		a[AnnotationMessageKind] = e.body.Annotation
	}
	m.Annotations = a
	if len(a) == 0 {
		m.Annotations = nil
	}
}

// copy returns the copy of a decoded message.
func (d *draft) copy() (*amqp.Message, error) {
	var e edits
	if err := d.decide(&e); err != nil {
		return nil, err
	}
	m := d.decoded
	out := &amqp.Message{Format: m.Format, Header: e.header.MessageHeader(), Annotations: m.Annotations, Properties: m.Properties,
		ApplicationProperties: m.ApplicationProperties, Data: m.Data, Value: m.Value, Sequence: m.Sequence, Footer: m.Footer}
	e.applyTo(out, d, UnknownKind)
	if ms, ok := e.expiry.Get(); ok {
		editProperties(out, func(p *amqp.MessageProperties) {
			p.AbsoluteExpiryTime = Opt[time.Time]{time.UnixMilli(ms).UTC(), ms != 0}.pointer()
		})
	}
	if err := makeWritable(out, goamqp.Writer{}, true); err != nil {
		return nil, err
	}
	return out, nil
}

// additions hold what a call sets in its copy of an encoded message.
type additions struct {
	to         Destination      // zero keeps the address
	replyTo    Opt[Destination] // with its Address; the zero Destination removes the field
	id         ID               // zero keeps the id
	properties []Entry          // with valid names and values
}

// appendCopy appends the copy of an encoded message to dst. It makes the bytes of every forwarded or resent message and of
// every dead letter. a is nil for a Forwarder. It can change d.raw, but not the bytes that d.raw holds.
func (d *draft) appendCopy(dst []byte, a *additions) (_ []byte, err error) {
	var e edits
	if err := d.decide(&e); err != nil {
		return dst, err
	}
	var c Change
	m := d.raw
	c.Header.v, c.Header.ok, c.DropDeliveryAnnotations = e.header, true, true
	c.Annotations, c.ApplicationProperties = make([]Entry, 0, 8), make([]Entry, 0, 4)
	if e.past != 0 || e.dropsNulls { // the last entry of a name counts, so these come first
		c.Annotations = e.appendEntries(c.Annotations, SectionMessageAnnotations, m.MessageAnnotations)
	}
	if e.past != 0 {
		c.ApplicationProperties = e.appendEntries(c.ApplicationProperties, SectionApplicationProperties, m.ApplicationProperties)
	}
	if e.past&wasDelayedAnew != 0 { // it may be in a malformed section, which the Change then reports
		c.ApplicationProperties = append(c.ApplicationProperties, Entry{Name: propertyScheduledDelay})
	}
	c.Annotations = appendDelayAnnotations(c.Annotations, e.delay)
	if e.hasBody {
		_, _, rest := m.firstSection()
		section, _ := e.body.appendSections(nil, 0) // empty, or shorter than it was
		m.Body = append(section, rest...)
	}
	if e.body.Annotation != nil {
		c.Annotations = append(c.Annotations, Entry{AnnotationMessageKind, e.body.Annotation})
	}
	if e.expiry.ok || d.purpose != asRelayed {
		c.Fields = map[PropertiesField]any{}
	}
	if e.expiry.ok {
		c.Fields[FieldAbsoluteExpiryTime] = e.expiry.v
	}
	if d.purpose == asRelayed {
		return c.appendTo(dst, m)
	}

	if c.Fields[FieldTo], err = d.to.Address(a.to); err != nil {
		return dst, err
	}
	c.Annotations = append(c.Annotations, Entry{AnnotationDestination, a.to.Kind.entry(AnnotationDestination).value()})
	c.ApplicationProperties = append(c.ApplicationProperties, a.properties...)
	if e.body.ContentType != "" {
		c.Fields[FieldContentType] = e.body.ContentType
	}
	if e.body.ContentType != "" && e.body.ContentEncoding == "" {
		c.Fields[FieldContentEncoding] = nil
	}
	if e.dropsUserID {
		c.Fields[FieldUserID] = nil
	}
	if replyTo, ok := a.replyTo.Get(); ok && replyTo.IsZero() {
		c.Fields[FieldReplyTo] = nil
	} else if ok {
		c.Fields[FieldReplyTo] = replyTo.Address
		c.Annotations = append(c.Annotations, Entry{AnnotationReplyTo, replyTo.Kind.Annotation()}, Entry{Name: annotationReplyType})
	}
	if !a.id.IsZero() {
		c.Fields[FieldMessageID] = a.id
	}
	dst, err = c.appendTo(dst, m)
	return dst, unsendable(err)
}

// appendEntries appends the entries of a Change that remove or convert the entries of a section. Their names alias it.
func (e *edits) appendEntries(entries []Entry, kind SectionKind, section []byte) []Entry {
	isProperty := kind == SectionApplicationProperties
	converts := isProperty && e.convertsProperties || !isProperty && e.convertsAnnotations
	var r wire.Reader
	for _, n := enterMap(&r, section); n > 0 && r.Err() == nil; n-- {
		key, _ := readName(&r, kind)
		switch name, value := stringOf(key), RawValue(r.Value()); {
		case key == nil:
		case isProperty && e.past.outdatesProperty(name),
			!isProperty && (e.past.outdatesAnnotation(name) || e.dropsNulls && value.isNull() || converts && name == annotationDeaths):
			entries = append(entries, Entry{Name: name})
		case converts:
			if plain := value.longOrString(); plain != nil {
				entries = append(entries, Entry{name, plain})
			}
		}
	}
	return entries
}

// longOrString converts a timestamp or a uuid, which may be described, and a described long or string, such as Service
// Bus's TimeSpan and Uri. It returns nil for any other value.
func (v RawValue) longOrString() any {
	switch r := wire.NewReader(v); r.Next() {
	case wire.Timestamp:
		return v.number().n
	case wire.UUID:
		text, _ := rawValueOf("", "", v).Text()
		return text.v
	case wire.Described:
		r.Descriptor()
		if t := r.Next(); t == wire.Long || t == wire.String {
			return RawValue(r.Value())
		} else if t != wire.Described {
			return RawValue(r.Value()).longOrString()
		}
	}
	return nil
}
