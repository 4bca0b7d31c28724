package amqpjmstest

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// A Fault is a way in which a queue or topic fails; see [Broker.Fail]. The zero Fault means no fault.
type Fault int

const (
	// Missing refuses links to the destination with amqp:not-found, and closes existing links. A send
	// fails with [amqpjms.ErrNotSent]. A new Consume returns the error, and one that is running keeps
	// trying to attach.
	Missing Fault = iota + 1

	// Refusing rejects messages for the destination with amqp:resource-limit-exceeded. A send
	// fails with [amqpjms.ErrNotSent] and [amqpjms.ErrNotAccepted]. Consumers keep running.
	Refusing

	// Full applies backpressure: it revokes the credit of the destination's senders, and issues no more.
	// A send waits, and fails with [amqpjms.ErrNotSent] if its context ends first. Consumers keep
	// running, but do not free up space.
	Full
)

// A failure is a Fault of a destination.
type failure struct {
	node  node
	fault Fault
}

// Fail injects a fault into a queue or topic until mend is called. The destination need not exist yet,
// and it keeps its messages and durable subscriptions. Fail returns when the Clients know of the fault,
// so it applies to every later send.
//
// Faults can overlap, and each lasts until its own mend is called. Further calls to mend do nothing. Fail
// ignores any Fault other than Missing, Refusing and Full. A destination without a kind is a queue.
func (b *Broker) Fail(d amqpjms.Destination, f Fault) (mend func()) {
	b.lock()
	failed := failure{nodeOf(d), f}
	b.failures[failed]++
	told := b.announce(failed)
	b.unlock()
	b.awaitClients(func() bool { return !slices.ContainsFunc(told, (*protocol.Link).Awaited) })

	return sync.OnceFunc(func() {
		b.lock()
		defer b.unlock()
		b.failures[failed]--
		if b.failures[failed] == 0 {
			delete(b.failures, failed)
		}
		for _, s := range b.sendersTo(failed.node) {
			s.renewCredit()
		}
	})
}

// announce applies a new failure to the links that exist, and returns those whose clients must answer.
func (b *Broker) announce(f failure) (told []*protocol.Link) {
	for _, s := range b.sendersTo(f.node) {
		switch f.fault {
		case Missing:
			s.link.Detach(true, explained(notFound(s.to)))
		case Full:
			s.link.Recall()
		}
		told = append(told, s.link)
	}
	for c := range b.connections {
		for _, r := range c.receivers {
			if f.fault == Missing && nodeOf(r.from) == f.node {
				r.evict()
				told = append(told, r.link)
			}
		}
	}
	return told
}

// sendersTo returns the senders to a node that the broker has not detached.
func (b *Broker) sendersTo(n node) (senders []*sender) {
	for c := range b.connections {
		for _, s := range c.senders {
			if !s.to.IsZero() && nodeOf(s.to) == n && !s.link.Detached() {
				senders = append(senders, s)
			}
		}
	}
	return senders
}

func (b *Broker) has(d amqpjms.Destination, f Fault) bool {
	return len(b.failures) > 0 && b.failures[failure{nodeOf(d), f}] > 0
}

// checkMissing returns an error for a destination that is Missing.
func (b *Broker) checkMissing(d amqpjms.Destination) error {
	if b.has(d, Missing) {
		return notFound(d)
	}
	return nil
}

// checkFaults returns an error if a fault keeps a destination from taking a message.
func (b *Broker) checkFaults(d amqpjms.Destination) error {
	if err := b.checkMissing(d); err != nil || !b.has(d, Refusing) {
		return err
	}
	return refusal{"amqp:resource-limit-exceeded", d.String() + " refuses messages"}
}

// Outage makes the network fail until end is called. Connections drop as in [Broker.Cut], but clients
// read EOF without a close frame, and dialing fails. The queues and durable subscriptions keep all
// messages. Dial returns an error. Running Clients keep trying to reconnect, and a send waits for the
// reconnect.
//
// Outages can overlap, and the network recovers when the last outage ends. Further calls to end do
// nothing.
func (b *Broker) Outage() (end func()) {
	b.lock()
	b.outages++
	b.unlock()
	b.disconnect(nil)
	return sync.OnceFunc(func() {
		b.lock()
		defer b.unlock()
		b.outages--
	})
}

// Cut drops every connection. Responses in flight are lost, open transactions roll back, temporary
// destinations are deleted, and the messages that consumers hold return to their queues. Clients
// reconnect automatically. Cut returns when they have closed their ends, so a later Send never has an
// unknown outcome because of Cut.
//
// Unlike a network failure, Cut sends a close frame, which tells a Client that its messages are back in
// their queues. So UntilEmpty can finish immediately, whereas after a real failure it may wait 75 s.
// [Broker.Outage] simulates such a failure.
func (b *Broker) Cut() {
	b.disconnect(refusal{"amqp:connection:forced", "amqpjmstest: the connection was cut"})
}

// disconnect cuts every connection, with a close that gives the reason unless that is nil.
func (b *Broker) disconnect(reason error) {
	b.lock()
	var cut []*socket
	for c := range b.connections {
		c.cut(reason)
		cut = append(cut, c.socket)
	}
	b.unlock()
	b.awaitClients(func() bool { return !slices.ContainsFunc(cut, func(s *socket) bool { return !s.closed }) })
}

// awaitLimit ends the wait for a client, as a test's own wrapper of a socket may keep it from reading.
const awaitLimit = time.Second

// awaitClients waits until noticed, which it calls under the lock, reports that the clients have answered.
func (b *Broker) awaitClients(noticed func() bool) {
	b.lock()
	defer b.unlock()
	late := false
	defer time.AfterFunc(awaitLimit, func() {
		b.lock()
		defer b.unlock()
		late = true
	}).Stop()
	for !late && !noticed() {
		b.unlocked.Wait()
	}
}

// SetDeliveryLimit sets how many deliveries of a message may fail before it moves to the queue "DLQ". The
// limit is 10 by default, and 0 or less means no limit. It applies to all queues and subscriptions except
// DLQ, starting with each message's next failure.
func (b *Broker) SetDeliveryLimit(n int) {
	b.lock()
	defer b.unlock()
	b.deliveryLimit = int32(min(max(n, 0), math.MaxInt32))
	for name, q := range b.queues {
		if name != deadLetters {
			q.SetDeliveryLimit(b.deliveryLimit)
		}
	}
	for _, t := range b.topics {
		for s := range t {
			s.queue.SetDeliveryLimit(b.deliveryLimit)
		}
	}
}
