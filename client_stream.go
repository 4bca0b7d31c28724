package amqpjms

import (
	"slices"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/transport"
)

// This file carries a streamPosition from one link of a consumer to the next.

// filterStreamOffset is RabbitMQ's filter for the offset at which a link starts.
const filterStreamOffset = "rabbitmq:stream-offset-spec"

// sourceKind reports whether a link is attached to a stream.
func (k *connection) sourceKind(l *transport.Link) sourceKind {
	if !k.has((*Peer).hasStreams) {
		return sourceQueue
	}
	version, _ := k.amqp.Properties()["version"].(string)
	offer := l.Offer()
	return rabbitSourceKind(version, offer.DistributionMode, offer.Capabilities)
}

// ended moves the position back to the oldest unsettled message of a link that has ended with err. If the
// stream was deleted, the position becomes 0, where a new stream of that name starts.
func (p *streamPosition) ended(err error) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, offset := range p.unsettled {
		p.next = min(p.next, offset)
	}
	clear(p.unsettled)
	if isCondition(err, amqp.ErrCondResourceDeleted) {
		p.next = 0
	}
}

// resuming returns a function for ConsumeOptions.Link. The function calls adjust, which may be nil, and then
// adds the position unless the link has an offset already.
func (p *streamPosition) resuming(adjust func(*amqp.ReceiverOptions)) func(*amqp.ReceiverOptions) {
	return func(o *amqp.ReceiverOptions) {
		if adjust != nil {
			adjust(o)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		setsOffset := func(f amqp.LinkFilter) bool { return goamqp.SetsFilter(f, filterStreamOffset) }
		if p.known && !slices.ContainsFunc(o.Filters, setsOffset) {
			// The copy leaves alone a slice that adjust may share between consumers.
			o.Filters = append([]amqp.LinkFilter{amqp.NewLinkFilter(filterStreamOffset, 0, uint64(p.next))}, o.Filters...)
		}
	}
}
