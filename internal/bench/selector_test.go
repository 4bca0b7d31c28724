package bench

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// BenchmarkSelectors parses typical selectors and evaluates them on an encoded message, on the same
// View or on a new one each time.
func BenchmarkSelectors(b *testing.B) {
	encoded, raw := SelectedMessage(b), new(amqpjms.RawMessage)
	require.NoError(b, raw.Parse(encoded))
	for _, row := range Selectors() {
		s := must(amqpjms.ParseSelector(row.Text))
		Measure(b, "ParseSelector/"+row.Name, "amqpjms", func(b *testing.B) {
			for b.Loop() {
				if _, err := amqpjms.ParseSelector(row.Text); err != nil {
					b.Fatal(err)
				}
			}
		})
		v := amqpjms.Consumer{}.ViewRaw(raw, time.Time{})
		Measure(b, "Matches/"+row.Name, "amqpjms", func(b *testing.B) {
			for b.Loop() {
				s.Matches(v)
			}
		})
		Measure(b, "Parse and Matches/"+row.Name, "amqpjms", func(b *testing.B) {
			var m amqpjms.RawMessage
			for b.Loop() {
				if err := m.Parse(encoded); err != nil {
					b.Fatal(err)
				}
				s.Matches(amqpjms.Consumer{}.ViewRaw(&m, time.Time{}))
			}
		})
	}
}
