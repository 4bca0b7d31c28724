package amqpjmstest

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/amqpjms/amqpjms"
)

// A Broker is a message broker in memory. Make one with [NewBroker]. Brokers share nothing, and their
// methods are safe for concurrent use, also in handlers.
type Broker struct {
	// mu guards the whole broker, with its connections, links and queues. Each change runs on the
	// goroutine that causes it, never blocks, and ends with unlock.
	mu            sync.Mutex
	closed        bool
	connections   map[*connection]bool
	queues        map[string]*queue // by name
	topics        map[string]topic  // by name; only those that are temporary or have subscriptions
	subscriptions map[subscriptionKey]*subscription
	changed       []*queue // those that may have something to send
	lastID        int      // of a temporary destination or a transaction
}

var errClosed = errors.New("amqpjmstest: the Broker is closed")

// NewBroker returns a broker without messages. Call [Broker.Close] when the test ends.
func NewBroker() *Broker { return new(Broker) }

// open prepares the broker for its first connection.
func (b *Broker) open() {
	b.connections, b.topics, b.subscriptions = map[*connection]bool{}, map[string]topic{}, map[subscriptionKey]*subscription{}
	b.queues = map[string]*queue{deadLetters: b.newDeadLetterQueue()}
}

// Options returns new options that connect a Client to b, whatever its amqp:// URL. Only DialContext
// is set, so you can set any other field, or copy that one to options of your own.
func (b *Broker) Options() *amqpjms.ClientOptions {
	return &amqpjms.ClientOptions{DialContext: b.dial}
}

func (b *Broker) dial(context.Context, string, string) (net.Conn, error) {
	b.mu.Lock()
	defer b.unlock()
	if b.closed {
		return nil, errClosed
	}
	if b.queues == nil {
		b.open()
	}
	return b.newConnection().socket, nil
}

// Messages returns the messages of a queue that are not yet accepted, in the order of the queue. Delayed
// ones are among them, and so are those that consumers hold. What a transaction sends or accepts counts
// from its commit. The Views are copies, like those that a handler gets.
//
// The result is empty for a queue that was never used, and for a topic.
func (b *Broker) Messages(queue amqpjms.Destination) []amqpjms.View {
	b.mu.Lock()
	defer b.unlock()
	q := b.queues[nameOf(queue)]
	if q == nil || queue.Kind.IsTopic() {
		return nil
	}
	var views []amqpjms.View
	for _, encoded := range q.Messages(time.Now()) {
		views = append(views, viewOf(encoded, queue))
	}
	return views
}

// Cut ends every connection, as a network fault does. Answers on their way are lost, open transactions
// roll back, temporary destinations end, and the messages that consumers hold return to their queues.
// Clients reconnect by themselves. Cut returns when they have closed their ends, so a later Send never
// has an unknown outcome because of it.
func (b *Broker) Cut() {
	b.mu.Lock()
	cut := slices.Collect(maps.Keys(b.connections))
	for _, c := range cut {
		c.cut()
	}
	b.unlock()

	// The wait has a limit, as a test's own wrapper of a socket may keep a Client from reading.
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, c := range cut {
		c.socket.awaitClose(ctx)
	}
}

// Close cuts every connection, and refuses new ones. Clients keep trying to reconnect until they are
// closed too. [Broker.Messages] still works, and further calls of Close do nothing.
func (b *Broker) Close() {
	b.mu.Lock()
	b.closed = true
	b.unlock()
	b.Cut()
}

// unlock sends what the changed queues have for their consumers, and releases the lock.
func (b *Broker) unlock() {
	defer b.mu.Unlock()
	for _, q := range b.changed {
		q.serve()
	}
	b.changed = nil
}

func (b *Broker) newID() int {
	b.lastID++
	return b.lastID
}
