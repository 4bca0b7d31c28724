package simulation

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// A scenario is all that a seed decides. Its times count from the start of the run.
type scenario struct {
	quirks        quirks
	sessions      int           // that the broker allows a connection
	maxFrame      int           // that the broker takes
	credit        int           // that the broker grants a sender at once
	storeTime     time.Duration // from a commit to its answer
	window        uint32        // frames that a session takes ahead; 0 for any number
	deliveryLimit int           // of the inputs; 0 for none
	chance        dice          // for what the broker decides during the run
	manager       managerPlan
	network       networkPlan
	queues        []*queuePlan
	clients       []*clientPlan
	faults        []fault
	messages      []*message // all of them, with their outputs

	// These are for Artemis's management service.
	lateness   lateness
	misnamed   *queuePlan // its name reaches no queue until an operator repairs it; nil for none
	repairedAt time.Duration
}

// A lateness delays the answers of Artemis's management service to the requests that arrive between two times.
type lateness struct{ from, until, delay time.Duration }

// never is the end of a lateness that lasts, or the delay of an answer that is lost.
const never time.Duration = math.MaxInt64

// at returns the delay of the answer to a request that arrives at a time.
func (l lateness) at(now time.Duration) time.Duration {
	if now < l.from || now >= l.until {
		return 0
	}
	return l.delay
}

// A managerPlan says until when RabbitMQ's management node refuses or ignores each request.
type managerPlan struct {
	until   time.Duration
	ignores bool
}

// A networkPlan holds for each direction of each connection.
type networkPlan struct {
	delay     time.Duration
	bandwidth int // in bytes per second
	buffer    int // bytes that a Client's socket takes before a write blocks
}

// A queueKind says what a destination does with its messages.
type queueKind string

const (
	input     queueKind = "input"     // Clients consume it
	direct    queueKind = "direct"    // like input, but a router stores nothing, and its consumer answers the sender
	plain     queueKind = "plain"     // keeps every message
	letters   queueKind = "letters"   // keeps dead letters or safety copies
	small     queueKind = "small"     // has little room, and a consumer at the broker that keeps it empty
	topic     queueKind = "topic"     // has one subscriber
	crowded   queueKind = "crowded"   // a topic with a second subscriber, whose queue is full
	temporary queueKind = "temporary" // is made for a Client's replies
	service   queueKind = "service"   // answers the questions about names on Artemis

	// These never take a message.
	full       queueKind = "full"
	missing    queueKind = "missing"
	forbidden  queueKind = "forbidden"
	unstorable queueKind = "unstorable" // in a transaction, only the commit is refused
	unroutable queueKind = "unroutable" // a topic whose exchange is deleted whenever a sender has attached
)

func (k queueKind) takesNothing() bool {
	return k == full || k == missing || k == forbidden || k == unstorable || k == unroutable
}

// The queues of every scenario.
const (
	deadLetters  = "dead"
	namedReplies = "replies"
)

// serviceAddress is the address of Artemis's management service.
const serviceAddress = "activemq.management"

// safetySuffix names the safety queue of an input on RabbitMQ.
const safetySuffix = ".amqpjms-dead"

// A queuePlan describes a destination.
type queuePlan struct {
	name  string
	kind  queueKind
	limit int           // in bytes; 0 for none
	pace  time.Duration // of a small queue's consumer, for each message

	// All consumers of a queue agree on these, so that the judge knows what to expect of its messages.
	transacted bool
	attempts   int
	deadLetter bool

	safety        *queuePlan // for the copies of an input; nil if the broker deletes none of its rejected messages
	keepsRejected bool       // on RabbitMQ it has a dead-letter exchange, and on Classic no other queue has its messages

	backlog []*message // is there at the start
}

// A message is the plan of one message, and the books' record of it.
type message struct {
	label     string
	to        *queuePlan // nil for a reply
	size      int        // of its body
	group     string
	scheduled bool // it has a schedule of Classic's that repeats too often

	// These are for a message of a backlog.
	transient      bool // it is not persistent
	returnedBefore int  // deliveries that it has used up

	// These are for the handler of an input.
	takes     time.Duration
	failures  int  // the first runs that fail
	handBacks int  // the first runs that return ErrRedeliver, before those
	poison    bool // each run fails with a permanent error
	outputs   []*message
	reply     *message

	sendsFirst bool // a run that fails sends the outputs and the reply before that

	// These are for a handler that returns its failures with RetryAfter.
	wait          time.Duration // 0 for another handler
	givesNoReason bool          // it passes a nil error

	input   *message // whose handler sends this message, or nil
	content content
	record
}

// isForHandler reports whether a message goes to a queue that Clients consume.
func (m *message) isForHandler() bool {
	return m.to != nil && (m.to.kind == input || m.to.kind == direct)
}

// A clientPlan is the life of one Client.
type clientPlan struct {
	name, id    string // id is its ClientID
	start, stop time.Duration
	ending      ending
	cue         stopCue // or the zero value
	maxSessions uint16
	consumers   []consumerPlan
	calls       []callPlan
	hook        *hookPlan // or nil
}

// A stopCue stops a Client during a phase of a retry, unless its planned stop comes first.
type stopCue struct {
	phase retryPhase
	nth   int     // of the phases of that kind, from 1
	share float64 // of the phase that passes before the stop
}

// A retryPhase is a part of a message's retry.
type retryPhase string

