package amqpjmsotel_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmsotel"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
)

// BenchmarkModule measures a Client with each kind of provider, and go-amqp with the same span and measurements. The broker is
// in this process, so its time is in every column. The SDK samples every span, and its exporter drops them.
func BenchmarkModule(b *testing.B) {
	withEachProvider(b, "Send", func(b *testing.B, client *amqpjms.Client) {
		to := amqpjms.Producer{Destination: amqpjms.Topic.Named("unheard")} // so that the broker keeps nothing
		for b.Loop() {
			if _, err := client.Send(b.Context(), to, springMessage()); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("Send/lib=go-amqp-SDK", sendWithGoAMQP)
	withEachProvider(b, "Consume", func(b *testing.B, client *amqpjms.Client) {
		inBacklogs(b, client, func(n int) { consumeWithClient(b, client, n, func() {}) })
	})
	b.Run("Consume/lib=go-amqp-SDK", func(b *testing.B) {
		broker := startBroker(b)
		p, client := newPlainProgram(b, broker, "process", "orders"), dial(b, broker)
		b.ResetTimer()
		inBacklogs(b, client, func(n int) { p.consume(b, n, p.trace) })
	})
}

// BenchmarkSingle is like BenchmarkModule, for a consumer that keeps up with its queue. Each message is sent only once the last
// has been handled, so each column also has that send, by a Client without a hook.
func BenchmarkSingle(b *testing.B) {
	for _, row := range []struct{ op, providers string }{{"plain", "no-hook"}, {"traced", "SDK"}} {
		op, providers := row.op, row.providers
		b.Run(op+"/lib=amqpjms", func(b *testing.B) {
			broker := startBroker(b)
			client := dial(b, withProviders(b, *broker, providers))
			oneByOne(b, broker, func(handled func()) { consumeWithClient(b, client, b.N, handled) })
		})
		b.Run(op+"/lib=go-amqp", func(b *testing.B) {
			broker := startBroker(b)
			p := newPlainProgram(b, broker, "process", "orders")
			oneByOne(b, broker, func(handled func()) {
				p.consume(b, b.N, func(ctx context.Context, m *amqp.Message) {
					if op == "traced" {
						p.trace(ctx, m)
					}
					handled()
				})
			})
		})
	}
}

// oneByOne measures consume for b.N traced messages. It sends each after consume has called handled for the one before.
func oneByOne(b *testing.B, broker *amqpjms.ClientOptions, consume func(handled func())) {
	sender, m, handled := dial(b, broker), tracedMessage(), make(chan struct{}, 1)
	var sending sync.WaitGroup
	defer sending.Wait()
	b.ResetTimer()
	sending.Go(func() {
		for range b.N {
			if _, err := sender.Send(b.Context(), to("orders"), m); err != nil {
				b.Error(err)
			}
			<-handled
		}
	})
	consume(func() { handled <- struct{}{} })
}

func consumeWithClient(b *testing.B, client *amqpjms.Client, n int, handled func()) {
	require.NoError(b, client.Consume(b.Context(), from("orders"), &amqpjms.ConsumeOptions{Limit: n}, func(_ context.Context, v amqpjms.View) error {
		defer handled()
		_, _, err := v.Parts() // because go-amqp decodes the whole message
		return err
	}))
}

func tracedMessage() *amqpjms.Message {
	m := springMessage()
	m.Properties = append(m.Properties, amqpjms.Entry{Name: "traceparent", Value: traceparent})
	return m
}

// springMessage returns Spring's message of internal/bench, without its trace.
func springMessage() *amqpjms.Message {
	m := amqpjms.NewText(springText())
	m.Properties = []amqpjms.Entry{
		{Name: "_type", Value: "com.example.shop.OrderCreated"}, {Name: "tenant", Value: "north"},
		{Name: "orderId", Value: int64(20_261_230_001)}, {Name: "schemaVersion", Value: int32(3)}, {Name: "express", Value: true},
	}
	return m
}

func springText() string {
	return strings.Repeat(`{"sku":"A-000123","quantity":3,"cents":199},`, 5)[:200]
}

// inBacklogs measures consume, for b.N traced messages in all.
func inBacklogs(b *testing.B, client *amqpjms.Client, consume func(n int)) {
	const backlog = 5000
	traced := tracedMessage()
	for left := b.N; left > 0; left -= backlog {
		n := min(left, backlog)
		b.StopTimer()
		_, err := client.SendAll(b.Context(), to("orders"), slices.Repeat([]*amqpjms.Message{traced}, n))
		require.NoError(b, err)
		b.StartTimer()
		consume(n)
	}
}

func withEachProvider(b *testing.B, op string, loop func(*testing.B, *amqpjms.Client)) {
	for _, providers := range []string{"no-hook", "no-op", "SDK"} {
		b.Run(op+"/lib="+providers, func(b *testing.B) {
			client := dial(b, withProviders(b, *startBroker(b), providers))
			b.ResetTimer()
			loop(b, client)
		})
	}
}

func withProviders(b *testing.B, options amqpjms.ClientOptions, providers string) *amqpjms.ClientOptions {
	o := withSDK(b)
	if providers == "no-op" {
		o.TracerProvider, o.MeterProvider = tracenoop.NewTracerProvider(), metricnoop.NewMeterProvider()
	}
	if providers != "no-hook" {
		options.Observe = amqpjmsotel.Observe(o)
	}
	return &options
}

func startBroker(b *testing.B) *amqpjms.ClientOptions {
	b.ReportAllocs()
	broker := amqpjmstest.NewBroker()
	b.Cleanup(broker.Close)
	return broker.Options()
}

func dial(b *testing.B, options *amqpjms.ClientOptions) *amqpjms.Client {
	client, err := amqpjms.Dial(b.Context(), "amqp://test", options)
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, client.Close(context.Background())) })
	return client
}

