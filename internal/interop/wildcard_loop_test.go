//go:build interop

package interop

import (
	"context"
	"slices"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
)

// A loopCase is a consumer that may receive its own dead letters. Each such consumer receives what is sent to orders.eu.
type loopCase struct {
	name, from, dead, selector string
	subscribes, comesBack      bool
}

// While the consumer keeps its own dead letter, that letter's group waits. Once such letters fill the prefetch window, the
// whole consumer waits. The Client knows only the brokers' default syntax for wildcards, with # or > last, and no diverts.
func TestWildcardConsumerKeepsItsOwnLetter(t *testing.T) {
	t.Parallel()
	common := []loopCase{
		{name: "plain queue", from: "orders.eu", dead: "orders.dead"},
		{name: "inside the wildcard", from: "orders.#", dead: "orders.dead", comesBack: true},
		{name: "wildcard for no word", from: "orders.#", dead: "orders", comesBack: true},
		{name: "outside the wildcard", from: "orders.#", dead: "dead.orders"},
		{name: "star for one word", from: "orders.*", dead: "orders.dead", comesBack: true},
		{name: "star for two words", from: "orders.*", dead: "orders.eu.dead"},
		{name: "subscriber", from: "orders.#", dead: "orders.dead", subscribes: true},
		{name: "excluding selector", from: "orders.#", dead: "orders.dead", selector: "DeadLetterReason IS NULL"},
		{name: "other selector", from: "orders.#", dead: "orders.dead", selector: "region IS NULL", comesBack: true},
	}
	byProduct := map[string][]loopCase{
		artemis().product: {
			{name: "option, same queue", from: "orders.eu?consumer-priority=5", dead: "orders.eu", comesBack: true},
			{name: "option, other queue", from: "orders.eu?consumer-priority=5", dead: "orders.dead"},
			{name: "named queue of a wildcard", from: "orders.#::all-orders", dead: "orders.dead", comesBack: true},
		},
		activeMQ().product: {
			{name: "option, same queue", from: "orders.eu?consumer.priority=5", dead: "orders.eu", comesBack: true},
			{name: "option, other queue", from: "orders.eu?consumer.priority=5", dead: "orders.dead"},
			{name: "inside the list", from: "orders.eu,orders.dead", dead: "orders.dead", comesBack: true},
			{name: "outside the list", from: "orders.eu,orders.us", dead: "orders.dead"},
		},
	}
	for _, b := range []broker{polyglotArtemis(), installedActiveMQ()} {
		for _, l := range slices.Concat(common, byProduct[b.product]) {
			t.Run(b.name+"/"+l.name, func(t *testing.T) { l.run(t, b.site(t)) })
		}
	}
}

func isDeadLetter(v amqpjms.View) bool { return v.Property("DeadLetterReason").Exists() }

func (l loopCase) run(t *testing.T, s *site) {
	named := s.scopedQueue
	if l.subscribes {
		named = s.scopedTopic
	}
	c, to, dead := s.service(t), named(t, "orders.eu"), s.scopedQueue(t, l.dead)
	from := amqpjms.Consumer{Destination: named(t, l.from).destination, Selector: l.selector}
	in := c.start(t, from, amqpjms.ConsumeOptions{DeadLetter: dead.destination}, func(ctx context.Context, v amqpjms.View) error {
		if textIn(v) == "poison" {
			return refuseAll(ctx, v)
		}
		return nil
	}).attached(t, 1)
	c.sendTexts(t, to, "poison")
	in.expect(t, "poison")
	c.awaitLog(t, "moved to the dead-letter queue")
	if l.comesBack {
		back := in.next(t)
		assert.True(t, isDeadLetter(back))
		c.awaitLog(t, "the consumer's own dead letter")
		c.awaitConsumer(t, "the letter, and its return", func(s amqpjms.ConsumerStatus) bool { return s.GivenUp > 0 && s.Err != nil })
		assert.Error(t, c.Status().Err)
		assert.EqualValues(t, 1, c.Status().Consumers[0].GivenUp)
		return
	}
	// On Artemis, a copy of the letter would precede the marker. On Classic, the letter would have left its queue.
	c.sendTexts(t, to, "marker")
	in.expect(t, "marker")
	c.mailbox(t, dead.consumer()).expect(t, "poison")
}
