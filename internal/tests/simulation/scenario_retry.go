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
			p.cue = stopCue{pick(c.dice, requestedWait, requestedWait, repeatedAttempt), c.between(1, 4), c.Float64()}
		}
	}
}
