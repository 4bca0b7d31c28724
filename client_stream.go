package amqpjms

import (
	"sync"

	"github.com/Azure/go-amqp"
)

// RabbitMQ's names for the offset of a message in a stream, and for the offset at which a link starts.
const (
	annotationStreamOffset = "x-stream-offset"
	filterStreamOffset     = "rabbitmq:stream-offset-spec"
)

// A streamPosition remembers, for one call of Consume, where to go on in a stream of RabbitMQ. The broker
// does not: it redelivers nothing, and starts each link at the end. A source counts as a stream once a
// message has had an offset. If that was only a copy from a stream, the queue ignores the filter.
//
// A nil *streamPosition notes nothing.
type streamPosition struct {
	mu        sync.Mutex
	known     bool
	next      int64           // after the last message of the link, or where that started
	unsettled map[*work]int64 // the offsets of the link's messages that must come again if it is lost
}

// arrived notes a message. One whose offset cannot be read comes no earlier than the next.
func (p *streamPosition) arrived(w *work, preSettled bool) {
	if p == nil {
		return
	}
	offset, ok := streamOffset(w.view)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case ok:
		p.known, p.next = true, offset+1
	case p.known:
		offset = p.next
	default:
		return
	}
	if preSettled { // at most once
		return
	}
	if p.unsettled == nil {
		p.unsettled = map[*work]int64{}
	}
	p.unsettled[w] = offset
}

func streamOffset(v View) (offset int64, ok bool) {
	if v.raw == nil {
		return 0, false
	}
	value, _ := v.raw.Annotation(annotationStreamOffset) // the handler's policy deals with a malformed message
	offset, ok = value.Int()
	return offset, ok && offset >= 0
}

// settled notes messages that need not come again.
func (p *streamPosition) settled(works []*work) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range works {
		delete(p.unsettled, w)
	}
}

// ended goes back to the oldest unsettled message of a link that has ended with err. If the stream was
// deleted, one that takes its name counts from 0 again.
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

// resuming returns a ConsumeOptions.Link that calls adjust, which may be nil, and then adds the position
// unless the link has an offset already.
func (p *streamPosition) resuming(adjust func(*amqp.ReceiverOptions)) func(*amqp.ReceiverOptions) {
	return func(o *amqp.ReceiverOptions) {
		if adjust != nil {
			adjust(o)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.known && filterSet(o.Filters)[filterStreamOffset] == nil {
			// The copy leaves alone a slice that adjust may share between consumers.
			o.Filters = append([]amqp.LinkFilter{amqp.NewLinkFilter(filterStreamOffset, 0, uint64(p.next))}, o.Filters...)
		}
	}
}

// filterSet returns the map that filters write. It is generic because go-amqp does not export that type.
func filterSet[F ~func(M), M ~map[K]V, K comparable, V any](filters []F) M {
	set := M{}
	for _, add := range filters {
		add(set)
	}
	return set
}
