package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/amqpjms/amqpjms/internal/transport"
)

// typeMarker is the JMSType of the message that shows where a queue ends.
const typeMarker = "amqpjms.end-of-listing"

// exclusiveOnClassic returns the source of a consumer that gets all of a queue's messages, even beside other consumers.
func exclusiveOnClassic(queue string) Destination {
	return Queue.Named(queue + "?consumer.exclusive=true")
}

// A classicKeeper serves ActiveMQ Classic, which can run dry without a sign. A listing therefore sends a marker to the
// queue, and is complete only if it gets that marker back. Classic keeps persistent and non-persistent messages apart, and
// either kind can overtake the other, so there is a marker for each.
type classicKeeper struct {
	holdingKeeper
	markers []ID     // those that have yet to come back
	sendErr error    // of a marker
	before  Opt[int] // how many letters came before the last one
}

func (c *classicKeeper) begin(ctx context.Context, w *letterWalk) error {
	c.letterWalk = w
	if w.replay != nil { // it knows which letters to expect
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaveLimit) // a full queue blocks the send
	defer cancel()
	for _, mode := range []DeliveryMode{Persistent, NonPersistent} {
		m := NewText("This marks the end of a listing of dead letters. It may be deleted.")
		m.Type, m.MessageID = Some(typeMarker), NewID()
		c.markers = append(c.markers, m.MessageID)
		// Without a marker the listing fails at the end, but a replay can still make room.
		_, err := w.client.Send(ctx, Producer{Destination: w.queue, Mode: mode, Priority: Some[uint8](0)}, m)
		c.sendErr = cmp.Or(c.sendErr, err)
	}
	return nil
}

// takeOwn removes a marker, even one that another walk has left.
func (c *classicKeeper) takeOwn(_ context.Context, d transport.Delivery, v View) (bool, error) {
	if textOf(v.Property("JMSType")) != typeMarker {
		return false, nil
	}
	id, _ := v.MessageID()
	if i := slices.Index(c.markers, id); i >= 0 {
		c.markers, c.before = slices.Delete(c.markers, i, i+1), Some(c.seen)
	}
	return true, c.link.accept(d)
}

// mustGoOn is true, because Classic puts returned messages behind those that it has already read from its store.
func (c *classicKeeper) mustGoOn() bool { return true }

// isAtEnd ends a listing that has got its markers back, but would never find the queue empty.
func (c *classicKeeper) isAtEnd() bool {
	return c.before.ok && len(c.markers) == 0 && c.hasSeenTwice(c.before.v)
}

func (c *classicKeeper) missing() error {
	switch {
	case len(c.markers) == 0:
		return nil
	case c.sendErr != nil:
		return errUnlisted.mark(fmt.Errorf("the listing may be incomplete, because the queue must take a marker, and has not: "+
			"allow this user to send to it, or replay letters to make room: %v", asCause(c.sendErr)))
	}
	return errUnlisted.mark(errors.New("the listing is incomplete, because the letters exceed the broker's memory, or another consumer takes them: " +
		"stop that consumer, replay in several runs, or raise the broker's memory limit"))
}
