package simulation

import "time"

// chooseSafety decides what the broker does with the messages that are rejected or reach its limit, and who copies them.
func (c *chooser) chooseSafety() {
	for _, p := range c.clients {
		for i := range p.consumers {
			p.consumers[i].noSafetyCopy = c.oneIn(5)
		}
	}
	var shared *queuePlan
	if c.quirks.auditsRejected {
		shared = c.queue("ActiveMQ.DLQ", letters)
	}
	for _, q := range c.inputs {
		switch {
		case c.quirks.auditsRejected:
			q.safety, q.keepsRejected = shared, !c.oneIn(3)
			if !q.keepsRejected { // another service has rejected the same messages
				q.name = "Consumer." + q.name + ".VirtualTopic.events"
			}
		case c.quirks.hasQuorumQueues:
			q.safety, q.keepsRejected = c.queue(q.name+safetySuffix, missing), c.oneIn(5)
			if !q.keepsRejected && c.oneIn(4) {
				q.safety.kind = letters
			}
		}
		c.chooseHistory(q)
	}
	if c.quirks.hasQuorumQueues && c.oneIn(3) {
		c.manager = managerPlan{until: c.during(time.Second, 2*time.Minute), ignores: c.oneIn(2)}
	}
}

// chooseHistory makes some of a backlog non-persistent, and brings its first messages near the default limit.
func (c *chooser) chooseHistory(q *queuePlan) {
	for _, m := range q.backlog {
		m.transient = c.oneIn(2)
	}
	if !c.copiesAtLimit() || c.oneIn(3) {
		return
	}
	returns := c.deliveryLimit - c.between(1, 7)
	for _, m := range q.backlog[:c.between(1, len(q.backlog))] {
		m.returnedBefore = returns
		if c.oneIn(4) {
			m.handBacks = c.between(1, 8)
		}
	}
}
