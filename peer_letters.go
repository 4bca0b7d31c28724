package amqpjms

import "strings"

// This file holds what is known of the products' dead-letter queues.

// routesByAddress reports whether the peer takes a link's target for an address, and drops a message if that address has
// no queue, although a queue of that name exists.
func (p *Peer) routesByAddress() bool { return p.Product == productArtemis }

// namesOneQueue reports whether a queue's name has no wildcard, list or other syntax that could reach more than that queue.
func (p *Peer) namesOneQueue(name string) bool {
	switch p.Product {
	case productArtemis: // ADDRESS::QUEUE is one queue
		return !strings.ContainsAny(name, "#*")
	case productRabbitMQ: // such a name is taken for an address
		return !strings.HasPrefix(name, exchangesV2) && !strings.HasPrefix(name, RabbitMQ().QueuePrefix)
	}
	return !p.readsSyntaxIn(name)
}

// consumesOnlyQueues reports whether every consumer's source is a queue, so that a dead letter need not say so.
func (p *Peer) consumesOnlyQueues() bool { return p.Product == productRabbitMQ }

// runsDrySilently reports whether the peer can say that a queue is empty although it has more messages. Classic shows a
// browser only one page, and shows a consumer that settles nothing only what fits in its memory.
func (p *Peer) runsDrySilently() bool { return p.Product == productActiveMQ }

// limitsDeliveries reports whether the peer has browsers, and by default limits how often a consumer may fail to settle a
// message, even in a dead-letter queue.
func (p *Peer) limitsDeliveries() bool { return p.Product == productArtemis }

// describesQueues reports whether the peer has a management node that gives a queue's type and length.
func (p *Peer) describesQueues() bool { return p.Product == productRabbitMQ }

// quorumCountsReleases reports whether the properties of an open frame name a RabbitMQ whose quorum queues count a release
// toward their delivery limit. From 4.3 on, they count only a failed delivery or a lost link (rabbit_fifo.erl).
func quorumCountsReleases(properties map[string]any) bool {
	return !announcedVersion(properties).atLeast(4, 3)
}

// withoutAddress returns the name that identifies a queue. On Artemis, that is the second part of ADDRESS::QUEUE.
func (p *Peer) withoutAddress(name string) string {
	if _, queue, isQualified := strings.Cut(name, "::"); isQualified && p.routesByAddress() {
		return queue
	}
	return name
}
