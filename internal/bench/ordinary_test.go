package bench

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

type namedPeer struct {
	name string
	amqpjms.Peer
}

func brokerPeers() []namedPeer {
	return []namedPeer{{"Artemis", amqpjms.Artemis()}, {"Classic", amqpjms.ActiveMQ()}, {"Broker-J", amqpjms.BrokerJ()},
		{"RabbitMQ", amqpjms.RabbitMQ()}, {"RabbitMQ3", amqpjms.RabbitMQ3()}, {"ServiceBus", amqpjms.ServiceBus()}}
}

// BenchmarkOrdinary writes and reads a TextMessage of 256 B with n properties, and a MapMessage with n entries. In the
// timed loop, each writer fills its own container from the same values, and encodes into a new buffer.
func BenchmarkOrdinary(b *testing.B) {
	for _, peer := range brokerPeers() {
		for _, n := range []int{0, 10, 30, 100} {
			measureProperties(b, fmt.Sprintf("%s/properties/n=%d", peer.name, n), peer.Peer, usualEntries(n))
		}
		for _, n := range []int{10, 1000} {
			measureMap(b, fmt.Sprintf("%s/map/n=%d", peer.name, n), peer.Peer, usualEntries(n))
		}
	}
}

func measureProperties(b *testing.B, row string, peer amqpjms.Peer, entries []amqpjms.Entry) {
	text := amqpjms.NewText(strings.Repeat("x", 256)).Body
	sent := text.Outgoing(peer) // some peers take text as data
	measureWhole(b, row, peer,
		func() ([]amqpjms.Entry, amqpjms.Body) { return slices.Clone(entries), text },
		func() (properties map[string]any, value any, data [][]byte) {
			return entryMap(entries), sent.Value, sent.Data
		})
}

// measureMap measures a MapMessage. Only amqpjms copies the map, and sorts its keys.
func measureMap(b *testing.B, row string, peer amqpjms.Peer, entries []amqpjms.Entry) {
	measureWhole(b, row, peer,
		func() ([]amqpjms.Entry, amqpjms.Body) { return nil, must(amqpjms.MapBody(entryMap(entries))) },
		func() (properties map[string]any, value any, data [][]byte) { return nil, entryMap(entries), nil })
}

// measureWhole measures writing and reading a message with the properties and body from ours. theirs makes the same for go-amqp.
func measureWhole(b *testing.B, row string, peer amqpjms.Peer,
	ours func() ([]amqpjms.Entry, amqpjms.Body), theirs func() (map[string]any, any, [][]byte)) {
	now, id := sentAt(), amqpjms.NewID()
	producer := amqpjms.Producer{Peer: peer, Destination: amqpjms.Queue.Named("orders")}
	write := func() ([]byte, error) {
		stamp, err := producer.Stamp(now, id)
		if err != nil {
			return nil, err
		}
		var m amqpjms.Message
		m.Properties, m.Body = ours()
		return amqpjms.Editor{Peer: peer}.Append(nil, stamp, &m)
	}
	encoded := must(write())
	model := must(unmarshal(encoded))
	kind := model.Annotations[amqpjms.AnnotationMessageKind]
	marshal := func() ([]byte, error) {
		header, fields := *model.Header, *model.Properties
		m := amqp.Message{Header: &header, Properties: &fields,
			Annotations: amqp.Annotations{amqpjms.AnnotationDestination: int8(0), amqpjms.AnnotationMessageKind: kind}}
		m.ApplicationProperties, m.Value, m.Data = theirs()
		return m.MarshalBinary()
	}
	require.Equal(b, model, must(unmarshal(must(marshal()))))
	BesideGoAMQP(b, path.Join("write", row),
		Calling(func() error { _, err := write(); return err }), Calling(func() error { _, err := marshal(); return err }))
	BesideGoAMQP(b, path.Join("read", row), readingParts(peer, encoded), Decoding(encoded))
}

// readingParts measures Parse and Parts.
func readingParts(peer amqpjms.Peer, encoded []byte) func(b *testing.B) {
	var raw amqpjms.RawMessage
	now := sentAt()
	return Calling(func() error {
		if err := raw.Parse(encoded); err != nil {
			return err
		}
		_, _, err := amqpjms.Consumer{Peer: peer}.ViewRaw(&raw, now).Parts()
		return err
	})
}

