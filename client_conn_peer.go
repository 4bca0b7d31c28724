package amqpjms

import (
	"cmp"
	"strings"

	"github.com/Azure/go-amqp"
)

// A counterpart is what a connection knows of the other side. The user may have chosen one Peer while the
// Client has detected another, and this rule says which of them decides what:
//
//   - peer decides how addresses and messages are written and read.
//   - peer alone can make a success of a failure, as when a release means a topic without subscribers.
//     Detection never takes an error away from a user who has chosen a Peer.
//   - detected decides what the broker will make of a message's content, such as whether it serves a delay.
//   - The habits that the Client works around are those of peer, or of detected if peer has no Product. See has.
//   - Either is enough for a habit that makes an outcome unknown, or refuses or explains a call. See mayHave.
type counterpart struct {
	peer     Peer // ClientOptions.Peer if that is set, and otherwise what was detected
	detected Peer // what really answers; peer for an unknown product
	mayRoute bool // it is no known broker, so it may pass messages and outcomes on, as a router does
}

// newCounterpart joins the user's choice with what was detected. named says that the peer names a product.
func newCounterpart(chosen, detected Peer, named bool) counterpart {
	c := counterpart{peer: cmp.Or(chosen, detected), detected: detected}
	if !detected.hasProduct() {
		c.detected, c.mayRoute = c.peer, named || !c.peer.hasProduct()
	}
	return c
}

// has reports whether the Client is to work around a habit.
func (c *counterpart) has(habit func(*Peer) bool) bool {
	if c.peer.hasProduct() {
		return habit(&c.peer)
	}
	return habit(&c.detected)
}

// mayHave reports whether the chosen or the detected product has a habit.
func (c *counterpart) mayHave(habit func(*Peer) bool) bool {
	return habit(&c.peer) || habit(&c.detected)
}

// mayKeepRejected reports whether a queue or consumer may have a message that is rejected, whatever the error.
func (c *counterpart) mayKeepRejected(to Destination, address string) bool {
	if !to.Kind.IsTopic() && !strings.HasPrefix(address, "/") { // a bare name is one queue everywhere
		return false
	}
	return c.mayRoute && to.Kind.IsTopic() || c.mayHave(func(p *Peer) bool { return p.rejectsPartly(address) })
}

// mayHaveStored reports whether a rejection with this error leaves open if the message has taken effect.
func (c *counterpart) mayHaveStored(e *amqp.Error) bool {
	return timedOut(e) || c.mayHave(func(p *Peer) bool { return p.mayHaveCommitted(e) })
}
