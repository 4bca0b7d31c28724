package bench

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// BenchmarkGrowth shows that costs grow at most linearly with n bytes, annotations or characters.
func BenchmarkGrowth(b *testing.B) {
	sizes := []int{1e3, 1e4, 1e5, 1e6}
	growing := func(op string, sizes []int, loop func(n int) func(b *testing.B)) {
		for _, n := range sizes {
			Measure(b, fmt.Sprintf("%s/n=%d", op, n), "amqpjms", loop(n))
		}
	}
	growing("peek, n bytes of body", sizes, func(n int) func(b *testing.B) {
		_, encoded := TypicalMessage(b, n)
		return func(b *testing.B) { peek(b, encoded) }
	})
	growing("AppendExplicit, n bytes of body", sizes, func(n int) func(b *testing.B) {
		_, encoded := TypicalMessage(b, n)
		dst := make([]byte, 0, 2*len(encoded))
		return Calling(func() error { _, err := amqpjms.AppendExplicit(dst, encoded, amqpjms.ModeUnset); return err })
	})
	growing("Parse, n annotations", sizes, func(n int) func(b *testing.B) {
		encoded := withAnnotations(b, n)
		return Calling(func() error { return new(amqpjms.RawMessage).Parse(encoded) })
	})
	growing("peek, the last of n annotations", sizes, func(n int) func(b *testing.B) {
		encoded := withAnnotations(b, n)
		return func(b *testing.B) { peek(b, encoded) }
	})
	growing("Forwarder.Append, n annotations", sizes, func(n int) func(b *testing.B) {
		encoded := withAnnotations(b, n)
		dst := make([]byte, 0, 2*len(encoded))
		now := sentAt()
		return Calling(func() error { _, err := amqpjms.Forwarder{}.Append(dst, encoded, now); return err })
	})
	growing("View.Text, n bytes", sizes, func(n int) func(b *testing.B) {
		v := amqpjms.View{Message: &amqp.Message{Value: strings.Repeat("x", n)}}
		return Calling(func() error { _, err := v.Text(); return err })
	})
	growing("View.PropertyNames (sorted), n properties", sizes, func(n int) func(b *testing.B) {
		m := amqp.Message{ApplicationProperties: make(map[string]any, n)}
		for i := range n {
			m.ApplicationProperties[fmt.Sprint("property", i)] = true
		}
		return Calling(func() error {
			if got := len(must(amqpjms.View{Message: &m}.PropertyNames())); got < n {
				return fmt.Errorf("%d names", got)
			}
			return nil
		})
	})
	for _, kind := range []struct{ name, prefix, digits string }{
		{"string with ID:", "ID:", "x"},
		{"string with a marker", "ID:AMQP_STRING:ID:AMQP_UUID:", "x"},
		{"binary", "ID:AMQP_BINARY:", "AB"},
	} {
		lengths := []int{10, 100, 1e3, 1e4, 1e5}
		jms := func(n int) string { return kind.prefix + strings.Repeat(kind.digits, n/len(kind.digits)) }
		growing("AppendMessageID, n characters, "+kind.name, lengths, func(n int) func(b *testing.B) {
			id, err := amqpjms.ParseID(jms(n))
			require.NoError(b, err)
			dst := make([]byte, 0, 2*n+100)
			return func(b *testing.B) {
				for b.Loop() {
					_ = id.AppendMessageID(dst)
				}
			}
		})
		growing("ParseID, n characters, "+kind.name, lengths, func(n int) func(b *testing.B) {
			s := jms(n)
			return Calling(func() error { _, err := amqpjms.ParseID(s); return err })
		})
	}
}

// withAnnotations returns a typical message with n more annotations before its own.
func withAnnotations(tb testing.TB, n int) []byte {
	tb.Helper()
	_, encoded := TypicalMessage(tb, 256)
	var m amqpjms.RawMessage
	require.NoError(tb, m.Parse(encoded))
	var pairs []byte
	for i := range n {
		pairs = wire.AppendLong(wire.AppendSymbol(pairs, fmt.Sprintf("x-opt-%07d", i)), int64(i))
	}
	r := wire.NewReader(m.MessageAnnotations)
	readSection(&r)
	_, own := r.Map()
	pairs = append(pairs, r.Remaining()...)
	annotations := wire.AppendMap(wire.AppendDescriptor(nil, uint64(amqpjms.SectionMessageAnnotations)), n+own, pairs)
	return slices.Concat(m.HeaderSection, m.DeliveryAnnotations, annotations, m.Properties, m.ApplicationProperties, m.Body)
}

