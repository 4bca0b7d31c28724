package amqpjms

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/amqpjms/amqpjms/internal/java"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// A jmsField describes a field that JMS treats as a property: its name, and how to get, set and
// remove it.
type jmsField struct {
	name   string
	get    func(v View) Value
	listed bool // PropertyNames lists it; false for JMS's header fields

	// Setters. Both text and number are nil if the field is read-only, with the reason in unset.
	text   func(f *fieldSettings) *Opt[string]
	ascii  bool                                 // text becomes a symbol
	number func(f *fieldSettings, n int64) bool // returns false if n is out of range
	want   string
	remove func(f *fieldSettings)
	unset  string
}

// fieldSettings holds the fields that properties can set. An unset TTL does not change; other unset
// fields are removed.
type fieldSettings struct {
	GroupID, ReplyToGroupID      Opt[string]
	ContentType, ContentEncoding Opt[string]
	GroupSeq                     Opt[int32]
	TTL                          Opt[uint32]
}

// jmsFields lists all fields that JMS treats as properties. JMS's header fields read as in
// selectors [jms 3.8.1.1].
var jmsFields = [...]jmsField{
	{name: "JMSXDeliveryCount", listed: true, unset: "cannot be set or removed",
		get: func(v View) Value { return integerValue(wire.Int, int64(v.DeliveryCount()), nil) }},
	{name: "JMSXGroupID", listed: true, text: func(f *fieldSettings) *Opt[string] { return &f.GroupID },
		get: func(v View) Value { return textValue(v.GroupID()) }},
	{name: "JMSXGroupSeq", listed: true, want: "not an integer from -2^31 to 2^31-1",
		number: func(f *fieldSettings, n int64) bool {
			f.GroupSeq = Some(int32(n))
			return n == int64(int32(n))
		},
		remove: func(f *fieldSettings) { f.GroupSeq = Opt[int32]{} },
		get: func(v View) Value {
			seq, err := v.GroupSeq()
			n, ok := seq.Get()
			if !ok && err == nil {
				return Value{}
			}
			return integerValue(wire.Int, int64(n), err)
		}},
	{name: "JMSXUserID", listed: true, unset: "cannot be set or removed: set Producer.UserID",
		get: func(v View) Value {
			user, err := v.UserID()
			return scalarValue(scalar{typ: wire.String, text: user}, user != "", err)
		}},
	{name: "JMS_AMQP_TTL", listed: true, want: "not an integer from 0 to 2^32-1",
		number: func(f *fieldSettings, n int64) bool {
			f.TTL = Some(uint32(n))
			return n == int64(uint32(n))
		},
		remove: func(f *fieldSettings) { f.TTL = Some[uint32](0) },
		get:    func(View) Value { return Value{} }}, // absent in received messages
	{name: "JMS_AMQP_REPLY_TO_GROUP_ID", listed: true, text: func(f *fieldSettings) *Opt[string] { return &f.ReplyToGroupID },
		get: func(v View) Value { return textValue(v.ReplyToGroupID()) }},
	{name: "JMS_AMQP_CONTENT_TYPE", listed: true, ascii: true, text: func(f *fieldSettings) *Opt[string] { return &f.ContentType },
		get: func(v View) Value { return textValue(v.ContentType()) }},
	{name: "JMS_AMQP_CONTENT_ENCODING", listed: true, ascii: true, text: func(f *fieldSettings) *Opt[string] { return &f.ContentEncoding },
		get: func(v View) Value { return textValue(v.ContentEncoding()) }},
	{name: "JMS_AMQP_TYPED_ENCODING", listed: true, unset: "cannot be set or removed: SetObject and SetJavaObject decide",
		get: func(v View) Value {
			b, err := v.bodyWith()
			return scalarValue(scalar{typ: wire.Boolean, bits: 1}, err == nil && b.Typed(), nil) // an error is reported by the body
		}},

	{name: "JMSMessageID", unset: "a Producer sets it", get: func(v View) Value {
		id, err := v.MessageID()
		return scalarValue(scalar{typ: wire.String, text: id.JMSMessageID()}, !id.IsZero(), err)
	}},
	{name: "JMSCorrelationID", unset: "use Editor.SetCorrelationID", get: func(v View) Value {
		id, err := v.CorrelationID()
		return scalarValue(scalar{typ: wire.String, text: id.JMSCorrelationID()}, !id.IsZero(), err)
	}},
	{name: "JMSDestination", unset: "set Producer.Destination", get: func(v View) Value { return addressValue(v.Destination()) }},
	{name: "JMSReplyTo", unset: "use Editor.SetReplyTo", get: func(v View) Value { return addressValue(v.ReplyTo()) }},
	{name: "JMSDeliveryMode", unset: "set Producer.Mode", get: func(v View) Value { return textValue(Some(v.DeliveryMode().String()), nil) }},
	{name: "JMSPriority", unset: "set Producer.Priority", get: func(v View) Value { return integerValue(wire.Int, int64(v.Priority()), nil) }},
	{name: "JMSRedelivered", unset: "brokers set it", get: func(v View) Value {
		return scalarValue(scalar{typ: wire.Boolean, bits: bit(v.Redelivered())}, true, nil)
	}},
	{name: "JMSType", unset: "use Editor.SetType", get: func(v View) Value { return textValue(v.Type()) }},
	{name: "JMSTimestamp", unset: "a Producer sets it", get: func(v View) Value { return longValue(v.Timestamp()) }},
	{name: "JMSExpiration", unset: "set Producer.TimeToLive", get: func(v View) Value { return longValue(v.Expiration()) }},
	{name: "JMSDeliveryTime", unset: "set Producer.DeliveryDelay", get: func(v View) Value { return longValue(v.DeliveryTime()) }},
}

