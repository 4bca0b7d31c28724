package clienttest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// announce has the broker name a product in its open.
func (g *rig) announce(product, version string) {
	g.broker.Product = product
	g.broker.Greet = greetAll(amqptest.Greeting{Properties: map[string][]byte{"version": wire.AppendString(nil, version)}})
}

// dialServiceBus dials with a connection string, by which the Client detects Service Bus.
func (g *rig) dialServiceBus() {
	g.broker.Product, g.options.Conn.TLSConfig = "", g.serveTLS()
	require.NoError(g.t, g.dialURL("Endpoint=sb://127.0.0.1/;SharedAccessKeyName=user;SharedAccessKey="+rigPassword))
}

// serveStreams has the broker name RabbitMQ 4.3, and state the distribution mode "copy", which marks a source as a stream.
// The broker can only state filters, so the socket moves the mode from that field to the one before it.
func (g *rig) serveStreams() {
	const null, mode = "\x40", "\xa3\x04copy"
	g.announce("RabbitMQ", "4.3.0")
	g.broker.Answer = func(amqptest.Attach) amqptest.Answer { return amqptest.Answer{Filters: []byte(mode)} }
	g.wrapSockets(func(conn net.Conn) net.Conn { return replacingConn{conn, []byte(null + mode), []byte(mode + null)} })
}

// A replacingConn replaces bytes that it reads with as many others.
type replacingConn struct {
	net.Conn
	from, to []byte
}

func (c replacingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	copy(b, bytes.ReplaceAll(b[:n], c.from, c.to))
	return n, err
}

// A quirk is how a product answers a message, and what a Client may conclude from that.
type quirk struct {
	product, version string
	to               amqpjms.Destination
	outcome          []byte
	detected, chosen error // the verdicts without a Peer, and with one that has no Product
}

func sendingQuirks() map[string]quirk {
	const artemis, classic, brokerJ, rabbit = "apache-activemq-artemis", "ActiveMQ", "Apache Qpid Broker-J Core", "RabbitMQ"
	queue, topic := amqpjms.Queue.Named("q"), amqpjms.Topic.Named("news")
	exchange := amqpjms.Destination{Kind: amqpjms.Queue, Name: "shop", Address: "/exchanges/shop/orders"}
	rejected, released := amqptest.Rejected(), amqptest.Released()
	stored := protocol.State{Outcome: protocol.Rejected, Condition: "failed", Description: "STORE COMMIT FAILED: timeout"}.Encode()
	notSent, unknown := amqpjms.ErrNotSent, amqpjms.ErrOutcomeUnknown
	return map[string]quirk{
		"Artemis rejects for a topic":         {artemis, "", topic, rejected, notSent, notSent},
		"Artemis releases":                    {artemis, "", topic, released, notSent, notSent},
		"Classic rejects for a topic":         {classic, "", topic, rejected, notSent, notSent},
		"Classic rejects what it stored":      {classic, "", queue, stored, unknown, unknown},
		"Broker-J rejects for a topic":        {brokerJ, "", topic, rejected, notSent, notSent},
		"Broker-J releases":                   {brokerJ, "", topic, released, notSent, notSent},
		"RabbitMQ rejects for a queue":        {rabbit, "4.2.0", queue, rejected, notSent, notSent},
		"RabbitMQ rejects for a topic":        {rabbit, "4.2.0", topic, rejected, unknown, unknown},
		"RabbitMQ rejects for an exchange":    {rabbit, "4.2.0", exchange, rejected, unknown, unknown},
		"RabbitMQ has no such queue":          {rabbit, "4.2.0", queue, released, notSent, notSent},
		"RabbitMQ has no subscribers":         {rabbit, "4.2.0", topic, released, nil, notSent},
		"RabbitMQ 3 rejects for a topic":      {rabbit, "3.13.7", topic, rejected, unknown, unknown},
		"RabbitMQ 3 has no subscribers":       {rabbit, "3.13.7", topic, released, nil, notSent},
		"Service Bus rejects when throttling": {"", "", queue, amqptest.RejectedWith("com.microsoft:server-busy"), notSent, notSent},
		"Service Bus times out":               {"", "", queue, amqptest.RejectedWith("com.microsoft:timeout"), unknown, unknown},
	}
}

