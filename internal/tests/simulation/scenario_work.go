package simulation

import (
	"fmt"
	"time"
)

// mostOutputs is how many messages a handler sends at most, apart from a reply.
const mostOutputs = 3

// message plans a message, and for an input what its handler does.
func (c *chooser) message(to *queuePlan) *message {
	m := c.note(&message{label: fmt.Sprint("m", len(c.messages)), to: to})
	if to.kind != input && to.kind != direct {
		return m
	}
	m.takes = c.within(2 * c.takes)
	if c.load == heavy && to.transacted && !c.oneIn(4) { // so that outputs pile up behind the uplink
		m.size = 16
	}
	if c.failing {
		switch c.IntN(20) {
		case 0, 1:
			m.failures = c.between(1, 6)
		case 2:
			m.poison = true
		case 3:
			m.takes = c.during(time.Second, 10*time.Second)
		}
	}
	if to.transacted {
		for i := range pick(c.dice, 0, 1, 1, 1, 2, mostOutputs) {
			// Without Attempts, an output that is never taken would be retried for ever.
			o := c.output(fmt.Sprintf("%s.%d", m.label, i), c.oneIn(8), to.attempts > 0)
			o.input, m.outputs = m, append(m.outputs, o)
		}
	}
	return m
}

// output plans a message of a transaction. One that may fail has a bad schedule, or is refused.
func (c *chooser) output(label string, mayFail, mayBeRefused bool) *message {
	m := c.note(&message{label: label, to: pick(c.dice, c.healthy...)})
	switch {
	case !mayFail || !c.troubled:
	case c.quirks.schedulesAfterCommit && c.oneIn(3):
		m.scheduled = true
	case mayBeRefused:
		m.to = pick(c.dice, c.broken...)
	}
	return m
}

func (c *chooser) note(m *message) *message {
	m.size = c.size/2 + c.IntN(c.size)
	c.messages = append(c.messages, m)
	return m
}

// chooseCalls gives a Client a few bursts of calls, each of one method.
func (c *chooser) chooseCalls(p *clientPlan) {
	bursts := pick(c.dice, 0, 1, 1, 2)
	if c.inputs[0].kind == direct { // which has no backlog
		bursts += 3
	}
	for range bursts {
		method, after := pick(c.dice, send, send, sendAll, transact, transact, request, namedRequest), c.within(c.span)
		if method == namedRequest && !c.quirks.selects {
			method = request
		}
		calls, gap := c.between(1, 8), pick(c.dice, 0, c.within(8*c.network.delay), c.within(c.span/4))
		switch {
		case c.load == heavy:
			calls = c.between(1, 2)
		case method == namedRequest && c.oneIn(2): // more than there may be sessions
			calls, gap = c.between(10, 24), 0
		}
		hurried := c.oneIn(3)
		for range calls {
			call := callPlan{method: method, after: after, messages: c.messagesFor(method)}
			if hurried { // the deadline ends during the call
				call.deadline = 1 + c.within(14*c.network.delay+c.storeTime+c.network.timeFor(c.size*len(call.messages)))
			} else if kind := call.messages[0].to.kind; kind == full || kind == direct || call.messages[0].reply != nil || c.oneIn(4) {
				call.deadline = c.during(time.Second, time.Minute)
			}
			p.calls, after = append(p.calls, call), after+gap
		}
	}
}

func (c *chooser) messagesFor(method method) (messages []*message) {
	n, to := c.between(1, 8), pick(c.dice, pick(c.dice, c.healthy...), pick(c.dice, c.inputs...))
	if c.troubled && c.oneIn(3) {
		to = pick(c.dice, c.broken...)
	}
	switch method {
	case request, namedRequest:
		m := c.message(pick(c.dice, c.inputs...))
		m.reply = c.note(&message{label: m.label + ".reply", input: m})
		return []*message{m}
	case transact:
		for range n {
			messages = append(messages, c.output(fmt.Sprint("m", len(c.messages)), c.oneIn(4), true))
		}
	case send:
		n = 1
		fallthrough
	case sendAll:
		group := pick(c.dice, "", fmt.Sprint("g", c.IntN(3)))
		for range n {
			m := c.message(to)
			m.group, messages = group, append(messages, m)
		}
	}
	return messages
}
