package amqpjms

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/transport"
)

// connectLimit is how long one URL may take to answer.
const connectLimit = 15 * time.Second

const errClientIDInUse = reason("the client id is in use")

// configure checks the options, and sets them with their defaults.
func (c *Client) configure(first string, o ClientOptions) error {
	secure := false
	for i, text := range append([]string{first}, o.Failover...) {
		e, err := parseEndpoint(text)
		if err != nil { // without the URL, whose password could be anywhere
			return &ValueError{What: "URL", Value: "number " + strconv.Itoa(i+1), Err: err}
		}
		if i > 0 && e.sasl == nil && e.secure == c.endpoints[0].secure {
			e.sasl = c.endpoints[0].sasl
		}
		c.endpoints, secure = append(c.endpoints, e), secure || e.secure
	}
	o.ClientID = cmp.Or(o.ClientID, o.Conn.ContainerID)
	o.Conn.ContainerID = cmp.Or(o.Conn.ContainerID, o.ClientID)
	o.Conn.IdleTimeout = cmp.Or(o.Conn.IdleTimeout, 30*time.Second)
	o.Conn.MaxFrameSize = cmp.Or(o.Conn.MaxFrameSize, 64<<10)
	o.MaxMessageSize = cmp.Or(o.MaxMessageSize, 256<<20)
	if o.Conn.SASLType == nil {
		o.Conn.SASLType = amqp.SASLTypeAnonymous()
	}
	if o.DialContext == nil {
		o.DialContext = new(net.Dialer).DialContext
	}
	c.options, c.log = o, cmp.Or(o.Logger, slog.Default())
	switch {
	case o.Conn.ContainerID != o.ClientID:
		return invalid("client id", quote(o.ClientID), "differs from Conn.ContainerID (ClientOptions.ClientID)")
	case o.MaxMessageSize < 0:
		return invalid("message size", strconv.Itoa(o.MaxMessageSize), "negative (ClientOptions.MaxMessageSize)")
	case o.Conn.MaxFrameSize < transport.MinFrame || o.Conn.MaxFrameSize > 16<<20:
		return invalid("frame size", fmt.Sprint(o.Conn.MaxFrameSize), "want 512 bytes to 16 MiB (ClientOptions.Conn.MaxFrameSize)")
	case o.Conn.TLSConfig != nil && !secure:
		return invalid("URL scheme", "amqp", "does not encrypt: use amqps with ClientOptions.Conn.TLSConfig")
	}
	return checkText("client id", o.ClientID)
}

// An endpoint is a parsed URL. It keeps the password where printing cannot reach it.
type endpoint struct {
	host, address string
	secure        bool
	sasl          amqp.SASLType // nil without a user
}

func parseEndpoint(text string) (endpoint, error) {
	u, err := url.Parse(text)
	switch {
	case strings.HasPrefix(text, "failover:"):
		return endpoint{}, errors.New("want one URL, and the others in ClientOptions.Failover")
	case err != nil || u.Hostname() == "" || u.Scheme != "amqp" && u.Scheme != "amqps":
		return endpoint{}, errors.New("want amqp://[USER:PASSWORD@]HOST[:PORT] or amqps://, with user and password percent-encoded")
	case len(u.Path) > 1 || u.RawQuery != "" || u.Fragment != "":
		return endpoint{}, errors.New("has a path or query: percent-encode the password, and set options in ClientOptions, such as ClientID or Conn.HostName for a virtual host")
	}
	e, port := endpoint{host: u.Hostname(), secure: u.Scheme == "amqps"}, "5672"
	if e.secure {
		port = "5671"
	}
	e.address = net.JoinHostPort(e.host, cmp.Or(u.Port(), port))
	if u.User != nil {
		password, _ := u.User.Password()
		e.sasl = amqp.SASLTypePlain(u.User.Username(), password)
	}
	return e, nil
}

