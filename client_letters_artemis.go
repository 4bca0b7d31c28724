package amqpjms

import (
	"context"
	"fmt"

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
