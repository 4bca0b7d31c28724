package amqpjms

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/stretchr/testify/require"
)

// nmsView returns what this package reads in a message of testdata/nms, for the getters that NMS has too.
func nmsView(t *testing.T, c golden.Case) view {
	if failed(c) {
		return refusedByNMSView(t, c)
	}
	raw := parseRaw(t, c.Wire())
	m := Consumer{}.ViewRaw(raw, sentAt())
	all := view{}
	headerView(t, all, "", raw.Header)
	headerFieldView(t, all, raw.Header)
	idView(t, all, "", raw)
	messageView(t, all, "", c, &m)

	v := view{}
	for _, key := range []string{"type", "body", "JMSMessageID", "JMSCorrelationID", "JMSDestination", "JMSReplyTo", "JMSType",
		"JMSDeliveryMode", "JMSPriority", "JMSRedelivered", "JMSTimestamp", "JMSDeliveryTime",
		"special.JMSXDeliveryCount", "special.JMSXGroupID", "special.JMSXGroupSeq"} {
		v[key] = all[key]
	}
	if ttl, ok := all["header.ttl"]; ok {
		v["header.ttl"] = ttl
	}
	if slices.Contains(c.Stated(), "JMSExpiration") {
		v["JMSExpiration"] = all["JMSExpiration"]
	}
	addApplicationProperties(t, v, &m)
	for _, p := range c.All("property") {
		require.Contains(t, v, golden.Named("property", p.Name), c.At())
	}
	for _, p := range c.All("getters") {
		v[golden.Named("getters", p.Name)] = gettersThatRead(m.Property(p.Name))
	}
	if strings.HasPrefix(c.Name, "send-") {
		idOfSend(t, v, c)
	}
	return v
}

func addApplicationProperties(t *testing.T, v view, m *View) {
	for name, p := range m.ApplicationProperties() {
		v[golden.Named("property", name)] = goldenValue(t, orError(p.Raw()))
	}
}

// gettersThatRead lists the typed getters that can read a property, by their names in NMS.
func gettersThatRead(p Value) golden.Value {
	var names []string
	for _, getter := range []struct {
		name   string
		result any
	}{
		{"Bool", orError(p.Bool())}, {"Byte", orError(p.Byte())}, {"Short", orError(p.Short())}, {"Int", orError(p.Int())},
		{"Long", orError(p.Long())}, {"Float", orError(p.Float())}, {"Double", orError(p.Double())}, {"String", orError(p.Text())},
	} {
		if _, fails := getter.result.(error); !fails {
			names = append(names, getter.name)
		}
	}
	return golden.Value{Type: "text", V: strings.Join(names, " ")}
}

// refusedByNMSView repeats a send that NMS refused. It returns the error, or the properties and expiration that arrive.
func refusedByNMSView(t *testing.T, c golden.Case) view {
	m, refused := written(t, c)
	if refused == nil {
		_, refused = stamped(t, c, m)
	}
	if refused != nil {
		return view{"error": {Type: "text", V: refused.part}}
	}
	require.NotEmpty(t, c.Deviations(), "%s: only NMS refuses the message", c.At())
	v, received := view{}, Consumer{}.ViewRaw(parseRaw(t, must(m.MarshalBinary())), sentAt())
	addApplicationProperties(t, v, &received)
	if expiration := must(received.Expiration()); expiration != 0 {
		v.set(t, "JMSExpiration", expiration)
	}
	return v
}

// What NMS read is evidence only as long as the same settings give the same bytes.
//
// Qpid JMS can omit the header of a non-persistent message, and .NET's NMS client then reads that message as persistent. NMS
// reads this package's messages correctly, because they state their mode.
//
// NMS.ActiveMQ never sees an AMQP sender's message id, so its responders must echo the correlation id. If NMS.AMQP sets
// JMSXGroupID instead of NMSXGroupId, that arrives as an application property.
func TestAppendWritesWhatNMSRead(t *testing.T) {
	cases := golden.Read(t, "testdata/nms/receive.txt", golden.NMSKeys()...)
	require.Len(t, cases, 33)
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			p := sentProducer(t, c)
			p.Peer = Artemis()
			now, id := sentAt(), ID{}
			if !p.NoTimestamp {
				now = time.UnixMilli(recordedValue[int64](c, "JMSTimestamp"))
			}
			if !p.NoMessageID {
				id = must(ParseID(recordedValue[string](c, "JMSMessageID")))
			}
			got, err := Editor{Peer: p.Peer}.Append(nil, must(p.Stamp(now, id)), messageForNMS(t, c))
			require.NoError(t, err)
			require.Equal(t, c.Wire(), got)
		})
	}
}

// messageForNMS returns the message that the Go program of a case set.
func messageForNMS(t *testing.T, c golden.Case) *Message {
	inGo := func(v golden.Value) any {
		value, ok := goValue(v)
		require.True(t, ok, "%v has no Go type", v)
		return value
	}
	m := &Message{}
	for _, key := range c.Stated() {
		switch v, _ := c.Value(key); key {
		case "set.body":
			m.Body = bodyForNMS(t, c, inGo(v))
		case "set.messageID":
			m.MessageID = must(IDFrom(inGo(v)))
		case "set.correlationID":
			m.CorrelationID = must(IDFrom(inGo(v)))
		case "set.JMSReplyTo":
			m.ReplyTo = destinationFrom(t, v)
		case "set.JMSType":
			m.Type = Some(v.V.(string))
		}
	}
	for _, p := range c.All("set.property") {
		value := inGo(p.Value)
		if slices.Contains([]string{"ubyte", "uuid", "timestamp"}, p.Value.Type) { // JMS has no such properties
			value = ValueOf(p.Name, value)
		}
		isField := must(m.SetField(p.Name, value))
		if !isField {
			m.Properties = append(m.Properties, Entry{p.Name, value})
		}
	}
	return m
}

func bodyForNMS(t *testing.T, c golden.Case, content any) Body {
	switch c.Text("set.message") {
	case "bytes":
		return BytesBody(content.([]byte))
	case "map":
		return must(MapBody(content.(map[string]any)))
	case "stream":
		return must(StreamBody(content.([]any)))
	case "typed-object":
		return must(ObjectBody(content))
	case "object":
		return JavaObjectBody(content.([]byte))
	}
	require.Equal(t, "text", c.Text("set.message"))
	if content == nil {
		return NullTextBody()
	}
	if contentType := c.Text("set.contentType"); contentType != "" {
		b := must(TextDataBody(content.(string)))
		b.ContentType = contentType
		return b
	}
	return must(TextBody(content.(string)))
}
