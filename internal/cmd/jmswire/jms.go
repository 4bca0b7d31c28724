package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/selector"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// A receiver has what only the receiver of a message knows.
type receiver struct {
	amqpjms.Consumer
	received time.Time
}

// A jmsMessage is a message as JMS reads it, for both text and JSON.
type jmsMessage struct {
	kind       value      // name such as "text", or an error
	fields     []jmsField // JMS header fields
	special    []jmsField // properties defined by JMS, even if absent
	names      []string   // sorted names of all properties
	namesErr   error      // why names may be incomplete
	properties []property // other properties
	body       value
}

// A jmsField is a header field, or a property defined by JMS.
type jmsField struct {
	name   string
	value  value
	note   string // for the text output
	exists value  // for a property: whether it exists
}

// A property has the results of getObjectProperty, getStringProperty and getLongProperty.
type property struct {
	name                    string
	value, asString, asLong value
}

// jmsOf returns a message as JMS reads it. Unreadable parts are errors in their place.
func jmsOf(m *amqpjms.RawMessage, sections []section, to receiver) jmsMessage {
	view := to.ViewRaw(m, to.received)
	kind, err := view.Kind()
	j := jmsMessage{
		kind:   errorOr(err, func() value { return text("string", kindName(kind)) }),
		fields: fields(view, m.Header),
	}
	for _, name := range specials() {
		j.special = append(j.special, special(view, name))
	}
	j.special = append(j.special, typedEncoding(view, kind, err))
	bare := *m
	bare.ApplicationProperties = nil
	onlyFields := to.ViewRaw(&bare, to.received)
	var all map[string]amqpjms.Value
	all, j.namesErr = propertiesOf(view, onlyFields)
	j.names = slices.AppendSeq([]string{}, maps.Keys(all))
	slices.Sort(j.names)
	encoded := encodedProperties(sections)
	for _, name := range j.names {
		if onlyFields.Property(name).Exists() {
			delete(encoded, name)
		}
		if !slices.ContainsFunc(j.special, func(f jmsField) bool { return f.name == name }) {
			j.properties = append(j.properties, propertyOf(name, all[name], encoded[name]))
		}
	}
	j.body = errorOr(err, func() value { return body(view, kind, sections) })
	return j
}

// errorOr returns err, or else the result of v.
func errorOr(err error, v func() value) value {
	if err != nil {
		return errorValue(err)
	}
	return v()
}

// kindName returns a kind of message as a word: text, bytes, map, stream, object or message.
func kindName(k amqpjms.MessageKind) string {
	if k == amqpjms.PlainMessage {
		return "message"
	}
	return strings.ToLower(strings.TrimSuffix(k.String(), "Message"))
}

// fields returns the JMS header fields.
func fields(view amqpjms.View, h amqpjms.Header) []jmsField {
	messageID, err := view.MessageID()
	id := func(id amqpjms.ID, jms string, err error) value {
		return errorOr(err, func() value {
			if id.IsZero() {
				return null()
			}
			return text("string", jms)
		})
	}
	correlationID, correlationErr := view.CorrelationID()
	asBytes, bytesErr := correlationID.CorrelationIDAsBytes()
	jmsType, typeErr := view.Type()
	return []jmsField{
		{name: "JMSMessageID", value: id(messageID, messageID.JMSMessageID(), err)},
		{name: "JMSCorrelationID", value: id(correlationID, correlationID.JMSCorrelationID(), correlationErr)},
		{name: "JMSCorrelationIDAsBytes", value: errorOr(cmp.Or(correlationErr, bytesErr), func() value {
			if correlationID.IsZero() {
				return null()
			}
			return bytesValue(asBytes)
		})},
		{name: "JMSTimestamp", value: long(view.Timestamp())},
		{name: "JMSExpiration", value: long(view.Expiration())},
		{name: "JMSDeliveryTime", value: long(view.DeliveryTime())},
		{name: "JMSPriority", value: intValue(int32(view.Priority()))},
		deliveryMode(h),
		{name: "JMSRedelivered", value: booleanValue(view.Redelivered())},
		{name: "JMSType", value: optional(jmsType, typeErr)},
		{name: "JMSDestination", value: destinationValue(view.Destination())},
		{name: "JMSReplyTo", value: destinationValue(view.ReplyTo())},
	}
}

// optional returns a text that may be null, or why it cannot be read.
func optional(s amqpjms.Opt[string], err error) value {
	return errorOr(err, func() value { return orNull(s, func(s string) value { return text("string", s) }) })
}

// long returns a time, or its error.
func long(ms int64, err error) value {
	return errorOr(err, func() value { return longValue(ms) })
}

func deliveryMode(h amqpjms.Header) jmsField {
	mode := h.JMSDeliveryMode(amqpjms.ModeUnset)
	note := mode.String()
	if h.Mode == amqpjms.ModeUnset {
		note += ", the default: durable is unset"
	}
	return jmsField{name: "JMSDeliveryMode", value: intValue(int32(mode)), note: note}
}

func destinationValue(d amqpjms.Destination, err error) value {
	switch {
	case err != nil:
		return errorValue(err)
	case d.IsZero():
		return null()
	}
	return text(kindWord(d.Kind), d.Name)
}

// kindWord returns a kind of destination as a word, such as temporary-queue.
func kindWord(k amqpjms.DestinationKind) string { return strings.ReplaceAll(k.String(), " ", "-") }

// specials returns the properties that JSON output always has, except JMS_AMQP_TYPED_ENCODING.
func specials() []string {
	return []string{"JMSXDeliveryCount", "JMSXGroupID", "JMSXGroupSeq", "JMSXUserID", "JMS_AMQP_TTL", "JMS_AMQP_REPLY_TO_GROUP_ID"}
}