func withSDK(b *testing.B) *amqpjmsotel.Options {
	tracers := sdktrace.NewTracerProvider(sdktrace.WithBatcher(tracetest.NewNoopExporter()))
	b.Cleanup(func() { require.NoError(b, tracers.Shutdown(context.Background())) })
	return &amqpjmsotel.Options{
		TracerProvider: tracers, MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader())),
		Propagator: propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{}),
	}
}

// A plainProgram is a session of go-amqp, with the instruments of one operation. It builds their attributes only once.
type plainProgram struct {
	*amqp.Session
	propagation.TextMapPropagator
	tracer     trace.Tracer
	duration   metric.Float64Histogram
	messages   metric.Int64Counter
	attributes []attribute.KeyValue
	set        metric.MeasurementOption
}

func newPlainProgram(b *testing.B, broker *amqpjms.ClientOptions, operation, destination string) *plainProgram {
	socket, err := broker.DialContext(b.Context(), "tcp", "test")
	require.NoError(b, err)
	conn, err := amqp.NewConn(b.Context(), socket, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, conn.Close()) })
	o := withSDK(b)
	p := &plainProgram{TextMapPropagator: o.Propagator, tracer: o.TracerProvider.Tracer("plain"), attributes: []attribute.KeyValue{
		semconv.MessagingSystemNameJMS, attribute.String("messaging.system", "jms"), semconv.MessagingDestinationName(destination),
		semconv.MessagingOperationName(operation), semconv.MessagingOperationTypeKey.String(operation),
	}}
	p.set = metric.WithAttributes(p.attributes...)
	p.Session, err = conn.NewSession(b.Context(), nil)
	require.NoError(b, err)
	p.duration, err = o.MeterProvider.Meter("plain").Float64Histogram("duration")
	require.NoError(b, err)
	p.messages, err = o.MeterProvider.Meter("plain").Int64Counter("messages")
	require.NoError(b, err)
	return p
}

func (p *plainProgram) end(ctx context.Context, span trace.Span, began time.Time) {
	span.End()
	p.duration.Record(ctx, time.Since(began).Seconds(), p.set)
	p.messages.Add(ctx, 1, p.set)
}

type plainCarrier struct{ *amqp.Message }

func (c plainCarrier) Set(key, value string) { c.ApplicationProperties[key] = value }
func (c plainCarrier) Keys() []string        { return nil } // neither propagator calls it
func (c plainCarrier) Get(key string) string {
	text, _ := c.ApplicationProperties[key].(string)
	return text
}

func sendWithGoAMQP(b *testing.B) {
	p, address := newPlainProgram(b, startBroker(b), "send", "unheard"), "unheard"
	sender, err := p.NewSender(b.Context(), address, &amqp.SenderOptions{TargetCapabilities: []string{"topic"}})
	require.NoError(b, err)
	for b.Loop() {
		began := time.Now()
		ctx, span := p.tracer.Start(b.Context(), "send unheard", trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(p.attributes...))
		m := &amqp.Message{
			Header:      &amqp.MessageHeader{Durable: true, Priority: 4},
			Annotations: amqp.Annotations{amqpjms.AnnotationDestination: int8(1), amqpjms.AnnotationMessageKind: int8(5)},
			Properties:  &amqp.MessageProperties{MessageID: amqpjms.NewID().Value(), To: &address, CreationTime: &began},
			ApplicationProperties: map[string]any{
				"_type": "com.example.shop.OrderCreated", "tenant": "north", "orderId": int64(20_261_230_001), "schemaVersion": int32(3), "express": true,
			},
			Value: springText(),
		}
		p.Inject(ctx, plainCarrier{m})
		if err := sender.Send(ctx, m, nil); err != nil {
			b.Fatal(err)
		}
		p.end(ctx, span, began)
	}
}

// consume handles and accepts n messages.
func (p *plainProgram) consume(b *testing.B, n int, handle func(context.Context, *amqp.Message)) {
	receiver, err := p.NewReceiver(b.Context(), "orders", &amqp.ReceiverOptions{Credit: 256, SourceCapabilities: []string{"queue"}})
	require.NoError(b, err)
	for range n {
		m, err := receiver.Receive(b.Context(), nil)
		if err != nil {
			b.Fatal(err)
		}
		handle(b.Context(), m)
		if err := receiver.AcceptMessage(b.Context(), m); err != nil {
			b.Fatal(err)
		}
	}
	require.NoError(b, receiver.Close(b.Context()))
}

// trace makes the span and the measurements for a received message.
func (p *plainProgram) trace(ctx context.Context, m *amqp.Message) {
	began, ctx := time.Now(), p.Extract(ctx, plainCarrier{m})
	ctx, span := p.tracer.Start(ctx, "process orders", trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithLinks(trace.LinkFromContext(ctx)), trace.WithAttributes(p.attributes...))
	span.SetAttributes(attribute.Int("amqpjms.attempt", 1), semconv.MessagingMessageID(m.Properties.MessageID.(string)))
	p.end(ctx, span, began)
}
