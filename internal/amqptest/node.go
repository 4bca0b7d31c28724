package amqptest

import "time"

// A Node is a queue of the test's own; see [Broker.Node]. The broker calls it and its Sources under
// one lock.
type Node interface {
	Publish(message []byte)

	// Attach returns the Source for the encoded attach of a receiver.
	Attach(attach []byte) Source

	// Advance does what is due, and returns when to call it again, or the zero Time.
	Advance() time.Time
}

// A Source is a Node's end of a receiver's link.
type Source interface {
	// Next returns the next message, or nil. If settle is nil, the message is sent settled.
	Next() (message []byte, settle func(Disposition))

	// Close reports that the link has ended. Its unsettled messages get no Disposition.
	Close()
}

// A Disposition is the outcome that a receiver gave a message. The zero value is released.
type Disposition struct {
	Accepted, Rejected        bool
	Failed, UndeliverableHere bool // of modified
}

// serveNode sends what the Node has for the receivers, now and when its next timer ends.
func (b *Broker) serveNode() {
	if b.Node == nil {
		return
	}
	if b.nodeTimer != nil {
		b.nodeTimer.Stop()
	}
	if next := b.Node.Advance(); !next.IsZero() && len(b.live) > 0 {
		b.nodeTimer = time.AfterFunc(time.Until(next), func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.serveNode()
		})
	}
	for _, c := range b.live {
		for _, l := range c.links {
			l.serveNode()
		}
	}
}

func (l *link) serveNode() {
	for l.node != nil && l.Credit() > 0 {
		body, settle := l.node.Next()
		if body == nil {
			return
		}
		l.send(message{body: body, settle: settle}, settle == nil)
	}
}
