package amqpjmsotel_test

import (
	"context"
	"slices"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmsotel"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
)

// BenchmarkModule measures a Client with each kind of provider, for a message of 256 B. The broker is in this process, so its
// time is in every column. The SDK samples every span, and its batch processor has an exporter that drops them.
func BenchmarkModule(b *testing.B) {
	const backlog = 5000
	m := &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, 256))}
	withEachProvider(b, "Send", func(b *testing.B, client *amqpjms.Client) {
		to := amqpjms.Producer{Destination: amqpjms.Topic.Named("unheard")} // so that the broker keeps nothing
		for b.Loop() {
			if _, err := client.Send(b.Context(), to, m); err != nil {
				b.Fatal(err)
			}
		}
	})
	withEachProvider(b, "Consume", func(b *testing.B, client *amqpjms.Client) {
		traced := *m
		traced.Properties = []amqpjms.Entry{{Name: "traceparent", Value: traceparent}}
		accept := func(context.Context, amqpjms.View) error { return nil }
		for left := b.N; left > 0; left -= backlog {
			n := min(left, backlog)
			b.StopTimer()
			_, err := client.SendAll(b.Context(), to("orders"), slices.Repeat([]*amqpjms.Message{&traced}, n))
			require.NoError(b, err)
			b.StartTimer()
			require.NoError(b, client.Consume(b.Context(), from("orders"), &amqpjms.ConsumeOptions{Limit: n}, accept))
		}
	})
}

func withEachProvider(b *testing.B, op string, loop func(*testing.B, *amqpjms.Client)) {
	for _, providers := range []string{"no-hook", "no-op", "SDK"} {
		b.Run(op+"/lib="+providers, func(b *testing.B) {
			broker := amqpjmstest.NewBroker()
			b.Cleanup(broker.Close)
			options := broker.Options()
			o := &amqpjmsotel.Options{Propagator: propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})}
			switch providers {
			case "no-op":
				o.TracerProvider, o.MeterProvider = tracenoop.NewTracerProvider(), metricnoop.NewMeterProvider()
				options.Observe = amqpjmsotel.Observe(o)
			case "SDK":
				tracers := sdktrace.NewTracerProvider(sdktrace.WithBatcher(tracetest.NewNoopExporter()))
				b.Cleanup(func() { require.NoError(b, tracers.Shutdown(context.Background())) })
				o.TracerProvider, o.MeterProvider = tracers, sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader()))
				options.Observe = amqpjmsotel.Observe(o)
			}
			client, err := amqpjms.Dial(b.Context(), "amqp://test", options)
			require.NoError(b, err)
			b.Cleanup(func() { require.NoError(b, client.Close(context.Background())) })
			b.ReportAllocs()
			b.ResetTimer()
			loop(b, client)
		})
	}
}
