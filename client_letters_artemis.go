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

// checkArtemisQueue returns an error if Artemis says that it would accept the letters for a queue, and drop them. No link
// shows that. A letter's notes do not show it either, because they can have the routing type from before a divert. As in
// findOtherAddress, a failure to ask is no error.
func (k *connection) checkArtemisQueue(to Destination) error {
	name, address := k.findOtherAddress(to)
	var routing string
	if named, queue, isFull := strings.Cut(name, "::"); isFull { // the broker refuses a subscription's bare name
		name = queue
		k.askArtemis(func(ctx context.Context, m *management) {
			routing, _ = readAttribute[string](ctx, m, "queue."+queue, "routingType")
			address, _ = readAttribute[string](ctx, m, "queue."+queue, "address")
		})
		if address == named || !k.peer.namesOneQueue(address) { // a wildcard's queue is reached through other addresses
			address = ""
		}
	}
	switch {
	case routing == "MULTICAST":
		return invalid("replay to", to.brief(), "it is a subscription (a multicast queue), so Artemis would drop the letters: "+
			"choose another queue, or Resend them to a Topic of that name")
	case address != "":
		return invalid("replay to", to.brief(), "the queue's address has another name, so Artemis would drop the letters: name it "+quote(address+"::"+name))
	}
	return nil
}
