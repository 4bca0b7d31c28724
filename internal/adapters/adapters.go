package main

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/amqpjms/amqpjms"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
)

func traced(ctx context.Context, op *amqpjms.Operation) (context.Context, func(error)) {
	propagator, kind := otel.GetTextMapPropagator(), trace.SpanKindProducer
	attributes := []attribute.KeyValue{semconv.MessagingSystemNameJMS,
		semconv.MessagingOperationName(op.Name), semconv.MessagingDestinationName(op.Destination.Name),
		semconv.MessagingOperationTypeKey.String(strings.NewReplacer("request", "send", "reply", "send").Replace(op.Name))}
	var links []trace.Link
	for _, v := range op.Received {
		links = append(links, trace.LinkFromContext(propagator.Extract(context.Background(), v.Carrier())))
	}
	if len(op.Received) > 0 {
		kind, attributes = trace.SpanKindConsumer, append(attributes, attribute.Int("amqpjms.attempt", op.Received[0].Attempt()))
	}
	if n := len(op.Received) + len(op.Outgoing); n > 1 {
		attributes = append(attributes, semconv.MessagingBatchMessageCount(n))
	} else if len(op.Received) == 1 {
		ctx = propagator.Extract(ctx, op.Received[0].Carrier())
	}
	ctx, span := otel.Tracer("amqpjms").Start(ctx, strings.TrimSpace(op.Name+" "+op.Destination.Name),
		trace.WithSpanKind(kind), trace.WithAttributes(attributes...), trace.WithLinks(links...))
	for _, c := range op.Outgoing {
		if own := trace.LinkFromContext(propagator.Extract(context.Background(), c)); own.SpanContext.IsValid() {
			span.AddLink(own)
		} else {
			propagator.Inject(ctx, c)
		}
	}
	return ctx, func(err error) {
		if err != nil {
			span.SetStatus(codes.Error, err.Error())
			span.SetAttributes(semconv.ErrorType(err))
		}
		span.End()
	}
}

var durations = promauto.NewHistogramVec(prometheus.HistogramOpts{Name: "amqpjms_operation_duration_seconds"},
	[]string{"operation", "destination", "failed"})

func measured(ctx context.Context, op *amqpjms.Operation) (context.Context, func(error)) {
	start := time.Now()
	return ctx, func(err error) {
		durations.WithLabelValues(op.Name, op.Destination.Name, strconv.FormatBool(err != nil)).Observe(time.Since(start).Seconds())
	}
}