func TestVerdictsFollowEachProductsQuirks(t *testing.T) {
	for name, peer := range map[string]amqpjms.Peer{
		"detected":                 {},
		"no Product":               {Topics: true},
		"no Product, and prefixes": {QueuePrefix: "/queues/", TopicPrefix: "/exchanges/amq.topic/"},
	} {
		t.Run(name, func(t *testing.T) {
			withRigs(t, sendingQuirks(), func(t *testing.T, g *rig, h quirk) {
				want := h.chosen
				if peer == (amqpjms.Peer{}) {
					want = h.detected
				}
				g.announce(h.product, h.version)
				g.options.Peer, g.broker.Outcome = peer, func(string, []byte) []byte { return h.outcome }
				if h.product == "" {
					g.dialServiceBus()
				} else {
					g.dial()
				}
				p, m := amqpjms.Producer{Destination: h.to}, amqpjms.NewText("")
				_, sent := g.Send(t.Context(), p, m)
				results, all := g.SendAll(t.Context(), p, []*amqpjms.Message{m})
				for _, err := range []error{sent, all, results[0].Err, g.Forward(t.Context(), h.to, viewAsReceived(&amqp.Message{Value: ""}))} {
					requireFate(t, err, want)
				}
			})
		})
	}
}

func TestReplyThatRabbitMQReleasesFailsForAPeerWithoutProduct(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.releaseAsRabbitMQ()
		g.options.Peer = amqpjms.Peer{QueuePrefix: "/queues/"}
		g.dial()
		require.ErrorIs(t, g.Reply(t.Context(), viewAsReceived(requestFrom("gone")), amqpjms.NewText("")), amqpjms.ErrReleased)
	})
}

func TestDetectedBrokerGetsTimeToDeleteASubscription(t *testing.T) {
	withRigs(t, map[string]amqpjms.Peer{"detected": {}, "no Product": {Topics: true, Shares: true}}, func(t *testing.T, g *rig, peer amqpjms.Peer) {
		g.options.Peer = peer
		g.dial()
		start := time.Now()
		require.NoError(t, g.Consume(g.within(time.Second), amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), Subscription: "all", Shared: true}, nil,
			func(context.Context, amqpjms.View) error { return nil }))
		require.Greater(t, time.Since(start), time.Second)
	})
}

// releaseAsRabbitMQ has the broker name RabbitMQ 4, and release every message.
func (g *rig) releaseAsRabbitMQ() {
	g.announce("RabbitMQ", "4.2.0")
	g.broker.Outcome = func(string, []byte) []byte { return amqptest.Released() }
}

const uplinkDelay = 10 * time.Millisecond

// dialLagging delays each write, but for the one that closes the connection: go-amqp waits for that under
// a lock, which stops the clock of a bubble.
func (g *rig) dialLagging() {
	g.beforeWrite(func(b []byte) {
		if !strings.Contains(string(b), "\x00\x53\x18") && len(b) > 8 {
			time.Sleep(uplinkDelay)
		}
	})
	g.dial()
}

func toNews() amqpjms.Producer { return amqpjms.Producer{Destination: amqpjms.Topic.Named("news")} }

func TestReleaseBeforeADetachIsAnError(t *testing.T) {
	m := amqpjms.NewText("")
	withRigs(t, map[string]func(*rig) error{
		"Send":    func(g *rig) error { return errorOf(g.Send(g.t.Context(), toNews(), m)) },
		"SendAll": func(g *rig) error { return errorOf(g.SendAll(g.t.Context(), toNews(), []*amqpjms.Message{m})) },
		"Forward": func(g *rig) error {
			return g.Forward(g.t.Context(), toNews().Destination, viewAsReceived(requestFrom("replies")))
		},
		"Reply": func(g *rig) error { return g.Reply(g.t.Context(), viewAsReceived(requestFrom("replies")), m) },
	}, func(t *testing.T, g *rig, send func(*rig) error) {
		g.releaseAsRabbitMQ()
		var detaches atomic.Bool
		g.broker.Outcome = func(address string, _ []byte) []byte {
			if detaches.Swap(false) {
				time.AfterFunc(uplinkDelay/2, func() { g.broker.DetachWith(address, amqptest.Failure("amqp:invalid-field", nil)) })
			}
			return amqptest.Released()
		}
		g.dialLagging()
		for before := range 3 { // the round trips that came before
			for range before {
				require.NoError(t, send(g))
			}
			detaches.Store(true)
			err := send(g)
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorIs(t, err, amqpjms.ErrReleased)
			var remote *amqp.Error
			require.ErrorAs(t, err, &remote)
			require.Equal(t, amqp.ErrCondInvalidField, remote.Condition)
		}
		require.Equal(t, 6, g.frames("transfer", ""))
	})
}

