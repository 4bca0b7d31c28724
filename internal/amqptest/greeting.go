package amqptest

import (
	"slices"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// A Login is what a client said in the handshake. A connection that fails SASL has no Hostname.
type Login struct {
	Connection     int
	User, Password string // of SASL PLAIN
	Hostname       string // of the open
}

// Logins returns a Login for each connection so far.
func (b *Broker) Logins() []Login {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.logins)
}

// A Greeting changes the normal answer to an open. The Broker sets its Sessions and MaxFrame.
type Greeting = protocol.Greeting

// Fields encodes a map from symbols to encoded values, or null if there are none.
func Fields(entries map[string][]byte) []byte { return protocol.Fields(entries) }

// Failure returns an encoded error. The values of info are encoded.
func Failure(condition string, info map[string][]byte) []byte {
	return protocol.Failure(condition, info)
}

// Redirect returns the Greeting of a broker that sends its client elsewhere, as Artemis does.
func Redirect(host string, port int) Greeting {
	return protocol.Refusal("amqp:connection:redirect", map[string][]byte{"network-host": wire.AppendString(nil, host), "port": wire.AppendInt(nil, int32(port))})
}
