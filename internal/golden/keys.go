package golden

import (
	"slices"
	"strings"
)

// A Kind is the form of a key's value.
type Kind uint8

const (
	Typed Kind = iota // a typed value; see [ParseValue]
	Text              // text to the end of the line
	Wire              // a block of bytes, split into sections
)

// A Key is a key that a fixture may use. "name", "peer" and "deviation" are always valid, and so is
// each key with the prefix "ours.".
type Key struct {
	Name   string
	Kind   Kind
	Named  bool // followed by a name in quotes
	Repeat bool // may repeat in a record, with the same name too
	Ours   bool // valid only with the prefix "ours."
}

// SendKeys returns the keys of testdata/qpid-jms-send: what an application set, the bytes sent, and
// what its message returned after send (observed). wire.header and its like are the bytes of one
// section, or null; as ours lines they record how this package's bytes differ.
func SendKeys() []Key {
	ks := slices.Concat(
		kind(Text, "note", "set.api", "set.message", "set.peerProfile", "set.resendMode", "set.connectionOptions",
			"set.username", "error.class"),
		kind(Wire, "wire", "set.receivedWire"),
		kind(Typed, "set.body", "set.destination", "set.anonymousProducer", "set.foreignDestination",
			"set.foreignMessage", "set.foreignJMSDeliveryTime", "set.clearBody", "set.clearProperties", "set.sendBodyDirectly", "set.sendTwice",
			"set.deliveryMode", "set.priority", "set.timeToLive", "set.deliveryDelay", "set.disableMessageID",
			"set.disableMessageTimestamp", "set.transacted", "set.JMSCorrelationID", "set.JMSCorrelationIDAsBytes",
			"set.JMSDeliveryMode", "set.JMSDestination", "set.JMSExpiration", "set.JMSMessageID", "set.JMSPriority",
			"set.JMSRedelivered", "set.JMSReplyTo", "set.JMSTimestamp", "set.JMSType", "link.target", "link.settled",
			"link.transactional", "error.step", "error.message", "error.cause"),
		[]Key{{Name: "set.property", Named: true, Repeat: true}, {Name: "observed.foreignCall", Named: true, Repeat: true}},
		viewKeys("observed."), oursKeys())
	for _, name := range SectionNames() {
		ks = append(ks, Key{Name: "wire." + name, Ours: true})
	}
	return ks
}

// ReceiveKeys returns the keys of testdata/qpid-jms-receive: the bytes, the consumer's destination,
// and what the application read.
func ReceiveKeys() []Key {
	return slices.Concat(
		kind(Text, "note", "options", "outcome", "error.class"),
		kind(Wire, "wire"),
		kind(Typed, "consumer", "receivedAfter", "error.step", "error.message", "error.cause"),
		viewKeys(""), oursKeys())
}

// ProtocolKeys returns the keys of testdata/other-protocols: [ReceiveKeys], what the sender set, and
// when the message was sent and delivered.
func ProtocolKeys() []Key {
	return append(ReceiveKeys(), kind(Typed, "set.body", "set.deliveryMode", "set.priority", "set.timeToLive", "set.deliveryDelay",
		"set.JMSMessageID", "set.JMSCorrelationID", "set.JMSReplyTo", "set.JMSXGroupID", "sentAfter", "deliveredBefore")...)
}

// NMSKeys returns the keys of testdata/nms: [SendKeys], a few more settings, and what NMS set or read.
func NMSKeys() []Key {
	return slices.Concat(SendKeys(), viewKeys(""), kind(Text, "set.contentType"),
		kind(Typed, "set.messageID", "set.correlationID", "set.messageTimeToLive", "header.ttl"),
		[]Key{{Name: "getters", Kind: Text, Named: true}})
}

// EncoderKeys returns the keys of testdata/encoders: the bytes and the fields in them.
func EncoderKeys() []Key {
	return slices.Concat(kind(Text, "note"), kind(Wire, "wire"), fieldKeys(), oursKeys())
}

// HandKeys returns the keys of testdata/hand: [EncoderKeys], the JMS forms of the ids, and the
// invalid part of the message (error).
func HandKeys() []Key {
	return slices.Concat(kind(Text, "note", "error"), kind(Wire, "wire"), fieldKeys(),
		kind(Typed, "JMSMessageID", "JMSCorrelationID"))
}

// SelectorKeys returns the keys of testdata/selectors: a selector, the fields of a message, the
// result by the specification, and the results of other implementations.
func SelectorKeys() []Key {
	return slices.Concat(kind(Typed, "selector"), kind(Wire, "wire"), fieldKeys(),
		kind(Text, "expected", "said.artemis", "said.activemq", "said.broker-j", "said.openmq"))
}

// ServiceBusKeys returns the keys of testdata/service-bus: [EncoderKeys], what the application set,
// what JMS reads, and what each SDK returns, as JSON.
func ServiceBusKeys() []Key {
	ks := slices.Concat(kind(Text, "note"), kind(Typed, "set", "format", "error.message"), kind(Wire, "wire", "sent"), fieldKeys(),
		viewKeys(""))
	for _, sdk := range []string{"python", "js", "java", "go", "jms"} {
		ks = append(ks, Key{Name: "shows." + sdk, Kind: Text, Named: true})
	}
	return append(ks, oursKeys()...)
}

