package bench

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// Section descriptors [amqp 3.2].
const (
	sectionHeader                = 0x70
	sectionMessageAnnotations    = 0x72
	sectionApplicationProperties = 0x74
	sectionValue                 = 0x77
	sectionFooter                = 0x78
)

// TypicalMessage returns a message as a JMS application might send it, with a body of the given
// size. Its bytes are always the same.
func TypicalMessage(tb testing.TB, body int) (*amqp.Message, []byte) {
	tb.Helper()
	to, subject, replyTo, contentType, groupID := "orders", "order", "replies", "application/octet-stream", "customer-4711"
	sent := time.UnixMilli(1796053099649)
	m := &amqp.Message{
		Header: &amqp.MessageHeader{Durable: true, Priority: 7, TTL: time.Minute},
		Annotations: amqp.Annotations{
			"x-opt-jms-dest": int8(0), "x-opt-jms-msg-type": int8(3), "x-opt-delivery-time": int64(1796053109649),
		},
		Properties: &amqp.MessageProperties{
			MessageID: "ID:958b1782-9817-4d4a-8d96-67c7dd5c1f6e:1:1:1-1", To: &to, Subject: &subject, ReplyTo: &replyTo,
			CorrelationID: uint64(42), ContentType: &contentType, CreationTime: &sent, GroupID: &groupID,
		},
		ApplicationProperties: map[string]any{"region": "north", "count": int32(3), "urgent": true},
		Data:                  [][]byte{bytes.Repeat([]byte{'x'}, body)},
	}
	b, err := m.MarshalBinary()
	if err != nil {
		tb.Fatal(err)
	}
	for r := wire.NewReader(b); r.Len() > 0; {
		start := r.Offset()
		kind := readSection(&r)
		r.Skip()
		require.Nil(tb, r.Err())
		if kind == sectionMessageAnnotations || kind == sectionApplicationProperties {
			sortEntries(tb, r.Since(start))
		}
	}
	return m, b
}

// sortEntries sorts the entries of a section's map, which go-amqp encodes in random order. The
// shortest key comes first, so that a peek finds its key last.
func sortEntries(tb testing.TB, section []byte) {
	tb.Helper()
	r := wire.NewReader(section)
	readSection(&r)
	_, n := r.Map()
	first := r.Offset()
	var entries [][]byte
	for range n {
		start := r.Offset()
		r.SkipN(2)
		entries = append(entries, r.Since(start))
	}
	require.Nil(tb, r.Err())
	slices.SortFunc(entries, bytes.Compare)
	copy(section[first:], slices.Concat(entries...))
}

// An ID is a JMSMessageID and the name of its kind.
type ID struct{ Name, JMS string }

// IDs returns an id of each kind.
func IDs() []ID {
	return []ID{
		{"string with ID:", "ID:958b1782-9817-4d4a-8d96-67c7dd5c1f6e:1:1:1-1"},
		{"string without ID:", "ID:AMQP_NO_PREFIX:my-application-id"},
		{"string with a marker", "ID:AMQP_STRING:ID:AMQP_ULONG:my-id"},
		{"ulong", "ID:AMQP_ULONG:18446744073709551615"},
		{"small ulong", "ID:AMQP_ULONG:123456"},
		{"uuid", "ID:AMQP_UUID:0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"},
		{"binary", "ID:AMQP_BINARY:000102030405060708090A0B0C0D0E0F"},
		{"long binary", "ID:AMQP_BINARY:000102030405060708090A0B0C0D0E0F1011121314151617"},
	}
}

// A Selector is the text of a selector, and whether it selects SelectedMessage.
type Selector struct {
	Name, Text string
	Selects    bool
}

// Selectors returns typical selectors.
func Selectors() []Selector {
	return []Selector{
		{"three conditions", "JMSType = 'car' AND color = 'blue' AND weight > 2500", true},
		{"one property", "color = 'red'", false},
		{"IN", "Country IN ('UK', 'US', 'France')", true},
		{"BETWEEN, arithmetic", "age BETWEEN 15 AND 19 OR price * quantity > 1000.0", true},
		{"LIKE", "name LIKE 'order-%' AND region IS NOT NULL", true},
	}
}

// SelectedMessage returns the encoded message that Selectors are evaluated on.
func SelectedMessage(tb testing.TB) []byte {
	tb.Helper()
	subject := "car"
	m := amqp.Message{
		Header:     &amqp.MessageHeader{Durable: true, Priority: 4},
		Properties: &amqp.MessageProperties{MessageID: "ID:0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0:1", Subject: &subject},
	}
	b, err := m.MarshalBinary()
	require.NoError(tb, err)
	// go-amqp would encode the properties in random order.
	key := func(name string) []byte { return wire.AppendString(nil, name) }
	properties := [][]byte{
		wire.AppendString(key("color"), "blue"),
		wire.AppendString(key("Country"), "France"),
		wire.AppendInt(key("age"), 44),
		wire.AppendDouble(key("price"), 123),
		wire.AppendInt(key("quantity"), 12),
		wire.AppendString(key("name"), "order-4711"),
		wire.AppendString(key("region"), "EMEA"),
		wire.AppendLong(key("weight"), 2600),
	}
	b = wire.AppendMap(wire.AppendDescriptor(b, sectionApplicationProperties), len(properties), slices.Concat(properties...))
	return wire.AppendString(wire.AppendDescriptor(b, sectionValue), "body")
}

// readSection reads a section's descriptor in its short form, which all the inputs use.
func readSection(r *wire.Reader) byte { return r.ShortDescriptor(sectionHeader, sectionFooter) }
