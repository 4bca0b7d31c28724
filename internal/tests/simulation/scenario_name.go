package simulation

import (
	"slices"
	"time"
)

// chooseService decides how Artemis's management service treats the questions about names.
func (c *chooser) chooseService() {
	if !c.quirks.routesByAddress {
		return
	}
	q := c.queue(serviceAddress, pick(c.dice, missing, forbidden, service, service, service, service, service, service))
	if q.kind != service {
		return
	}
	delay := pick(c.dice, never, c.during(100*time.Millisecond, 2*attachLimit))
	switch c.IntN(4) {
	case 0: // it answers at once
	case 1:
		c.lateness = lateness{until: never, delay: delay}
	default:
		from := c.within(c.span)
		c.lateness = lateness{from, from + c.during(time.Second, time.Minute), delay}
	}
	if used := c.usedQueues(); len(used) > 0 && !c.oneIn(4) {
		c.misnamed, c.repairedAt = pick(c.dice, used...), c.within(c.span)+c.during(time.Second, 2*time.Minute)
		c.chooseFailover()
	}
}

// chooseFailover cuts connections just when the service becomes late, as a failover to a busy backup does. A refusal must
// then outlast both the connection and the failed question. Other faults would rarely come at that time.
func (c *chooser) chooseFailover() {
	if c.lateness.from == 0 || c.oneIn(3) {
		return
	}
	c.repairedAt = max(c.repairedAt, c.lateness.until)
	for _, p := range c.clients {
		if p.ending == stays {
			c.faults = append(c.faults, fault{kind: cut, client: p, at: c.lateness.from})
		}
	}
}

// usedQueues returns the working queues that Clients send to by name, once for each planned message or dead letter.
func (c *chooser) usedQueues() (used []*queuePlan) {
	for _, m := range c.messages {
		if m.to == nil {
			continue
		}
		if m.poison && m.to.deadLetter {
			used = append(used, c.queues[0])
		}
		if m.to.kind == plain || m.to.kind == small || m.to.kind == input && !slices.Contains(m.to.backlog, m) {
			used = append(used, m.to)
		}
	}
	return used
}
