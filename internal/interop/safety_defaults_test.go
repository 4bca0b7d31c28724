//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A defaultSource is a kind of source on a broker with default settings.
type defaultSource struct {
	name       string
	broker     broker
	queueType  string // on RabbitMQ
	subscribes bool
	durable    bool
	transacts  bool
}

// endsWithConsumer reports whether the source's messages are meant to end with its consumer.
func (d defaultSource) endsWithConsumer() bool { return d.subscribes && !d.durable }

// A safetyTrial is one failure on one source.
type safetyTrial struct {
	*site
	*paymentBook
	kind  defaultSource
	admin service
	to    node
	from  amqpjms.Consumer
	mode  amqpjms.DeliveryMode // for startOften
}

func (d defaultSource) open(t *testing.T) *safetyTrial {
	s := d.broker.site(t)
	r := &safetyTrial{site: s, paymentBook: newPaymentBook(s.name), kind: d, admin: s.service(t)}
	if d.subscribes {
		r.to = s.topic(t, s.name)
		r.from = r.subscription(t, "first")
	} else {
		r.to = s.typed(t, "queue", d.queueType)
		r.from = r.to.consumer()
	}
	return r
}

// subscription returns a consumer of r.to. A durable one exists from then on.
func (r *safetyTrial) subscription(t *testing.T, name string) amqpjms.Consumer {
	from := r.to.consumer()
	if !r.kind.endsWithConsumer() {
		from.Subscription, from.Durable = name, true
		c := r.dialAt(t, r.hostPort)
		c.mailbox(t, from).stop()
		c.close(t)
	}
	return from
}

// dialAt starts a process of the service under test.
func (r *safetyTrial) dialAt(t *testing.T, hostPort string) service {
	return dialService(t, r.broker.urlAt("amqp", hostPort), amqpjms.ClientOptions{ClientID: r.name})
}

