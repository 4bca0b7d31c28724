//go:build interop

package interop

import (
	"context"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// temporaryQueue opens a temporary queue on a new connection.
func (s *site) temporaryQueue(t *testing.T) *opened {
	t.Helper()
	o, err := s.openConsumer(t, attaching{from: node{destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue}}}, 1)
	require.NoError(t, err)
	return o
}

func TestLeaveDeletesTemporaryQueue(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		o := s.temporaryQueue(t)
		q := node{destination: o.Destination}
		s.transmit(t, q.destination, text("left behind"))
		require.NoError(t, o.Leave(patiently(t)))

		// A broker may refuse the link, or create an empty queue of that name.
		isBrokerJ := s.broker.product == brokerJ().product
		remains := func(c *client) bool {
			again, err := amqpjms.Consumer{Peer: s.broker.peer, Destination: q.destination}.Open(patiently(t), c.conn, 1, 1)
			if err != nil {
				require.ErrorAs(t, err, new(*amqp.Error))
				return false
			}
			r := receiver{Receiver: again.Receiver, tap: c.tap}
			return r.take(t, max(waitFor(isBrokerJ), 2*time.Second)).Message != nil
		}
		// Broker-J keeps it until the connection ends.
		assert.Equal(t, isBrokerJ, remains(o.client), "the message remains")
	}, installed()...)
}

func TestOpenTemporaryQueueOfDetectedPeer(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		s.broker.peer, _ = amqpjms.DetectPeer(s.conn.Properties())
		o := s.temporaryQueue(t)
		s.transmit(t, o.Destination, text("reply"))
		assert.Equal(t, "reply", o.next(t).Value)
	}, installed()...)
}

// ActiveMQ Classic opens the second connection, without its name, and then closes it.
func TestOpenWithClientIDInUse(t *testing.T) {
	s := installedActiveMQ().site(t)
	a := s.own(t)
	_, err := s.broker.tryConnect(t, s.hostPort, a.clientID)
	require.NoError(t, err)
	conn, err := amqp.Dial(patiently(t), s.url(), &amqp.ConnOptions{SASLType: s.broker.sasl(), ContainerID: a.clientID})
	require.NoError(t, err)
	defer conn.Close()
	peer, _ := amqpjms.DetectPeer(conn.Properties())
	_, err = a.consumer(peer).Open(patiently(t), conn, 1, 1)
	assert.ErrorContains(t, err, "already connected")
}

func TestOpenWithWrongPassword(t *testing.T) {
	b := installedArtemis()
	hostPort := b.start(t)
	b.password = "wrong"
	_, err := b.tryConnect(t, hostPort, "")
	assert.ErrorContains(t, err, "SASL PLAIN auth failed")
}

// Each consumer takes a session. Leave makes room; at one too many, go-amqp closes the connection.
func TestOpenAtSessionLimit(t *testing.T) {
	limits := map[string]int{rabbit: 64, brokerJ().product: 256}
	on(t, func(t *testing.T, s *site) {
		c := amqpjms.Consumer{Peer: s.broker.peer, Destination: s.node(t, "queue").destination}
		open := func() (*amqpjms.OpenConsumer, error) { return c.Open(patiently(t), s.conn, 1, -1) }
		var last *amqpjms.OpenConsumer
		var err error
		for n := 2; n <= limits[s.broker.product]; n++ { // the site has the first
			last, err = open()
			require.NoError(t, err, "session %d", n)
		}
		require.NoError(t, last.Leave(patiently(t)))
		_, err = open()
		require.NoError(t, err)
		_, err = open()
		require.ErrorContains(t, err, "channel max")
		_, err = s.session.NewSender(patiently(t), "", nil)
		assert.ErrorAs(t, err, new(*amqp.ConnError))
	}, installedBrokerJ(), installedRabbitMQ())
}

func TestOwnConnectionWithoutAPeer(t *testing.T) {
	t.Run("Classic", func(t *testing.T) {
		s := installedActiveMQ().site(t)
		a, topic := startApp(t, s.url()), s.topic(t, s.name)
		var receivers []*amqp.Receiver
		for _, from := range []amqpjms.Destination{topic.destination, amqpjms.Queue.Named("topic://" + s.name)} {
			receivers = append(receivers, must(amqpjms.Consumer{Destination: from}.Open(patiently(t), s.conn, 1, 1)).Receiver)
		}
		a.must(t, command{Op: "subscribe", Consumer: "java", Destination: &topic.jms})
		p := amqpjms.Producer{Destination: topic.destination}
		_, err := p.Link()
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)

		p.Peer, _ = amqpjms.DetectPeer(s.conn.Properties())
		l := must(p.Link())
		require.NoError(t, amqpjms.Send(patiently(t), must(s.session.NewSender(patiently(t), l.Address, must(l.SenderOptions()))), text("news")))
		require.Equal(t, jms("news").String(), a.must(t, command{Op: "receive", Consumer: "java"}).Message.Body.String())
		for _, r := range receivers {
			require.Equal(t, "news", must(r.Receive(patiently(t), nil)).Value)
		}
	})
	t.Run("RabbitMQ", func(t *testing.T) {
		s := installedRabbitMQ().site(t)
		c := amqpjms.Consumer{Destination: amqpjms.Queue.Named(s.name)}
		_, err := c.Open(patiently(t), s.conn, 1, 1)
		require.ErrorContains(t, err, "amqp:not-found")
		s.transmit(t, s.queue(t, s.name).destination, text("declared"))
		require.Equal(t, "declared", must(must(c.Open(patiently(t), s.conn, 1, 1)).Receiver.Receive(patiently(t), nil)).Value)
	})
}

// The deadlines end at each step of Open, and so also while its attach is unanswered.
func TestCanceledOpenSparesOtherLinksOnArtemis(t *testing.T) {
	t.Parallel()
	overEachLine(t, installedArtemis(), cancelOpens)
}

func cancelOpens(t *testing.T, s, own *site, latency time.Duration) {
	waiting, other := s.plainQueue(t, "waiting"), s.plainQueue(t, "other")
	sender, receiver := own.plainSender(t, other.address), own.plainReceiver(t, other.source)
	from := amqpjms.Consumer{Peer: s.broker.peer, Destination: amqpjms.Queue.Named(waiting.address)}
	canceled, calls, step := 0, 600, 50*time.Microsecond
	if latency > 0 {
		calls, step = 60, latency/12 // Open takes two round trips
	}
	for i := range calls {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%60)*step)
		if open, err := from.Open(ctx, own.conn, 1, 1); err == nil {
			require.NoError(t, open.Leave(patiently(t)))
		} else {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			canceled++
		}
		cancel()
		if i%10 == 0 {
			own.requireAlive(t, sender, receiver)
		}
	}
	require.NotZero(t, canceled)
	own.requireAlive(t, sender, receiver)
	require.NoError(t, s.plainSender(t, waiting.address).Send(patiently(t), &amqp.Message{Value: "kept"}, nil))
	require.Equal(t, []string{"kept"}, s.service(t).textsIn(t, waiting.address), "a canceled Open must leave no link that takes messages")
}
