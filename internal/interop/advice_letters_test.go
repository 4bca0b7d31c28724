//go:build interop

package interop

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file shows what the brokers' pages say about dead letters and their copies, and runs the remedies.

// giveUpOnNext gives up on a consumer's next message, and requires that it has this text. It makes no safety copy, so
// the result shows what the broker does.
func (s service) giveUpOnNext(t *testing.T, from amqpjms.Consumer, deadLetter amqpjms.Destination, text string) {
	t.Helper()
	options := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: deadLetter, NoSafetyCopy: true}
	require.NoError(t, s.Consume(patiently(t), from, options, func(_ context.Context, v amqpjms.View) error {
		assert.Equal(t, text, textIn(v))
		return amqpjms.Permanent(errors.New("invalid"))
	}))
}

// On Classic, the Client recognizes a shared message by its topic, by VirtualTopic. in the queue's name, or by a to field
// that names another destination. Durable subscriptions need both attributes of the manual's strategy. A policyEntry that is
// added for it needs maxProducersToAudit and any defaultEntry's settings. The new dead-letter queues need monitoring, and
// the Client's own rejections reach them only with NoSafetyCopy.
func TestTwoServicesRejectTheSameMessage(t *testing.T) {
	t.Parallel()
	const fanOuts = `<!-- inside <broker> --><destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
<virtualTopic name="VirtualTopic.>"/>
<compositeQueue name="both"><forwardTo><queue physicalName="a"/><queue physicalName="b"/></forwardTo></compositeQueue>
</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`
	const ofQueue, ofTopic = "ActiveMQ.DLQ.Queue.", "ActiveMQ.DLQ.Topic."
	type letters map[string][]string // by queue
	of := func(source string) []string { return []string{source + " rejected", source + " expired"} }
	oneOfEach := letters{"ActiveMQ.DLQ": slices.Concat(of("VirtualTopic.sales"), of("both"), of("sales"))}
	strategy := manualBlock(t, "classic.md", "Two services reject the same message")
	for _, row := range []struct {
		name, strategy string
		want           letters
	}{
		{"default", "", oneOfEach},
		{"no audit", `<deadLetterStrategy><sharedDeadLetterStrategy enableAudit="false"/></deadLetterStrategy>`, oneOfEach},
		{"the manual", strategy, letters{
			"ActiveMQ.DLQ": nil,
			ofQueue + "Consumer.a.VirtualTopic.sales": of("VirtualTopic.sales"),
			ofQueue + "Consumer.b.VirtualTopic.sales": of("VirtualTopic.sales"),
			ofQueue + "single":                        nil,
			ofQueue + "a":                             of("both"),
			ofQueue + "b":                             of("both"),
			ofTopic + "sales.shop:a":                  of("sales"),
			ofTopic + "sales.shop:b":                  of("sales"),
		}},
		{"with processNonPersistent", strings.Replace(strategy, "enableAudit", `processNonPersistent="true" enableAudit`, 1), letters{
			ofQueue + "single": {"non-persistent"},
		}},
		{"without enableAudit", strings.Replace(strategy, `enableAudit="false"`, "", 1), letters{
			ofTopic + "sales.shop:a": of("sales"),
			ofTopic + "sales.shop:b": nil,
		}},
		{"without destinationPerDurableSubscriber", strings.Replace(strategy, `destinationPerDurableSubscriber="true"`, "", 1), letters{
			ofTopic + "sales": of("sales"),
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			settings := strings.Replace(recommended(t, "classic.md"), `"1024"/>`, `"1024">`+row.strategy+"</policyEntry>", 1)
			forTopics := `<!-- inside <policyEntries> --><policyEntry topic="sales">` + row.strategy + "</policyEntry>"
			c := classicWith(t, settings, forTopics, fanOuts)
			s, dead := c.serviceWith(t, amqpjms.ClientOptions{ClientID: "shop"}), c.queue(t, "dead")
			queue := func(name string) amqpjms.Consumer { return c.queue(t, name).consumer() }
			durable := func(name string) amqpjms.Consumer {
				return amqpjms.Consumer{Destination: amqpjms.Topic.Named("sales"), Subscription: name, Durable: true}
			}
			s.failTwice(t, c.topic(t, "VirtualTopic.sales"), dead, queue("Consumer.a.VirtualTopic.sales"), queue("Consumer.b.VirtualTopic.sales"))
			s.failTwice(t, c.queue(t, "both"), dead, queue("a"), queue("b"))
			s.failTwice(t, c.topic(t, "sales"), dead, durable("a"), durable("b"))
			s.send(t, amqpjms.Producer{Destination: queue("single").Destination, Mode: amqpjms.NonPersistent}, amqpjms.NewText("non-persistent"))
			s.giveUpOnNext(t, queue("single"), amqpjms.Destination{}, "non-persistent")
			s.requireOnly(t, c.queue(t, "single"))
			s.close(t)

			c.server.kill(t) // only stored letters count
			c.server.process = c.server.launch(t)
			s = c.service(t)
			assert.ElementsMatch(t, slices.Repeat([]string{"VirtualTopic.sales copied", "both copied", "sales copied"}, 2), s.takeTexts(t, dead))
			for name, want := range row.want {
				assert.ElementsMatch(t, want, s.takeTexts(t, c.queue(t, name)), name)
			}
		})
	}
}

