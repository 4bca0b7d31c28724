package amqpjms

import (
	"maps"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These have the forms that Artemis, an OpenWire client and Qpid JMS give their ids.
const (
	artemisID     = "ID:5b0d1f3e-e2a1-11f0-9c3a-0242ac110002"
	requestID     = "ID:host-40123-1766758000000-1:1:1:1:7"
	openWireQueue = "ID:host-40123-1766758000000-1:1:1"
	qpidID        = "ID:0c6f2b9e-7d55-4a0e-8f11-3d2a5c9b7e40:1:1:1-1"
	randomID      = "ID:0c6f2b9e-7d55-4a0e-8f11-3d2a5c9b7e40"
)

// fromOpenWire returns a message as Artemis converts it (OpenWireMessageConverter).
func fromOpenWire() *amqp.Message {
	return &amqp.Message{
		Properties: &amqp.MessageProperties{MessageID: artemisID},
		ApplicationProperties: map[string]any{
			"__HDR_MESSAGE_ID": requestID, "__HDR_PRODUCER_ID": "ID:host-40123-1766758000000-1:1:1:1", "__HDR_COMMAND_ID": int32(5),
			"__HDR_ARRIVAL": int64(0), "__HDR_BROKER_IN_TIME": int64(1766758000123), "__HDR_DROPPABLE": false, "own": true,
		},
		Value: "x",
	}
}

// bothViews returns the views of m in decoded and in encoded form.
func bothViews(t *testing.T, m *amqp.Message) []View {
	return []View{Consumer{}.View(m, sentAt()), Consumer{}.ViewRaw(parseRaw(t, must(m.MarshalBinary())), sentAt())}
}

// sentWithID returns the properties of m after each way of sending it with an id.
func sentWithID(t *testing.T, m *amqp.Message, id ID) map[string]map[string]any {
	stamp := must(Producer{NoMessageID: id.IsZero()}.Stamp(sentAt(), id))
	applied, completed := *m, *m
	require.NoError(t, stamp.Apply(&applied))
	completed.Properties = &amqp.MessageProperties{MessageID: id.Value()}
	must(Producer{NoMessageID: true}.Complete(&completed, sentAt()))
	sent := map[string]map[string]any{"Apply": applied.ApplicationProperties, "Complete": completed.ApplicationProperties}
	for i, v := range bothViews(t, m) {
		form := [...]string{"decoded", "encoded"}[i]
		received, parts, err := v.Parts()
		require.NoError(t, err)
		sent["Append, "+form] = must(unmarshal(must(Editor{}.Append(nil, stamp, &parts)))).ApplicationProperties
		if !id.IsZero() {
			parts.MessageID = id
			sent["Message.MessageID, "+form] = must(unmarshal(must(Editor{}.Append(nil, received, &parts)))).ApplicationProperties
		}
	}
	return sent
}

func TestOpenWireHeadersStayOnlyWithTheirID(t *testing.T) {
	for id, stay := range map[ID]bool{
		must(ParseID(artemisID)): true, must(ParseID(requestID)): true,
		NewID(): false, must(ParseID(qpidID)): false, must(ParseID("order 1")): false, must(IDFrom(uint64(1))): false, {}: false,
	} {
		m, want := fromOpenWire(), map[string]any{"own": true}
		if stay {
			want = fromOpenWire().ApplicationProperties
		}
		for way, got := range sentWithID(t, m, id) {
			assert.Equal(t, want, got, "%s with id %q", way, id)
		}
		assert.Equal(t, fromOpenWire(), m, "the original")
	}
}

func TestOpenWireHeaderOfTheApplicationStays(t *testing.T) {
	m := &amqp.Message{ApplicationProperties: map[string]any{"__HDR_REPLY_TO": "queue://a"}, Value: "x"}
	for way, got := range sentWithID(t, m, NewID()) {
		assert.Equal(t, m.ApplicationProperties, got, way)
	}
}

func TestContentLengthOfSTOMPStaysOnlyWithItsBody(t *testing.T) {
	type properties = map[string]any
	artemis := properties{"content-length": "3", "destination": "q", "JMSXDeliveryCount": nil} // as in testdata/other-protocols
	for _, c := range []struct {
		name       string
		properties properties
		body       Body
		stays      bool
	}{
		{"same length", artemis, BytesBody([]byte("abc")), true},
		{"longer", artemis, BytesBody([]byte("abcd")), false},
		{"empty", artemis, BytesBody(nil), false},
		{"text of the same length", artemis, Body{Value: "abc"}, false},
		{"map", artemis, must(MapBody(properties{"a": true})), false},
		{"from Classic", properties{"content-length": "3", "amq-msg-type": "text"}, Body{Value: "abcd"}, false},
		{"application's string", properties{"content-length": "3"}, Body{Value: "abcd"}, true},
		{"application's string and destination", properties{"content-length": "3", "destination": "s3://b/k"}, Body{Value: "abcd"}, true},
		{"application's number", properties{"content-length": int64(3), "destination": "q", "JMSXDeliveryCount": nil}, Body{Value: "abcd"}, true},
		{"application's words", properties{"content-length": "long", "destination": "q", "JMSXDeliveryCount": nil}, Body{Value: "abcd"}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			want := maps.Clone(c.properties)
			if !c.stays {
				delete(want, "content-length")
			}
			m := &amqp.Message{Data: [][]byte{[]byte("old")}, ApplicationProperties: maps.Clone(c.properties)}
			edited := *m
			Editor{}.SetBody(&edited, c.body)
			assert.Equal(t, want, edited.ApplicationProperties, "SetBody")
			edited.ApplicationProperties = m.ApplicationProperties
			for way, got := range sentWithID(t, &edited, NewID()) {
				assert.Equal(t, want, got, way)
			}
			assert.Equal(t, c.properties, m.ApplicationProperties, "the original")
		})
	}
}

