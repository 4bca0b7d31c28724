package amqpjms

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// Parts returns the whole message, read in one pass: what its producer set, and what its application
// set. It is the inverse of [Editor.Append]. The error is that of a malformed field, property,
// annotation or body; the other methods still read the rest.
//
// A property or annotation of a JMS type is a plain Go value. One of another type, or with a name
// that an [Editor] would refuse, is a [Value]; [ValueOf] reads both. Bytes and Values alias the
// message. Delivery annotations, the footer, and annotations with a number as key are left out. If
// the consumer's Peer cannot write the message's delay, that of the Stamp has the form it came in.
// The strings of an encoded message share one allocation: clone one that you keep for long.
//
// The Message keeps what brokers route and deduplicate by, such as Artemis's _AMQ_DUPL_ID. To pass a
// message on to another destination, use [Client.Forward], which removes that.
func (v View) Parts() (s Stamp, m Message, err error) {
	from := v.from()
	s.Peer, s.Destination = from.peer, from.destination
	var p pending
	if v.raw != nil {
		err = p.read(v.raw, &s, &m)
	} else {
		err = p.take(v, &s, &m)
	}
	if err == nil {
		err = p.setTimes(&s, from.received)
	}
	if err != nil {
		return Stamp{}, Message{}, err
	}
	s.Header.Mode = s.Header.Mode.or(from.nodeDefault)
	m.Properties, m.Annotations = firstOfEach(m.Properties), firstOfEach(m.Annotations)
	return s, m, nil
}

// pending holds the times of a message, which depend on several sections.
type pending struct {
	delays delays
	expiry number
}

// take collects the parts of a decoded message. Entries are sorted by name.
func (p *pending) take(v View, s *Stamp, m *Message) error {
	decoded := v.message()
	var to Opt[string]
	var errs [13]error
	s.Header, errs[0] = HeaderFrom(decoded.Header)
	s.MessageID, errs[1] = v.MessageID()
	s.UserID, errs[2] = v.UserID()
	to, errs[3] = v.text(FieldTo)
	s.Destination, errs[4] = v.Destination()
	m.Type, errs[5] = v.Type()
	m.ReplyTo, errs[6] = v.ReplyTo()
	m.CorrelationID, errs[7] = v.CorrelationID()
	_, errs[8] = v.ContentType()
	_, errs[9] = v.ContentEncoding()
	m.GroupID, errs[10] = v.GroupID()
	m.GroupSeq, errs[11] = v.GroupSeq()
	m.ReplyToGroupID, errs[12] = v.ReplyToGroupID()
	s.Address, m.Body = to.v, bodyOf(decoded)
	// go-amqp does not check text, or which sections a body has.
	text, _ := m.Body.Value.(string)
	err := cmp.Or(cmp.Or(errs[:]...), m.Body.checkUnmixed(), concealed(checkText("text", text)))
	m.Body.Annotation = kindByte(numberFrom(m.Body.Annotation))
	p.delays = delaysOf(decoded, s.Peer.Delay == DelayProperty)
	p.delays.created = numberFromTime(propertiesOf(decoded).CreationTime)
	p.expiry = numberFromTime(propertiesOf(decoded).AbsoluteExpiryTime)

	for name, value := range v.ApplicationProperties() {
		if !v.hidden(name) {
			err = cmp.Or(err, checkText(value.what, name), value.checkText())
			m.Properties = append(m.Properties, value.entry(isPlainProperty(name, value.s.typ)))
		}
	}
	for key := range decoded.Annotations {
		if name, ok := textFrom(key); ok && roleOf(name) == roleNone {
			value := v.Annotation(name)
			err = cmp.Or(err, checkSymbol(value.what, name), value.checkText())
			m.Annotations = append(m.Annotations, value.entry(isJMSType(value.s.typ)))
		}
	}
	byName := func(a, b Entry) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(m.Properties, byName)
	slices.SortFunc(m.Annotations, byName)
	return err
}

