//go:build interop

package interop

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
)

// A protocolSite is a broker that speaks all its protocols, with an AMQP 1.0 client.
type protocolSite struct {
	*client
	app *app // not connected to anything in particular

	stomp, mqtt, openWire string // host and port
	jmsTransformer        string // host and port of Classic's second AMQP connector
}

// TestProtocols proves docs/java.md#other-protocols, and records testdata/other-protocols with RECORD=1.
//
// On Classic, STOMP's /queue/timer is Queue.Named("timer"), and on Artemis a STOMP client sends to a queue with the header
// destination-type:ANYCAST. The headers persistent, priority, correlation-id and reply-to arrive as JMS fields. So do
// expires, JMSXGroupID and AMQ_SCHEDULED_DELAY on Artemis and Classic, and expiration on RabbitMQ, where app-id is the
// group. Only Classic adds a message id, so a requester must set correlation-id. On RabbitMQ, a TextDataBody works as well
// as Peer.TextAsData, Resend sends text from another product as data, and Forward keeps the body. A TextDataBody also works
// on Artemis, and on Classic with the jms transformer, except for emoji. Before 5.18.6 and 6.1.4, Classic cannot convert
// STOMP text with an emoji and no content-length (AMQ-8398).
//
// On RabbitMQ, Go receives MQTT's home/temp from a queue that is bound to amq.topic with the key home.temp. MQTT 5's expiry
// interval arrives as the expiration on Artemis, but not on RabbitMQ, and Classic lacks MQTT 5. Reply answers an MQTT 5
// request on RabbitMQ. On Artemis it returns ErrNoReplyTo, because the response topic arrives only as the property
// mqtt.response.topic. A responder there replaces the slashes with dots, sends to that topic, and copies the property
// mqtt.correlation.data to the reply.
func TestProtocols(t *testing.T) {
	for name, c := range map[string]struct {
		start    func(*testing.T) protocolSite
		fixtures func(protocolSite) []convertedCase
		recipes  func(protocolSite, *testing.T)
	}{
		"artemis":  {protocolArtemis, protocolSite.artemisCases, protocolSite.artemisRecipes},
		"classic":  {protocolClassic, protocolSite.classicCases, protocolSite.classicRecipes},
		"rabbitmq": {protocolRabbitMQ, protocolSite.rabbitCases, protocolSite.rabbitRecipes},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := c.start(t)
			s.app = startApp(t, s.url())
			t.Run("fixtures", func(t *testing.T) { s.record(t, name, c.fixtures(s)) })
			c.recipes(s, t)
		})
	}
}

// polyglotArtemis also speaks OpenWire, STOMP and MQTT on its port.
func polyglotArtemis() broker {
	b := artemis()
	b.name = "ART-polyglot"
	b.configure = func(t testing.TB) *server { return embedded(t, "EmbeddedArtemis", "protocols") }
	return b
}

func protocolArtemis(t *testing.T) protocolSite {
	b := polyglotArtemis()
	at := b.own(t).hostPort
	return protocolSite{client: b.dial(t, at), stomp: at, mqtt: at, openWire: at}
}

// protocolClassic has a scheduler. Its first AMQP connector has the default transformer.
func protocolClassic(t *testing.T) protocolSite {
	b, stomp, mqtt, jms := activeMQ(), strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t))
	b.configure = func(t testing.TB) *server {
		return embeddedActiveMQ(t, "defaults", "scheduler", "stomp="+stomp, "mqtt="+mqtt, "jms="+jms)
	}
	s := b.own(t)
	return protocolSite{client: b.dial(t, s.hostPort), openWire: s.openWire,
		stomp: "127.0.0.1:" + stomp, mqtt: "127.0.0.1:" + mqtt, jmsTransformer: "127.0.0.1:" + jms}
}

func protocolRabbitMQ(t *testing.T) protocolSite {
	b, dir, stomp, mqtt := installedRabbitMQ(), t.TempDir(), strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t))
	b.configure = func(t testing.TB) *server {
		return rabbitServer(t, func(ports ...string) *exec.Cmd {
			return rabbitCommand(t, append([]string{"STOMP_PORT=" + stomp, "MQTT_PORT=" + mqtt, "./rabbitmq.sh", dir}, ports...)...)
		})
	}
	return protocolSite{client: b.dial(t, b.own(t).hostPort), stomp: "127.0.0.1:" + stomp, mqtt: "127.0.0.1:" + mqtt}
}

// mqttSource returns where AMQP receives the messages of an MQTT topic. On RabbitMQ that is a bound queue.
func (s protocolSite) mqttSource(t *testing.T, topic string) node {
	t.Helper()
	name := strings.ReplaceAll(topic, "/", ".")
	if s.management == nil {
		return s.topic(t, name)
	}
	q := s.queue(t, name)
	s.management.request(t, "POST", "/bindings", map[string]any{
		"source": "amq.topic", "destination_queue": name, "binding_key": name, "arguments": map[string]any{},
	})
	return q
}

// stompTo returns the headers with which STOMP sends to a queue.
func (s protocolSite) stompTo(queue string) []string {
	switch s.broker.peer.Product {
	case amqpjms.Artemis().Product:
		return []string{"destination:" + queue, "destination-type:ANYCAST"}
	case amqpjms.RabbitMQ().Product:
		return []string{"destination:/amq/queue/" + queue}
	}
	return []string{"destination:/queue/" + queue}
}
