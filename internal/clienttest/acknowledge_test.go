package clienttest

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The tests of internal/transport show when the empty frame is sent. This one shows who gets it.
func TestOnlyClassicGetsAcknowledgments(t *testing.T) {
	for name, row := range map[string]struct {
		product, version string
		chosen           amqpjms.Peer
		want             int
	}{
		"Classic":                        {"ActiveMQ", "6.3.1", amqpjms.Peer{}, 1},
		"Classic with another Peer":      {"ActiveMQ", "6.3.1", amqpjms.Artemis(), 1},
		"Artemis":                        {"apache-activemq-artemis", "2.55.0", amqpjms.Peer{}, 0},
		"Artemis with Classic's Peer":    {"apache-activemq-artemis", "2.55.0", amqpjms.ActiveMQ(), 0},
		"RabbitMQ":                       {"RabbitMQ", "4.2.5", amqpjms.Peer{}, 0},
		"a router with Classic's Peer":   {"qpid-dispatch-router", "1.19.0", amqpjms.ActiveMQ(), 0},
		"a broker that names no product": {"", "", amqpjms.Peer{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.product, p.version, p.options.Peer = row.product, row.version, row.chosen
				p.dial()
				sent := p.send("q", 1)
				time.Sleep(time.Second) // for the heartbeats that follow the end of Dial's session
				before := len(p.heard(0))
				p.say(0, hexSettles(hexTrue, 0, 0, hexList(codeAccepted)))
				require.NoError(t, <-sent)
				require.Len(t, p.heard(0)[before:], row.want)
			})
		})
	}
}