// consume returns when the consumer is attached. The result stops it.
func (r *safetyTrial) consume(t *testing.T, c service, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	attached := make(chan bool)
	o.Attached = sync.OnceFunc(func() { close(attached) })
	running.Go(func() {
		if r.kind.transacts {
			assert.NoError(t, c.ConsumeTx(ctx, from, &o, func(ctx context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return handle(ctx, v) }))
		} else {
			assert.NoError(t, c.Consume(ctx, from, &o, handle))
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	arrival(t, attached)
	return stop
}

// searchLetters searches the queue in which the broker or the Client puts the dead letters of a source.
func (r *safetyTrial) searchLetters(t *testing.T, from amqpjms.Consumer) {
	letters := amqpjms.Consumer{Selector: fmt.Sprintf("site = '%s' OR DeadLetterSource = '%s'", r.name, from.Destination.Name)}
	switch r.broker.product {
	case rabbit:
		letters = safetyQueueOf(node{destination: from.Destination}).consumer()
	case activeMQ().product:
		letters.Destination = amqpjms.Queue.Named("ActiveMQ.DLQ")
	case artemis().product:
		letters.Destination = amqpjms.Queue.Named("DLQ")
	default:
		return
	}
	r.search(t, r.service(t), "dead letters", letters)
}

// requireKept requires that the broker has each message once for each of these sources, in the source or as a dead letter.
func (r *safetyTrial) requireKept(t *testing.T, sources ...amqpjms.Consumer) {
	c := r.dialAt(t, r.hostPort)
	for _, from := range sources {
		r.search(t, c, "source", from)
		r.searchLetters(t, from)
	}
	r.requireFound(t, len(sources))
}

// giveUp runs a consumer until it has given up on a message of each mode.
func (r *safetyTrial) giveUp(t *testing.T, hostPort string, o amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) {
	c := r.dialAt(t, hostPort)
	stop := r.consume(t, c, r.from, o, handle)
	r.post(t, r.admin, r.to, eachMode()...)
	c.awaitGivenUp(t, len(r.sent))
	stop()
	c.close(t)
	r.requireKept(t, r.from)
}

func neverCalled(t *testing.T) func(context.Context, amqpjms.View) error {
	return func(context.Context, amqpjms.View) error {
		t.Error("the handler was called")
		return nil
	}
}

func (r *safetyTrial) permanent(t *testing.T) {
	r.giveUp(t, r.hostPort, amqpjms.ConsumeOptions{}, refuseAll)
}

func (r *safetyTrial) failingKey(t *testing.T) {
	key := func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, errors.New("no tenant") }
	r.giveUp(t, r.hostPort, amqpjms.ConsumeOptions{Key: key}, neverCalled(t))
}

func (r *safetyTrial) unreadableMessage(t *testing.T) {
	r.giveUp(t, startFaultProxy(t, r.hostPort, garbleFirst()).hostPort, amqpjms.ConsumeOptions{}, neverCalled(t))
}

// twoServices uses two queues where the broker can copy a message to both, and otherwise two subscriptions.
func (r *safetyTrial) twoServices(t *testing.T) {
	var sources []amqpjms.Consumer
	for _, name := range []string{"billing", "shipping"} {
		switch {
		case r.broker.product == rabbit:
			q := r.typed(t, name, r.kind.queueType)
			configured{client: r.client}.bindQueue(t, "amq.topic", q, r.name)
			r.to, sources = r.topic(t, r.name), append(sources, q.consumer())
		case r.broker.product == activeMQ().product && !r.kind.subscribes:
			r.to, sources = r.topic(t, "VirtualTopic."+r.name), append(sources, r.queue(t, "Consumer."+name+".VirtualTopic."+r.name).consumer())
		default:
			r.to = r.topic(t, r.name)
			sources = append(sources, r.subscription(t, name))
		}
	}
	c := r.dialAt(t, r.hostPort) // one Client stands for both, so that one client id finds both subscriptions
	var stops []func()
	for _, from := range sources {
		stops = append(stops, r.consume(t, c, from, amqpjms.ConsumeOptions{}, refuseAll))
	}
	r.post(t, r.admin, r.to, eachMode()...)
	require.Eventually(t, func() bool {
		consumers := c.Status().Consumers
		return len(consumers) == 2 && min(consumers[0].GivenUp, consumers[1].GivenUp) >= int64(len(r.sent))
	}, 3*patience, 5*time.Millisecond)
	for _, stop := range stops {
		stop()
	}
	c.close(t)
	r.requireKept(t, sources...)
}

// manyDeliveries exceeds the default delivery limits of Artemis and of a quorum queue.
const manyDeliveries = 30

// startOften starts a new process many times, and stops each once its handler has failed. Each start adds a message, so that
// the handler is called even after the broker has removed the older ones. Often only the oldest message is delivered, so
// each mode needs a trial of its own.
func (r *safetyTrial) startOften(t *testing.T, hostPort string, fail func(context.Context) error) {
	for range manyDeliveries {
		r.post(t, r.admin, r.to, r.mode)
		c, failed := r.dialAt(t, hostPort), make(chan bool)
		report := sync.OnceFunc(func() { close(failed) })
		stop := r.consume(t, c, r.from, amqpjms.ConsumeOptions{}, func(ctx context.Context, _ amqpjms.View) error {
			defer report()
			return fail(ctx)
		})
		arrival(t, failed)
		stop()
		c.close(t)
	}
	r.requireKept(t, r.from)
}

func databaseDown(context.Context) error { return errors.New("the database is down") }

func (r *safetyTrial) restarts(t *testing.T) { r.startOften(t, r.hostPort, databaseDown) }

func (r *safetyTrial) crashLoop(t *testing.T) {
	proxy := startFaultProxy(t, r.hostPort, withoutTaps)
	r.startOften(t, proxy.hostPort, func(ctx context.Context) error {
		proxy.cut()
		<-ctx.Done()
		return ctx.Err()
	})
}

func (r *safetyTrial) handBacks(t *testing.T) { r.handBacksAt(t, r.hostPort) }

func (r *safetyTrial) handBacksAt(t *testing.T, hostPort string) {
	calls := map[string]int{}
	r.consume(t, r.dialAt(t, hostPort), r.from, amqpjms.ConsumeOptions{}, func(_ context.Context, v amqpjms.View) error {
		calls[textIn(v)]++
		if calls[textIn(v)] <= manyDeliveries {
			return amqpjms.ErrRedeliver
		}
		r.note("handled", v)
		return nil
	})
	r.post(t, r.admin, r.to, eachMode()...)
	r.searchLetters(t, r.from)
	r.requireFound(t, 1)
}

// TestDefaultsLoseNothing requires that each message is handled or is still on the broker, whatever a consumer's failure.
func TestDefaultsLoseNothing(t *testing.T) {
	t.Parallel()
	classic := installedActiveMQ()
	sources := []defaultSource{
		{name: "Classic", broker: classic},
		{name: "Classic with ConsumeTx", broker: classic, transacts: true},
		{name: "Classic durable subscriber", broker: classic, subscribes: true, durable: true},
		{name: "Classic subscriber", broker: classic, subscribes: true},
		{name: "Artemis", broker: installedArtemis()},
		{name: "Broker-J", broker: installedBrokerJ()},
		{name: "RabbitMQ classic", broker: installedRabbitMQ(), queueType: "classic"},
		{name: "RabbitMQ quorum", broker: installedRabbitMQ(), queueType: "quorum"},
	}
	var running sync.WaitGroup // the trials mostly wait, so together they count as one parallel test
	for _, source := range sources {
		running.Go(func() { t.Run(source.name, source.tryEachFailure) })
	}
	running.Wait()
}

func (d defaultSource) tryEachFailure(t *testing.T) {
	d.broker.site(t) // a new JVM is slow to answer its first connections, above all if they come at once
	var running sync.WaitGroup
	defer running.Wait()
	start := func(name string, mode amqpjms.DeliveryMode, failure func(*safetyTrial, *testing.T)) {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				r := d.open(t)
				r.mode = mode
				failure(r, t)
			})
		})
	}
	for name, failure := range map[string]func(*safetyTrial, *testing.T){
		"Permanent":          (*safetyTrial).permanent,
		"failing Key":        (*safetyTrial).failingKey,
		"unreadable message": (*safetyTrial).unreadableMessage,
		"two services":       (*safetyTrial).twoServices,
		"hand-backs":         (*safetyTrial).handBacks,
	} {
		start(name, amqpjms.ModeUnset, failure)
	}
	if d.endsWithConsumer() {
		return
	}
	for _, mode := range eachMode() {
		start(fmt.Sprint("restarts ", mode), mode, (*safetyTrial).restarts)
		start(fmt.Sprint("crash loop ", mode), mode, (*safetyTrial).crashLoop)
	}
}
