package simulation

import "time"

// chooseWaits lets the handlers of some messages return RetryAfter. Most waits are about as long as the work,
// so that they end among other messages, or meet a stop or a fault.
func (c *chooser) chooseWaits() {
	if !c.oneIn(3) {
		return
	}
	rarity, longest := c.between(2, 12), pick(c.dice, 10*c.takes, c.span, c.span, 15*time.Minute)
	if c.load == long {
		rarity *= 20
	}
	for _, m := range c.messages {
		if !m.isForHandler() {
			continue
		}
		if c.oneIn(rarity) {
			m.failures = c.between(1, 5)
		}
		if !c.oneIn(4) {
			m.wait, m.givesNoReason = c.during(longest/1000, longest), c.oneIn(4)
		}
	}
}

// chooseLateFailures lets the handlers of some messages send before they fail.
func (c *chooser) chooseLateFailures() {
	for _, m := range c.messages {
		m.sendsFirst = m.isForHandler() && c.oneIn(2)
	}
}

// chooseStopCues lets a retry bring the stop of some Clients forward. A planned time would rarely meet one.
func (c *chooser) chooseStopCues() {
	for _, p := range c.clients {
		if p.ending != stays && c.oneIn(2) {
			p.cue = c.stopCue()
		}
	}
}

func (c *chooser) stopCue() stopCue {
	return stopCue{pick(c.dice, requestedWait, successfulRetry), c.between(1, 3), c.Float64()}
}

// chooseVisitor adds a Client that stays long enough for its cue to come, and enough retries for that. Its connection has
// no fault, so the judge can demand the most of its stop. A long backlog has enough replicas already.
func (c *chooser) chooseVisitor() {
	if c.load == long || !c.oneIn(3) {
		return
	}
	p := &clientPlan{name: "V1", stop: c.span + c.within(time.Minute), ending: pick(c.dice, closes, cancels), cue: c.stopCue()}
	for _, q := range c.inputs {
		consumer := c.consumer(q)
		consumer.listens = c.oneIn(2)
		p.consumers = append(p.consumers, consumer)
		for _, m := range q.backlog {
			if m.failures == 0 && c.oneIn(2) {
				m.failures, m.wait = 1, c.during(time.Millisecond, time.Second)
			}
		}
	}
	c.clients = append(c.clients, p)
}
