//go:build interop

// This file runs the section "JDBC store" of docs/brokers/classic.md on a Classic that stores its messages in embedded Derby.

package interop

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// derbyStore puts the database next to activemq.xml, outside the broker's data directory.
const derbyStore = `<!-- inside <broker> -->
<persistenceAdapter><jdbcPersistenceAdapter><dataSource>
  <bean xmlns="http://www.springframework.org/schema/beans" class="org.apache.derby.jdbc.EmbeddedDataSource">
    <property name="databaseName" value="database"/>
    <property name="createDatabase" value="create"/>
  </bean>
</dataSource></jdbcPersistenceAdapter></persistenceAdapter>`

func classicOnDerby(t *testing.T) configured {
	t.Helper()
	return classicWith(t, recommended(t, "classic.md"), derbyStore)
}

// subscriberOf returns a service whose client id is the name of the topic.
func (c configured) subscriberOf(t *testing.T, topic node) service {
	t.Helper()
	return c.serviceWith(t, amqpjms.ClientOptions{ClientID: topic.destination.Name})
}

func durableOn(topic node) amqpjms.Consumer {
	return amqpjms.Consumer{Destination: topic.destination, Subscription: "invoices", Durable: true}
}

// A textRecord collects the texts of messages from several goroutines.
type textRecord struct {
	mu    sync.Mutex
	texts []string
}

func (r *textRecord) add(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.texts = append(r.texts, text)
}

func (r *textRecord) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.texts)
}

func (r *textRecord) handle(_ context.Context, v amqpjms.View) error {
	r.add(textIn(v))
	return nil
}

// handleExcept returns a handler that keeps failing on one text, and records the others.
func (r *textRecord) handleExcept(failing string) func(context.Context, amqpjms.View) error {
	return func(ctx context.Context, v amqpjms.View) error {
		if textIn(v) == failing {
			return errors.New("try again")
		}
		return r.handle(ctx, v)
	}
}

func (r *textRecord) await(t *testing.T, texts ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Subset(t, r.all(), texts) }, 6*patience, 10*time.Millisecond)
}

func (r *textRecord) awaitMore(t *testing.T, n int) {
	t.Helper()
	want := len(r.all()) + n
	require.Eventually(t, func() bool { return len(r.all()) >= want }, 6*patience, 10*time.Millisecond, "%d more messages", n)
}

// receiveThrough returns the texts that a consumer receives, once it has received the last one.
func (s service) receiveThrough(t *testing.T, from amqpjms.Consumer, last string) []string {
	t.Helper()
	var got textRecord
	in := s.start(t, from, amqpjms.ConsumeOptions{}, got.handle)
	defer in.stop()
	got.await(t, last)
	return got.all()
}

// Message 2 of 4 is still failing when the service and the broker stop. Message 5 is sent after the restart.
//
// With a JDBC store, a restart of Classic loses a durable subscription's unfinished messages, or repeats finished ones, even
// in ConsumeTx. With keepDurableSubsActive="false", a reconnect is enough. Setting Held, Handlers and any Batch to 1 is a
// stopgap, but a failing message then blocks the rest. If a message expires while the service is down, a broker restart
// loses earlier messages too. With a selector of over 250 characters, the Client logs "Failed to lookup subscription", and a
// broker restart deletes the subscription.
func TestJDBCStoreRestartDuringRetry(t *testing.T) {
	t.Parallel()
	c := classicOnDerby(t)
	plain, held, virtual := c.topic(t, "plain"), c.topic(t, "held"), c.topic(t, "VirtualTopic.sales")
	queue := c.queue(t, "Consumer.invoices.VirtualTopic.sales")
	tests := []struct {
		name          string
		topic         node
		from          amqpjms.Consumer
		held          int
		before, after []string
	}{
		{"a durable subscription loses the message", plain, durableOn(plain), 0, []string{"1", "3", "4"}, []string{"5"}},
		{"a Held of 1 keeps it", held, durableOn(held), 1, []string{"1"}, []string{"2", "3", "4", "5"}},
		{"a virtual topic keeps it", virtual, queue.consumer(), 0, []string{"1", "3", "4"}, []string{"2", "5"}},
	}
	for _, test := range tests {
		var handled textRecord
		s := c.subscriberOf(t, test.topic)
		in := s.start(t, test.from, amqpjms.ConsumeOptions{Held: test.held}, handled.handleExcept("2")).attached(t, 1)
		s.sendTexts(t, test.topic, "1", "2", "3", "4")
		s.awaitLog(t, "handler failed")
		handled.await(t, test.before...)
		in.stop()
		s.close(t) // Classic stores the acknowledgments before it answers
		require.Equal(t, test.before, handled.all(), test.name)
	}
	c.server.restart(t)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := c.subscriberOf(t, test.topic)
			s.sendTexts(t, test.topic, "5")
			require.Equal(t, test.after, s.receiveThrough(t, test.from, "5"))
		})
	}
}