const (
	requestedWait   retryPhase = "requested wait"
	successfulRetry retryPhase = "successful retry" // an attempt after the last failure that is planned
)

// A hookPlan describes a Client's ClientOptions.Observe.
type hookPlan struct {
	rarity int // one operation in so many has a mishap
	chance dice
}

// An ending is the way in which a Client stops.
type ending string

const (
	stays    ending = "stays"   // until all work is done
	closes   ending = "closes"  // by Close
	cancels  ending = "cancels" // its contexts end, and then it closes
	isKilled ending = "is killed"
)

// A consumerPlan is a call of Consume, ConsumeBatches or ConsumeTx. If it ends by itself, it is repeated.
type consumerPlan struct {
	from                         *queuePlan
	handlers, held, batch, limit int // a batch of 0 is not ConsumeBatches
	untilEmpty                   bool
	grace                        time.Duration
	slowness                     int  // multiplies the time that a message takes
	listens                      bool // it sets Settled
	noSafetyCopy                 bool
	stubborn                     bool // its handler ignores its context
}

// A method is a Client's method that sends.
type method string

const (
	send         method = "Send"
	sendAll      method = "SendAll"
	transact     method = "Transact"
	request      method = "Request"
	namedRequest method = "Request with a ReplyTo"
)

// A callPlan is one call that sends messages.
type callPlan struct {
	method   method
	after    time.Duration // the Client has connected
	deadline time.Duration // 0 for none
	messages []*message
}

// A fault strikes a Client's connection, with a frame in either direction.
type fault struct {
	kind   faultKind
	client *clientPlan
	at     time.Duration
	after  string // the performative of the frame, "" for any performative, or heartbeat
	frames int    // of that kind which pass first, from that time on
	lasts  time.Duration
}

// heartbeat names an empty frame. A fault that waits for a heartbeat can strike an idle connection.
const heartbeat = "heartbeat"

// A faultKind says what a fault does, and what it lasts for.
type faultKind string

const (
	stallUp   faultKind = "stall of the uplink"
	stallDown faultKind = "stall of the downlink"
	stallBoth faultKind = "stall"
	cut       faultKind = "cut"   // both sides notice it; no dial succeeds while it lasts
	reset     faultKind = "reset" // the broker notices it when it has lasted
	blackout  faultKind = "blackout"

	// These are the broker's doing.
	alarm          faultKind = "alarm" // it takes no transfer of any Client
	closedReceiver faultKind = "close of a receiver"
	closedSender   faultKind = "close of a sender"
	blockedLetters faultKind = "block of the dead-letter and safety queues"
)

// isConsumed reports whether the Clients can empty a queue.
func (s *scenario) isConsumed(q *queuePlan) bool {
	return q.kind == input && (!q.transacted || s.quirks.keepsTransactions())
}

// copiesAtLimit reports whether a Client can tell a message's last delivery.
func (s *scenario) copiesAtLimit() bool {
	return s.quirks.hasQuorumQueues && s.deliveryLimit == s.quirks.defaultLimit
}

// String describes the scenario, without its messages.
func (s *scenario) String() string {
	var b strings.Builder
	n := s.network
	fmt.Fprintf(&b, "%s with %d sessions, %d messages; delay %v, %d KB/s, buffer %d KB\n", s.quirks.name, s.sessions, len(s.messages), n.delay, n.bandwidth>>10, n.buffer>>10)
	fmt.Fprintf(&b, "session window %d, limit of deliveries %d, management fails until %v (silently: %t)\n", s.window, s.deliveryLimit, s.manager.until, s.manager.ignores)
	for _, q := range s.queues {
		if q.kind == input || q.kind == direct {
			fmt.Fprintf(&b, "queue %s: backlog %d, limit %d, transacted %t, Attempts %d, DeadLetter %t, keeps rejected %t\n", q.name, len(q.backlog), q.limit, q.transacted, q.attempts, q.deadLetter, q.keepsRejected)
		} else if q.kind == small {
			fmt.Fprintf(&b, "queue %s: limit %d, emptied by one message in %v\n", q.name, q.limit, q.pace)
		} else if q.name == serviceAddress {
			fmt.Fprintf(&b, "%s is of the kind %s, and answers %v late from %v until %v\n", q.name, q.kind, s.lateness.delay, s.lateness.from, s.lateness.until)
		}
	}
	if s.misnamed != nil {
		fmt.Fprintf(&b, "the name %s is wrong until %v\n", s.misnamed.name, s.repairedAt)
	}
	for _, c := range s.clients {
		fmt.Fprintf(&b, "%s starts at %v and %s (%v): ClientID %q, MaxSessions %d, Observe %t, %d calls that send\n", c.name, c.start, c.ending, c.stop, c.id, c.maxSessions, c.hook != nil, len(c.calls))
		if c.cue.phase != "" {
			fmt.Fprintf(&b, "  stops earlier, during its %s number %d\n", c.cue.phase, c.cue.nth)
		}
		for _, p := range c.consumers {
			fmt.Fprintf(&b, "  consumes %s: Handlers %d, Held %d, Batch %d, Limit %d, UntilEmpty %t, Grace %v, Settled %t, NoSafetyCopy %t\n", p.from.name, p.handlers, p.held, p.batch, p.limit, p.untilEmpty, p.grace, p.listens, p.noSafetyCopy)
		}
	}
	return b.String()
}
