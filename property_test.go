package amqpjms

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// Escaped names unescape to the original, and different names escape differently.
func FuzzEscapePropertyName(f *testing.F) {
	for _, name := range []string{"", "a", "a-b", "a.b.c-", "a_HYPHEN-", "-HYPHEN_", "_DOT_", "a_DOT", ".DOT_.", "_HYPHEN_HYPHEN_"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		escaped, err := EscapePropertyName(name)
		if err != nil {
			require.Contains(t, escapedHyphen+escapedDot+name, "_")
			require.Contains(t, name, "_", "an error without cause")
			require.Empty(t, escaped)
			return
		}
		require.Equal(t, name, UnescapePropertyName(escaped))
		require.NotContains(t, escaped, "-")
		require.NotContains(t, escaped, ".")
	})
}

// A name that maps to a field reads the field. ApplicationProperty reads the property.
func TestProperty(t *testing.T) {
	replyTo, user := "replies", []byte("a\xff")
	m := amqp.Message{
		Header:      &amqp.MessageHeader{Priority: 7, Durable: true, DeliveryCount: 2},
		Annotations: amqp.Annotations{"x-opt-delivery-time": "soon"},
		Properties:  &amqp.MessageProperties{MessageID: uint64(1), ReplyTo: &replyTo, UserID: user},
		ApplicationProperties: map[string]any{
			"JMSXGroupID": "app", "JMSPriority": int32(1), "JMSMessageID": "app", "JMS_AMQP_TTL": int32(1), "a-b": uint8(1),
			"AMQ_SCHEDULED_DELAY": int64(5),
		},
	}
	v := Consumer{Destination: Destination{Kind: Topic, Name: "news"}}.View(&m, sentAt())
	for name, want := range map[string]any{
		"JMSXDeliveryCount": int32(3), "JMSPriority": int32(7), "JMSMessageID": "ID:AMQP_ULONG:1", "JMSDeliveryMode": "PERSISTENT",
		"JMSRedelivered": true, "JMSTimestamp": int64(0), "JMSExpiration": int64(0), "JMSReplyTo": "replies", "JMSDestination": "news",
		"a-b": uint8(1), "AMQ_SCHEDULED_DELAY": int64(5),
	} {
		p := v.Property(name)
		require.True(t, p.Exists(), name)
		raw, err := p.Raw()
		require.NoError(t, err, name)
		require.Equal(t, want, raw, name)
	}
	for _, name := range []string{"JMSXGroupID", "JMSXGroupSeq", "JMSType", "JMSCorrelationID", "JMS_AMQP_TTL", "JMS_AMQP_TYPED_ENCODING", "absent", ""} {
		require.False(t, v.Property(name).Exists(), name)
	}
	for _, name := range []string{"JMSXUserID", "JMSDeliveryTime"} { // the field's error
		p := v.Property(name)
		require.True(t, p.Exists(), name)
		raw, err := p.Raw()
		require.Error(t, err)
		require.Nil(t, raw)
		_, textErr := p.Text()
		_, longErr := p.Long()
		_, boolErr := p.Bool()
		require.Equal(t, []error{err, err, err}, []error{textErr, longErr, boolErr}, name)
	}
	app := v.ApplicationProperty("JMSXGroupID")
	require.True(t, app.Exists())
	require.Equal(t, "app", must(app.Raw()))
	require.Equal(t, []string{"AMQ_SCHEDULED_DELAY", "JMSMessageID", "JMSPriority", "JMSXDeliveryCount", "JMSXUserID", "a-b"}, must(v.PropertyNames()))

	_, err := v.Property("JMSReplyTo").Long()
	wantValueError(t, err, `amqpjms: property "JMSReplyTo" "replies": cannot be read as long`)
	news := "news"
	m.Properties.CorrelationID, m.Properties.Subject = uint64(2), &news
	for name, want := range map[string]string{"JMSCorrelationID": "ID:AMQP_ULONG:2", "JMSType": "news"} {
		text, err := v.Property(name).Text()
		require.NoError(t, err, name)
		require.Equal(t, Some(want), text, name)
	}
	require.Equal(t, Persistent, Consumer{NodeDefault: Persistent}.View(&amqp.Message{}, sentAt()).DeliveryMode(), "no header")

	hidden := Consumer{Peer: delaying(DelayProperty)}.View(&m, sentAt())
	require.True(t, hidden.Property("a-b").Exists())
	require.False(t, hidden.Property("JMSDestination").Exists(), "there is none")
	require.False(t, hidden.Property("AMQ_SCHEDULED_DELAY").Exists())
	require.NotContains(t, must(hidden.PropertyNames()), "AMQ_SCHEDULED_DELAY")
	require.Equal(t, user, m.Properties.UserID)
}

