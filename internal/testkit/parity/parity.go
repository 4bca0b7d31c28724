// Package parity has the scenarios on which amqpjmstest must agree with ActiveMQ Artemis. The tests of
// amqpjmstest run them in memory, and internal/interop runs them live.
//
// No result depends on timing. A scenario waits for the messages that it expects, and learns that
// there are no others from the broker, by UntilEmpty or by a later message that arrives first.
package parity

import (
	"context"
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
)

// A Scenario uses a broker, and notes what it sees.
type Scenario struct {
	Name string
	Want string // by the rules of JMS and AMQP, or else as Artemis does it

	// OnArtemis, unless it is "", is what Artemis does instead. The comment of amqpjmstest states it.
	OnArtemis string

	run func(*world)
}

// Scenarios returns the table.
func Scenarios() []Scenario {
	return slices.Concat(queueScenarios(), deliveryScenarios(), topicScenarios(), requestScenarios(), transactionScenarios(),
		addressScenarios(), faultScenarios())
}

// A Broker is the one that a scenario runs on.
type Broker struct {
	URL     string
	Options func() *amqpjms.ClientOptions
	Cut     func() // ends the connections that were made with Options

	// These set up the faults of amqpjmstest. Refusing needs a queue that has a message, and Full one without senders.
	Missing, Refusing, Full func(amqpjms.Destination) (mend func())
	Outage                  func() (end func())
	SetDeliveryLimit        func(queue amqpjms.Destination, n int) // other queues may get it too
}

// Run returns the scenario's notes. It uses destinations of its own, except for DLQ.
func (s Scenario) Run(t *testing.T, b Broker) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w := &world{t: t, ctx: ctx, broker: b, name: rand.Text()}
	w.queue, w.topic = amqpjms.Queue.Named(w.name), amqpjms.Topic.Named(w.name+".topic")
	w.client = w.dial("")
	s.run(w)
	return w.notes()
}