// A new container has the database and the shared volume, but not the old data directory.
//
// To keep the delayed messages that Classic already has, stop the broker before moving its scheduler directory to the shared
// volume.
func TestJDBCStoreDelayInNewContainer(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name         string
		sharedVolume bool
		want         []string
	}{
		{"the local disk loses the message", false, []string{"immediate", "last"}},
		{"a shared schedulerDirectory keeps it", true, []string{"immediate", "delayed", "last"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			volume := filepath.Join(t.TempDir(), "scheduler")
			c := classicOnDerby(t)
			s, q := c.service(t), c.queue(t, "reminders")
			s.sendTexts(t, q, "immediate")
			// The delay outlasts the time limit of the send, so it is still pending when the broker stops.
			later := amqpjms.Producer{Destination: q.destination, DeliveryDelay: patience + 2*time.Second}
			s.send(t, later, amqpjms.NewText("delayed"))
			due := time.Now().Add(later.DeliveryDelay)
			c.server.kill(t)

			data := filepath.Join(filepath.Dir(c.path), "activemq-data")
			if test.sharedVolume {
				require.NoError(t, os.Rename(filepath.Join(data, "localhost", "scheduler"), volume))
				insertAfter(t, c.path, "<broker", ` schedulerDirectory="`+volume+`"`)
			}
			require.NoError(t, os.RemoveAll(data))
			c.server.restart(t)

			// The scheduler delivers messages in the order in which they fall due.
			s = c.service(t)
			later.DeliveryDelay = max(time.Until(due), 0) + time.Second
			s.send(t, later, amqpjms.NewText("last"))
			require.Equal(t, test.want, s.receiveThrough(t, q.consumer(), "last"))
		})
	}
}

// keepPublishing sends "1", "2" and so on until stop is called. It repeats each message until the broker accepts it.
func (s service) keepPublishing(t *testing.T, to node) (accepted *textRecord, stop func()) {
	accepted = new(textRecord)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for n := 1; ctx.Err() == nil; {
			text := strconv.Itoa(n)
			_, err := s.Send(ctx, to.producer(), amqpjms.NewText(text))
			if err == nil {
				accepted.add(text)
				n++
			}
			time.Sleep(50 * time.Millisecond) // keeps the backlog small
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return accepted, stop
}

// This test follows the steps in README.md.
func TestJDBCStoreMoveToVirtualTopic(t *testing.T) {
	t.Parallel()
	c := classicOnDerby(t)
	sales, queue := c.topic(t, "sales"), c.queue(t, "Consumer.invoices.sales")
	subscription := durableOn(sales)
	var handled textRecord

	// Later messages overtake message 2, so a broker restart would now lose it.
	s := c.subscriberOf(t, sales)
	in := s.start(t, subscription, amqpjms.ConsumeOptions{Handlers: 4}, handled.handleExcept("2")).attached(t, 1)
	published, stopPublishing := c.service(t).keepPublishing(t, sales)
	handled.awaitMore(t, 10)

	// Step 1: catch up, one message at a time. The steps first wait for message 2, which only keepDurableSubsActive="false" requires.
	in.stop()
	s.close(t)
	s = c.subscriberOf(t, sales)
	in = s.start(t, subscription, amqpjms.ConsumeOptions{Held: 1, Handlers: 1}, handled.handle)
	handled.await(t, published.all()...)

	// Step 2: make the topic virtual.
	pasteXML(t, c.path, blockBelow(t, "README.md", "Moving a subscription to a virtual topic"))
	c.server.restart(t)
	published.awaitMore(t, 10) // only the subscription gets these

	// Step 3: consume the queue too.
	var fromQueue textRecord
	c.service(t).start(t, queue.consumer(), amqpjms.ConsumeOptions{Handlers: 4}, fromQueue.handle)
	fromQueue.awaitMore(t, 1)

	// Step 4: unsubscribe once both consumers have handled the same message.
	handled.await(t, fromQueue.all()[0])
	in.stop()
	require.NoError(t, s.Unsubscribe(patiently(t), subscription))

	published.awaitMore(t, 10) // only the queue gets these
	stopPublishing()
	rest := slices.DeleteFunc(published.all(), func(text string) bool { return slices.Contains(handled.all(), text) })
	fromQueue.await(t, rest...)
}