// special returns a property that JMS defines.
func special(view amqpjms.View, name string) jmsField {
	p := view.Property(name)
	raw, err := p.Raw()
	f := jmsField{name: name, value: errorOr(err, func() value { return valueOf(raw) }), exists: booleanValue(p.Exists())}
	if name == "JMSXGroupSeq" && !p.Exists() {
		f.value = intValue(0) // like Qpid JMS
	}
	return f
}

// typedEncoding returns JMS_AMQP_TYPED_ENCODING, which depends on the body.
func typedEncoding(view amqpjms.View, kind amqpjms.MessageKind, err error) jmsField {
	f := jmsField{name: "JMS_AMQP_TYPED_ENCODING", value: null(), exists: booleanValue(false)}
	if err == nil && kind != amqpjms.ObjectMessage {
		return f
	}
	if err == nil {
		_, err = view.Body()
	}
	if err != nil {
		f.value, f.exists = errorValue(err), errorValue(err)
		return f
	}
	typed := view.Property(f.name).Exists()
	f.value, f.exists = booleanValue(typed), booleanValue(typed) // false where it does not exist, as Qpid JMS has it
	return f
}

// propertiesOf returns the message's properties, including malformed ones. On error there may be more.
// View.Property searches the message, so it is called only for the few names with a special meaning.
func propertiesOf(view, onlyFields amqpjms.View) (all map[string]amqpjms.Value, err error) {
	all = map[string]amqpjms.Value{}
	for name, p := range view.ApplicationProperties() {
		if _, malformed := p.Raw(); name == "" && malformed != nil {
			err = malformed
			break
		}
		if _, seen := all[name]; !seen {
			all[name] = p
		}
	}
	for name := range all {
		if selector.FieldOf(name) != selector.Property || name == amqpjms.DelayProperty.String() {
			if all[name] = view.Property(name); !all[name].Exists() {
				delete(all, name)
			}
		}
	}
	for _, name := range append(specials(), "JMS_AMQP_TYPED_ENCODING", "JMS_AMQP_CONTENT_TYPE", "JMS_AMQP_CONTENT_ENCODING") {
		if onlyFields.Property(name).Exists() {
			all[name] = view.Property(name)
		}
	}
	return all, err
}

// encodedProperties returns the encoded value of each application property, up to an error.
func encodedProperties(sections []section) map[string][]byte {
	encoded := map[string][]byte{}
	for _, s := range sections {
		if s.Kind != amqpjms.SectionApplicationProperties {
			continue
		}
		r := wire.NewReader(s.Value)
		for _, n := r.Map(); n > 0 && r.Err() == nil; n-- {
			if name, v := string(r.Text()), r.Value(); encoded[name] == nil {
				encoded[name] = v
			}
		}
	}
	return encoded
}

// propertyOf describes an existing property. encoded is nil for a field.
func propertyOf(name string, p amqpjms.Value, encoded []byte) property {
	raw, err := p.Raw()
	if err != nil {
		return property{name, errorValue(err), errorValue(err), errorValue(err)}
	}
	v := valueOf(raw)
	if encoded != nil {
		v = decode(encoded, 0)
	}
	return property{name, v, optional(p.Text()), long(p.Long())}
}

// body returns the result of the getter for the message's kind.
func body(view amqpjms.View, kind amqpjms.MessageKind, sections []section) value {
	for _, s := range sections {
		if v := decode(s.Value, s.valueOffset()); s.isBody() && v.Type == "error" {
			return text("error", fmt.Sprint("body ", v.V)) // with the offset
		}
	}
	switch kind {
	case amqpjms.TextMessage:
		return optional(view.Text())
	case amqpjms.BytesMessage:
		b, err := view.Bytes()
		return errorOr(err, func() value { return bytesValue(b) })
	case amqpjms.MapMessage:
		_, err := view.Map()
		return errorOr(err, func() value { return content(sections, value{Type: "map", V: []golden.Entry{}}).Map(javaBytes) })
	case amqpjms.StreamMessage:
		_, err := view.Stream()
		return errorOr(err, func() value { return content(sections, value{Type: "list", V: []value{}}).Map(javaBytes) })
	case amqpjms.ObjectMessage:
		o, err := view.Object()
		if object, ok := o.(amqpjms.JavaObject); ok {
			return bytesValue(object)
		}
		return errorOr(err, func() value { return content(sections, null()) })
	}
	return value{Type: "none"}
}

// content returns the amqp-value, or the elements of all amqp-sequences. Without either, or for a
// null, it returns none.
func content(sections []section, none value) value {
	list := []value{} // JSON has [] for an empty sequence
	for _, s := range sections {
		switch v := decode(s.Value, s.valueOffset()); s.Kind {
		case amqpjms.SectionAMQPValue:
			if v.Type != "null" {
				return v
			}
		case amqpjms.SectionAMQPSequence:
			elements, _ := v.V.([]value)
			list = append(list, elements...)
			none = value{Type: "list", V: list}
		}
	}
	return none
}

// javaBytes changes the type binary to Java's name, bytes.
func javaBytes(v value) value {
	if v.Type == "binary" {
		v.Type = "bytes"
	}
	return v
}

// valueOf converts the value of a field.
func valueOf(v any) value {
	if encoded, ok := v.(amqpjms.RawValue); ok {
		return decode(encoded, 0)
	}
	g, err := golden.From(v)
	if err != nil {
		return errorValue(err)
	}
	return g
}