func TestContentLengthStaysForBrokersThatDoNotReadIt(t *testing.T) {
	for peer, stays := range map[Peer]bool{RabbitMQ(): true, BrokerJ(): true, ServiceBus(): true, Artemis(): false, ActiveMQ(): false} {
		m := amqp.Message{ApplicationProperties: map[string]any{"content-length": "1048576", "destination": "q", "JMSXDeliveryCount": nil}, Value: "x"}
		edited, prepared := m, m
		Editor{Peer: peer}.SetBody(&edited, Body{Value: "y"})
		stamp := must(Producer{Peer: peer}.Prepare(&prepared, sentAt()))
		_, parts, err := View{Message: &m}.Parts()
		require.NoError(t, err)
		appended := must(unmarshal(must(Editor{}.Append(nil, stamp, &parts))))
		for way, got := range map[string]*amqp.Message{"SetBody": &edited, "Prepare": &prepared, "Append": appended} {
			assert.Equal(t, stays, got.ApplicationProperties["content-length"] != nil, "%s for %s", way, peer.Product)
		}
	}
}

func TestForwardKeepsWhatAConversionAdded(t *testing.T) {
	m := fromOpenWire()
	m.Properties.MessageID = qpidID
	maps.Copy(m.ApplicationProperties, map[string]any{"content-length": "3", "destination": "q", "JMSXDeliveryCount": nil})
	want := maps.Clone(m.ApplicationProperties)
	m.ApplicationProperties["JMSXGroupFirstForConsumer"] = true // so that the forward looks for stale properties
	for _, v := range bothViews(t, m) {
		got := must(unmarshal(must(v.appendForward(nil, &Peer{Product: productArtemis}, ownPeerSetting, Queue.Named("q"), time.Now()))))
		assert.Equal(t, want, got.ApplicationProperties)
	}
}

func TestAnswerUsesTheIDThatAnOpenWireRequesterKnows(t *testing.T) {
	type row struct {
		name        string
		correlation Correlation
		change      func(*amqp.Message)
		want        string
	}
	replyTo := func(d Destination) func(*amqp.Message) {
		return func(m *amqp.Message) { require.NoError(t, Editor{}.SetReplyTo(m, d)) }
	}
	correlated := func(m *amqp.Message) { m.Properties.CorrelationID = "order 1" }
	for _, c := range []row{
		{"temporary queue", CorrelationIDFirst, func(*amqp.Message) {}, requestID},
		{"temporary topic", CorrelationIDFirst, replyTo(TemporaryTopic.Named(openWireQueue)), requestID},
		{"correlation id first", CorrelationIDFirst, correlated, "order 1"},
		{"message id only", MessageIDOnly, correlated, requestID},
		{"sent anew by Qpid JMS", CorrelationIDFirst, func(m *amqp.Message) { m.Properties.MessageID = qpidID }, qpidID},
		{"sent anew with a random uuid", CorrelationIDFirst, func(m *amqp.Message) { m.Properties.MessageID = randomID }, randomID},
		{"sent anew by a core client", CorrelationIDFirst, replyTo(TemporaryQueue.Named(randomID[3:])), artemisID},
		{"named queue", CorrelationIDFirst, replyTo(Queue.Named("replies")), artemisID},
		{"no property", CorrelationIDFirst, func(m *amqp.Message) { m.ApplicationProperties = nil }, artemisID},
		{"binary property", CorrelationIDFirst, func(m *amqp.Message) { m.ApplicationProperties["__HDR_MESSAGE_ID"] = []byte{1} }, artemisID},
		{"number", CorrelationIDFirst, func(m *amqp.Message) { m.ApplicationProperties["__HDR_MESSAGE_ID"] = int64(1) }, artemisID},
	} {
		m := fromOpenWire()
		replyTo(TemporaryQueue.Named(openWireQueue))(m)
		c.change(m)
		for _, v := range bothViews(t, m) {
			reply, _, err := v.Reply(c.correlation)
			require.NoError(t, err, c.name)
			assert.Equal(t, c.want, reply.Properties.CorrelationID, c.name)
			assert.Equal(t, m.Properties.MessageID, must(v.MessageID()).Value(), "%s: JMSMessageID", c.name)
		}
	}
}
