//go:build interop

package interop

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A journeySender is the code that writes a message.
type journeySender string

const (
	sentByClient    journeySender = "Send"
	sentByJMS       journeySender = "Qpid JMS"
	sentWithZeroTTL journeySender = "a header with a ttl of 0" // as RabbitMQ converts pika's expiration "0"
	sentWithZeroes  journeySender = "Complete with zero times"
)

// A journeyBody is a body for both sides.
type journeyBody struct {
	name  string
	kind  string // as the JMS application sends it
	value value
	inGo  amqpjms.Body
}

// A journeyMessage is a message that applications send.
type journeyMessage struct {
	sender                    journeySender
	body                      journeyBody
	id                        string // a format of the correlation id, and of the message id unless Qpid JMS chooses it
	mode                      amqpjms.DeliveryMode
	delayed, expires, grouped bool
}

// journeyTTL outlasts the test, and its longest delay.
const journeyTTL = 5 * time.Hour

// journeyMessages returns the messages. Qpid JMS and the Client each send every kind of body, every type
// of id, and every combination of mode, delay and time to live.
func journeyMessages() (all []journeyMessage) {
	entries, list := map[string]any{"item": "apples", "count": int64(3)}, []any{"apples", int32(3), true}
	large := bytes.Repeat([]byte("0123456789"), 11_000) // Artemis stores more than 100 KiB in a file.
	text := journeyBody{"text", "text", jms("3 Äpfel"), must(amqpjms.TextBody("3 Äpfel"))}
	bodies := []journeyBody{
		text,
		{"bytes", "bytes", jms([]byte{0, 0xff}), amqpjms.BytesBody([]byte{0, 0xff})},
		{"map", "map", jms(entries), must(amqpjms.MapBody(entries))},
		{"stream", "stream", jms(list), must(amqpjms.StreamBody(list))},
		{"Java object", "object", jms("abc"), amqpjms.JavaObjectBody(serialized)},
		{"typed object", "typed-object", jms(list), must(amqpjms.ObjectBody(list))},
		{"no body", "message", value{T: "none"}, amqpjms.PlainBody()},
		{"null text", "text", jms(nil), amqpjms.NullTextBody()},
		{"empty bytes", "bytes", jms([]byte{}), amqpjms.BytesBody(nil)},
		{"large", "bytes", jms(large), amqpjms.BytesBody(large)},
	}
	ids := []string{"ID:order-%d", "ID:AMQP_ULONG:%d", "ID:AMQP_UUID:0f1e2d3c-4b5a-6978-8796-%012d", "ID:AMQP_BINARY:CAFE%012d", "order-%d"}
	modes := []amqpjms.DeliveryMode{amqpjms.Persistent, amqpjms.NonPersistent}
	for round, sender := range []journeySender{sentByClient, sentByJMS, sentByClient} {
		for i, body := range bodies {
			n := i + 3*round // Each round gives a body other settings.
			all = append(all, journeyMessage{
				sender: sender, body: body, id: ids[n%len(ids)], mode: modes[n%2], delayed: n&2 != 0, expires: n&4 != 0, grouped: n%3 == 0,
			})
		}
	}
	for _, mode := range modes {
		all = append(all,
			journeyMessage{sender: sentWithZeroTTL, body: text, id: ids[0], mode: mode},
			journeyMessage{sender: sentWithZeroes, body: text, id: ids[0], mode: mode})
	}
	return all
}

// startsAt reports whether a broker can be the first to get the message. Only Classic keeps a message
// with a ttl of 0. RabbitMQ 4.2 cannot delay, and refuses a message of Qpid JMS that has no body.
func (m journeyMessage) startsAt(b broker) bool {
	if m.sender == sentWithZeroTTL {
		return b.product == activeMQ().product
	}
	lacksBody := m.sender == sentByJMS && m.body.kind == "message"
	return b.product != rabbit || !m.delayed && !lacksBody
}

