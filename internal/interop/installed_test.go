//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// installed returns the brokers as users have them. All keep persistent messages on disk.
func installed() []broker {
	return []broker{installedActiveMQ(), installedBrokerJ(), installedArtemis(), installedRabbitMQ()}
}

// installedActiveMQ has the default settings: KahaDB, the native transformer and no scheduler.
func installedActiveMQ() broker {
	b := activeMQ()
	b.name = "AMQ-installed"
	b.configure = func(t testing.TB) *server { return embeddedActiveMQ(t, "defaults", "data="+t.TempDir()) }
	return b
}

// schedulingActiveMQ is installedActiveMQ with its scheduler switched on.
func schedulingActiveMQ() broker {
	b := installedActiveMQ()
	b.name = "AMQ-installed-scheduler"
	b.configure = func(t testing.TB) *server { return embeddedActiveMQ(t, "defaults", "scheduler", "data="+t.TempDir()) }
	return b
}

// installedBrokerJ creates only queues with a prefix, which stand for those of an administrator.
func installedBrokerJ() broker {
	b := brokerJ()
	b.name, b.queuePrefix, b.onlyMode = "BJ-installed", "declared.", amqpjms.ModeUnset
	b.configure = func(t testing.TB) *server { return embedded(t, "EmbeddedBrokerJ", "data="+t.TempDir()) }
	return b
}

// installedArtemis requires a password.
func installedArtemis() broker {
	const user, password = "interop", "secret"
	b := artemis()
	b.name, b.user, b.password = "ART-installed", user, password
	b.configure = func(t testing.TB) *server {
		return embedded(t, "EmbeddedArtemis", "data="+t.TempDir(), "login="+user+":"+password)
	}
	return b
}

func (b broker) sasl() amqp.SASLType {
	if b.user == "" {
		return amqp.SASLTypeAnonymous()
	}
	return amqp.SASLTypePlain(b.user, b.password)
}

// withDeadLetters returns a queue of an installed broker, and the queue that takes its dead letters.
// Only on RabbitMQ does queueType matter, and does each queue have a dead-letter queue of its own.
func (c *client) withDeadLetters(t testing.TB, name, queueType string) (q, dead node) {
	t.Helper()
	existing := func(name string) node {
		return c.broker.node(t, "queue", amqpjms.Destination{Kind: amqpjms.Queue, Name: name})
	}
	switch c.broker.product {
	case rabbit:
		dead = c.queue(t, name+".dead")
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		require.NoError(t, c.management.declare(ctx, name, map[string]any{
			"x-queue-type": queueType, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead.destination.Name,
		}))
		return existing(name), dead
	case activeMQ().product:
		return c.queue(t, name), existing("ActiveMQ.DLQ")
	case brokerJ().product:
		name = "limited." + name
	}
	return c.queue(t, name), existing("DLQ")
}

// on runs a test on the shared server of each broker, in parallel. Its site has no JMS application.
func on(t *testing.T, test func(t *testing.T, s *site), brokers ...broker) {
	for _, b := range brokers {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			test(t, b.site(t))
		})
	}
}

// onAllAtOnce is like on, for a test that mostly waits. Its runs together count as one parallel test.
func onAllAtOnce(t *testing.T, test func(t *testing.T, s *site), brokers ...broker) {
	var running sync.WaitGroup
	for _, b := range brokers {
		running.Go(func() { t.Run(b.name, func(t *testing.T) { test(t, b.site(t)) }) })
	}
	running.Wait()
}

// overEachLine runs a test on loopback, and with a delay of 40 ms each way. own is a connection over that line.
func overEachLine(t *testing.T, b broker, test func(t *testing.T, s *site, own *site, latency time.Duration)) {
	for _, latency := range []time.Duration{0, 40 * time.Millisecond} {
		t.Run(latency.String(), func(t *testing.T) {
			s := b.site(t)
			hostPort := s.hostPort
			if latency > 0 {
				hostPort = startSlowProxy(t, hostPort, latency, withoutTaps).hostPort
			}
			test(t, s, &site{client: b.connect(t, hostPort)}, latency)
		})
	}
}

// onQueues is like on, for a queue of each installed broker and a quorum queue.
func onQueues(t *testing.T, test func(t *testing.T, s *site, q node)) {
	on(t, func(t *testing.T, s *site) { test(t, s, s.node(t, "queue")) }, installed()...)
	t.Run("quorum", func(t *testing.T) {
		t.Parallel()
		s := installedRabbitMQ().site(t)
		test(t, s, s.typed(t, "queue", "quorum"))
	})
}

// site connects to the shared server, with a name that no other test has.
func (b broker) site(t *testing.T) *site {
	t.Helper()
	return &site{client: b.dial(t, b.start(t)), name: rand.Text()}
}

// patiently returns a context for one step of a test.
func patiently(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	t.Cleanup(cancel)
	return ctx
}