// connect tries each endpoint once, from first on. They share the time that ctx has left.
func (c *Client) connect(ctx context.Context, first int) (*connection, error) {
	var errs []error
	for n := range c.endpoints {
		limit := connectLimit
		if deadline, ok := ctx.Deadline(); ok {
			limit = min(limit, time.Until(deadline)/time.Duration(len(c.endpoints)-n))
		}
		attempt, cancel := context.WithTimeout(ctx, limit)
		conn, err := c.open(attempt, (first+n)%len(c.endpoints))
		cancel()
		if err == nil {
			return conn, nil
		}
		// The broker that has the client id also has its subscriptions.
		if errs = append(errs, err); errors.Is(err, errClientIDInUse) {
			break
		}
	}
	return nil, errors.Join(errs...)
}

// open connects to one endpoint.
func (c *Client) open(ctx context.Context, i int) (*connection, error) {
	e, o := &c.endpoints[i], c.options.Conn
	socket, err := c.socket(ctx, e)
	if err != nil {
		return nil, fmt.Errorf("amqpjms: connect to %s: %w", e.address, err)
	}
	t := transport.Wrap(socket, int(o.MaxFrameSize), c.options.MaxMessageSize)
	o.MaxFrameSize += transport.Overhead
	if o.HostName = cmp.Or(o.HostName, e.host); e.sasl != nil {
		o.SASLType = e.sasl
	}
	conn, err := amqp.NewConn(goamqp.HideDeadline(ctx), t, &o)
	if err == nil {
		var roundTrip time.Duration
		if roundTrip, err = confirm(ctx, conn); err == nil {
			k := newConnection(c, i, conn, t)
			k.roundTrip = roundTrip
			return k, nil
		}
	}
	t.Abort()
	var remote *amqp.Error
	switch {
	case t.Peer().Unauthorized || isCondition(err, amqp.ErrCondUnauthorizedAccess):
		return nil, fmt.Errorf("%w at %s: %w", ErrUnauthorized, e.address, err)
	case errors.As(err, &remote) && fmt.Sprint(remote.Info["invalid-field"]) == "container-id":
		return nil, fmt.Errorf("%w at %s: %w", errClientIDInUse, e.address, err)
	}
	return nil, fmt.Errorf("amqpjms: connect to %s: %w", e.address, err)
}

// socket returns a connection to an endpoint, with TLS if its URL says so.
func (c *Client) socket(ctx context.Context, e *endpoint) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	socket, err := c.options.DialContext(ctx, "tcp", e.address)
	if err != nil || !e.secure {
		return socket, err
	}
	config := cmp.Or(c.options.Conn.TLSConfig.Clone(), &tls.Config{})
	config.ServerName = cmp.Or(config.ServerName, e.host)
	secured := tls.Client(socket, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = socket.Close()
		return nil, err
	}
	return secured, nil
}

// confirm begins and ends a session, as brokers refuse a connection only after they have opened it. It
// returns the shorter of the two round trips.
func confirm(ctx context.Context, conn *amqp.Conn) (time.Duration, error) {
	if err := openingError(ctx, conn); err != nil {
		return 0, err
	}
	start := time.Now()
	session, err := goamqp.NewSession(ctx, conn)
	if err != nil {
		return 0, err
	}
	begun := time.Now()
	err = session.Close(ctx)
	return min(begun.Sub(start), time.Since(begun)), err
}

func newConnection(c *Client, endpoint int, conn *amqp.Conn, t *transport.Conn) *connection {
	peer, known := DetectPeer(conn.Properties())
	if !known { // what was measured of a product is more exact than what it offers
		peer, _ = DetectPeer(conn.Properties(), t.Peer().Capabilities...)
	}
	k := &connection{client: c, endpoint: endpoint, amqp: conn, transport: t, peer: cmp.Or(c.options.Peer, peer), senders: map[Destination]*sender{}}
	k.address = c.endpoints[endpoint].address
	k.probes = cmp.Or(peer.Product, k.peer.Product) == productActiveMQ && !c.options.AssumeScheduler
	k.sessions = make(chan struct{}, min(t.Peer().Sessions, int(cmp.Or(c.options.Conn.MaxSessions, math.MaxUint16))))
	k.receiving = make(chan struct{}, max(cap(k.sessions)-1, 1))
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k
}
