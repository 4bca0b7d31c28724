package bench

import (
	"context"
	"fmt"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// BenchmarkObserve measures a Client with and without an empty hook. The broker is in this process, so its time and
// allocations are in every column. The differences between the columns are the hook's cost.
func BenchmarkObserve(b *testing.B) {
	for _, size := range []struct {
		name          string
		body, backlog int
	}{{"256 B", 256, 5000}, {"1 MiB", 1 << 20, 50}} {
		m := &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, size.body))}
		withEachHook(b, "Send, "+size.name, sending(m))
		withEachHook(b, "Consume, "+size.name, consuming(m, size.backlog, func(context.Context, amqpjms.View) error { return nil }))
	}
}

func withEachHook(b *testing.B, op string, loop func(*testing.B, *amqpjms.Client)) {
	for _, row := range []struct {
		name    string
		observe hook
	}{
		{"no-hook", nil},
		{"empty-hook", func(ctx context.Context, _ *amqpjms.Operation) (context.Context, func(error)) {
			return ctx, func(error) {}
		}},
	} {
		Measure(b, op, row.name, func(b *testing.B) { loop(b, dialTestBroker(b, row.observe)) })
	}
}

// BenchmarkCarrierKeys shows that the time for each property of an outgoing message does not grow with their number.
func BenchmarkCarrierKeys(b *testing.B) {
	for _, n := range []int{200, 20_000} {
		Measure(b, fmt.Sprint(n, " properties"), "amqpjms", func(b *testing.B) {
			m := amqpjms.NewText("a")
			for i := range n {
				m.Properties = append(m.Properties, amqpjms.Entry{Name: fmt.Sprint("p", i), Value: true})
			}
			var outgoing amqpjms.Carrier
			client := dialTestBroker(b, func(ctx context.Context, op *amqpjms.Operation) (context.Context, func(error)) {
				outgoing = op.Outgoing[0]
				return ctx, nil
			})
			must(client.Send(b.Context(), amqpjms.Producer{Destination: amqpjms.Topic.Named("unheard")}, m))
			for b.Loop() {
				require.Len(b, outgoing.Keys(), n)
			}
		})
	}
}
