package amqpjmsotel

import (
	"cmp"
	"slices"

	"github.com/amqpjms/amqpjms"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
)

// Options are the settings of [Observe] and [RecordStatus]. A nil *Options uses OpenTelemetry's global settings.
type Options struct {
	TracerProvider trace.TracerProvider // if nil, the global one
	MeterProvider  metric.MeterProvider // if nil, the global one

	// Propagator reads and writes a message's trace context. If it is nil, the global propagator is used, which passes no
	// trace on until you call otel.SetTextMapPropagator.
	Propagator propagation.TextMapPropagator

	// Attributes are added to every span and metric, except amqpjms.client.expected, which describes the whole process. The
	// metrics of [RecordStatus] already name the broker, so that a bridge's healthy side does not hide the other. If a process
	// has several Clients of the same broker, give each its own Attributes to tell them apart.
	Attributes []attribute.KeyValue

	// Template returns the name that metrics and span names use for a destination, or "" to omit the destination. Each name
	// makes a series of its own, so set Template if you make up names, and return for example "orders.{customer}". If it is
	// nil, they use the destination's name. If Template changes or omits a name, metrics omit the consumer's
	// subscription too, whose name may also be made up. Template can be called concurrently.
	//
	// A temporary destination is always omitted. So is the destination of a reply, and of any other send to a Destination
	// that has an Address, because each requester can choose another name. So answer requests with Reply, because a Send to
	// View.ReplyTo can make a series for each requester's queue.
	Template func(amqpjms.Destination) string
}

// withDefaults returns a copy of o, which may be nil, without nil providers.
func (o *Options) withDefaults() Options {
	own := *cmp.Or(o, &Options{})
	if own.TracerProvider == nil {
		own.TracerProvider = otel.GetTracerProvider()
	}
	if own.MeterProvider == nil {
		own.MeterProvider = otel.GetMeterProvider()
	}
	if own.Propagator == nil {
		own.Propagator = otel.GetTextMapPropagator()
	}
	own.Attributes = slices.Clone(own.Attributes)
	return own
}

const scope = "github.com/amqpjms/amqpjms/amqpjmsotel"

func (o *Options) tracer() trace.Tracer {
	return o.TracerProvider.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL))
}

func (o *Options) meter() metric.Meter {
	return o.MeterProvider.Meter(scope, metric.WithSchemaURL(semconv.SchemaURL))
}
