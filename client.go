package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
)

// The order of the Client's locks
//
// A goroutine that holds a lock takes only those of a later row.
//
//  1. Tx.mu guards the messages of a transaction. It is the only one that can be held while waiting for the
//     network, as checking a delay may test the broker's scheduler.
//  2. workRun.mu guards a run.
//  3. senderCache.mu guards the senders of a connection.
//  4. No lock is taken while one of these is held: Client.mu, transport.Conn.mu, and those of monitor,
//     lifetime, sendMemory, exchangeSet, streamPosition, commitHistory, routeTable, lostLinks, and package throttle.
//
// So the transport never calls the Client while it holds its lock: it signals channels instead.

// ClientOptions are the settings of a [Client]. The zero ClientOptions suits most services.
type ClientOptions struct {
	// ClientID is JMS's client id, which a durable subscription needs unless it is shared.
	ClientID string

	// Failover has further URLs. One without a user has that of the first URL, if both have the same
	// scheme. One without a virtual host has that of the first URL.
	Failover []string

	// Credentials returns the user and password before each attempt to connect, in place of those of
	// the URLs and of Conn.SASLType. It must return when its context ends. With it, the Client keeps
	// reconnecting after a refusal. If the first URL uses TLS, it is not asked for one that does not.
	Credentials func(context.Context) (user, password string, err error)

	// Follow reports whether the Client may connect, with its credentials, to a host:port that a broker
	// redirects it to or names as its backup. If nil, the Client goes only to the addresses of its URLs.
	// It never follows from TLS to a connection without.
	Follow func(address string) bool

	// Peer describes the broker. If zero, it is detected; [ServiceBus] only by its connection string. If it
	// is set, the Client still guards against the habits of the product that it detects.
	Peer Peer

	// Conn sets TLS, SASL and the virtual host. A connection that is silent for its IdleTimeout counts
	// as lost; 0 means 30 s. Its MaxFrameSize can be up to 16 MiB.
	Conn amqp.ConnOptions

	// DialContext opens a connection, below TLS. If nil, a net.Dialer does.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)

	// MaxMessageSize limits the bytes of a received message; 0 means 256 MiB.
	MaxMessageSize int

	// Correlation chooses the correlation id of [Client.Reply].
	Correlation Correlation

	// AssumeScheduler skips the test of ActiveMQ Classic's scheduler before the first delayed message.
	// The test needs the permission to use a temporary queue. It also silences the warnings about delays
	// that a broker serves only if it is configured to, as Broker-J does for topics.
	AssumeScheduler bool

	Logger *slog.Logger // if nil, slog.Default()
}

// A Client sends and consumes messages over one connection, and reconnects when that is lost. It sets
// the Peer of each Producer and Consumer to its own. go-amqp never decodes its messages, so none can
// end a link. Methods are safe for concurrent use; docs/services.md says what they guarantee.
type Client struct {
	dialer   dialer
	options  *ClientOptions // with their defaults
	log      *slog.Logger
	requests sync.Map // has a key for each ID that a Request waits for
	sends    sendCounts
	unrouted exchangeSet // those that were logged for dropping a message

	lostLinks lostLinks // of all calls of Consume

	// Close first ends consuming and then, when the handlers have finished, life.
	life, consuming context.Context
	end             context.CancelCauseFunc
	stopConsuming   func()
	consumers       sync.WaitGroup // calls of Consume
	maintainer      sync.WaitGroup

	mu            sync.Mutex    // guards the fields below
	conn          *connection   // the last one, which may be lost
	replaced      chan struct{} // closed when conn is replaced
	outage        error         // why the last attempt to connect failed
	reconnects    int64
	monitors      []*monitor // of the calls of Consume
	subscriptions map[subscriptionKey]*subscription
}

var errClientClosed = fmt.Errorf("amqpjms: the Client is closed: %w", net.ErrClosed)

// Dial connects to a broker at amqp://[USER:PASSWORD@]HOST[:PORT][/VHOST], or amqps:// for TLS. It also
// takes a list with commas, Qpid JMS's failover:(URL,URL) and a connection string of Azure Service Bus;
// see docs/connecting.md. o may be nil.
//
// Dial fails if no URL answers or the credentials are wrong. While the client id is in use it tries
// again, until ctx ends. After Dial has returned, ctx has no effect: call [Client.Close].
func Dial(ctx context.Context, url string, o *ClientOptions) (*Client, error) {
	c := &Client{replaced: make(chan struct{}), subscriptions: map[subscriptionKey]*subscription{}}
	if err := c.dialer.configure(url, *cmp.Or(o, &ClientOptions{})); err != nil {
		return nil, err
	}
	c.options, c.log = c.dialer.options, c.dialer.log
	var pause retryPause
	var inUse error
	for {
		conn, err := c.dialer.connect(ctx)
		if err == nil {
			c.conn = conn
			break
		}
		if !errors.Is(err, errClientIDInUse) {
			if errors.Is(err, ctx.Err()) {
				return nil, errors.Join(err, inUse)
			}
			return nil, errors.Join(err, inUse, ctx.Err())
		}
		c.log.Warn("amqpjms: waiting for the client id", "error", err)
		inUse = err
		pause.wait(ctx)
	}
	c.life, c.end = context.WithCancelCause(context.Background())
	c.consuming, c.stopConsuming = context.WithCancel(c.life)
	c.maintainer.Go(c.maintain)
	return c, nil
}

