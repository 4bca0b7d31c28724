package simulation

import (
	"fmt"
	"time"
)

// A load is the general shape of a scenario's work.
type load int

const (
	light load = iota // many small messages
	heavy             // few messages, each of which keeps the network busy for about a second
	long              // a backlog of groups, several windows long, for replicas that come and go
	flood             // a backlog whose handlers are quick, and send to a small queue in their transactions
)

// A chooser makes a scenario. It switches each kind of trouble on for only some of them, as one kind
// tends to hide another.
type chooser struct {
	dice
	scenario
	load load

	size     int           // of a usual message
	takes    time.Duration // a usual handler
	span     time.Duration // about how long the work takes
	failing  bool          // some handlers fail
	troubled bool          // some messages are for destinations that take nothing

	inputs, healthy, broken []*queuePlan
}

func choose(seed int) *scenario {
	c := &chooser{dice: newDice(seed)}
	c.chooseBroker()
	c.chooseLoad()
	c.chooseQueues()
	c.chooseClients()
	c.chooseFaults()
	c.chooseWrapping()
	c.chooseLimits()
	c.chooseSafety()
	c.chooseBrokerFaults()
	c.chooseBlockedLetters()
	c.chooseWaits()
	c.chooseHooks()
	c.chance = c.dice

	c.dice = newSideDice(seed)
	c.chooseLateFailures()
	c.chooseStopCues()
	c.chooseVisitor()
	c.chooseService()
	return &c.scenario
}

// chooseWrapping adds what libraries use that wrap a Client.
func (c *chooser) chooseWrapping() {
	for _, p := range c.clients {
		for i := range p.consumers {
			p.consumers[i].listens = c.oneIn(2)
		}
	}
	if !c.oneIn(4) {
		return
	}
	for _, m := range c.messages {
		if m.isForHandler() && c.oneIn(10) {
			m.handBacks = c.between(1, 6)
		}
	}
}

// chooseHooks gives the Clients of some scenarios a hook for ClientOptions.Observe.
func (c *chooser) chooseHooks() {
	if !c.oneIn(4) {
		return
	}
	for _, p := range c.clients {
		p.hook = &hookPlan{rarity: c.between(4, 40), chance: newDice(c.Int())}
	}
}

// chooseLimits sets the broker's limits. Some are far below its default, so that the work reaches them.
func (c *chooser) chooseLimits() {
	if c.quirks.closesWindows {
		c.window = pick[uint32](c.dice, 8, 400)
	}
	if c.quirks.defaultLimit > 0 {
		c.deliveryLimit = pick(c.dice, c.quirks.defaultLimit, c.between(2, 5))
	}
}

func (c *chooser) chooseBroker() {
	c.quirks = pick(c.dice, artemis(), artemis(), classic(), classic(), classic(), brokerJ(), brokerJ(), rabbitMQ(), rabbitMQ(), router())
	if c.quirks.name == artemis().name && c.oneIn(3) { // its address-full-policy FAIL
		c.quirks.whenFull = rejects
	}
	c.sessions, c.credit = c.quirks.sessions, pick(c.dice, 10, 1000)
	c.maxFrame = pick(c.dice, 1<<10, 128<<10, 128<<10)
	if c.oneIn(6) {
		c.sessions = c.fewSessions()
	}
	c.storeTime = pick(c.dice, 0, c.during(time.Millisecond, 50*time.Millisecond))
}

// fewSessions is enough for two consumers, a temporary queue, and a transaction of a handler.
func (c *chooser) fewSessions() int { return c.between(8, 16) }

func (c *chooser) chooseLoad() {
	c.network = networkPlan{c.during(100*time.Microsecond, 150*time.Millisecond), c.between(256<<10, 100<<20), c.between(8<<10, 256<<10)}
	c.size, c.takes = c.between(16, 2000), c.during(100*time.Microsecond, 300*time.Millisecond)
	c.failing, c.troubled = c.oneIn(2), c.oneIn(3)
	switch n := c.IntN(100); {
	case n < 30:
		c.load = heavy
	case n < 38:
		c.load = long
	case n < 48 && c.quirks.keepsTransactions():
		c.load = flood
	}
	switch c.load {
	case flood:
		c.takes = c.during(100*time.Microsecond, 3*time.Millisecond)
	case heavy:
		c.network.bandwidth = c.between(8<<10, 24<<10)
		if c.oneIn(100) {
			c.network.bandwidth = 512 << 10
		}
		c.maxFrame = max(c.maxFrame, c.network.bandwidth/2)
		c.network.buffer, c.size = c.network.bandwidth/c.between(1, 4), c.network.bandwidth*c.between(4, 20)/10
	case long:
		c.size, c.takes, c.failing, c.troubled = 16, c.during(time.Millisecond, 30*time.Millisecond), false, false
		c.network.delay = min(c.network.delay, 10*time.Millisecond)
	}
}

func (c *chooser) queue(name string, kind queueKind) *queuePlan {
	q := &queuePlan{name: name, kind: kind}
	c.queues = append(c.queues, q)
	return q
}