func errorOf[T amqpjms.Stamp | []amqpjms.SendResult](_ T, err error) error { return err }

func TestReleaseWithoutARoundTripIsNotSent(t *testing.T) {
	withRigs(t, map[string]error{"silence": context.DeadlineExceeded, "cut": amqpjms.ErrReleased}, func(t *testing.T, g *rig, want error) {
		g.releaseAsRabbitMQ()
		g.answer("", amqptest.Answer{Silence: true})
		g.dial()
		sent := inBackground(func() error { return errorOf(g.Send(g.within(time.Hour), toNews(), amqpjms.NewText(""))) })
		if !errors.Is(want, context.DeadlineExceeded) {
			g.broker.Cut()
		}
		err := <-sent
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, want)
		require.Equal(t, 1, g.frames("transfer", ""))
	})
}

func TestRefusedAttachIsARoundTripToo(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.releaseAsRabbitMQ()
		g.answer("", amqptest.Answer{Refuse: "amqp:not-allowed"})
		g.dial()
		for range 3 {
			require.NoError(t, errorOf(g.Send(t.Context(), toNews(), amqpjms.NewText(""))))
		}
	})
}

func TestReleasedMessagesShareRoundTrips(t *testing.T) {
	const count = 200
	type row struct {
		outcome []byte
		most    int
	}
	withRigs(t, map[string]row{"subscribers": {amqptest.Accepted(), 0}, "none": {amqptest.Released(), 3}}, func(t *testing.T, g *rig, r row) {
		g.releaseAsRabbitMQ()
		g.broker.Outcome = func(string, []byte) []byte { return r.outcome }
		g.dialLagging()
		roundTrips := func() int { return g.frames("attach", "") - 1 + g.frames("detach", "") }
		var sending sync.WaitGroup
		var ms []*amqpjms.Message
		for range count {
			ms = append(ms, amqpjms.NewText(""))
			sending.Go(func() { assert.NoError(t, errorOf(g.Send(t.Context(), toNews(), amqpjms.NewText("")))) })
		}
		sending.Wait()
		concurrent := roundTrips()
		require.LessOrEqual(t, concurrent, r.most)
		require.NoError(t, errorOf(g.SendAll(t.Context(), toNews(), ms)))
		require.LessOrEqual(t, roundTrips()-concurrent, r.most)
		require.EqualValues(t, 2*count, g.Status().Sent)
	})
}

func TestUnroutableMessageFailsOnlyIfItsExchangeIsNamedAsAQueue(t *testing.T) {
	const exchange = "/exchanges/shop/order.new"
	withRigs(t, map[string]amqpjms.DestinationKind{"command": amqpjms.Queue, "broadcast": amqpjms.Topic}, func(t *testing.T, g *rig, kind amqpjms.DestinationKind) {
		g.announce("RabbitMQ", "4.2.0")
		var routed atomic.Bool
		g.broker.Outcome = func(address string, _ []byte) []byte {
			if routed.Load() && address == exchange {
				return amqptest.Accepted()
			}
			return amqptest.Released()
		}
		g.dial()
		p, m := amqpjms.Producer{Destination: kind.Named(exchange)}, amqpjms.NewText(privateBody)
		eachCall := func() map[string]error {
			return map[string]error{
				"Send":    errorOf(g.Send(t.Context(), p, m)),
				"SendAll": errorOf(g.SendAll(t.Context(), p, []*amqpjms.Message{m})),
				"Resend":  g.Resend(t.Context(), p.Destination, viewOfSent(m), nil),
				"Forward": g.Forward(t.Context(), p.Destination, viewOfSent(m)),
			}
		}
		for call, err := range eachCall() {
			if kind == amqpjms.Topic {
				require.NoError(t, err, call)
				continue
			}
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorIs(t, err, amqpjms.ErrReleased, call)
			require.ErrorContains(t, err, "routing key", call)
		}
		routed.Store(true)
		for call, err := range eachCall() {
			require.NoError(t, err, call)
		}
		require.NotContains(t, g.logs.String(), "WARN")
	})
}