// read collects the parts of an encoded message.
func (p *pending) read(raw *RawMessage, s *Stamp, m *Message) error {
	s.Header = raw.Header
	var own ownAnnotations
	if err := readAnnotations(raw, &own, m); err != nil {
		return err
	}
	end := len(raw.msg) - len(raw.Body)
	text := string(raw.msg[end-len(raw.ApplicationProperties)-len(raw.Properties) : end])
	if err := p.readFields(raw, text, &own, s, m); err != nil {
		return err
	}
	if err := readProperties(raw, text[len(raw.Properties):], &own, s, m); err != nil {
		return err
	}
	for _, form := range delayOrder {
		if n := own[form.role()].number(); n.isSet() {
			p.delays.form, p.delays.time = form, n
			break
		}
	}
	m.Body.Annotation = kindByte(own[roleKind].number())
	_, err := raw.readBody(&m.Body, keepData, decodeSection)
	return err
}

// ownAnnotations holds the annotations that the mapping owns, and the delay in a property, by role.
type ownAnnotations [int(roleDelay) + len(delayForms)]RawValue

// readAnnotations divides the message annotations between own and m.
func readAnnotations(raw *RawMessage, own *ownAnnotations, m *Message) error {
	if raw.MessageAnnotations == nil {
		return nil
	}
	r := wire.NewReader(raw.MessageAnnotations)
	readSection(&r)
	outer, n := r.Map()
	for ; n > 0 && r.Err() == nil; n-- {
		key, encoded := r.Name(), r.Value()
		switch role := roleOf(string(key)); {
		case key == nil: // not a symbol
		case role == roleNone:
			v := rawValueOf("annotation", string(key), encoded)
			if err := cmp.Or(checkSymbol(v.what, v.name), v.err); err != nil {
				return err
			}
			m.Annotations = append(m.Annotations, v.entry(isJMSType(v.s.typ)))
		case own[role] == nil:
			own[role] = encoded
		}
	}
	r.Leave(outer)
	return raw.sectionError(&r, SectionMessageAnnotations)
}

// readFields reads the properties section. text starts with a copy of it.
func (p *pending) readFields(raw *RawMessage, text string, own *ownAnnotations, s *Stamp, m *Message) (err error) {
	fallback := s.Destination.Kind // still the consumer's
	start := raw.end - len(raw.Properties)
	r := textReader{copied: text}
	r.Reset(raw.Properties, raw.first-start)
	var f PropertiesField
	for i := 0; i < raw.count && r.Err() == nil; i++ {
		if f = PropertiesField(i); r.Null() {
			continue
		}
		switch f {
		case FieldMessageID:
			s.MessageID = r.id()
		case FieldUserID:
			s.UserID, err = jmsxUserID(r.Binary())
		case FieldTo:
			if s.Address = r.text(); s.Address != "" {
				s.Destination = s.Peer.destination(s.Address, annotatedKind(own[roleTo], own[roleToType]), fallback)
			}
		case FieldSubject:
			m.Type = Some(r.text())
		case FieldReplyTo:
			if address := r.text(); address != "" {
				m.ReplyTo = s.Peer.destination(address, annotatedKind(own[roleReplyTo], own[roleReplyType]), fallback)
			}
		case FieldCorrelationID:
			m.CorrelationID = r.id()
		case FieldContentType:
			m.Body.ContentType = r.text()
		case FieldContentEncoding:
			m.Body.ContentEncoding = r.text()
		case FieldAbsoluteExpiryTime:
			p.expiry = readNumber(&r.Reader)
		case FieldCreationTime:
			p.delays.created = readNumber(&r.Reader)
		case FieldGroupID:
			m.GroupID = Some(r.text())
		case FieldGroupSequence:
			m.GroupSeq = Some(int32(r.Uint()))
		case FieldReplyToGroupID:
			m.ReplyToGroupID = Some(r.text())
		}
	}
	if r.Done(); r.Err() != nil {
		return wireError(f.String(), start, r.Err())
	}
	return err
}

// annotatedKind is [DestinationKindFrom] for encoded values.
func annotatedKind(annotation, legacy RawValue) DestinationKind {
	kind := UnknownKind
	if annotation != nil {
		a, _ := annotation.scalar()
		kind = kindFrom(&a)
	}
	if kind == UnknownKind && legacy != nil {
		a, _ := legacy.scalar()
		kind = kindFromText(&a)
	}
	return kind
}

