package amqptest

import "github.com/amqpjms/amqpjms/internal/amqptest/protocol"

// Cut drops every connection without a close.
func (b *Broker) Cut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.live {
		c.socket.Close()
	}
}

// offerCut asks Broker.CutsAfter about a frame. What was written before a cut still arrives.
func (c *connection) offerCut(f protocol.Frame, fromClient bool) {
	if cuts := c.broker.CutsAfter; cuts != nil && f.Name() != "" && cuts(c.describe(f), fromClient) {
		c.out <- nil
		c.out = nil
	}
}

// Detach detaches the links of an address without closing them. A client that answers with a closing
// detach deletes its durable subscription.
func (b *Broker) Detach(address string) { b.DetachWith(address, nil) }

// DetachWith is like Detach with an error from [Failure].
func (b *Broker) DetachWith(address string, failure []byte) {
	b.eachLink(address, func(l *link) { l.Detach(false, failure) })
}

// Delete closes the links of an address, as a broker does when their queue is deleted. The messages stay.
func (b *Broker) Delete(address string) { b.CloseWith(address, Failure("amqp:resource-deleted", nil)) }

// CloseWith closes the links of an address with an error from [Failure].
func (b *Broker) CloseWith(address string, failure []byte) {
	b.eachLink(address, func(l *link) { l.Detach(true, failure) })
}

// EndSessions ends the sessions that have a link of an address, with an error from [Failure], or with none.
func (b *Broker) EndSessions(address string, failure []byte) {
	b.eachLink(address, func(l *link) { l.EndSession(failure) })
}

// Abort starts and aborts a delivery to each receiver of an address that has credit.
func (b *Broker) Abort(address string, start []byte) {
	b.eachLink(address, func(l *link) {
		if l.Receiver && l.Credit() > 0 {
			l.Deliver(protocol.Delivery{Message: start, Aborted: true})
		}
	})
}

// Unblock grants credit to the senders of an address; see Answer.Blocked, TakeCredit and TakeWindow.
func (b *Broker) Unblock(address string) {
	b.eachLink(address, func(l *link) {
		if !l.Receiver {
			l.answer.Blocked = false
			l.Grant(window)
		}
	})
}

// TakeCredit takes back the credit of the senders of an address, as if all their messages so far were
// still on their way.
func (b *Broker) TakeCredit(address string) { b.restrict(address, protocol.OpenWindow, 0) }

// TakeWindow is like TakeCredit for the windows of their sessions.
func (b *Broker) TakeWindow(address string) { b.LimitWindow(address, 0) }

// LimitWindow lets the sessions of the senders of an address have so many transfer frames since they began.
func (b *Broker) LimitWindow(address string, frames uint32) { b.restrict(address, frames, window) }

// Grant gives the senders of an address credit for n messages, and no more after those.
func (b *Broker) Grant(address string, n int) {
	b.eachLink(address, func(l *link) {
		if !l.Receiver {
			l.answer.Blocked = true
			l.Grant(n)
		}
	})
}

func (b *Broker) restrict(address string, frames uint32, credit int) {
	b.eachLink(address, func(l *link) {
		if !l.Receiver {
			l.Restrict(frames, credit)
		}
	})
}

// UseUpCredit advances the delivery-count of the receivers of an address until they have no credit.
func (b *Broker) UseUpCredit(address string) {
	b.eachLink(address, func(l *link) {
		if l.Receiver {
			l.UseUpCredit(false)
		}
	})
}

func (b *Broker) eachLink(address string, do func(*link)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.live {
		for _, l := range c.links {
			if l.Address == address && !l.Detached() {
				do(l)
			}
		}
	}
}