// BenchmarkUnusualNames is like BenchmarkOrdinary, for 30 properties whose names need the full rules.
func BenchmarkUnusualNames(b *testing.B) {
	withKey, cyrillic := usualEntries(30), usualEntries(30)
	withKey[0] = amqpjms.Entry{Name: "_AMQ_LVQ_NAME", Value: "apples"}
	for i := range cyrillic {
		cyrillic[i].Name = fmt.Sprint("заказ", i)
	}
	measureProperties(b, "a broker's name first", amqpjms.Artemis(), withKey)
	measureProperties(b, "Cyrillic names", amqpjms.Artemis(), cyrillic)
}

// BenchmarkLargeText reads a text of 1 MiB. go-amqp does not check that it is UTF-8.
func BenchmarkLargeText(b *testing.B) {
	for _, row := range []struct{ script, sentence string }{
		{"ASCII", "The order has been shipped. "},
		{"Cyrillic", "Заказ отправлен покупателю. "},
		{"Chinese", "订单已经发给客户了。"},
	} {
		text := strings.Repeat(row.sentence, 1<<20/len(row.sentence))
		encoded := must(amqpjms.Editor{}.Append(nil, amqpjms.Stamp{}, amqpjms.NewText(text)))
		BesideGoAMQP(b, row.script, readingParts(amqpjms.Artemis(), encoded), Decoding(encoded))
	}
}

// BenchmarkPropertyLoops reads and sets n properties one at a time, which is quadratic, and with the linear calls.
func BenchmarkPropertyLoops(b *testing.B) {
	for _, n := range []int{10, 30, 100, 1000} {
		entries := usualEntries(n)
		values, encoded := entryMap(entries), must(amqpjms.Editor{}.Append(nil, amqpjms.Stamp{}, &amqpjms.Message{Properties: entries}))
		var raw amqpjms.RawMessage
		require.NoError(b, raw.Parse(encoded))
		v := amqpjms.Consumer{Peer: amqpjms.Artemis()}.ViewRaw(&raw, sentAt())

		read, set := fmt.Sprintf("read/n=%d", n), fmt.Sprintf("set/n=%d", n)
		Measure(b, read, "Property", func(b *testing.B) {
			for b.Loop() {
				for _, e := range entries {
					if v.Property(e.Name).IsNull() {
						b.Fatal(e.Name)
					}
				}
			}
		})
		Measure(b, read, "ApplicationProperties", func(b *testing.B) {
			for b.Loop() {
				for name, value := range v.ApplicationProperties() {
					if value.IsNull() {
						b.Fatal(name)
					}
				}
			}
		})
		Measure(b, read, "Parts", Calling(func() error { _, _, err := v.Parts(); return err }))
		Measure(b, set, "SetProperty", Calling(func() error {
			var m amqp.Message
			for _, e := range entries {
				if err := (amqpjms.Editor{}).SetProperty(&m, e.Name, e.Value); err != nil {
					return err
				}
			}
			return nil
		}))
		Measure(b, set, "SetProperties", Calling(func() error { return amqpjms.Editor{}.SetProperties(new(amqp.Message), values) }))
	}
}

// usualEntries returns n entries with names of 8 to 25 characters. Half of the values are strings.
func usualEntries(n int) []amqpjms.Entry {
	stems := []string{"orderId", "customerRegion", "event_type", "SchemaVersion", "paymentChannelOfOrder", "traceState", "RETRY_COUNT"}
	entries := make([]amqpjms.Entry, n)
	for i := range entries {
		values := []any{"order.created", int32(1000 + i), "north", 20_261_230_001 + int64(i), "4bf92f3577b34da6a3ce929d0e0e", i%4 == 1}
		entries[i] = amqpjms.Entry{Name: fmt.Sprint(stems[i%len(stems)], i), Value: values[i%len(values)]}
	}
	return entries
}

func entryMap(entries []amqpjms.Entry) map[string]any {
	if len(entries) == 0 {
		return nil // or go-amqp would write an empty section
	}
	m := make(map[string]any, len(entries))
	for _, e := range entries {
		m[e.Name] = e.Value
	}
	return m
}