// failTwice sends three messages that reach two consumers. Both reject the first, and copy the second to dead. The
// third expires.
func (s service) failTwice(t *testing.T, to, dead node, a, b amqpjms.Consumer) {
	t.Helper()
	name := to.destination.Name
	s.mailbox(t, a).stop()
	s.mailbox(t, b).stop()
	for text, deadLetter := range map[string]amqpjms.Destination{name + " rejected": {}, name + " copied": dead.destination} {
		s.sendTexts(t, to, text)
		s.giveUpOnNext(t, a, deadLetter, text)
		s.giveUpOnNext(t, b, deadLetter, text)
	}
	const ttl = time.Second
	s.send(t, amqpjms.Producer{Destination: to.destination, TimeToLive: ttl}, amqpjms.NewText(name+" expired"))
	time.Sleep(ttl + 100*time.Millisecond)
	s.sendTexts(t, to, "end")
	s.mailbox(t, a).expect(t, "end").stop()
	s.mailbox(t, b).expect(t, "end").stop()
}

// On Artemis, an AMQP client's durable subscription is the queue CLIENTID.NAME, or NAME:global if it is shared and has no
// client id. A resend needs Topic.Named("ADDRESS::QUEUE") even if both names are the same. A wrong name creates a queue,
// which also collects the topic's later messages. To repair that, check that no Java service uses that queue, because core
// clients omit :global. Then resend the stranded letters from there, and only afterwards delete the queue. Core and AMQP
// clients can get separate queues for the same subscription, so that both receive every message.
func TestResendingToASharedSubscription(t *testing.T) {
	t.Parallel()
	c := artemisWith(t, recommended(t, "artemis.md"))
	for _, row := range []struct {
		name, clientID, queue string
		shared, stranded      bool
	}{
		{name: "bare-name", queue: "%", shared: true, stranded: true},
		{name: "global", queue: "%:global", shared: true},
		{name: "shared-with-id", clientID: "billing", queue: "billing.%", shared: true},
		{name: "unshared", clientID: "billing", queue: "billing.%"},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := c.serviceWith(t, amqpjms.ClientOptions{ClientID: row.clientID})
			sales, dead := c.topic(t, "sales-"+row.name), c.queue(t, "dead-"+row.name)
			invoices := amqpjms.Consumer{Destination: sales.destination, Subscription: row.name, Durable: true, Shared: row.shared}
			s.mailbox(t, invoices).stop()
			s.sendTexts(t, sales, "letter")
			s.giveUpOnNext(t, invoices, dead.destination, "letter")
			other := s.mailbox(t, sales.consumer())

			to := c.topic(t, sales.destination.Name+"::"+strings.ReplaceAll(row.queue, "%", row.name))
			require.NoError(t, s.Resend(patiently(t), to.destination, s.mailbox(t, dead.consumer()).next(t), nil))
			s.sendTexts(t, sales, "later")
			other.expect(t, "later")
			if row.stranded {
				in, stranded := s.mailbox(t, invoices).expect(t, "later"), s.mailbox(t, to.consumer())
				letter := stranded.next(t)
				stranded.expect(t, "later") // the new queue is one more subscription
				require.NoError(t, s.Resend(patiently(t), amqpjms.Topic.Named(to.destination.Name+":global"), letter, nil))
				in.expect(t, "letter")

				stranded.stop()
				s.destroyOnArtemis(t, row.name)
				s.sendTexts(t, sales, "last")
				in.expect(t, "last")
			} else {
				s.mailbox(t, invoices).expect(t, "letter", "later")
			}
		})
	}
}

