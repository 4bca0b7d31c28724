package amqptest

import (
	"math"
	"slices"
	"strings"
)

// A queue holds the messages and receivers of a queue or subscription.
type queue struct {
	messages []message
	count    int // of all there were
	returns  int
	links    []*link
	address  string
	durable  bool
}

// A message has a place, by which its queue is sorted.
type message struct {
	place  int
	body   []byte
	settle func(Disposition) // if it comes from a Node
}

func (q *queue) add(body []byte) {
	q.count++
	q.messages = append(q.messages, message{place: q.count, body: body})
	q.deliver()
}

func (b *Broker) takeBack(q *queue, m message, failed bool) {
	if b.Redeliver != nil {
		m.body = b.Redeliver(m.body, failed)
	}
	if b.ReturnsBehind {
		q.returns++
		m.place = math.MinInt/2 + q.returns
	}
	i, _ := slices.BinarySearchFunc(q.messages, m, func(a, b message) int { return a.place - b.place })
	q.messages = slices.Insert(q.messages, i, m)
}

func (b *Broker) publish(address string, message []byte) {
	if b.Node != nil {
		b.Node.Publish(message)
		b.serveNode()
		return
	}
	if queues, ok := b.topics[address]; ok {
		for _, q := range queues {
			q.add(message)
		}
		return
	}
	b.queue(address).add(message)
}

func (b *Broker) queue(address string) *queue {
	if b.queues == nil {
		b.queues = map[string]*queue{}
	}
	if b.queues[address] == nil {
		b.queues[address] = &queue{address: address}
	}
	return b.queues[address]
}

func isTopic(capability string) bool { return strings.HasSuffix(capability, "topic") }

func (b *Broker) topic(address string) {
	if b.topics == nil {
		b.topics = map[string][]*queue{}
	}
	if _, ok := b.topics[address]; !ok {
		b.topics[address] = nil
	}
}

// source returns the queue of a receiver: for a topic, its subscription.
func (c *connection) source(a Attach) *queue {
	b := c.broker
	if !slices.ContainsFunc(a.Capabilities, isTopic) {
		if a.Browses {
			return &queue{address: a.Address, messages: slices.Clone(b.queue(a.Address).messages)}
		}
		return b.queue(a.Address)
	}
	b.topic(a.Address)
	shared := slices.Contains(a.Capabilities, "shared")
	if !a.Durable && !shared {
		q := &queue{address: a.Address}
		b.topics[a.Address] = append(b.topics[a.Address], q)
		return q
	}
	key := c.key(a)
	q := b.kept[key]
	if q == nil || q.address != a.Address {
		if b.kept == nil {
			b.kept = map[string]*queue{}
		}
		q = &queue{address: a.Address, durable: a.Durable}
		b.kept[key] = q
		b.topics[a.Address] = append(b.topics[a.Address], q)
	}
	return q
}

// key returns the identity of a subscription: its name without the suffix and, unless it is global,
// the client id.
func (c *connection) key(a Attach) string {
	name, suffix, _ := strings.Cut(a.Name, "|")
	if strings.Contains(suffix, "volatile") {
		name += "|volatile"
	}
	if slices.Contains(a.Capabilities, "global") {
		return name
	}
	return c.container + "/" + name
}

// deliver sends messages in turn to links with credit.
func (q *queue) deliver() {
	for len(q.messages) > 0 {
		i := slices.IndexFunc(q.links, func(l *link) bool { return l.Credit() > 0 })
		if i < 0 {
			return
		}
		l := q.links[i]
		q.links = append(slices.Delete(q.links, i, i+1), l)
		m := q.messages[0]
		q.messages = q.messages[1:]
		l.send(m, l.answer.PreSettles)
	}
}
