package main

import (
	"context"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/amqpjms/amqpjms"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
)

func label(op *amqpjms.Operation) string {
	if op.Destination.Address != "" || op.Destination.Kind.IsTemporary() {
		return "" // as for a reply, where each requester can choose another name
	}
	return op.Destination.Name
}

func traced(ctx context.Context, op *amqpjms.Operation) (context.Context, func(error)) {
	propagator, kind, links := otel.GetTextMapPropagator(), trace.SpanKindProducer, []trace.Link{}
	attributes := []attribute.KeyValue{semconv.MessagingSystemNameJMS, semconv.MessagingOperationName(op.Name), semconv.MessagingDestinationName(op.Destination.Name),
		semconv.MessagingOperationTypeKey.String(strings.NewReplacer("request", "send", "reply", "send").Replace(op.Name))}
	for _, v := range op.Received {
		links = append(links, trace.LinkFromContext(propagator.Extract(context.Background(), v.Carrier())))
		kind, attributes = trace.SpanKindConsumer, append(attributes, attribute.Int("amqpjms.attempt", v.Attempt()))
	}
	if n := len(op.Received) + len(op.Outgoing); n > 1 {
		attributes = append(attributes, semconv.MessagingBatchMessageCount(n))
	} else if len(op.Received) == 1 {
		ctx = propagator.Extract(ctx, op.Received[0].Carrier())
	}
	ctx, span := otel.Tracer("amqpjms").Start(ctx, strings.TrimSpace(op.Name+" "+label(op)),
		trace.WithSpanKind(kind), trace.WithAttributes(attributes...), trace.WithLinks(links...))
	for _, c := range op.Outgoing {
		own := trace.LinkFromContext(propagator.Extract(context.Background(), c))
		if span.AddLink(own); !own.SpanContext.IsValid() {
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

var durations = promauto.NewHistogramVec(prometheus.HistogramOpts{Name: "amqpjms_operation_duration_seconds"}, []string{"operation", "destination", "failed"})

func measured(ctx context.Context, op *amqpjms.Operation) (context.Context, func(error)) {
	timer := prometheus.NewTimer(nil)
	return ctx, func(err error) {
		durations.WithLabelValues(op.Name, label(op), strconv.FormatBool(err != nil)).Observe(timer.ObserveDuration().Seconds())
	}
}
