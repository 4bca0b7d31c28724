package amqpjms

import (
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// forwardedBothWays returns what Forward and Append make of a message, as the next reader decodes it.
func forwardedBothWays(t *testing.T, f Forwarder, m *amqp.Message, now time.Time) []*amqp.Message {
	t.Helper()
	decoded := must(f.Forward(m, now))
	return []*amqp.Message{must(unmarshal(must(decoded.MarshalBinary()))), must(unmarshal(must(f.Append(nil, must(m.MarshalBinary()), now))))}
}

// Broker-J takes any number for a delay, even a past one, and its default queues refuse such a message.
func TestForwarderWritesPastTimeAsTimestampOnlyForBrokerJ(t *testing.T) {
	due := afterSend(1000)
	for _, c := range []struct {
		name string
		to   Peer
		now  *time.Time
		want any
	}{
		{"due", BrokerJ(), due, *due},
		{"not due", BrokerJ(), afterSend(999), due.UnixMilli()},
		{"Artemis", Artemis(), due, due.UnixMilli()},
		{"Classic", ActiveMQ(), due, due.UnixMilli()},
		{"unknown peer", Peer{}, due, due.UnixMilli()},
	} {
		for _, had := range []amqp.Annotations{
			{AnnotationDeliveryTime: due.UnixMilli()}, {AnnotationDeliveryTime: *due}, {AnnotationDeliveryDelay: int64(1000)}, {AnnotationEnqueueTime: *due},
		} {
			m := &amqp.Message{Annotations: had, Properties: &amqp.MessageProperties{CreationTime: afterSend(0)}, Value: "x"}
			for _, got := range forwardedBothWays(t, Forwarder{To: c.to}, m, *c.now) {
				if at, ok := got.Annotations[AnnotationDeliveryTime].(time.Time); ok {
					got.Annotations[AnnotationDeliveryTime] = at.UTC()
				}
				assert.Equal(t, amqp.Annotations{AnnotationDeliveryTime: c.want}, got.Annotations, "%s, from %v", c.name, had)
				assert.Equal(t, due.UnixMilli(), must(View{Message: got}.DeliveryTime()), "%s, from %v", c.name, had)
			}
		}
	}
}

// JMS reads a ttl of 0 as none, but most brokers expire such a message at once.
func TestTTLOfZeroIsLeftOutForBrokersThatExpireIt(t *testing.T) {
	msg := encoded(t, `00 53 70 c0 04 03 41 40 43 00 53 77 a1 01 "x"`)
	for _, c := range []struct {
		to   Peer
		want Opt[uint32]
	}{
		{Artemis(), Opt[uint32]{}}, {BrokerJ(), Opt[uint32]{}}, {RabbitMQ(), Opt[uint32]{}}, {RabbitMQ3(), Opt[uint32]{}},
		{ActiveMQ(), Some[uint32](0)}, {Peer{}, Some[uint32](0)},
	} {
		forwarded := must(Forwarder{To: c.to}.Append(nil, msg, sentAt()))
		assert.Equal(t, Header{Mode: Persistent, TTL: c.want}, parseRaw(t, forwarded).Header, "Forwarder to %q", c.to.Product)

		s, m, err := Consumer{}.ViewRaw(parseRaw(t, msg), sentAt()).Parts()
		require.NoError(t, err)
		s.Peer = c.to
		assert.Equal(t, c.want, parseRaw(t, must(Editor{}.Append(nil, s, &m))).Header.TTL, "Parts to %q", c.to.Product)

		if c.to.hasProduct() {
			expires := Problem{"header", c.to.Product, "ttl 0: the message expires at once, although JMS reads it as none"}
			assert.Equal(t, !c.want.ok, slices.Contains(Check(msg, c.to), expires), "Check at %q", c.to.Product)
		}
	}
}

// Qpid JMS sends a plain Message without a body section, for which RabbitMQ ends the link.
func TestForwarderGivesRabbitMQABodyOfTheSameKind(t *testing.T) {
	const header, footer = `00 53 70 c0 02 01 41`, `00 53 78 c1 08 02 a3 02 "ff" a1 01 "v"`
	const null, empty = `00 53 77 40`, `00 53 75 a0 00`
	for _, c := range []struct {
		kind           MessageKind
		sections, want string
	}{
		{PlainMessage, `00 53 72 c1 17 02 a3 12 "x-opt-jms-msg-type" 51 00`, null},
		{PlainMessage, `00 53 72 c1 17 02 a3 12 "x-opt-jms-msg-type" 51 00` + footer, null + footer},
		{BytesMessage, ``, empty},
		{TextMessage, `00 53 73 c0 13 07 40 40 40 40 40 40 a3 0a "text/plain"`, null},
	} {
		msg := encoded(t, header+c.sections)
		got := parseRaw(t, must(Forwarder{To: RabbitMQ()}.Append(nil, msg, sentAt())))
		assert.Equal(t, encoded(t, c.want), got.Body, c.sections)
		assert.Equal(t, c.kind, must(Consumer{}.ViewRaw(got, sentAt()).Kind()), c.sections)
		assert.Equal(t, msg, must(Forwarder{To: Artemis()}.Append(nil, msg, sentAt())), c.sections)
	}
}

func TestForwarderAddsNoBodyIfTheKindCannotBeRead(t *testing.T) {
	msg := encoded(t, `00 53 70 c0 02 01 41 00 53 73 c0 09 07 40 40 40 40 40 40 a3 05`) // the content-type is truncated
	assert.Equal(t, msg, must(Forwarder{To: RabbitMQ()}.Append(nil, msg, sentAt())))
}
