// Package amqptest has a small in-memory AMQP 1.0 broker for tests. It records the frames that its
// clients send, and supports queues, topics, subscriptions, temporary destinations and transactions
// like a JMS broker. It ignores selectors, and sends a heartbeat only on request. Its frames are those of
// the package protocol.
package amqptest

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// A Broker serves connections. Set its fields before Dial.
type Broker struct {
	// Answer returns the answer to an attach. If nil, it is the zero Answer.
	Answer func(Attach) Answer

	// Outcome returns the encoded delivery state for a received message. If nil, it is accepted.
	Outcome func(address string, message []byte) []byte

	// Lag returns how long a received message waits until the broker stores and answers it. Other frames do not
	// wait meanwhile, as with a full queue on ActiveMQ Classic. It may be nil.
	Lag func(address string) time.Duration

	// Commit returns the outcome of a commit of these messages. Accepted and NoAnswer commit, and any
	// other rolls back. If nil, it is accepted.
	Commit func(messages [][]byte) []byte

	// CutsAfter sees each frame in either direction, and reports whether it is the last of its
	// connection. A client's last frame takes effect, but gets no answer. It may be nil.
	CutsAfter func(f Frame, fromClient bool) bool

	// Password, unless it is "", is the one that SASL PLAIN must give.
	Password string

	// SASL, if not nil, plays the broker's part of a connection until its client has logged in, and
	// reports whether it has. It replaces Password.
	SASL func(net.Conn) bool

	// Delay returns how long an accepted message is kept from its queue. It may be nil.
	Delay func(message []byte) time.Duration

	// Greet returns the answer to an open. If nil, it is the zero Greeting.
	Greet func(Login) Greeting

	// IgnoresBegin reports whether a begin gets no answer. It may be nil.
	IgnoresBegin func(connection, channel int) bool

	// IgnoresDrain reports whether a drain gets no answer. It may be nil.
	IgnoresDrain func() bool

	// Manage returns the HTTP status and the body of the reply to a request for RabbitMQ's management node. If nil, every
	// request succeeds, with an empty body. The status "" gives no reply.
	Manage func(method, path string, body map[string]any) (status string, reply any)

	// Node, if not nil, serves every address in place of the broker's queues and topics.
	Node Node

	// Redeliver returns a message as it goes back to its queue. failed is false if it was released, or
	// modified without delivery-failed, and true if it was unsettled when its link ended. It may be nil.
	Redeliver func(message []byte, failed bool) []byte

	// ReturnsBehind puts a message that returns behind those that returned before, and before those
	// that were never delivered, as a quorum queue does. Otherwise it keeps its place.
	ReturnsBehind bool

	Product          string // announced in the open
	Sessions         int    // unless it is 0, channel-max plus one; a connection that begins more is dropped
	MaxFrame         uint32 // unless it is 0, max-frame-size; a connection that exceeds it is dropped
	UniqueIDs        bool   // refuse a container-id that is in use, as ActiveMQ does
	FirstDelivery    uint32 // the first delivery-id of a connection
	RequeuesRejected bool
	NeverSettles     bool // store received messages, but send no outcome
	Managed          bool // allow links to Management, whose requests the test must answer

	mu          sync.Mutex
	connections int
	live        []*connection
	made        int // number of temporary destinations created
	nodeTimer   *time.Timer
	frames      []Frame
	logins      []Login
	queues      map[string]*queue // by address
	topics      map[string][]*queue
	kept        map[string]*queue // subscriptions by key

	transactions Transactions
}

// A Frame is a frame of a connection.
type Frame struct {
	Connection, Channel int
	Name                string // of the performative
	Body                []byte // performative and, for a transfer, payload
}

// An Attach holds what a client asks of a link.
type Attach = protocol.Attach

// An Answer changes the normal answer to an attach.
type Answer struct {
	Refuse  string // refuse with this error condition
	NoEcho  bool   // omit the filters
	NoName  bool   // omit the address of a dynamic node
	Blocked bool   // grant a sender no credit
	Silence bool   // do not answer

	Description string // of the error with which it refuses
	Filters     []byte // if not nil, the encoded filter-set to state instead of the link's

	PlainTarget    bool // take a coordinator for an ordinary target
	RefuseSilently bool // refuse with a null terminus and a detach without an error
	PreSettles     bool // settle each delivery to a receiver as it is sent
	MaxMessage     int  // announce this max-message-size

	// These are what a router does.
	Mixed              bool   // state the sender settle mode mixed, whatever was asked for
	Transaction        string // give each delivery to a receiver the state of this transaction
	IgnoresTransaction bool   // store a sender's message at once, and answer without its transaction
}

// Accepted, Released, Rejected and Modified return delivery states for [Broker.Outcome]. Rejected
// has no error.
func Accepted() []byte { return []byte{0x00, 0x53, 0x24, 0x45} }
func Rejected() []byte { return []byte{0x00, 0x53, 0x25, 0x45} }
func Released() []byte { return []byte{0x00, 0x53, 0x26, 0x45} }
func Modified() []byte { return []byte{0x00, 0x53, 0x27, 0x45} }

// NoAnswer stands in for a delivery state that is never sent.
func NoAnswer() []byte { return []byte("no answer") }

// Ignored is like NoAnswer, but a commit rolls back.
func Ignored() []byte { return append(NoAnswer(), " and no effect"...) }

// RejectedWith returns a rejected state with an error condition.
func RejectedWith(condition string) []byte {
	return protocol.State{Outcome: protocol.Rejected, Condition: condition}.Encode()
}

// Frames returns the frames received so far.
func (b *Broker) Frames() []Frame {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.frames)
}

// ForgetFrames frees the frames received so far.
func (b *Broker) ForgetFrames() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.frames = nil
}

// Heartbeat sends an empty frame on every connection.
func (b *Broker) Heartbeat() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.live {
		c.protocol.Heartbeat()
	}
}

// Publish sends a message to an address, as another client would.
func (b *Broker) Publish(address string, message []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.publish(address, message)
}

// Messages returns the messages of a queue that no receiver holds.
func (b *Broker) Messages(address string) (messages [][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.queue(address).messages {
		messages = append(messages, m.body)
	}
	return messages
}

// Subscriptions returns the names of the existing durable subscriptions.
func (b *Broker) Subscriptions() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var names []string
	for name, q := range b.kept {
		if q.durable {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