func textValue(s Opt[string], err error) Value {
	return scalarValue(scalar{typ: wire.String, text: s.v}, s.ok, err)
}

func integerValue(t wire.Type, n int64, err error) Value {
	return scalarValue(scalar{typ: t, bits: uint64(n)}, true, err)
}

func longValue(n int64, err error) Value { return integerValue(wire.Long, n, err) }

func addressValue(d Destination, err error) Value {
	return scalarValue(scalar{typ: wire.String, text: d.Name}, !d.IsZero(), err)
}

// fieldOf returns the field with a property's name, or nil.
func fieldOf(name string) *jmsField {
	if !strings.HasPrefix(name, "JMS") {
		return nil
	}
	for i := range jmsFields {
		if jmsFields[i].name == name {
			return &jmsFields[i]
		}
	}
	return nil
}

// propertyField returns the field that a property sets, or nil.
func propertyField(name string) *jmsField {
	if f := fieldOf(name); f != nil && f.listed {
		return f
	}
	return nil
}

// read returns the field as a property.
func (f *jmsField) read(v View) Value {
	p := f.get(v)
	p.what, p.name = "property", f.name
	return p
}

// set sets the field. nil removes a string.
func (f *jmsField) set(to *fieldSettings, value any) error {
	wrong := func(why string) error {
		shown := fmt.Sprintf("of type %T", value)
		if n := numberFrom(value); n.kind == numberInteger {
			shown = strconv.FormatInt(n.n, 10)
		} else if value == nil {
			shown = "nil"
		}
		return &ValueError{What: f.name, Value: shown, Err: errors.New(why)}
	}
	switch {
	case f.number != nil:
		if n := numberFrom(value); n.kind != numberInteger || !f.number(to, n.n) {
			return wrong(f.want)
		}
	case f.text == nil:
		return wrong(f.unset)
	case value == nil:
		*f.text(to) = Opt[string]{}
	default:
		s, ok := value.(string)
		if !ok {
			return wrong("not a string")
		}
		check := checkText
		if f.ascii {
			check = checkSymbol
		}
		if err := check(f.name, s); err != nil {
			return err
		}
		*f.text(to) = Some(s)
	}
	return nil
}

// Property returns a property by name; see [Value.Exists] for absent ones. JMSXGroupID,
// JMSXGroupSeq, JMSXDeliveryCount, JMSXUserID, JMS_AMQP_REPLY_TO_GROUP_ID, JMS_AMQP_CONTENT_TYPE,
// JMS_AMQP_CONTENT_ENCODING, JMS_AMQP_TYPED_ENCODING and JMS's header fields, such as JMSPriority,
// read the message's fields; for application properties with these names use
// [View.ApplicationProperty]. JMS_AMQP_TTL is always absent.
func (v View) Property(name string) Value {
	if f := fieldOf(name); f != nil {
		return f.read(v)
	}
	if v.hidden(name) {
		return Value{what: "property", name: name}
	}
	return v.ApplicationProperty(name)
}

