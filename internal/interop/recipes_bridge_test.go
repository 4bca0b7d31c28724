//go:build interop

package interop

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/amqpjms/amqpjms/internal/recipes"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// resendOne is a bridge of one plain message.
func resendOne(t *testing.T, from, to service, q node, o *amqpjms.ResendOptions) {
	t.Helper()
	require.NoError(t, from.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: 1}, func(ctx context.Context, v amqpjms.View) error {
		return to.Resend(ctx, q.destination, v, o)
	}))
}

// startBridge runs the recipe Bridge until the test ends. stop waits for it.
func startBridge(t *testing.T, from, to service, q node) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		assert.NoError(t, recipes.Bridge(ctx, from.Client, to.Client, q.destination, amqpjms.Queue.Named("dead")))
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// bodiesAfterRestart restarts a broker, and returns the bodies that Qpid JMS then reads from a queue.
func (c *client) bodiesAfterRestart(t *testing.T, s *server, q node) (bodies []string) {
	s.restart(t)
	app := startApp(t, c.url())
	app.send(t, q.jms, message{Body: new(jms("end"))})
	for {
		body := javaBody(app.receive(t, q.jms).Body)
		if body == "end" {
			return bodies
		}
		bodies = append(bodies, body)
	}
}

// Service Bus stores even a message whose header says that it is not durable. amqpjmstest stands in for that service,
// and for Artemis, which does not store such a message.
func TestBridgeFromServiceBusSurvivesRestart(t *testing.T) {
	t.Parallel()
	b := installedActiveMQ()
	server := b.own(t)
	target := b.dial(t, server.hostPort)
	q, far := target.queue(t, "bridged"), target.service(t)
	for _, row := range []struct {
		text  string
		url   string
		byJMS bool // the sender has asked for the non-persistent mode
		mode  amqpjms.DeliveryMode
	}{
		{text: "from Service Bus", url: asServiceBus},
		{text: "from Artemis", url: "amqp://test"},
		{text: "non-persistent", url: asServiceBus, byJMS: true},
		{text: "made persistent", url: asServiceBus, byJMS: true, mode: amqpjms.Persistent},
	} {
		source := amqpjmstest.NewBroker()
		t.Cleanup(source.Close)
		options := source.Options()
		near := dialService(t, row.url, *options)
		if row.byJMS {
			near.send(t, amqpjms.Producer{Destination: q.destination, Mode: amqpjms.NonPersistent}, amqpjms.NewText(row.text))
		} else {
			conn := must(amqp.NewConn(patiently(t), must(options.DialContext(patiently(t), "tcp", "test")), nil))
			sender := must(must(conn.NewSession(patiently(t), nil)).NewSender(patiently(t), q.destination.Name, nil))
			require.NoError(t, sender.Send(patiently(t), &amqp.Message{Header: &amqp.MessageHeader{Priority: 4}, Value: row.text}, nil))
			require.NoError(t, conn.Close())
		}
		resendOne(t, near, far, q, &amqpjms.ResendOptions{Mode: row.mode})
	}
	far.close(t)
	assert.Equal(t, []string{"from Service Bus", "made persistent"}, target.bodiesAfterRestart(t, server, q))
}

// A quorum queue stores a message without a delivery mode, but delivers it as non-persistent.
func TestBridgeFromQuorumQueueSurvivesRestart(t *testing.T) {
	t.Parallel()
	b := installedActiveMQ()
	server, source := b.own(t), installedRabbitMQ().site(t)
	target := b.dial(t, server.hostPort)
	q, near, far := source.typed(t, "queue", "quorum"), source.service(t), target.service(t)

	source.basic091(t, q.destination.Name, "{}", "by Resend")
	resendOne(t, near, far, q, nil)
	near.send(t, amqpjms.Producer{Destination: q.destination, Mode: amqpjms.NonPersistent}, amqpjms.NewText("non-persistent"))
	source.basic091(t, q.destination.Name, "{}", "by Bridge")
	stop := startBridge(t, near, far, q)
	require.Eventually(t, func() bool { return far.Status().Sent == 3 }, patience, patience/1000)
	stop()

	far.close(t)
	assert.Equal(t, []string{"by Resend", "by Bridge"}, target.bodiesAfterRestart(t, server, target.queue(t, q.destination.Name)))
}

// The dead-letter queue is a classic queue, which stores only persistent messages.
func TestDeadLetterFromQuorumQueueIsPersistent(t *testing.T) {
	t.Parallel()
	s := installedRabbitMQ().site(t)
	q, dead := s.typed(t, "queue", "quorum"), s.node(t, "dead")
	s.basic091(t, q.destination.Name, "{}", "apples")
	require.NoError(t, s.service(t).Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: dead.destination}, refuseAll))
	assert.Equal(t, "int 2", startApp(t, s.url()).receive(t, dead.jms).JMSDeliveryMode.String())
}

// Broker-J's memory store refuses persistent messages.
func TestBridgeFromQuorumQueueToMemoryStore(t *testing.T) {
	t.Parallel()
	source, target := installedRabbitMQ().site(t), brokerJ().site(t)
	q, near, far := source.typed(t, "queue", "quorum"), source.service(t), target.service(t)
	source.basic091(t, q.destination.Name, "{}", "apples")
	v := near.mailbox(t, q.consumer()).next(t)

	require.ErrorIs(t, far.Resend(patiently(t), q.destination, v, nil), amqpjms.ErrNotSent)
	require.NoError(t, far.Resend(patiently(t), q.destination, v, &amqpjms.ResendOptions{Mode: amqpjms.NonPersistent}))
	got := startApp(t, target.url()).receive(t, target.queue(t, q.destination.Name).jms)
	assert.Equal(t, "apples", javaBody(got.Body))
	assert.Equal(t, "int 1", got.JMSDeliveryMode.String())
}

// The backlog has no groups.
func TestBridgeKeepsTheOrderOfAQueue(t *testing.T) {
	t.Parallel()
	const backlog = 300
	source, target := installedRabbitMQ().site(t), artemis().site(t)
	q, near, app := source.node(t, "queue"), source.service(t), startApp(t, target.url())
	var sent, got []string
	for i := range backlog {
		sent = append(sent, strconv.Itoa(i))
	}
	near.sendTexts(t, q, sent...)
	startBridge(t, near, target.service(t), q)

	bridged := target.queue(t, q.destination.Name)
	app.must(t, command{Op: "subscribe", Consumer: "reader", Destination: &bridged.jms})
	for range backlog {
		m := app.must(t, command{Op: "receive", Consumer: "reader"}).Message
		require.NotNil(t, m, "after %d messages", len(got))
		got = append(got, javaBody(m.Body))
	}
	assert.Equal(t, sent, got)
}

// Classic's jms transformer splits an emoji in data, and Qpid JMS cannot read the result.
func TestResendFromClassicRestoresEmoji(t *testing.T) {
	t.Parallel()
	source, target := protocolClassic(t), artemis().site(t)
	q, near := target.node(t, "queue"), source.broker.dial(t, source.jmsTransformer).service(t)
	near.send(t, q.producer(), &amqpjms.Message{Body: jsonAsData(emojiJSON)})
	resendOne(t, near, target.service(t), q, nil)
	assert.Equal(t, jms(emojiJSON).String(), startApp(t, target.url()).receive(t, q.jms).Body.String())
}