// sendNew sends message i of journeyMessages, and returns what a consumer must get. The delay applies if the
// message is delayed. replyTo may be zero.
func (v *journeyVisit) sendNew(t *testing.T, i int, delay time.Duration, to, replyTo node) traveler {
	t.Helper()
	m := v.messages[i]
	p := amqpjms.Producer{Peer: v.broker.peer, Destination: to.destination, Mode: m.mode, Priority: amqpjms.Some(uint8(4 + i%3/2))}
	if m.delayed {
		p.DeliveryDelay = delay
	}
	if m.expires {
		p.TimeToLive = journeyTTL
	}
	id := fmt.Sprintf(m.id, rand.Int64N(1e12))
	correlationID := fmt.Sprintf(m.id, rand.Int64N(1e12))
	if !strings.HasPrefix(id, "ID:") {
		id = "ID:AMQP_NO_PREFIX:" + id
	}
	tr := traveler{
		name: fmt.Sprintf("message %d (%s, %s, %v, delay %v) from %s", i, m.sender, m.body.name, m.mode, p.DeliveryDelay, v.broker.name),
		kind: strings.TrimPrefix(m.body.kind, "typed-"), body: journeyBodyText(m.body.value), number: jms(int32(i)).String(),
		mode: jms(int32(m.mode)).String(), priority: jms(int32(p.Priority.Or(0))).String(),
		messageID: textOrNull(id), correlationID: textOrNull(correlationID),
		groupID: "null", groupSeq: "null", replyToGroupID: "null", expires: m.expires,
	}
	own := &amqpjms.Message{
		Body: m.body.inGo, MessageID: must(amqpjms.ParseID(id)), CorrelationID: must(amqpjms.ParseID(correlationID)), ReplyTo: replyTo.destination,
		Properties: []amqpjms.Entry{{Name: "name", Value: tr.name}, {Name: "number", Value: int32(i)}},
	}
	if m.grouped {
		own.GroupID, own.GroupSeq, own.ReplyToGroupID = amqpjms.Some("shop"), amqpjms.Some(int32(i+1)), amqpjms.Some("till")
		tr.groupID, tr.groupSeq, tr.replyToGroupID = textOrNull("shop"), jms(int32(i+1)).String(), textOrNull("till")
	}

	start := time.Now()
	switch m.sender {
	case sentByClient:
		v.service.send(t, p, own)
	case sentByJMS:
		sent := v.app.send(t, to.jms, journeyInJMS(m.body, p, own, correlationID, replyTo))
		tr.messageID = sent.JMSMessageID.String()
		tr.timestamp, tr.deliveryTime = spanAt(journeyMillis(sent.JMSTimestamp)), spanAt(journeyMillis(sent.JMSDeliveryTime))
		return tr
	default:
		raw := rawSender{site: v.site, to: to}
		require.NoError(t, raw.send(t, journeyEncoded(t, m.sender, p, own)))
	}
	tr.timestamp = spanSince(start)
	tr.deliveryTime = tr.timestamp.plus(p.DeliveryDelay)
	return tr
}

// journeyInJMS returns a message and its producer's settings for the JMS application.
func journeyInJMS(body journeyBody, p amqpjms.Producer, m *amqpjms.Message, correlationID string, replyTo node) message {
	out := message{
		Kind: body.kind, Headers: map[string]value{"JMSCorrelationID": jms(correlationID)},
		DeliveryMode: int(p.Mode), Priority: new(int(p.Priority.Or(0))),
		TimeToLive: p.TimeToLive.Milliseconds(), DeliveryDelay: p.DeliveryDelay.Milliseconds(),
	}
	if body.kind != "message" {
		out.Body = &body.value
	}
	if !replyTo.destination.IsZero() {
		out.Headers["JMSReplyTo"] = replyTo.jms
	}
	for _, e := range m.Properties {
		out.Properties = append(out.Properties, property{e.Name, jms(e.Value)})
	}
	if m.GroupID.Or("") != "" {
		out.Properties = append(out.Properties, property{"JMSXGroupID", jms(m.GroupID.Or(""))},
			property{"JMSXGroupSeq", jms(m.GroupSeq.Or(0))}, property{"JMS_AMQP_REPLY_TO_GROUP_ID", jms(m.ReplyToGroupID.Or(""))})
	}
	return out
}

// journeyEncoded returns a message that a Client cannot send.
func journeyEncoded(t *testing.T, sender journeySender, p amqpjms.Producer, m *amqpjms.Message) []byte {
	t.Helper()
	encoded := must(amqpjms.Editor{Peer: p.Peer}.Append(nil, must(p.Stamp(time.Now(), m.MessageID)), m))
	if sender == sentWithZeroTTL {
		var raw amqpjms.RawMessage
		require.NoError(t, raw.Parse(encoded))
		header := raw.Header
		header.TTL = amqpjms.Some[uint32](0)
		return must(amqpjms.Change{Header: amqpjms.Some(header)}.AppendTo(nil, &raw))
	}
	var built amqp.Message
	require.NoError(t, built.UnmarshalBinary(encoded))
	built.Properties.CreationTime, built.Properties.AbsoluteExpiryTime = &time.Time{}, &time.Time{}
	_, err := p.Complete(&built, time.Now())
	require.NoError(t, err)
	return must(built.MarshalBinary())
}

// sendEach sends each message that can start at the broker. replyTo may be zero.
func (v *journeyVisit) sendEach(t *testing.T, r *journeyRoute, delay time.Duration, replyTo node) {
	t.Helper()
	for i, m := range v.messages {
		if m.startsAt(v.broker) {
			r.expect(v.sendNew(t, i, delay, r.to, replyTo))
		}
	}
}

// sendEndless sends every third delayed message with a delay that outlasts the test.
func (v *journeyVisit) sendEndless(t *testing.T, r *journeyRoute) {
	t.Helper()
	for i, m := range v.messages {
		if m.delayed && m.startsAt(v.broker) && i%3 == 0 {
			r.expect(v.sendNew(t, i, journeyNever, r.to, node{}))
		}
	}
}