func (c *chooser) chooseQueues() {
	c.queue(deadLetters, letters)
	c.queue(namedReplies, plain)
	for i := range pick(c.dice, 1, 1, 2, 3, 8) {
		c.healthy = append(c.healthy, c.queue(fmt.Sprint("out", i), plain))
	}
	if c.load == flood || c.load != long && c.oneIn(3) {
		q := c.healthy[0]
		q.kind, q.limit, q.pace = small, c.room(), c.during(time.Millisecond, 100*time.Millisecond)
	}
	if c.oneIn(3) {
		c.healthy = append(c.healthy, c.queue("news", topic))
	}
	for _, kind := range []queueKind{full, missing, forbidden, unstorable} {
		c.broken = append(c.broken, c.queue(string(kind), kind))
	}
	if c.quirks.rejectsPartly {
		c.broken = append(c.broken, c.queue("crowded", crowded))
	}
	if c.quirks.releasesBeforeDetach {
		c.broken = append(c.broken, c.queue("unroutable", unroutable))
	}
	c.chooseInput("in0")
	if c.load == light && c.oneIn(3) {
		c.chooseInput("in1")
	}
}

// room returns the limit of a small queue, which the outputs of one input do not reach by themselves.
func (c *chooser) room() int { return (2*c.size + overhead) * mostOutputs * c.between(1, 3) }

func (c *chooser) chooseInput(name string) {
	q := c.queue(name, input)
	c.inputs = append(c.inputs, q)
	q.attempts, q.deadLetter = pick(c.dice, 0, 0, 1, 2, 5), !c.oneIn(3)
	if c.quirks.passesOutcomes && c.oneIn(2) {
		q.kind, c.failing = direct, true
		c.span += 8*c.takes + time.Second
		return
	}
	q.transacted = c.oneIn(2) && (c.quirks.keepsTransactions() || c.oneIn(3))
	n, groups := c.between(2, 60), pick(c.dice, 0, 1, 3, 10)
	switch c.load {
	case heavy:
		n = c.between(3, 16)
	case flood:
		n, q.transacted = c.between(40, 120), true
	case long:
		n, groups, q.transacted = c.between(300, 700), c.between(4, 20), false
	}
	for range n {
		m := c.message(q)
		if groups > 0 && (c.load == long || !c.oneIn(8)) {
			m.group = fmt.Sprint("g", c.IntN(groups))
		}
		q.backlog = append(q.backlog, m)
	}
	if c.load == light && c.oneIn(8) && c.isConsumed(q) {
		q.limit = c.room()
	}
	each := c.takes/2 + c.network.delay + 2*c.network.timeFor(c.size)
	c.span += time.Duration(n) * each
}

// chooseClients makes services, each of which is a Client and those that replace it. The last Client of
// the first service consumes every queue, so that all work can end.
func (c *chooser) chooseClients() {
	c.span += 20 * c.network.delay
	services := pick(c.dice, 1, 1, 2, 2, 3)
	for service := range services {
		var start time.Duration
		if service > 0 && c.oneIn(2) {
			start = c.within(c.span)
		}
		id := pick(c.dice, "", "", "", fmt.Sprint("service", service))
		lives := pick(c.dice, 1, 1, 2, 3)
		if c.load == long {
			lives = c.between(2, 4)
		}
		for life := range lives {
			p := &clientPlan{name: fmt.Sprintf("%c%d", 'A'+service, life+1), id: id, start: start, ending: stays}
			if life < lives-1 || service > 0 && c.oneIn(2) {
				p.stop, p.ending = start+c.within(c.span), pick(c.dice, closes, closes, cancels, cancels, isKilled)
				start = p.stop + pick(c.dice, 0, c.within(c.span/2), c.within(3*time.Second))
			}
			if c.oneIn(5) {
				p.maxSessions = uint16(c.fewSessions())
			}
			for _, q := range c.inputs {
				if service == 0 || !c.oneIn(3) {
					p.consumers = append(p.consumers, c.consumer(q))
				}
			}
			if c.load != long {
				c.chooseCalls(p)
			}
			c.clients = append(c.clients, p)
		}
	}
}

func (c *chooser) consumer(q *queuePlan) consumerPlan {
	p := consumerPlan{from: q, handlers: pick(c.dice, 1, 2, 4, 8), slowness: pick(c.dice, 1, 1, 1, 10), stubborn: c.oneIn(4)}
	if c.load == long {
		return p
	}
	if !q.transacted && c.oneIn(3) {
		p.batch = c.between(2, 20)
	}
	if c.oneIn(4) {
		p.held = max(p.handlers, p.batch) * c.between(1, 8)
	}
	if c.oneIn(8) {
		p.limit = c.between(1, 30)
	}
	if c.oneIn(6) {
		p.grace = c.during(10*time.Millisecond, 5*time.Second)
	}
	p.untilEmpty = !c.quirks.answersDrainsItself && c.oneIn(3)
	return p
}