func TestOnlyADetectedRabbitMQGetsTextAsData(t *testing.T) {
	type row struct {
		product, version string
		peer             amqpjms.Peer
		asData           bool
	}
	withRigs(t, map[string]row{
		"RabbitMQ 4":    {product: "RabbitMQ", version: "4.2.5", asData: true},
		"RabbitMQ 3":    {product: "RabbitMQ", version: "3.13.7", asData: true},
		"a chosen Peer": {product: "RabbitMQ", version: "4.2.5", peer: amqpjms.RabbitMQ()},
		"Artemis":       {product: artemisProduct, version: "2.57.0"},
	}, func(t *testing.T, g *rig, row row) {
		const text = `{"order": 1}`
		g.announce(row.product, row.version)
		g.options.Peer = row.peer
		g.dial()
		address := func(name string) string { return must(g.Peer().Address(amqpjms.Queue.Named(name))) }
		require.NoError(t, g.sendText("q", text))
		must(g.SendAll(t.Context(), toQueue("q"), []*amqpjms.Message{amqpjms.NewText(text)}))
		require.Len(t, g.stored(address("q")), 2)
		for _, m := range g.stored(address("q")) {
			require.Equal(t, amqpjms.TextMessage, must(viewAsReceived(m).Kind()))
			if row.asData {
				require.Equal(t, [][]byte{[]byte(text)}, m.Data)
			} else {
				require.Equal(t, text, m.Value)
			}
		}

		// A received amqp-value stays as it is, however it is passed on.
		g.publish(address("in"), text)
		g.consume(fromQueue("in"), nil, func(ctx context.Context, v amqpjms.View) error {
			s, m, err := v.Parts()
			g.broker.Publish(address("out"), must(amqpjms.Editor{}.Append(nil, s, &m)))
			return errors.Join(err, g.Resend(ctx, amqpjms.Queue.Named("out"), v, nil), g.Forward(ctx, amqpjms.Queue.Named("out"), v))
		})
		require.Len(t, g.stored(address("out")), 3)
		for _, m := range g.stored(address("out")) {
			require.Equal(t, text, m.Value)
		}
	})
	detected, _ := amqpjms.DetectPeer(map[string]any{"product": "RabbitMQ", "version": "4.2.5"})
	require.False(t, detected.TextAsData || amqpjms.RabbitMQ().TextAsData || amqpjms.RabbitMQ3().TextAsData)
}

func TestServiceBusAsksOnlyForASessionFilterThatIsMissing(t *testing.T) {
	type row struct {
		peer   amqpjms.Peer
		filter string
		asks   bool
	}
	const sessions = "com.microsoft:session-filter"
	withRigs(t, map[string]row{
		"has it":         {filter: sessions},
		"another filter": {filter: "own-filter", asks: true},
		"no Product":     {peer: amqpjms.Peer{TextAsData: true}, filter: "own-filter", asks: true},
	}, func(t *testing.T, g *rig, r row) {
		g.options.Peer = r.peer
		g.answer("q", amqptest.Answer{Refuse: "amqp:not-allowed"})
		g.dialServiceBus()
		err := <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) {
			o.Filters = append(o.Filters, amqp.NewLinkFilter(r.filter, 0x137000000C, nil))
		}}, nil)
		require.ErrorAs(t, err, new(*amqp.Error))
		require.Equal(t, r.asks, strings.Contains(err.Error(), sessions), "%v", err)
		require.Equal(t, 1, g.frames("attach", ""))
	})
}