// destroyOnArtemis deletes a queue with the operation that Artemis's console calls.
func (s service) destroyOnArtemis(t *testing.T, queue string) {
	t.Helper()
	m := amqpjms.NewText(`["` + queue + `"]`)
	m.Properties = []amqpjms.Entry{{Name: "_AMQ_ResourceName", Value: "broker"}, {Name: "_AMQ_OperationName", Value: "destroyQueue"}}
	reply, err := s.Request(patiently(t), amqpjms.Producer{Destination: amqpjms.Queue.Named("activemq.management")}, m)
	require.NoError(t, err)
	require.Equal(t, "true", must(reply.Property("_AMQ_OperationSucceeded").Text()).Or(""), textIn(reply))
}

// changed does what the unexported recipe of that name does for a message with an expiry time, or without a ttl.
func changed(from *amqpjms.Client, queue amqpjms.Destination, v amqpjms.View, change amqpjms.Change) (amqpjms.View, error) {
	var before, after amqpjms.RawMessage
	errBefore := before.Parse(v.Encoded())
	encoded, errChange := change.AppendTo(nil, &before)
	errAfter := after.Parse(encoded)
	return amqpjms.Consumer{Peer: from.Peer(), Destination: queue}.ViewRaw(&after, time.Now()), errors.Join(errBefore, errChange, errAfter)
}

// takeWithCount091 takes a message with an AMQP 0-9-1 client, and returns its body, delivery mode and x-delivery-count.
func (c *client) takeWithCount091(t *testing.T, q node) string {
	t.Helper()
	const script = `import pika, sys
connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1])))
_, p, body = next(connection.channel().consume(sys.argv[2], auto_ack=True, inactivity_timeout=10))
print(body.decode(), "mode", p.delivery_mode, "count", (p.headers or {}).get("x-delivery-count"), end="")
connection.close()`
	_, port, err := net.SplitHostPort(c.hostPort)
	require.NoError(t, err)
	var out strings.Builder
	cmd := exec.Command(pika(t), "-c", script, port, q.destination.Name)
	cmd.Stdout = &out
	require.NoError(t, startPeer(t, "the AMQP 0-9-1 client", cmd).finish(3*patience))
	return out.String()
}

func TestCopyKeepsTheQuorumDeliveryCount(t *testing.T) {
	t.Parallel()
	s := installedRabbitMQ().site(t)
	c := s.service(t)
	// redelivered returns a quorum queue that has taken its only message back three times.
	redelivered := func(t *testing.T, name string) node {
		q := s.typed(t, name, "quorum")
		c.send(t, amqpjms.Producer{Destination: q.destination, TimeToLive: time.Hour}, &amqpjms.Message{Body: must(amqpjms.TextDataBody("order"))})
		for range 3 {
			holder := s.again(t)
			r := must(holder.tryOpen(t, q, amqp.ReceiverOptions{Credit: 1}))
			require.Equal(t, "order", textIn(r.take(t, patience).view))
			require.NoError(t, holder.conn.Close())
		}
		return q
	}
	for _, queueType := range []string{"quorum", "classic"} {
		t.Run("resent to a "+queueType+" queue", func(t *testing.T) {
			from, to := redelivered(t, "from-"+queueType), s.typed(t, "to-"+queueType, queueType)
			v := c.mailbox(t, from.consumer()).next(t)
			require.NoError(t, c.Resend(patiently(t), to.destination, v, nil))
			assert.Equal(t, "order mode 2 count 3", s.takeWithCount091(t, to))

			v, err := changed(c.Client, from.destination, v, amqpjms.Change{Annotations: []amqpjms.Entry{{Name: "x-delivery-count"}}})
			require.NoError(t, err)
			require.NoError(t, c.Resend(patiently(t), to.destination, v, nil))
			assert.Equal(t, "order mode 2 count None", s.takeWithCount091(t, to))
		})
	}
	t.Run("replayed", func(t *testing.T) {
		q, dead := redelivered(t, "orders"), s.node(t, "dead")
		c.giveUpOnNext(t, q.consumer(), dead.destination, "order")
		require.Equal(t, 1, must(c.Replay(patiently(t), dead.destination, nil)))
		assert.Equal(t, "order mode 2 count 3", s.takeWithCount091(t, q))
	})
}