// readProperties reads the application properties. text is a copy of their section.
func readProperties(raw *RawMessage, text string, own *ownAnnotations, s *Stamp, m *Message) error {
	if raw.ApplicationProperties == nil {
		return nil
	}
	r := textReader{copied: text}
	r.Reset(raw.ApplicationProperties, 0)
	readSection(&r.Reader)
	outer, n := r.Map()
	entries := make([]Entry, 0, min(n, 32)) // do not trust n for the size
	for ; n > 0 && r.Err() == nil; n-- {
		name := r.text()
		switch t := r.Next(); {
		case s.Peer.Delay == DelayProperty && name == propertyScheduledDelay:
			if delay := r.Value(); own[DelayProperty.role()] == nil {
				own[DelayProperty.role()] = delay
			}
		case !isPlainProperty(name, t):
			v := rawValueOf("property", name, r.Value())
			if v.err != nil {
				return v.err
			}
			entries = append(entries, Entry{name, v})
		case t == wire.String:
			entries = append(entries, Entry{name, r.text()})
		default:
			var v scalar
			v.read(&r.Reader)
			entries = append(entries, Entry{name, v.value()})
		}
	}
	if len(entries) > 0 {
		m.Properties = entries
	}
	r.Leave(outer)
	return raw.sectionError(&r.Reader, SectionApplicationProperties)
}

// setTimes sets the times of the stamp, and a form in which its delay can be written.
func (p *pending) setTimes(s *Stamp, received time.Time) (err error) {
	if s.Timestamp, _, err = p.delays.creation(); err != nil {
		return err
	}
	if s.DeliveryTime, err = p.delays.deliveryTime(); err != nil {
		return err
	}
	if s.DeliveryTime > s.Timestamp {
		s.DeliveryDelay = int64(min(uint64(s.DeliveryTime-s.Timestamp), math.MaxInt64))
		if form := s.Peer.Delay; !form.written() || delayForms[form].relative && s.Timestamp == 0 {
			s.Peer.Delay = p.delays.form
		}
	}
	s.Expiration, err = expiration(p.expiry, s.Header.TTL, received)
	return err
}

// kindByte returns x-opt-jms-msg-type as it is sent, or nil if it names no kind.
func kindByte(n number) any {
	if kind, _ := messageKind(n); kind.ok {
		return int8(kind.v)
	}
	return nil
}

// isJMSType reports whether JMS has properties of a type.
func isJMSType(t wire.Type) bool {
	switch t {
	case wire.Boolean, wire.Byte, wire.Short, wire.Int, wire.Long, wire.Float, wire.Double, wire.String:
		return true
	}
	return false
}

// isPlainProperty reports whether every Editor writes a property unchanged from its Go value.
func isPlainProperty(name string, t wire.Type) bool {
	if !isJMSType(t) && t != wire.Null {
		return false
	}
	if isWord(name) {
		return true
	}
	_, err := Editor{}.PropertyKey(name)
	return err == nil && UnescapePropertyName(name) == name
}

// isWord reports whether a name has only ASCII letters and starts in lower case, as most do.
func isWord(name string) bool {
	for i := range len(name) {
		if c := name[i] | 0x20; c < 'a' || c > 'z' {
			return false
		}
	}
	return name != "" && name[0] >= 'a'
}

// entry returns an Entry with the plain Go value of a scalar, or else with v itself.
func (v Value) entry(plain bool) Entry {
	if plain {
		return Entry{v.name, v.s.value()}
	}
	return Entry{v.name, v}
}

// firstOfEach removes the entries whose name came before, which AMQP forbids [amqp 1.6.23].
func firstOfEach(entries []Entry) []Entry {
	var seen uint64 // a bit for each name: most differ in length or in their last byte
	for i := range entries {
		name := entries[i].Name
		bit := uint64(1)
		if name != "" {
			bit <<= (5*uint(len(name)) + uint(name[len(name)-1])) % 64
		}
		if seen&bit != 0 {
			var names nameSet
			return slices.DeleteFunc(entries, func(e Entry) bool { return !names.add(e.Name) })
		}
		seen |= bit
	}
	return entries
}

// A textReader cuts the strings of a section from one copy, instead of allocating each.
type textReader struct {
	wire.Reader
	copied string
}

func (r *textReader) text() string {
	n := len(r.Text())
	return r.copied[r.Offset()-n : r.Offset()]
}

func (r *textReader) id() ID {
	if r.Next() == wire.String {
		return ID{kind: idString, text: r.text()}
	}
	return readID(&r.Reader)
}
