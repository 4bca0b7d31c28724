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
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/endpoint"
	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/transport"
)

const (
	connectLimit = 15 * time.Second // for one URL to answer, with its redirects
	maxRedirects = 5                // in a row
	maxBackups   = 16               // that are taken from a broker's list
)

// rabbitPrefix makes a host name a virtual host at RabbitMQ, which ignores any other.
const rabbitPrefix = "vhost:"

const errClientIDInUse = reason("the client id is in use")

// configure checks the options, and sets them with their defaults.
func (c *Client) configure(first string, o ClientOptions) error {
	o.ClientID = cmp.Or(o.ClientID, o.Conn.ContainerID)
	for i, text := range append([]string{first}, o.Failover...) {
		if err := c.addURL(text, &o); err != nil { // without the URL, whose password could be anywhere
			return &ValueError{What: "URL", Value: "number " + strconv.Itoa(i+1), Err: err}
		}
	}
	c.configured, o.Failover = len(c.endpoints), nil // so that printing c shows no password
	secure := slices.ContainsFunc(c.endpoints, func(e endpoint.Endpoint) bool { return e.Secure })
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
	c.prefixed = o.Peer == Peer{} || o.Peer.prefixesVirtualHosts()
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

// addURL adds the endpoints of a URL to c, and its client id to o.
func (c *Client) addURL(text string, o *ClientOptions) error {
	found, err := endpoint.Parse(text)
	for _, e := range found {
		if o.ClientID = cmp.Or(o.ClientID, e.ClientID); e.ClientID != "" && e.ClientID != o.ClientID {
			return errors.New("jms.clientID differs from ClientOptions.ClientID, or from that of another URL")
		}
		if name := o.Conn.HostName; name != "" {
			if own := cmp.Or(e.VirtualHost, e.HostName, name); own != name && rabbitPrefix+own != name {
				return errors.New("its virtual host differs from ClientOptions.Conn.HostName")
			}
			e.HostName = name
		}
		c.endpoints = append(c.endpoints, e)
		c.endpoints[len(c.endpoints)-1].Inherit(c.endpoints[0])
	}
	return err
}

// connect tries each endpoint once, from first on. They share the time that ctx has left. The error
// matches ErrUnauthorized only if all those of the URLs refuse the credentials: a backup is often down.
func (c *Client) connect(ctx context.Context, first int) (*connection, error) {
	var errs []error
	refusals := 0
	for n := range c.endpoints {
		i, limit := (first+n)%len(c.endpoints), connectLimit
		if deadline, ok := ctx.Deadline(); ok {
			limit = min(limit, time.Until(deadline)/time.Duration(len(c.endpoints)-n))
		}
		attempt, cancel := context.WithTimeout(ctx, limit)
		conn, err := c.reach(attempt, i, c.endpoints[i])
		cancel()
		if err == nil {
			return conn, nil
		}
		// The broker that has the client id also has its subscriptions, and takes the credentials.
		if errs = append(errs, err); errors.Is(err, errClientIDInUse) {
			refusals = 0
			break
		}
		if i < c.configured && errors.Is(err, ErrUnauthorized) {
			refusals++
		}
	}
	if refusals < c.configured {
		for i, err := range errs {
			errs[i] = inconclusive(err)
		}
	}
	return nil, errors.Join(errs...)
}

// inconclusive keeps err from matching ErrUnauthorized, where the credentials may yet work elsewhere.
func inconclusive(err error) error {
	if errors.Is(err, ErrUnauthorized) {
		return partialRefusal{err}
	}
	return err
}

type partialRefusal struct{ error }

func (r partialRefusal) Is(target error) bool {
	return target != ErrUnauthorized && errors.Is(r.error, target)
}
func (r partialRefusal) As(target any) bool { return errors.As(r.error, target) }

// reach connects to e, or to where it redirects. The next reconnect starts at c.endpoints[origin], so
// that a router can choose again.
func (c *Client) reach(ctx context.Context, origin int, e endpoint.Endpoint) (*connection, error) {
	for redirects := 0; ; redirects++ {
		k, err := c.enter(ctx, e)
		if err == nil {
			c.reached, k.endpoint = e, origin
			c.learnBackups(k)
			return k, nil
		}
		info, redirected := redirection(err)
		switch {
		case !redirected:
			return nil, err
		case redirects == maxRedirects:
			return nil, fmt.Errorf("%w: more than %d redirects", err, maxRedirects)
		}
		var refusal error
		if e, refusal = c.follow(e, info); refusal != nil {
			return nil, fmt.Errorf("%w: not followed: %w", err, refusal)
		}
	}
}

// redirection returns the info of a redirect, if err holds one.
func redirection(err error) (map[string]any, bool) {
	var remote *amqp.Error
	if errors.As(err, &remote) && remote.Condition == amqp.ErrCondConnectionRedirect {
		return remote.Info, true
	}
	return nil, false
}

// follow returns the endpoint that the broker at from names, or logs and returns why the Client must
// not go there. Every address that comes from a broker passes through here.
func (c *Client) follow(from endpoint.Endpoint, info map[string]any) (endpoint.Endpoint, error) {
	to, err := from.Redirect(info)
	i := slices.IndexFunc(c.endpoints[:c.configured], to.SameAddress)
	if i >= 0 {
		to = c.endpoints[i]
	}
	switch {
	case err != nil:
	case from.Secure && !to.Secure:
		err = fmt.Errorf("%s does not use TLS, which ClientOptions.Follow cannot allow", to.Address())
	case i < 0 && (c.options.Follow == nil || !c.options.Follow(to.Address())):
		err = fmt.Errorf("%s is neither in a URL nor allowed by ClientOptions.Follow", to.Address())
	default:
		return to, nil
	}
	c.log.Warn("amqpjms: ignoring an address that the broker names", "address", from.Address(), "error", err)
	return endpoint.Endpoint{}, err
}

// learnBackups replaces the backups by those that the broker of k names. Without a list they stay, as
// a backup that has taken over sends none.
func (c *Client) learnBackups(k *connection) {
	list, _ := k.amqp.Properties()["failover-server-list"].([]any)
	if len(list) == 0 {
		return
	}
	origin := c.endpoints[k.endpoint]
	if c.endpoints = c.endpoints[:c.configured]; k.endpoint >= c.configured {
		c.endpoints, k.endpoint = append(c.endpoints, origin), c.configured
	}
	for _, element := range list[:min(len(list), maxBackups)] {
		info, _ := element.(map[string]any)
		if e, err := c.follow(c.reached, info); err == nil && !slices.ContainsFunc(c.endpoints, e.SameAddress) {
			c.endpoints = append(c.endpoints, e)
		}
	}
}

// enter connects to the virtual host of e.
func (c *Client) enter(ctx context.Context, e endpoint.Endpoint) (*connection, error) {
	if e.VirtualHost != "" && !strings.HasPrefix(e.VirtualHost, rabbitPrefix) {
		return c.enterByPath(ctx, e)
	}
	name := cmp.Or(e.VirtualHost, e.HostName)
	k, answer, err := c.open(ctx, e, cmp.Or(name, e.Alias, e.Host))
	if err == nil && answer.peer.prefixesVirtualHosts() && name != "" && !strings.HasPrefix(name, rabbitPrefix) {
		c.log.Warn(`amqpjms: RabbitMQ uses its default virtual host, as the host name does not start with "vhost:"; name a virtual host in the URL's path`,
			"address", k.address, "hostname", name)
	}
	return k, err
}

// enterByPath connects to a virtual host whose name needs rabbitPrefix only if the broker is RabbitMQ.
// A broker names its product after it has got that name, so a wrong guess costs a second connection.
// One with the wrong form is never used: it may be in the default virtual host.
func (c *Client) enterByPath(ctx context.Context, e endpoint.Endpoint) (*connection, error) {
	var failure error
	for _, prefixed := range []bool{c.prefixed, !c.prefixed} {
		name := e.VirtualHost
		if prefixed {
			name = rabbitPrefix + name
		}
		k, answer, err := c.open(ctx, e, name)
		identified := err == nil || answer.peer.hasProduct()
		switch {
		case !answer.asked, identified && answer.peer.prefixesVirtualHosts() == prefixed:
			if err == nil {
				c.prefixed = prefixed
			}
			return k, err
		case err == nil:
			k.close()
		case identified: // the error is about the wrong form
		case errors.Is(failure, ErrUnauthorized) != errors.Is(err, ErrUnauthorized) && failure != nil:
			failure = inconclusive(errors.Join(err, failure))
		default:
			failure = errors.Join(err, failure)
		}
	}
	failure = cmp.Or(failure, fmt.Errorf("amqpjms: connect to %s: different products answer", e.Address()))
	return nil, fmt.Errorf("%w (check that the virtual host exists, and that the user may use it)", failure)
}

// A greeting is what an attempt to connect has found out, even if it failed.
type greeting struct {
	asked bool // the broker may have seen the host name
	peer  Peer // zero if unknown
}

// identify returns the peer whose form of a virtual host a broker needs: the product that it names,
// or else ClientOptions.Peer.
func (c *Client) identify(properties map[string]any) Peer {
	if detected, known := DetectPeer(properties); known {
		return detected
	}
	if announcesRabbitMQ(properties) { // of a version that DetectPeer does not know
		return RabbitMQ()
	}
	return c.options.Peer
}

// open makes one connection, with hostName in its open frame.
func (c *Client) open(ctx context.Context, e endpoint.Endpoint, hostName string) (_ *connection, answer greeting, err error) {
	o := c.options.Conn
	var socket net.Conn
	if o.SASLType, err = c.login(ctx, e); err == nil {
		socket, err = c.socket(ctx, e)
	}
	if err != nil {
		return nil, answer, fmt.Errorf("amqpjms: connect to %s: %w", e.Address(), err)
	}
	t := transport.Wrap(socket, int(o.MaxFrameSize), c.options.MaxMessageSize)
	o.MaxFrameSize += transport.Overhead
	o.HostName = hostName
	conn, err := amqp.NewConn(goamqp.HideDeadline(ctx), t, &o)
	if err == nil {
		answer = greeting{asked: true, peer: c.identify(conn.Properties())}
		var roundTrip time.Duration
		if roundTrip, err = confirm(ctx, conn); err == nil {
			k := newConnection(c, e, conn, t)
			k.roundTrip = roundTrip
			return k, answer, nil
		}
	}
	t.Abort()
	var remote *amqp.Error
	switch {
	case t.Peer().Unauthorized || isCondition(err, amqp.ErrCondUnauthorizedAccess):
		return nil, answer, fmt.Errorf("%w at %s: %w", ErrUnauthorized, e.Address(), err)
	case errors.As(err, &remote) && fmt.Sprint(remote.Info["invalid-field"]) == "container-id":
		return nil, answer, fmt.Errorf("%w at %s: %w", errClientIDInUse, e.Address(), err)
	case errors.Is(err, context.DeadlineExceeded) && !answer.asked && !e.Secure:
		err = fmt.Errorf("no AMQP handshake (check the port, and whether it needs amqps instead of amqp): %w", err)
	case o.IdleTimeout > 0 && strings.HasSuffix(err.Error(), os.ErrDeadlineExceeded.Error()): // go-amqp hides the cause
		err = fmt.Errorf("no answer in time (ClientOptions.Conn.IdleTimeout is %v): %w", o.IdleTimeout, err)
	}
	answer.asked = ctx.Err() == nil
	return nil, answer, fmt.Errorf("amqpjms: connect to %s: %w", e.Address(), err)
}

// login returns how to authenticate at e.
func (c *Client) login(ctx context.Context, e endpoint.Endpoint) (amqp.SASLType, error) {
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case c.options.Credentials != nil && (e.Secure || !c.endpoints[0].Secure):
		user, password, err := c.options.Credentials(ctx)
		if err != nil {
			return nil, fmt.Errorf("ClientOptions.Credentials: %w", err)
		}
		return amqp.SASLTypePlain(user, password), nil
	case e.User() != nil:
		password, _ := e.User().Password()
		return amqp.SASLTypePlain(e.User().Username(), password), nil
	}
	return c.options.Conn.SASLType, nil
}

