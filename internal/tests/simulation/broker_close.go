package simulation

import (
	"cmp"
	"maps"
	"slices"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// closeLink closes a receiver or a sender of the connection, if it has one, as an administrator can. The
// broker lets go of the link at once, and ignores what is still on its way.
func (c *connection) closeLink(receiver bool) {
	links := slices.Collect(maps.Keys(c.senders))
	if receiver {
		links = slices.Collect(maps.Keys(c.receivers))
	}
	links = slices.DeleteFunc(links, (*protocol.Link).Detached)
	if len(links) == 0 {
		return
	}
	slices.SortFunc(links, func(a, b *protocol.Link) int { return cmp.Compare(a.Address, b.Address) })
	l := pick(c.chance, links...)
	c.event("", "the broker closes a link of %s to %s (a receiver: %t)", c.socket.name, l.Address, receiver)
	c.closed[l] = true
	l.Detach(true, protocol.Failure("amqp:link:detach-forced", nil))
	if r := c.receivers[l]; r != nil {
		r.takenBack = maps.Clone(r.unsettled)
		for _, e := range r.unsettled {
			e.lostSplits = len(e.splitFor)
		}
		r.leave()
	} else {
		c.senders[l].leave()
	}
	c.serve()
}

// closedSenders returns the number of senders that the broker has closed.
func (c *connection) closedSenders() (n int) {
	for l := range c.closed {
		if !l.Receiver {
			n++
		}
	}
	return n
}

// awaitsDetach reports whether the Client has yet to answer the close of a link.
func (c *connection) awaitsDetach() bool {
	for l := range c.closed {
		if c.senders[l] != nil || c.receivers[l] != nil {
			return true
		}
	}
	return false
}
