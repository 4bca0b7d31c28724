package boltqueue

import (
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/refqueue"
)

// A Consumer is a link that receives from a queue, or browses it.
type Consumer struct {
	q          *Queue
	heads      *refqueue.Consumer
	preSettled bool
}

// Attach is [refqueue.Queue.Attach]. Selectors read nothing from the file.
func (q *Queue) Attach(link amqpjms.Link) (*Consumer, error) {
	q.store.mu.Lock()
	defer q.store.mu.Unlock()
	if err := q.usable(); err != nil {
		return nil, err
	}
	preSettled := link.PreSettled
	link.PreSettled = false // Next settles the message, once it has read the body
	heads, err := q.heads.Attach(link)
	if err != nil {
		return nil, err
	}
	return &Consumer{q, heads, preSettled}, nil
}

// Next returns the consumer's next message with its body, and false if there is none for it now. It passes over a
// message that it cannot read; see [Config.Damaged]. It reads the file under the Store's lock.
func (c *Consumer) Next(now time.Time) (refqueue.Delivery, bool) {
	q := c.q
	q.store.mu.Lock()
	defer q.store.mu.Unlock()
	for q.usable() == nil {
		d, ok := c.heads.Next(now)
		if !ok {
			break
		}
		stored, err := q.load(d.ID)
		if err == nil {
			d.Encoded, err = d.WithBody(stored.Encoded)
		}
		switch {
		case err != nil && d.Ref == amqpjms.Ref{}: // a browser
			q.damaged(d.ID, err)
		case err != nil:
			q.setAside(d.ID, err)
			c.heads.Settle(d.Ref, amqpjms.Accepted)
		case c.preSettled:
			c.heads.Settle(d.Ref, amqpjms.Accepted)
			d.Ref = amqpjms.Ref{}
			return d, true
		default:
			return d, true
		}
	}
	return refqueue.Delivery{}, false
}

// Settle is [refqueue.Consumer.Settle]. The outcome goes to the file with the next batch.
func (c *Consumer) Settle(ref amqpjms.Ref, outcome amqpjms.Outcome) bool {
	c.q.store.mu.Lock()
	defer c.q.store.mu.Unlock()
	return c.q.usable() == nil && c.heads.Settle(ref, outcome)
}

// Close is [refqueue.Consumer.Close].
func (c *Consumer) Close() {
	c.q.store.mu.Lock()
	defer c.q.store.mu.Unlock()
	if c.q.usable() == nil {
		c.heads.Close()
	}
}
