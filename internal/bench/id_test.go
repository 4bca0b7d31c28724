package bench

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// BenchmarkIDs converts ids in messages that hold nothing but a message-id.
func BenchmarkIDs(b *testing.B) {
	dst := make([]byte, 0, 256)
	rows := kindsOfIDs()
	for _, row := range rows {
		Measure(b, "AppendMessageID/"+row.name, "amqpjms", func(b *testing.B) {
			for b.Loop() {
				_ = row.id.AppendMessageID(dst)
			}
		})
	}
	for _, row := range rows {
		Measure(b, "JMSMessageID/"+row.name, "amqpjms", func(b *testing.B) {
			for b.Loop() {
				_ = row.id.JMSMessageID()
			}
		})
	}
	for _, row := range rows {
		Measure(b, "ParseID/"+row.name, "amqpjms", func(b *testing.B) {
			for b.Loop() {
				if _, err := amqpjms.ParseID(row.jms); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	for _, row := range rows {
		_, encoded := propertiesWith(b, row.id)
		BesideGoAMQP(b, "from the wire/"+row.name, func(b *testing.B) { cut(b, encoded) }, Decoding(encoded))
	}
	for _, row := range rows {
		m, encoded := propertiesWith(b, row.id)
		var same amqp.Message
		require.NoError(b, same.UnmarshalBinary(appendPropertiesWith(nil, row.id)))
		again, err := same.MarshalBinary()
		require.NoError(b, err)
		require.Equal(b, encoded, again)
		BesideGoAMQP(b, "to the wire/"+row.name, func(b *testing.B) {
			for b.Loop() {
				_ = appendPropertiesWith(dst, row.id)
			}
		}, encoding(m))
	}
}

// appendPropertiesWith appends a message with a message-id alone.
func appendPropertiesWith(b []byte, id amqpjms.ID) []byte {
	b = wire.AppendDescriptor(b, uint64(amqpjms.SectionProperties))
	start := len(b)
	b = id.AppendTo(wire.BeginList8(b))
	wire.EndList8(b, start, 1)
	return b
}

// cut measures Parse and AppendMessageID.
func cut(b *testing.B, encoded []byte) {
	var m amqpjms.RawMessage
	dst := make([]byte, 0, 128)
	for b.Loop() {
		if err := m.Parse(encoded); err != nil {
			b.Fatal(err)
		}
		if _, err := m.AppendMessageID(dst); err != nil {
			b.Fatal(err)
		}
	}
}

type parsedID struct {
	name, jms string
	id        amqpjms.ID
}

// kindsOfIDs returns an id of each kind, with its JMSMessageID.
func kindsOfIDs() (rows []parsedID) {
	for _, row := range IDs() {
		rows = append(rows, parsedID{row.Name, row.JMS, must(amqpjms.ParseID(row.JMS))})
	}
	return rows
}

// propertiesWith returns a message with a message-id alone.
func propertiesWith(tb testing.TB, id amqpjms.ID) (*amqp.Message, []byte) {
	m := &amqp.Message{Properties: &amqp.MessageProperties{MessageID: id.Value()}}
	wire, err := m.MarshalBinary()
	require.NoError(tb, err)
	return m, wire
}