// maintain replaces each connection that is lost, and closes the last one.
func (c *Client) maintain() {
	var pause retryPause
	for conn := c.last(); conn != nil; conn = c.reconnect(conn, &pause) {
		since := time.Now()
		select {
		case <-conn.amqp.Done():
			c.log.Warn("amqpjms: connection lost", "address", conn.address, "error", conn.amqp.Err())
		case <-c.life.Done():
		}
		conn.close()
		pause.lasted(time.Since(since))
	}
}

// reconnect tries the endpoints, from that of lost on, until one answers. If lost was closed with a
// redirect, it tries that first. It returns nil if the Client ends.
func (c *Client) reconnect(lost *connection, pause *retryPause) *connection {
	for info, redirected := redirection(lost.amqp.Err()); pause.wait(c.life); redirected = false {
		var conn *connection
		var err error
		if redirected {
			conn, err = c.dialer.move(c.life, info)
		} else {
			conn, err = c.dialer.connect(c.life)
		}
		c.mu.Lock()
		if c.outage = err; err == nil {
			c.reconnects++
			close(c.replaced)
			c.conn, c.replaced = conn, make(chan struct{})
		}
		c.mu.Unlock()
		switch {
		case err == nil:
			c.log.Info("amqpjms: connected again", "address", conn.address)
			return conn
		case errors.Is(err, ErrUnauthorized) && c.options.Credentials == nil:
			c.log.Error("amqpjms: no longer reconnecting", "error", err)
			c.end(err)
		case c.life.Err() == nil:
			c.log.Warn("amqpjms: cannot connect, will retry", "error", err)
		}
	}
	return nil
}

func (c *Client) last() *connection {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn
}

// connection waits until the Client is connected.
func (c *Client) connection(ctx context.Context) (*connection, error) {
	for {
		c.mu.Lock()
		conn, replaced, outage := c.conn, c.replaced, c.outage
		c.mu.Unlock()
		switch {
		case c.life.Err() != nil:
			return nil, context.Cause(c.life)
		case ctx.Err() != nil && outage != nil:
			return nil, fmt.Errorf("%w while not connected: %v", ctx.Err(), escaped(outage))
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case !conn.lost():
			return conn, nil
		}
		select {
		case <-replaced:
		case <-ctx.Done():
		case <-c.life.Done():
		}
	}
}

// Connected reports whether the Client has a connection now.
func (c *Client) Connected() bool { return c.life.Err() == nil && !c.last().lost() }

// Peer returns the broker that the Client is connected to, or was last.
func (c *Client) Peer() Peer { return c.last().peer }

// Close stops the consumers, lets their handlers finish and send, and closes the connection. Durable
// subscriptions stay. If ctx ends first, Close cuts the connection and returns ctx.Err(). Later calls
// of other methods return an error that matches net.ErrClosed. A handler must not wait for Close.
func (c *Client) Close(ctx context.Context) error {
	c.mu.Lock() // so that no consumer is added after this
	c.stopConsuming()
	c.mu.Unlock()
	await(ctx, &c.consumers)
	c.end(errClientClosed)
	await(ctx, &c.maintainer)
	c.last().transport.Abort()
	return ctx.Err()
}

const (
	maxRetryPause = 5 * time.Second        // between attempts to connect or attach
	maxRetrySteps = 7                      // by which the pause grows to maxRetryPause
	retryRecovery = 100 * time.Millisecond // an attempt that holds for so long takes back one step
)

// A retryPause spaces out attempts to connect or attach. Even the first pause is not 0, so that the
// broker can take back the messages of a lost link before it serves a new one.
type retryPause struct{ attempts int }

// wait pauses for a growing, partly random time, and reports whether ctx is still alive.
func (p *retryPause) wait(ctx context.Context) bool {
	p.attempts = min(p.attempts+1, maxRetrySteps)
	half := min(defaultBackoff(p.attempts), maxRetryPause) / 2
	select {
	case <-time.After(half + rand.N(half)):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// lasted shortens the pauses again, by a step for each retryRecovery that the last attempt held.
func (p *retryPause) lasted(d time.Duration) {
	p.attempts = max(p.attempts-int(min(d/retryRecovery, maxRetrySteps)), 0)
}

// isCondition reports whether err holds an error of the peer with one of the conditions.
func isCondition(err error, conditions ...amqp.ErrCond) bool {
	var remote *amqp.Error
	return errors.As(err, &remote) && slices.Contains(conditions, remote.Condition)
}

// outlast returns a child of parent that also ends a while after another context has ended.
func outlast(parent, other context.Context, by time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(parent)
	stop := context.AfterFunc(other, func() {
		select {
		case <-time.After(by):
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}
