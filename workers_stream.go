package amqpjms

import "sync"

// A streamPosition remembers, for one call of Consume, where to go on in a stream of RabbitMQ. The broker
// does not: it redelivers nothing, and starts each link at the end. If the source turns out to be a queue with
// a copy from a stream, that ignores the filter.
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
