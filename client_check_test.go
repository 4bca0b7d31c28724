package amqpjms

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// A program whose consumers all use AMQP can send such messages all day.
func TestLoggedFaultCostsNoAllocation(t *testing.T) {
	times := map[string]any{}
	for i := range 10 {
		times[fmt.Sprint("time", i)] = sentAt()
	}
	nested := map[string]any{"a": []any{sentAt()}}
	delay := amqp.Annotations{AnnotationDeliveryTime: sentAt().Add(time.Hour).UnixMilli()}
	for name, row := range map[string]struct {
		peer      Peer
		m         amqp.Message
		forwarded bool
		warnings  int
	}{
		"ten parts with one fault":       {Artemis(), amqp.Message{ApplicationProperties: times, Value: "a"}, false, 1},
		"two faults":                     {Artemis(), amqp.Message{ApplicationProperties: times, Value: nested}, false, 2},
		"a forwarded body is not opened": {Artemis(), amqp.Message{ApplicationProperties: times, Value: nested}, true, 1},
		"a delayed message on Classic":   {ActiveMQ(), amqp.Message{Annotations: delay, Value: nested}, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var logs strings.Builder
			k := &connection{counterpart: counterpart{peer: row.peer, detected: row.peer}, options: new(ClientOptions)}
			k.amqp, k.log = new(amqp.Conn), slog.New(slog.NewTextHandler(&logs, nil))
			encoded := must(row.m.MarshalBinary())
			check := func() {
				if err := k.check(t.Context(), encoded, sending{to: Queue.Named("orders"), now: sentAt(), forwarded: row.forwarded}); err != nil {
					t.Fatal(err)
				}
			}
			check()
			allocs(t, 0, "after the warning", check)
			require.Equal(t, row.warnings, strings.Count(logs.String(), "may mistreat"))
		})
	}
}

// BenchmarkSendCheck measures the Client's check of a 2 kB text with ten properties.
func BenchmarkSendCheck(b *testing.B) {
	m := NewText(strings.Repeat("x", 2000))
	m.Properties = []Entry{
		{"customer", "c-1042"}, {"amount", int64(1999)}, {"urgent", true}, {"region", "eu-west"}, {"attempt", int32(1)},
		{"_type", "com.example.Order"}, {"weight", 1.5}, {"tenant", "acme"}, {"channel", "web"}, {"version", int32(3)},
	}
	s := sending{to: Queue.Named("orders"), now: sentAt()}
	for _, peer := range []Peer{Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ()} {
		stamp := must(Producer{Peer: peer, Destination: s.to}.Stamp(s.now, NewID()))
		encoded := must(Editor{Peer: peer}.Append(nil, stamp, m))
		k := &connection{counterpart: counterpart{detected: peer}, options: new(ClientOptions)}
		b.Run(peer.Product, func(b *testing.B) {
			ctx := b.Context()
			for b.Loop() {
				if err := k.check(ctx, encoded, s); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