// ProgramKeys returns the keys of testdata/go-programs: [EncoderKeys], the program, and what JMS
// reads.
func ProgramKeys() []Key {
	return slices.Concat(kind(Text, "note", "program"), kind(Typed, "error.message"), kind(Wire, "wire"), fieldKeys(), viewKeys(""),
		oursKeys())
}

func kind(k Kind, names ...string) []Key {
	ks := make([]Key, len(names))
	for i, n := range names {
		ks[i] = Key{Name: n, Kind: k}
	}
	return ks
}

// oursKeys returns the keys for messages that amqpjms rejects and the peer accepts.
func oursKeys() []Key { return []Key{{Name: "error", Kind: Text, Ours: true}} }

// fieldKeys returns the AMQP fields of a message.
func fieldKeys() []Key {
	ks := kind(Typed, "header.durable", "header.priority", "header.ttl", "header.first-acquirer", "header.delivery-count",
		"properties.message-id", "properties.user-id", "properties.to", "properties.subject", "properties.reply-to",
		"properties.correlation-id", "properties.content-type", "properties.content-encoding",
		"properties.absolute-expiry-time", "properties.creation-time", "properties.group-id",
		"properties.group-sequence", "properties.reply-to-group-id", "data", "amqp-sequence", "amqp-value")
	for i := range ks {
		ks[i].Repeat = !strings.Contains(ks[i].Name, ".") // a body can have several sections
	}
	for _, n := range []string{"delivery-annotation", "message-annotation", "application-property", "footer"} {
		ks = append(ks, Key{Name: n, Named: true})
	}
	return ks
}

// viewKeys returns the fields that JMS reads. A case has them if it has a type line.
func viewKeys(prefix string) []Key {
	ks := slices.Concat(
		kind(Text, "type"),
		kind(Typed, "JMSMessageID", "JMSCorrelationID", "JMSCorrelationIDAsBytes", "JMSDestination", "JMSReplyTo",
			"JMSDeliveryMode", "JMSPriority", "JMSTimestamp", "JMSExpiration", "JMSDeliveryTime", "JMSRedelivered",
			"JMSType", "propertyNames", "body"),
		[]Key{{Name: "property", Named: true}, {Name: "propertyAsString", Named: true},
			{Name: "propertyAsLong", Named: true}, {Name: "probe", Named: true}, {Name: "probe.exists", Named: true}})
	for _, n := range specials() {
		ks = append(ks, Key{Name: "special." + n}, Key{Name: "special.exists." + n})
	}
	for i := range ks {
		ks[i].Name = prefix + ks[i].Name
	}
	return ks
}

// specials lists the properties that are always checked.
func specials() []string {
	return []string{"JMSXDeliveryCount", "JMSXGroupID", "JMSXGroupSeq", "JMSXUserID", "JMS_AMQP_TTL",
		"JMS_AMQP_REPLY_TO_GROUP_ID", "JMS_AMQP_TYPED_ENCODING"}
}

// defaultOf returns the default of a key, as listed in testdata/README.md.
func (c Case) defaultOf(key string, ours bool) (Value, bool) {
	no := Value{Type: "boolean", V: false}
	has := func(key string) bool { _, ok := c.stated(key, ours); return ok }
	switch key {
	case "link.settled", "link.transactional":
		return no, has("link.target")
	case "outcome":
		return Value{Type: "text", V: "accepted"}, has("consumer")
	}
	prefix := ""
	if strings.HasPrefix(key, "observed.") {
		prefix = "observed."
	}
	// If the peer did not show the message, ours lines can omit the type, but not the delivery
	// mode.
	if !has(prefix+"type") && !has(prefix+"JMSDeliveryMode") {
		return Value{}, false
	}
	null := Value{Type: "null"}
	switch name := key[len(prefix):]; name {
	case "JMSMessageID", "JMSCorrelationID", "JMSCorrelationIDAsBytes", "JMSType", "JMSReplyTo":
		return null, true
	case "JMSTimestamp", "JMSExpiration", "JMSDeliveryTime":
		return Value{Type: "long", V: int64(0)}, true
	case "JMSPriority":
		return Value{Type: "int", V: int64(4)}, true
	case "JMSRedelivered":
		return no, true
	case "special.JMSXDeliveryCount":
		return Value{Type: "int", V: int64(1)}, true
	case "special.JMSXGroupSeq":
		return Value{Type: "int", V: int64(0)}, true
	case "propertyNames":
		return c.propertyNames(prefix, ours), true
	default:
		if special, ok := strings.CutPrefix(name, "special.exists."); ok {
			v, ok := c.stated(prefix+"special."+special, ours)
			return Value{Type: "boolean", V: ok && v.Type != "null" || !ok && special == "JMSXDeliveryCount"}, true
		}
		return null, strings.HasPrefix(name, "special.")
	}
}

// propertyNames returns the sorted names of all properties that exist.
func (c Case) propertyNames(prefix string, ours bool) Value {
	var names []string
	for _, f := range c.fields {
		if f.base == prefix+"property" && (ours || !f.ours) {
			names = append(names, f.name)
		}
	}
	for _, n := range specials() {
		if v, _ := c.lookup(prefix+"special.exists."+n, ours); v.V == true {
			names = append(names, n)
		}
	}
	slices.Sort(names)
	list := []Value{}
	for _, n := range slices.Compact(names) {
		list = append(list, Value{Type: "string", V: n})
	}
	return Value{Type: "list", V: list}
}
