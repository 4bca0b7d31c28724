package amqptest

import (
	"slices"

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

// A Greeting changes the normal answer to an open.
type Greeting struct {
	Offers     string            // a capability, or ""
	Properties map[string][]byte // more properties of the open, with encoded values
	Close      []byte            // an encoded error for a close that follows the open; see Failure
}

// Failure returns an encoded error. The values of info are encoded.
func Failure(condition string, info map[string][]byte) []byte {
	return composite(0x1d, wire.AppendSymbol(nil, condition), nil, Fields(info))
}

// Redirect returns the Greeting of a broker that sends its client elsewhere, as Artemis does.
func Redirect(host string, port int) Greeting {
	return refusal("amqp:connection:redirect", map[string][]byte{"network-host": wire.AppendString(nil, host), "port": wire.AppendInt(nil, int32(port))})
}

func refusal(condition string, info map[string][]byte) Greeting {
	return Greeting{Properties: map[string][]byte{"amqp:connection-establishment-failed": wire.AppendBoolean(nil, true)}, Close: Failure(condition, info)}
}