// BenchmarkHostile shows that for hostile messages, getters take time linear in the message's size
// and allocate no more than it justifies.
func BenchmarkHostile(b *testing.B) {
	section := func(kind amqpjms.SectionKind, value []byte) []byte {
		return append(wire.AppendDescriptor(nil, uint64(kind)), value...)
	}
	annotation := func(value []byte) []byte {
		return section(amqpjms.SectionMessageAnnotations, wire.AppendMap(nil, 1, append(wire.AppendSymbol(nil, "x-opt-x"), value...)))
	}
	lists := func(n int) []byte { // nested
		const header = 9
		value := make([]byte, 0, n*header)
		for i := range n {
			inner := (n - 1 - i) * header
			count := min(n-1-i, 1)
			value = append(value, 0xd0)
			value = binary.BigEndian.AppendUint32(value, uint32(4+inner))
			value = binary.BigEndian.AppendUint32(value, uint32(count))
		}
		return value
	}
	described := func(n int) []byte { // descriptors of descriptors
		return append(bytes.Repeat([]byte{0}, n), bytes.Repeat([]byte{0x40}, n+1)...)
	}
	counting := func(code byte, n int, rest ...byte) []byte { // declares far more values than n bytes can hold
		value := binary.BigEndian.AppendUint32([]byte{code}, uint32(4+n+len(rest)))
		value = binary.BigEndian.AppendUint32(value, math.MaxUint32-1)
		return append(append(value, rest...), bytes.Repeat([]byte{0x40}, n)...)
	}
	pairs := func(n int, key []byte) []byte {
		return wire.AppendMap(nil, n, bytes.Repeat(append(key, 0x40), n))
	}
	rows := []struct {
		name    string
		message func(n int) []byte
		broken  bool
	}{
		{"n nested lists as an annotation", func(n int) []byte { return annotation(lists(n)) }, false},
		{"n nested lists as a body", func(n int) []byte { return section(amqpjms.SectionAMQPValue, lists(n)) }, false},
		{"n nested descriptors as an annotation", func(n int) []byte { return annotation(described(n)) }, false},
		{"n nested descriptors as a message-id", func(n int) []byte {
			value := binary.BigEndian.AppendUint32([]byte{0xd0}, uint32(4+2*n+1))
			return section(amqpjms.SectionProperties, append(binary.BigEndian.AppendUint32(value, 1), described(n)...))
		}, true},
		{"annotations declaring 2^32 values in n bytes", func(n int) []byte {
			return section(amqpjms.SectionMessageAnnotations, counting(0xd1, n))
		}, true},
		{"an array declaring 2^32 values in n bytes", func(n int) []byte { return annotation(counting(0xf0, n, 0x40)) }, false},
		{"a body declaring 2^32 values in n bytes", func(n int) []byte {
			return section(amqpjms.SectionAMQPSequence, counting(0xd0, n))
		}, false},
		{"n empty data sections", func(n int) []byte {
			return bytes.Repeat(section(amqpjms.SectionData, []byte{0xa0, 0}), n)
		}, false},
		{"n equal annotations", func(n int) []byte {
			return section(amqpjms.SectionMessageAnnotations, pairs(n, wire.AppendSymbol(nil, "x-opt-delivery-time")))
		}, false},
		{"n equal application properties", func(n int) []byte {
			return section(amqpjms.SectionApplicationProperties, pairs(n, wire.AppendString(nil, "AMQ_SCHEDULED_DELAY")))
		}, false},
	}
	for _, row := range rows {
		for _, n := range []int{1e3, 1e4, 1e5, 1e6} {
			encoded := row.message(n)
			look := func(op string, f func() error) {
				Measure(b, fmt.Sprintf("%s, %s/n=%d", op, row.name, n), "amqpjms", func(b *testing.B) {
					b.SetBytes(int64(len(encoded)))
					Calling(f)(b)
				})
			}
			var m amqpjms.RawMessage
			look("RawMessage", func() error {
				if err := lookAtAll(&m, encoded); (err != nil) != row.broken {
					return fmt.Errorf("unexpected: %v", err)
				}
				return nil
			})
			look("Check", func() error { amqpjms.Check(encoded, amqpjms.Peer{}); return nil })
		}
	}
}

// lookAtAll calls the getters of a RawMessage in their slowest case, for keys that the message
// lacks.
func lookAtAll(m *amqpjms.RawMessage, encoded []byte) error {
	if err := m.Parse(encoded); err != nil {
		return err
	}
	for _, err := range m.BodySections() {
		if err != nil {
			return err
		}
	}
	received := time.UnixMilli(sent)
	_, err1 := m.MessageID()
	_, err2 := m.CorrelationID()
	_, err3 := m.Property(amqpjms.FieldReplyToGroupID)
	_, err4 := m.Annotation("none")
	_, err5 := m.DeliveryAnnotation("none")
	_, err6 := m.ApplicationProperty("none")
	v := amqpjms.Consumer{Peer: amqpjms.Peer{Delay: amqpjms.DelayProperty}}.ViewRaw(m, received)
	_, err7 := v.DeliveryTime()
	_, err8 := m.DelayRequest(received)
	_, err9 := v.Expiration()
	_, err10 := v.Timestamp()
	_, err11 := m.GroupKey(amqpjms.GroupIDHeader)
	_, err12 := m.GroupKey("none")
	_, err13 := v.Kind()
	return cmp.Or(err1, err2, err3, err4, err5, err6, err7, err8, err9, err10, err11, err12, err13)
}