// ApplicationProperty returns an application property, even with the name of a field.
func (v View) ApplicationProperty(name string) Value {
	if v.raw == nil {
		p, ok := v.message().ApplicationProperties[name]
		return applicationProperty(name, p, ok)
	}
	p, err := v.raw.findNull(v.raw.ApplicationProperties, wire.String, name, true)
	if err != nil {
		return Value{what: "property", name: name, err: err, exists: true}
	}
	return rawValueOf("property", name, p)
}

func applicationProperty(name string, p any, exists bool) Value {
	v := Value{what: "property", name: name, raw: p, exists: exists}
	if exists {
		v.s = scalarFrom(p)
	}
	return v
}

// ApplicationProperties iterates over all application properties, including those with names of
// fields. For an encoded message it keeps their order and yields duplicates; a malformed section
// ends with a Value without a name that returns the error.
func (v View) ApplicationProperties() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		if v.raw != nil {
			v.raw.applicationProperties(yield)
			return
		}
		for name, p := range v.message().ApplicationProperties {
			if !yield(name, applicationProperty(name, p, true)) {
				return
			}
		}
	}
}

// hidden reports whether a property belongs to the peer, not the application (AMQ-8320).
func (v View) hidden(name string) bool {
	return name == propertyScheduledDelay && v.from().peer.Delay == DelayProperty
}

// PropertyNames returns the sorted names of all properties: JMSXDeliveryCount, the fields present,
// and application properties. JMS's header fields are not properties. Malformed application
// properties are an error, a *[WireError].
func (v View) PropertyNames() ([]string, error) {
	var names []string
	for i := range jmsFields {
		if f := &jmsFields[i]; f.listed && f.get(v).exists {
			names = append(names, f.name)
		}
	}
	for name, p := range v.ApplicationProperties() {
		if name == "" && p.err != nil {
			return nil, p.err
		}
		if f := fieldOf(name); f != nil && !f.get(v).exists || v.hidden(name) {
			continue
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// CheckPropertyName returns an error, a *[ValueError], unless name is a valid name of a JMS
// property: a Java identifier with characters up to U+FFFF, and not one of the upper-case words
// NULL, TRUE, FALSE, NOT, AND, OR, BETWEEN, LIKE, IN, IS and ESCAPE [jms 3.8.1.1].
func CheckPropertyName(name string) error {
	wrong := func(why string) error {
		return &ValueError{What: "property", Value: quote(name), Err: errors.New(why)}
	}
	switch name {
	case "":
		return wrong("empty")
	case "NULL", "TRUE", "FALSE", "NOT", "AND", "OR", "BETWEEN", "LIKE", "IN", "IS", "ESCAPE":
		return wrong("reserved word in JMS selectors")
	}
	n := java.IdentifierLen(name)
	if n == len(name) {
		return nil
	}
	r, _ := utf8.DecodeRuneInString(name[n:])
	if n == 0 {
		return wrong(strconv.QuoteRune(r) + " cannot start a Java identifier")
	}
	return wrong(strconv.QuoteRune(r) + " cannot be in a Java identifier")
}

// Apache Camel's escapes for characters that Java identifiers cannot contain.
const (
	escapedHyphen = "_HYPHEN_"
	escapedDot    = "_DOT_"
)

// EscapePropertyName replaces "-" by _HYPHEN_ and "." by _DOT_, because Qpid JMS hides names that
// are not Java identifiers. A name that contains these words is an error, a *[ValueError], as
// [UnescapePropertyName] could not restore it.
func EscapePropertyName(name string) (string, error) {
	escaped := strings.NewReplacer("-", escapedHyphen, ".", escapedDot).Replace(name)
	if UnescapePropertyName(escaped) != name {
		return "", &ValueError{What: "property", Value: quote(name), Err: errors.New("contains _HYPHEN_ or _DOT_, the escapes of hyphens and dots")}
	}
	return escaped, nil
}

// UnescapePropertyName reverses [EscapePropertyName].
func UnescapePropertyName(escaped string) string {
	return strings.NewReplacer(escapedHyphen, "-", escapedDot, ".").Replace(escaped)
}
