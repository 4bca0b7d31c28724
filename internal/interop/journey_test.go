//go:build interop

package interop

import (
	"slices"
	"testing"
	"time"
)

// No verdict depends on these delays. If the machine is too slow for the longer one, fewer messages are
// still waiting at their step, but those with journeyNever always are.
const (
	journeyShortDelay = time.Second
	journeyLongDelay  = 15 * time.Second
)

// TestJourneys follows ordinary messages through their later life, on brokers that store them on disk.
// Each message must arrive once, whole and not early, and Go and Qpid JMS must read what its sender set.
// The comments on passOn, journeyRejected and journeyKill give the exceptions.
func TestJourneys(t *testing.T) {
	t.Parallel()
	var hosts []*journeyHost
	for _, b := range []broker{promptBrokerJ(), installedArtemis(), schedulingActiveMQ(), installedRabbitMQ()} {
		hosts = append(hosts, startJourneyHost(t, b))
	}

	byHost := make([][]arrivedTraveler, len(hosts))
	journeyStep(t, "first", hosts, func(t *testing.T, v *journeyVisit) { byHost[v.index] = v.deliver(t) })
	delivered := slices.Concat(byHost...)
	journeyStep(t, "redelivery", hosts, journeyRedelivery)
	journeyStep(t, "reply", hosts, journeyReply)
	journeyStep(t, "deadLetter", hosts, journeyDeadLetter)
	journeyStep(t, "rejected", hosts, func(t *testing.T, v *journeyVisit) { journeyRejected(t, v, delivered) })

	var afterBrokerJ []arrivedTraveler
	journeyStep(t, "afterDelay", hosts, func(t *testing.T, v *journeyVisit) {
		arrived := v.passAll(t, delivered)
		if v.broker.product == brokerJ().product {
			afterBrokerJ = arrived
		}
	})
	journeyStep(t, "secondHop", hosts, func(t *testing.T, v *journeyVisit) { v.passAll(t, afterBrokerJ) })

	waiting := receiveBeforeDue(t)
	journeyStep(t, "beforeDelay", hosts, func(t *testing.T, v *journeyVisit) { v.passAll(t, waiting) })
	journeyStep(t, "kill", hosts, func(t *testing.T, v *journeyVisit) { journeyKill(t, v, delivered) })
}
