package amqpjms

import (
	"context"
	"fmt"
	"strings"

	"github.com/amqpjms/amqpjms/internal/transport"
)

// wornOnArtemis is the delivery count at which a replay stops holding a letter. Artemis allows 10 by default.
const wornOnArtemis = 8

// An artemisKeeper serves a replay on Artemis, where a lost connection costs each held letter a delivery. At the limit,
// the broker moves the letter to its dead-letter address and overwrites its origin, or deletes it if there is none.
type artemisKeeper struct{ holdingKeeper }

func (a *artemisKeeper) keep(_ context.Context, d transport.Delivery, v View) error {
	a.link.hold(d)
	if lost := v.raw.Header.DeliveryCount.v; lost >= wornOnArtemis {
		return fmt.Errorf("stopped after %d letters, because one is near the broker's delivery limit after %d failed deliveries, such as interrupted replays: "+
			"choose a queue for such letters too, for example another dead-letter queue", a.seen, lost)
	}
	return nil
}

// isMulticast reports whether Artemis says that the queue in a name ADDRESS::QUEUE is a subscription. It accepts and drops
// a message that addresses such a queue as a queue, and no link shows that. A letter's notes do not show it either, because
// they can have the routing type from before a divert. As in findOtherAddress, a failure to ask counts as no.
func (k *connection) isMulticast(ctx context.Context, queue Destination) bool {
	_, name, isFull := strings.Cut(k.peer.plainName(queue), "::") // the broker refuses a subscription's bare name
	if !isFull || k.budget.Senders() < 2 || k.management.isSilent() {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	if k.attachOnly(asking, artemisManagement()) != nil {
		return false
	}
	m, leave, err := k.openManagement(asking)
	if err != nil {
		return false
	}
	defer leave(asking)
	routing, _ := readAttribute[string](asking, m, "queue."+name, "routingType")
	if asking.Err() != nil && ctx.Err() == nil {
		k.management.timedOut.Store(true)
	}
	return routing == "MULTICAST"
}