// RabbitMQ 3 writes the key of a stream's offset as a string.
func TestStreamOffsetWithAStringKey(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.RabbitMQ3())
		g.dial()
		const event = "\x00\x53\x72\xc1\x14\x02\xa1\x0fx-stream-offset\x53\x07" + "\x00\x53\x77\xa1\x01x"
		g.broker.Publish("/amq/queue/stream", []byte(event))
		g.consume(fromQueue("stream"), nil, nil)
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Equal(t, 1, g.frames("attach", "rabbitmq:stream-offset-spec\x53\x08"))

		v := viewOfBytes([]byte(event), time.Now())
		require.EqualValues(t, 7, must(v.Annotation("x-stream-offset").Long()))
		require.NoError(t, g.Forward(g.within(time.Minute), amqpjms.Queue.Named("copies"), v))
		require.NotContains(t, g.stored("/amq/queue/copies")[0].Annotations, "x-stream-offset")
	})
}

// RabbitMQ 3 can stop a session's writer before it has answered the end.
func TestDialNeedsNoAnswerToAnEnd(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.product, p.version = namedRabbit, "3.13.7"
		p.began.Store(codeEnd) // so the first end gets no answer
		p.dial()
		p.send("q", 1)
		require.Len(t, p.heard(codeTransfer), 1)
		require.Empty(t, p.heard(codeEnd))
	})
}

func TestStreamRewindsOnlyOnceForUnsettledMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.RabbitMQ3())
		g.dial()
		event := amqp.Message{Annotations: amqp.Annotations{"x-stream-offset": int64(7)}, Value: "x"}
		g.broker.Publish("/amq/queue/stream", must(event.MarshalBinary()))
		g.consume(fromQueue("stream"), nil, failingFor(time.Second))
		for _, offset := range []string{"\x53\x07", "\x53\x08"} {
			g.broker.Cut()
			time.Sleep(time.Minute)
			require.Equal(t, 1, g.frames("attach", "rabbitmq:stream-offset-spec"+offset))
		}
	})
}

// See "Streams" in docs/brokers/rabbitmq.md.
func TestStreamResumesWhereNothingIsMissed(t *testing.T) {
	const address, none = "/amq/queue/stream", -1
	type event struct {
		offset int64
		text   string // the handler of "held" waits until the link is lost
	}
	type row struct {
		events             []event
		preSettled, aborts bool
		condition          string
		filter             string // the encoded offset of the next attach
	}
	withRigs(t, map[string]row{
		"all are settled":       {events: []event{{7, ""}, {8, ""}}, filter: "\x53\x09"},
		"one is unsettled":      {events: []event{{7, "held"}, {8, ""}}, filter: "\x53\x07"},
		"pre-settled":           {events: []event{{7, "held"}, {8, ""}}, preSettled: true, filter: "\x53\x09"},
		"one has no offset":     {events: []event{{7, ""}, {none, "held"}, {12, ""}}, filter: "\x53\x08"},
		"a negative offset":     {events: []event{{7, ""}, {-5, ""}}, filter: "\x53\x08"},
		"none has an offset":    {events: []event{{none, "held"}}},
		"no offset yet":         {events: []event{{none, "held"}, {7, ""}}, filter: "\x53\x08"},
		"an aborted delivery":   {events: []event{{7, ""}}, aborts: true, filter: "\x53\x08"},
		"the stream is deleted": {events: []event{{7, ""}}, condition: "amqp:resource-deleted", filter: "\x44"},
	}, func(t *testing.T, g *rig, row row) {
		g.standFor(amqpjms.RabbitMQ3())
		g.answer(address, amqptest.Answer{PreSettles: row.preSettled})
		g.dial()
		for _, e := range row.events {
			m := amqp.Message{Value: e.text}
			if e.offset != none {
				m.Annotations = amqp.Annotations{"x-stream-offset": e.offset}
			}
			g.broker.Publish(address, must(m.MarshalBinary()))
		}
		from := fromQueue("stream")
		from.PreSettled = row.preSettled
		g.consume(from, &amqpjms.ConsumeOptions{Handlers: 2, Held: 10}, func(ctx context.Context, v amqpjms.View) error {
			if textIn(v) == "held" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		if row.aborts {
			g.broker.Abort(address, []byte("\x00\x53"))
			synctest.Wait()
		}
		g.broker.DetachWith(address, amqptest.Failure(cmp.Or(row.condition, "amqp:link:detach-forced"), nil))
		time.Sleep(time.Minute)
		require.Equal(t, 2, g.frames("attach", ""))
		require.Equal(t, row.filter != "", g.frames("attach", "rabbitmq:stream-offset-spec"+row.filter) == 1)
	})
}