func TestPropertyNames(t *testing.T) {
	for _, name := range []string{"a", "A1", "$_a1", "_", "true", "null", "NOTE", "\u00fc\u4e2d", "a\u0301", "a\u0000", "a\u200d",
		"a\u0008", "a\u000e", "a\u001b", "a\u007f", "a\u009f", "a1"} { // all but the last are ignored by Java
		require.NoError(t, CheckPropertyName(name), "%q", name)
	}
	for name, why := range map[string]string{
		"":               "empty",
		"NULL":           "reserved word in JMS selectors",
		"TRUE":           "reserved word in JMS selectors",
		"FALSE":          "reserved word in JMS selectors",
		"NOT":            "reserved word in JMS selectors",
		"AND":            "reserved word in JMS selectors",
		"OR":             "reserved word in JMS selectors",
		"BETWEEN":        "reserved word in JMS selectors",
		"LIKE":           "reserved word in JMS selectors",
		"IN":             "reserved word in JMS selectors",
		"IS":             "reserved word in JMS selectors",
		"ESCAPE":         "reserved word in JMS selectors",
		"1a":             "'1' cannot start a Java identifier",
		"-":              "'-' cannot start a Java identifier",
		"a-b":            "'-' cannot be in a Java identifier",
		"a.b":            "'.' cannot be in a Java identifier",
		"a b":            "' ' cannot be in a Java identifier",
		"cloudEvents:id": "':' cannot be in a Java identifier",
		"a\U0001f600":    "'\U0001f600' cannot be in a Java identifier",
		"\U00020000":     "'\U00020000' cannot start a Java identifier", // a letter of two UTF-16 code units
		"a\xff":          "'\ufffd' cannot be in a Java identifier",
		"\U00010000":     "'\U00010000' cannot start a Java identifier", // the first character of two code units
		"a\U000e0100":    "'\U000e0100' cannot be in a Java identifier", // a combining mark of two code units
		"a\t":            `'\t' cannot be in a Java identifier`,
		"a\r":            `'\r' cannot be in a Java identifier`,
		"a\x1c":          `'\x1c' cannot be in a Java identifier`,
		"a~":             "'~' cannot be in a Java identifier",
		"a\u00a0":        `'\u00a0' cannot be in a Java identifier`,
	} {
		wantValueError(t, CheckPropertyName(name), fmt.Sprintf("amqpjms: property %q: %s", name, why))
		if _, err := ParseSelector(name + " IS NULL"); strings.HasPrefix(why, "reserved") {
			require.Error(t, err, name)
		}
	}

	any, escaping := Editor{AnyPropertyName: true}, Editor{EscapePropertyNames: true}
	for _, row := range []struct {
		w    Editor
		name string
		key  string // "": error
		err  string
	}{
		{Editor{}, "a", "a", ""},
		{Editor{}, "JMS_acme_x", "JMS_acme_x", ""},
		{Editor{}, "JMS_AMQP_FOO", "JMS_AMQP_FOO", ""},
		{Editor{}, "jmsx", "jmsx", ""},
		{Editor{}, "a-b", "", "'-' cannot be in a Java identifier (see EscapePropertyName; to keep the name, set Editor.AnyPropertyName, or in a Message wrap the value in ValueOf, but Qpid JMS then hides the property)"},
		{Editor{}, "JMSXGroupID", "", "a field of the message, not an application property"},
		{Editor{}, "JMS_AMQP_TTL", "", "a field of the message, not an application property"},
		{Editor{}, "JMSXAppID", "", "JMS reserves names that start with JMS: use another name, or JMS_ and a vendor's name"},
		{Editor{}, "JMSPriority", "", "a header field, not a property: set Producer.Priority"},
		{Editor{}, "JMSMessageID", "", "a header field, not a property: a Producer sets it; to choose the id, set Message.MessageID"},
		{any, "JMSType", "", "a header field, not a property: set Message.Type, or use Editor.SetType"},
		{Editor{}, "JMSXDeliveryCount", "", "a field of the message, not an application property"},
		{Editor{}, "JMSXGroupSeq", "", "a field of the message, not an application property"},
		{Editor{}, "JMSXUserID", "", "a field of the message, not an application property"},
		{Editor{}, "JMS_AMQP_REPLY_TO_GROUP_ID", "", "a field of the message, not an application property"},
		{Editor{}, "JMS_AMQP_CONTENT_TYPE", "", "a field of the message, not an application property"},
		{Editor{}, "JMS_AMQP_CONTENT_ENCODING", "", "a field of the message, not an application property"},
		{Editor{}, "JMS_AMQP_TYPED_ENCODING", "", "a field of the message, not an application property"},
		{any, "a-b", "a-b", ""},
		{any, "NULL", "NULL", ""},
		{any, "", "", "empty"},
		{any, "a\xff", "", "not valid UTF-8"},
		{any, "JMSFoo", "", "JMS reserves names that start with JMS: use another name, or JMS_ and a vendor's name"},
		{escaping, "a-b.c", "a_HYPHEN_b_DOT_c", ""},
		{escaping, "a b", "", "' ' cannot be in a Java identifier (to keep the name, set Editor.AnyPropertyName, or in a Message wrap the value in ValueOf, but Qpid JMS then hides the property)"},
		{Editor{}, "cloudEvents:trace-id", "", "':' cannot be in a Java identifier (to keep the name, set Editor.AnyPropertyName, or in a Message wrap the value in ValueOf, but Qpid JMS then hides the property)"},
		{escaping, "a_DOT_b", "", "contains _HYPHEN_ or _DOT_, the escapes of hyphens and dots"},
	} {
		key, err := row.w.PropertyKey(row.name)
		require.Equal(t, row.key, key, "%+v.PropertyKey(%q)", row.w, row.name)
		if row.err == "" {
			require.NoError(t, err)
		} else {
			wantValueError(t, err, fmt.Sprintf("amqpjms: property %q: %s", row.name, row.err))
		}
	}
}

