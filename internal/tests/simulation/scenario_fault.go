package simulation

import (
	"slices"
	"time"
)

// fault plans when a fault strikes, and whom.
func (c *chooser) fault() fault {
	f := fault{client: pick(c.dice, c.clients...), frames: c.between(1, 40) - 1}
	f.at = f.client.start + c.within(c.within(c.span))
	if c.oneIn(2) {
		f.after, f.frames = pick(c.dice, "attach", "flow", "flow", "transfer", "disposition", "disposition", "end"), c.IntN(3)
	}
	return f
}

func (c *chooser) chooseFaults() {
	if c.load == long && !c.oneIn(3) {
		return
	}
	for range pick(c.dice, 0, 1, 1, 2, 3, 6) {
		f := c.fault()
		f.kind = pick(c.dice, stallUp, stallUp, stallDown, stallBoth, cut, cut, reset, reset, reset, blackout)
		switch f.kind {
		case cut:
			f.lasts = pick(c.dice, 0, c.within(10*time.Second))
		case reset:
			f.lasts = c.within(brokerPatience)
		case stallUp, stallDown, stallBoth:
			f.lasts = c.during(time.Second, 50*time.Second)
		}
		c.faults = append(c.faults, f)
	}
}

// chooseBrokerFaults adds alarms and closed links.
func (c *chooser) chooseBrokerFaults() {
	for range pick(c.dice, 0, 0, 0, 0, 1, 2, 4) {
		f := c.fault()
		f.kind = pick(c.dice, closedReceiver, closedReceiver, closedSender)
		c.faults = append(c.faults, f)
	}
	if c.quirks.closesWindows {
		for range pick(c.dice, 0, 1, 1, 3) {
			f := c.fault()
			f.kind, f.lasts = alarm, c.during(10*time.Millisecond, 90*time.Second)
			c.faults = append(c.faults, f)
		}
	}
}

// chooseBlockedLetters blocks the dead-letter and safety queues for minutes, and adds poison messages for them.
func (c *chooser) chooseBlockedLetters() {
	hasLetters := func(q *queuePlan) bool { return q.deadLetter || q.safety != nil }
	if !slices.ContainsFunc(c.inputs, hasLetters) || !c.oneIn(4) {
		return
	}
	rarity := c.between(2, 12)
	if c.load == long {
		rarity *= 20
	}
	for _, m := range c.messages {
		if slices.Contains(c.inputs, m.to) && hasLetters(m.to) && c.oneIn(rarity) {
			m.poison = true
		}
	}
	block := c.fault()
	if !c.oneIn(3) { // before any sender has credit
		block = fault{client: c.clients[0]}
	}
	block.kind, block.lasts = blockedLetters, c.during(3*copyLimit, 12*copyLimit)
	c.postponeInto(block)
	c.faults = append(c.faults, block)
}

// postponeInto moves some starts, stops and faults into a long fault. Most would otherwise come in its first seconds.
func (c *chooser) postponeInto(long fault) {
	from, delay := c.within(c.within(c.span)), c.within(long.lasts)
	for _, p := range c.clients {
		if p.start > from {
			p.start += delay
		}
		if p.stop > from {
			p.stop += delay
		}
	}
	for i := range c.faults {
		if f := &c.faults[i]; c.oneIn(2) {
			f.at, f.after, f.frames = long.at+c.within(long.lasts), heartbeat, 0
		}
	}
}
