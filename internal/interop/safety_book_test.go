//go:build interop

// This file has the bookkeeping for the tests of safety copies: what was sent, and where it was found.

package interop

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func safetyQueueOf(q node) node { return declaredQueue(q.destination.Name + ".amqpjms-dead") }

// A payment is the content of a message, which every copy must have too.
type payment struct {
	id, correlation amqpjms.ID
	text, group     string
	number          int64
	priority        int
}

func paymentIn(v amqpjms.View) (p payment) {
	wrapped, _ := v.Bytes() // the letter for an unreadable message has that message as its body
	if at := bytes.LastIndex(wrapped, garbledSection); at > 0 {
		var original amqpjms.RawMessage
		_ = original.Parse(slices.Concat(wrapped[:at], propertySection, wrapped[at+len(garbledSection):])) // an error leaves p empty
		v = amqpjms.Consumer{}.ViewRaw(&original, time.Now())
	}
	p.id, _ = v.MessageID()
	p.correlation, _ = v.CorrelationID()
	group, _ := v.GroupID()
	p.text, p.group, p.priority = textIn(v), group.Or(""), v.Priority()
	p.number, _ = v.Property("number").Long()
	return p
}

// These are the descriptors of the application properties, and of a header, which must not be in their place.
var propertySection, garbledSection = []byte{0, 0x53, 0x74}, []byte{0, 0x53, 0x70}

// garbleFirst makes the messages of the first connection unreadable on their way to the Client, so that no broker has to
// accept such a message. Later connections carry the replies of RabbitMQ's management node.
func garbleFirst() func() proxyTaps {
	garble := func(b []byte) { copy(b, bytes.ReplaceAll(b, propertySection, garbledSection)) }
	return func() proxyTaps {
		taps := proxyTaps{toClient: garble}
		garble = nil
		return taps
	}
}

// A paymentBook records the messages of one test.
type paymentBook struct {
	mark string // finds them in a dead-letter queue that all tests share
	sent []payment

	mu     sync.Mutex
	found  []payment
	places map[string]int
}

func newPaymentBook(mark string) *paymentBook {
	return &paymentBook{mark: mark, places: map[string]int{}}
}

// post sends a message in each mode. Each is a group of its own, so none waits for another.
func (b *paymentBook) post(t *testing.T, c service, to node, modes ...amqpjms.DeliveryMode) {
	t.Helper()
	for _, mode := range modes {
		n := len(b.sent) + 1
		p := payment{correlation: amqpjms.NewID(), text: fmt.Sprint(mode, " é ", n), group: fmt.Sprint(b.mark, n), number: int64(n), priority: 4}
		m := amqpjms.NewText(p.text)
		m.CorrelationID, m.GroupID = p.correlation, amqpjms.Some(p.group)
		m.Properties = []amqpjms.Entry{{Name: "site", Value: b.mark}, {Name: "number", Value: p.number}}
		p.id = c.send(t, amqpjms.Producer{Destination: to.destination, Mode: mode}, m).MessageID
		b.sent = append(b.sent, p)
	}
}

func eachMode() []amqpjms.DeliveryMode {
	return []amqpjms.DeliveryMode{amqpjms.Persistent, amqpjms.NonPersistent}
}

func (b *paymentBook) note(place string, v amqpjms.View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.found = append(b.found, paymentIn(v))
	b.places[fmt.Sprint(place, ", ", v.DeliveryMode())]++
}

// search takes messages from a place until the test ends. It keeps trying, because a safety queue may not exist yet.
func (b *paymentBook) search(t *testing.T, c service, place string, from amqpjms.Consumer) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			_ = c.Consume(ctx, from, nil, func(_ context.Context, v amqpjms.View) error {
				b.note(place, v)
				return nil
			})
		}
	})
}

// requireFound waits until each message has been found so many times.
func (b *paymentBook) requireFound(t *testing.T, times int) {
	t.Helper()
	require.NotEmpty(t, b.sent)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		b.mu.Lock()
		defer b.mu.Unlock()
		counts := map[payment]int{}
		for _, p := range b.found {
			counts[p]++
		}
		missing := slices.DeleteFunc(slices.Clone(b.sent), func(p payment) bool { return counts[p] >= times })
		assert.Zero(t, len(missing), "of %d are missing, such as %v; found %v, such as %v",
			len(b.sent), missing[:min(2, len(missing))], b.places, b.found[:min(2, len(b.found))])
	}, 4*patience, 10*time.Millisecond)
	b.mu.Lock()
	defer b.mu.Unlock()
	t.Logf("%s: sent %d, found %v", t.Name(), len(b.sent), b.places)
}

// requireIn requires that a queue has exactly one copy of each message, and nothing else.
func (b *paymentBook) requireIn(t *testing.T, c service, q node) {
	t.Helper()
	in := c.mailbox(t, q.consumer())
	defer in.stop()
	var got []payment
	for range b.sent {
		got = append(got, paymentIn(in.next(t)))
	}
	require.ElementsMatch(t, b.sent, got)
	c.sendTexts(t, q, "the end")
	in.expect(t, "the end")
}

// awaitGivenUp waits until the service's only consumer has given up on so many messages.
func (s service) awaitGivenUp(t *testing.T, count int) {
	t.Helper()
	require.Eventually(t, func() bool {
		consumers := s.Status().Consumers
		return len(consumers) == 1 && consumers[0].GivenUp >= int64(count)
	}, 4*patience, 5*time.Millisecond, "%d given up", count)
}