func TestPlainNamesEscapeWithoutAllocating(t *testing.T) {
	var got string
	require.Zero(t, testing.AllocsPerRun(10, func() {
		escaped, _ := EscapePropertyName("plain_name")
		got = UnescapePropertyName(escaped)
	}))
	require.Equal(t, "plain_name", got)
}

func TestLoopOverApplicationPropertiesCanEndEarly(t *testing.T) {
	m := &amqp.Message{ApplicationProperties: map[string]any{"a": "a", "b": "b", "c": "c"}}
	for _, v := range []View{Consumer{}.View(m, sentAt()), Consumer{}.ViewRaw(parseRaw(t, must(m.MarshalBinary())), sentAt())} {
		n := 0
		for name, value := range v.ApplicationProperties() {
			require.Equal(t, Some(name), must(value.Text()))
			n++
			if n == 2 {
				break
			}
		}
		require.Equal(t, 2, n)
	}
}

func TestSymbolAsPropertyName(t *testing.T) {
	v := viewOfBytes(t, `00 53 74 c1 06 02 a3 01 70 54 01 00 53 77 a1 01 78`)
	require.Equal(t, int32(1), must(v.Property("p").Int()))
	require.Contains(t, must(v.PropertyNames()), "p")
}

func TestPropertyNamesReadAFieldOnce(t *testing.T) {
	const n = 200
	pair := wire.AppendNull(wire.AppendString(nil, "JMS_AMQP_TYPED_ENCODING"))
	msg := wire.AppendMap(wire.AppendDescriptor(nil, uint64(SectionApplicationProperties)), n, bytes.Repeat(pair, n))
	v := Consumer{}.ViewRaw(parseRaw(t, append(msg, strings.Repeat("\x00\x53\x75\xa0\x00", n)...)), sentAt())
	require.Less(t, testing.AllocsPerRun(1, func() { must(v.PropertyNames()) }), 2.0*n, "each reading of the body allocates")
}

// Qpid JMS sends setStringProperty("JMS_AMQP_CONTENT_TYPE", ...) as an application property.
func TestPropertyStandsOnlyForAbsentContentFields(t *testing.T) {
	field := "field"
	for name, read := range map[string]bool{
		"JMS_AMQP_CONTENT_TYPE": true, "JMS_AMQP_CONTENT_ENCODING": true,
		"JMSXUserID": false, "JMSXGroupID": false, "JMS_AMQP_REPLY_TO_GROUP_ID": false, "JMSType": false,
	} {
		for _, fields := range []*amqp.MessageProperties{nil, {ContentType: &field, ContentEncoding: &field}} {
			m := &amqp.Message{Properties: fields, ApplicationProperties: map[string]any{name: "property"}, Value: "text"}
			var want Opt[string]
			if read && fields != nil {
				want = Some(field)
			} else if read {
				want = Some("property")
			}
			for _, v := range []View{{Message: m}, Consumer{}.ViewRaw(parseRaw(t, must(m.MarshalBinary())), sentAt())} {
				require.Equal(t, want, must(v.Property(name).Text()), name)
				require.Equal(t, read, slices.Contains(must(v.PropertyNames()), name), name)
				require.Equal(t, want == Some("property"), parseSelector(t, name+" = 'property'").Matches(v), name)
				require.Equal(t, fields != nil, must(v.ContentType()).ok, name)
			}
		}
	}
}
