//go:build interop

package interop

import (
	"net/url"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestNativeCopiesProperties runs "Copying properties in Java" in docs/java.md.
//
// A trial that no test repeats found the following with the defaults of Camel 4.17, Quarkus 3.33 and Spring AMQP 4.2. One
// NewText that is not sent as data stops all channels of a Quarkus application that expects a JsonObject, and spring-rabbit
// rejects it. It also stops an @AmqpListener of spring-amqp-client, and is lost. On Classic, JSON for these readers must go
// through a connector without the jms transformer. If Quarkus starts before its Artemis queue exists, it creates a topic,
// and messages are lost. Non-JMS senders often set no message id, and over core or OpenWire on Artemis all parts of a Camel
// split share one, so duplicates need an id in the data. Camel's header order-id is the property order_HYPHEN_id.
// Request-reply with Camel works in both directions.
//
// If the properties are copied, every copy on Artemis has the original's id. Over OpenWire, a copy can keep the original's
// delivery time, body kind and destination kinds, and reading its body in Go can then fail. The cause of AMQ139012 is the
// JMS annotations, which this package and Qpid JMS add, but plain go-amqp does not.
//
// In the trial with Camel 4.17, correlating a reply by the request's message id needed a workaround only over Artemis's core
// protocol or OpenWire.
func TestNativeCopiesProperties(t *testing.T) {
	t.Parallel()
	t.Run("copying all properties loses our message", func(t *testing.T) {
		s := artemis().site(t)
		client, from, to := s.service(t), s.node(t, "from"), s.node(t, "to")
		client.sendTexts(t, from, "from the Client")
		s.client.send(t, s.producer(from), &amqp.Message{Value: "from Prepare"})
		s.transmit(t, from.destination, &amqp.Message{Value: "from plain go-amqp"})

		copier, stop := startPropertyCopier(t, "core://"+s.hostPort, from, to)
		client.mailbox(t, to.consumer()).expect(t, "from plain go-amqp")
		stop()
		assert.Regexp(t, "AMQ139012.*JMS_AMQP_MA_x-opt-jms-", copier.log.tail())
		assert.Empty(t, client.takeTexts(t, from))
	})

	t.Run("skipping the broker's properties passes it on", func(t *testing.T) {
		s := artemis().site(t)
		client, from, to := s.service(t), s.node(t, "from"), s.node(t, "to")
		m := amqpjms.NewText("apples")
		m.ReplyTo, m.CorrelationID, m.GroupID = from.destination, amqpjms.NewID(), amqpjms.Some("g")
		m.Properties = []amqpjms.Entry{{Name: "quantity", Value: int32(3)}}
		stamp := client.send(t, from.producer(), m)

		_, stop := startPropertyCopier(t, "core://"+s.hostPort, from, to, "skip")
		copied := client.mailbox(t, to.consumer()).next(t)
		stop()
		assert.Equal(t, "apples", textIn(copied))
		assert.Equal(t, int32(3), must(copied.Property("quantity").Int()))
		assert.NotEqual(t, stamp.MessageID, must(copied.MessageID()))
	})
}

// TestNativeCopiesPropertiesOverOpenWire has Java turn delayed bytes into a text, and copy their properties.
func TestNativeCopiesPropertiesOverOpenWire(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		options  []string
		inherits bool
	}{
		"all properties":        {inherits: true},
		"skipping the broker's": {options: []string{"skip"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := polyglotArtemis().site(t)
			client, from, to := s.service(t), s.node(t, "from"), s.node(t, "to")
			delayed := amqpjms.Producer{Destination: from.destination, DeliveryDelay: time.Millisecond}
			stamp := client.send(t, delayed, &amqpjms.Message{Body: amqpjms.BytesBody([]byte("apples"))})

			_, stop := startPropertyCopier(t, "openwire://"+s.hostPort, from, to, row.options...)
			copied := client.mailbox(t, to.consumer()).next(t)
			stop()
			text, err := copied.Text()
			assert.Equal(t, row.inherits, err != nil, "reading the text: %v", err)
			assert.Equal(t, row.inherits, text.Or("") != "converted", "the text is %v", text)
			assert.Equal(t, row.inherits, stamp.MessageID == must(copied.MessageID()), "the same id")
			assert.Equal(t, row.inherits, stamp.DeliveryTime == must(copied.DeliveryTime()), "the same delivery time")
		})
	}
}

// startPropertyCopier starts PropertyCopier.java. stop waits until it has closed its connection.
func startPropertyCopier(t *testing.T, appURL string, from, to node, options ...string) (copier *peer, stop func()) {
	t.Helper()
	port := must(url.Parse(appURL)).Port()
	cmd := java("PropertyCopier", append([]string{appURL, from.destination.Name, to.destination.Name}, options...)...)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	copier = startPeer(t, "PropertyCopier", cmd)
	copier.waitFor(t, "READY "+port, startLimit)
	return copier, func() {
		require.NoError(t, in.Close())
		require.NoError(t, copier.finish(startLimit))
	}
}