// socket returns a connection to an endpoint, with TLS if its URL says so.
func (c *Client) socket(ctx context.Context, e endpoint.Endpoint) (net.Conn, error) {
	socket, err := c.options.DialContext(ctx, "tcp", e.Address())
	if err != nil || !e.Secure {
		return socket, err
	}
	config := cmp.Or(c.options.Conn.TLSConfig.Clone(), &tls.Config{})
	config.ServerName = cmp.Or(config.ServerName, e.Host)
	secured := tls.Client(socket, config)
	if err = secured.HandshakeContext(ctx); err == nil {
		return secured, nil
	}
	_ = socket.Close()
	// A plain port answers with its own header, hangs up, or waits for more. It sends no TLS alert.
	var op *net.OpError
	alert := errors.As(err, &op) && op.Op == "remote error"
	if secured.ConnectionState().Version == 0 && !alert && !errors.Is(err, context.Canceled) {
		return nil, fmt.Errorf("no TLS handshake (check the port, and whether it needs amqp instead of amqps): %w", err)
	}
	return nil, err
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

func newConnection(c *Client, e endpoint.Endpoint, conn *amqp.Conn, t *transport.Conn) *connection {
	peer, known := DetectPeer(conn.Properties())
	if !known { // what was measured of a product is more exact than what it offers
		peer, _ = DetectPeer(conn.Properties(), t.Peer().Capabilities...)
	}
	if e.ServiceBus {
		peer = ServiceBus()
	}
	k := &connection{client: c, address: e.Address(), amqp: conn, transport: t, peer: cmp.Or(c.options.Peer, peer), senders: map[senderKey]*sender{}}
	if k.broker = peer; !peer.hasProduct() {
		k.broker = k.peer
	}
	k.probes = k.broker.hidesScheduler() && !c.options.AssumeScheduler
	k.sessions = make(chan struct{}, min(t.Peer().Sessions, int(cmp.Or(c.options.Conn.MaxSessions, math.MaxUint16))))
	k.receiving = make(chan struct{}, max(cap(k.sessions)-1, 1))
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k
}
