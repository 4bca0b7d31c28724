package selector

import "strings"

// A Field is a message field that has a name in JMS. The zero Field is Property, an application
// property.
type Field uint8

const (
	Property Field = iota
	JMSDeliveryMode
	JMSPriority
	JMSTimestamp
	JMSMessageID
	JMSCorrelationID
	JMSType
	JMSXGroupID
	JMSXGroupSeq
	JMSXUserID
	JMSXDeliveryCount
	ContentType
	ContentEncoding
	ReplyToGroupID
	TTL
	TypedEncoding
	JMSDestination
	JMSReplyTo
	JMSRedelivered
	JMSExpiration
	JMSDeliveryTime

	Separate // an application property that is asked for by itself; see [Parse]
)

// fields is the table of JMS's names, for selectors and for properties. Selectors cannot use those
// without a type [jms 3.8.1.1].
var fields = [Separate + 1]struct {
	name string
	typ  typ
}{
	JMSDeliveryMode:   {"JMSDeliveryMode", stringType},
	JMSPriority:       {"JMSPriority", numberType},
	JMSTimestamp:      {"JMSTimestamp", numberType},
	JMSMessageID:      {"JMSMessageID", stringType},
	JMSCorrelationID:  {"JMSCorrelationID", stringType},
	JMSType:           {"JMSType", stringType},
	JMSXGroupID:       {"JMSXGroupID", stringType},
	JMSXGroupSeq:      {"JMSXGroupSeq", numberType},
	JMSXUserID:        {"JMSXUserID", stringType},
	JMSXDeliveryCount: {"JMSXDeliveryCount", numberType},
	ContentType:       {"JMS_AMQP_CONTENT_TYPE", stringType},
	ContentEncoding:   {"JMS_AMQP_CONTENT_ENCODING", stringType},
	ReplyToGroupID:    {"JMS_AMQP_REPLY_TO_GROUP_ID", stringType},
	TTL:               {"JMS_AMQP_TTL", numberType},
	TypedEncoding:     {"JMS_AMQP_TYPED_ENCODING", conditionType},
	JMSDestination:    {name: "JMSDestination"},
	JMSReplyTo:        {name: "JMSReplyTo"},
	JMSRedelivered:    {name: "JMSRedelivered"},
	JMSExpiration:     {name: "JMSExpiration"},
	JMSDeliveryTime:   {name: "JMSDeliveryTime"},
}

// String returns the field's name in JMS.
func (f Field) String() string { return fields[f].name }

// A Name is a name in a selector.
type Name struct {
	Text  string
	Field Field
	key   uint64
}

// FieldOf returns the field with a name, or Property.
func FieldOf(name string) Field {
	if strings.HasPrefix(name, "JMS") {
		for f := range fields {
			if fields[f].name == name {
				return Field(f)
			}
		}
	}
	return Property
}

// IsHeader reports whether JMS reserves a name for header fields, which are not properties [jms 3.8.1.1].
func IsHeader(name string) bool {
	return strings.HasPrefix(name, "JMS") && !strings.HasPrefix(name, "JMSX") && !strings.HasPrefix(name, "JMS_")
}
