package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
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
		withEachHook(b, "Send, "+size.name, func(b *testing.B, client *amqpjms.Client) {
			to := amqpjms.Producer{Destination: amqpjms.Topic.Named("unheard")} // so that the broker keeps nothing
			for b.Loop() {
				must(client.Send(b.Context(), to, m))
			}
		})
		withEachHook(b, "Consume, "+size.name, func(b *testing.B, client *amqpjms.Client) {
			queue := amqpjms.Queue.Named("orders")
			for left := b.N; left > 0; left -= size.backlog {
				n := min(left, size.backlog)
				b.StopTimer()
				must(client.SendAll(b.Context(), amqpjms.Producer{Destination: queue}, slices.Repeat([]*amqpjms.Message{m}, n)))
				b.StartTimer()
				accept := func(context.Context, amqpjms.View) error { return nil }
				require.NoError(b, client.Consume(b.Context(), amqpjms.Consumer{Destination: queue}, &amqpjms.ConsumeOptions{Limit: n}, accept))
			}
		})
	}
}

func withEachHook(b *testing.B, op string, loop func(*testing.B, *amqpjms.Client)) {
	for _, hook := range []struct {
		name    string
		observe func(context.Context, *amqpjms.Operation) (context.Context, func(error))
	}{
		{"no-hook", nil},
		{"empty-hook", func(ctx context.Context, _ *amqpjms.Operation) (context.Context, func(error)) {
			return ctx, func(error) {}
		}},
	} {
		Measure(b, op, hook.name, func(b *testing.B) {
			broker := amqpjmstest.NewBroker()
			b.Cleanup(broker.Close)
			options := broker.Options()
			options.Observe = hook.observe
			client := must(amqpjms.Dial(b.Context(), "amqp://test", options))
			b.Cleanup(func() { require.NoError(b, client.Close(context.Background())) })
			b.ResetTimer()
			loop(b, client)
		})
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
			broker := amqpjmstest.NewBroker()
			b.Cleanup(broker.Close)
			var outgoing amqpjms.Carrier
			options := broker.Options()
			options.Observe = func(ctx context.Context, op *amqpjms.Operation) (context.Context, func(error)) {
				outgoing = op.Outgoing[0]
				return ctx, nil
			}
			client := must(amqpjms.Dial(b.Context(), "amqp://test", options))
			b.Cleanup(func() { require.NoError(b, client.Close(context.Background())) })
			must(client.Send(b.Context(), amqpjms.Producer{Destination: amqpjms.Topic.Named("unheard")}, m))
			for b.Loop() {
				require.Len(b, outgoing.Keys(), n)
			}
		})
	}
}
