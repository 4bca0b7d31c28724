//go:build interop

package interop

import (
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A journeyHost is a broker of the journeys, with a JMS application of its own.
type journeyHost struct {
	broker broker
	server *server
	app    *app
}

// startJourneyHost starts a broker that the test may kill.
func startJourneyHost(t *testing.T, b broker) *journeyHost {
	t.Helper()
	s := b.own(t)
	return &journeyHost{broker: b, server: s, app: startApp(t, journeyURL(b, s))}
}

// journeyURL returns a URL with which the JMS application waits for a busy broker.
func journeyURL(b broker, s *server) string {
	url := "amqp://" + s.hostPort + "?jms.connectTimeout=30000&jms.requestTimeout=30000&jms.sendTimeout=30000"
	if b.user != "" {
		url += "&jms.username=" + b.user + "&jms.password=" + b.password
	}
	return url
}

// promptBrokerJ is installedBrokerJ, but looks for messages that are due twice a second. The default is every 30 s.
func promptBrokerJ() broker {
	b := installedBrokerJ()
	b.configure = func(t testing.TB) *server {
		port, dir := strconv.Itoa(freePort(t)), t.TempDir()
		return &server{hostPort: "127.0.0.1:" + port, launch: func(t testing.TB) *peer {
			cmd := java("EmbeddedBrokerJ", port, "data="+dir)
			cmd.Args = slices.Insert(cmd.Args, 1, "-Dvirtualhost.housekeepingCheckPeriod=500")
			_, err := cmd.StdinPipe() // It runs until standard input closes.
			require.NoError(t, err)
			p := startPeer(t, "EmbeddedBrokerJ", cmd)
			p.waitFor(t, "READY "+port, startLimit)
			return p
		}}
	}
	return b
}

// A journeyVisit holds the connections of one step to a host.
type journeyVisit struct {
	*site
	server   *server
	service  service
	messages []journeyMessage
	index    int // among the hosts
}

// visit connects to the host until the step ends. The name is part of each destination's.
func (h *journeyHost) visit(t *testing.T, name string, o amqpjms.ClientOptions) *journeyVisit {
	t.Helper()
	c := h.broker.dial(t, h.server.hostPort)
	return &journeyVisit{site: &site{client: c, app: h.app, name: name}, server: h.server, service: c.serviceWith(t, o), messages: journeyMessages()}
}

// journeyStep runs a step on all hosts at once, and waits for them.
func journeyStep(t *testing.T, name string, hosts []*journeyHost, step func(*testing.T, *journeyVisit)) {
	t.Run(name, func(t *testing.T) {
		var running sync.WaitGroup
		for i, h := range hosts {
			running.Go(func() {
				t.Run(h.broker.name, func(t *testing.T) {
					v := h.visit(t, name, amqpjms.ClientOptions{})
					v.index = i
					step(t, v)
				})
			})
		}
		running.Wait()
	})
}

// A journeyPlace is a kind of destination.
type journeyPlace string

const (
	plainQueue   journeyPlace = "queue"
	plainTopic   journeyPlace = "topic"
	holdingQueue journeyPlace = "holding" // It can delay on Broker-J, and is a plain queue elsewhere.
)

// places returns the kinds of destination that differ on the broker.
func (v *journeyVisit) places() []journeyPlace {
	if v.broker.product == brokerJ().product {
		return []journeyPlace{plainQueue, plainTopic, holdingQueue}
	}
	return []journeyPlace{plainQueue, plainTopic}
}

// place returns a new destination, and where its consumer attaches.
func (v *journeyVisit) place(t *testing.T, kind journeyPlace, name string) (to, from node) {
	t.Helper()
	name = string(kind) + "." + v.name + "." + name
	if kind != plainTopic {
		q := v.queue(t, name)
		return q, q
	}
	to = v.topic(t, name)
	if v.broker.product != rabbit {
		return to, to
	}
	from = v.queue(t, name)
	v.management.request(t, "POST", "/bindings", map[string]any{
		"source": "amq.topic", "destination_queue": name, "binding_key": name, "arguments": map[string]any{},
	})
	return to, from
}
