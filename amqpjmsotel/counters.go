package amqpjmsotel

import (
	"context"
	"sync"

	"github.com/amqpjms/amqpjms"
	"go.opentelemetry.io/otel/metric"
)

// counters passes a Client's counts on to a provider, which keeps the totals. An observable counter would fall when a consumer
// or one of several Clients goes away. Prometheus would take that for a restart, and count the others' messages again.
type counters struct {
	*Options
	client *amqpjms.Client

	mu                                 sync.Mutex // each reader collects by itself, and a consumer can end at any time
	last                               amqpjms.Status
	reconnects, sent, notSent, unknown metric.Int64Counter
	handled, retried, givenUp          consumerCounter
}

func newCounters(client *amqpjms.Client, o *Options, in *instruments) *counters {
	ofConsumers := func(name, description string) consumerCounter {
		return consumerCounter{in.counter(name, "{message}", description), map[place]int64{}}
	}
	return &counters{
		Options: o, client: client,

		reconnects: in.counter("amqpjms.client.reconnects", "{reconnect}", "Connections that have replaced a lost one."),
		sent:       in.counter("amqpjms.client.sent", "{message}", "Messages that the broker has accepted."),
		notSent:    in.counter("amqpjms.client.not_sent", "{message}", "Messages that have failed, and will not arrive."),
		unknown:    in.counter("amqpjms.client.outcome_unknown", "{message}", "Messages that have failed, but may arrive."),

		handled: ofConsumers("amqpjms.consumer.handled", "Messages that were handled and settled."),
		retried: ofConsumers("amqpjms.consumer.retried", "Retries of messages."),
		givenUp: ofConsumers("amqpjms.consumer.given_up", "Messages that were rejected or dead-lettered."),
	}
}

// update adds what is new in the Client's Status, and returns that Status. It takes the Status under the lock, so that a
// consumer whose final counts it already has cannot appear there.
func (c *counters) update() amqpjms.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, s, whole := context.Background(), c.client.Status(), metric.WithAttributes(c.Attributes...)
	c.reconnects.Add(ctx, s.Reconnects-c.last.Reconnects, whole)
	c.sent.Add(ctx, s.Sent-c.last.Sent, whole)
	c.notSent.Add(ctx, s.NotSent-c.last.NotSent, whole)
	c.unknown.Add(ctx, s.Unknown-c.last.Unknown, whole)
	c.last = s
	for p, running := range c.byPlace(s.Consumers) {
		c.advance(p, running, amqpjms.ConsumerStatus{})
	}
	return s
}

// finish adds what is new in the final counts of a consumer.
func (c *counters) finish(ended amqpjms.ConsumerStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance(c.placeOf(ended.Consumer.Destination, ended.Consumer.Subscription), amqpjms.ConsumerStatus{}, ended)
}

func (c *counters) advance(p place, running, ended amqpjms.ConsumerStatus) {
	attributes := metric.WithAttributes(c.attributesOf(p)...)
	c.handled.advance(p, running.Handled, ended.Handled, attributes)
	c.retried.advance(p, running.Retried, ended.Retried, attributes)
	c.givenUp.advance(p, running.GivenUp, ended.GivenUp, attributes)
}

// A consumerCounter adds up one count of consumers that come and go.
type consumerCounter struct {
	total metric.Int64Counter
	added map[place]int64 // how much the total has beyond the final counts of ended consumers
}

// advance raises a place's total to the final counts of its ended consumers, plus running. The caller may know only some of
// the running consumers, as when one is ending. The total is then low until the next collection, but never too high.
func (c consumerCounter) advance(p place, running, ended int64, attributes metric.AddOption) {
	gain := max(running+ended-c.added[p], 0)
	c.total.Add(context.Background(), gain, attributes)
	c.added[p] += gain - ended
	if c.added[p] == 0 {
		delete(c.added, p)
	}
}
