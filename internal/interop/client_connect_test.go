//go:build interop

package interop

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A gateway passes connections on to a broker.
type gateway struct {
	hostPort string
	stop     func() // ends all connections, and refuses new ones
}

// startGateway starts a gateway, which ends TLS if it has a configuration.
func startGateway(t *testing.T, to string, config *tls.Config) gateway {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	if config != nil {
		l = tls.NewListener(l, config)
	}
	t.Cleanup(func() { l.Close() })
	ctx, stop := context.WithCancel(t.Context())
	pipe := func(dst, src net.Conn) {
		defer dst.Close()
		defer context.AfterFunc(ctx, func() { src.Close() })()
		io.Copy(dst, src)
	}
	go func() {
		for {
			front, err := l.Accept()
			if err != nil {
				return
			}
			back, err := new(net.Dialer).DialContext(ctx, "tcp", to)
			if err != nil {
				front.Close()
				continue
			}
			go pipe(front, back)
			go pipe(back, front)
		}
	}()
	return gateway{l.Addr().String(), stop}
}

func TestClientOverTLS(t *testing.T) {
	certified := httptest.NewTLSServer(nil) // for its certificate
	certified.Close()
	roots := x509.NewCertPool()
	roots.AddCert(certified.Certificate())
	on(t, func(t *testing.T, s *site) {
		url := s.broker.urlAt("amqps", startGateway(t, s.hostPort, &tls.Config{Certificates: certified.TLS.Certificates}).hostPort)
		for _, wrong := range []*tls.Config{nil, {RootCAs: roots, ServerName: "other.invalid"}} {
			_, err := amqpjms.Dial(patiently(t), url, &amqpjms.ClientOptions{Conn: amqp.ConnOptions{TLSConfig: wrong}})
			require.ErrorAs(t, err, new(*tls.CertificateVerificationError))
		}
		c, q := dialService(t, url, amqpjms.ClientOptions{Conn: amqp.ConnOptions{TLSConfig: &tls.Config{RootCAs: roots}}}), s.node(t, "queue")
		long := strings.Repeat("x", 200_000)
		c.sendTexts(t, q, "short", long)
		c.mailbox(t, q.consumer()).expect(t, "short", long)
	}, installed()...)
}

// Refused credentials show as "auth failed", or as AMQ229031 on Artemis. A login by client certificate fails in the same way
// if it needs SASLTypeExternal. If a send gets AMQ229031 after Dial has succeeded, the password has changed, or Artemis
// cannot reach its user store. Plain amqp.Dial fails with "unexpected protocol header 0x3" if the broker needs a login: put
// a user in the URL, or set SASLType to amqp.SASLTypeAnonymous().
func TestClientCredentials(t *testing.T) {
	guest := installedRabbitMQ()
	guest.user, guest.password = "guest", "guest"
	on(t, func(t *testing.T, s *site) {
		assert.True(t, s.service(t).Connected())
		s.broker.password = "mistaken"
		_, err := amqpjms.Dial(patiently(t), s.broker.urlAt("amqp", s.hostPort), nil)
		require.ErrorContains(t, err, "refused the credentials")
		assert.NotContains(t, err.Error(), s.broker.password)
		if s.broker.product != rabbit { // which admits anonymous users
			_, err = amqpjms.Dial(patiently(t), "amqp://"+s.hostPort, nil)
			require.ErrorContains(t, err, "refused the credentials")
		}
	}, installedArtemis(), guest)
}

// The second broker is another product, with other addresses.
func TestClientFailsOver(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		first, q := startGateway(t, activeMQ().start(t), nil), s.node(t, "queue")
		o := amqpjms.ClientOptions{Failover: []string{s.broker.urlAt("amqp", s.hostPort)}}
		c, unanswered := dialService(t, "amqp://"+first.hostPort, o), s.node(t, "unanswered")
		in := c.respond(t, q)
		c.request(t, q, amqpjms.Destination{}, 1)

		c.start(t, unanswered.consumer(), amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
			first.stop()
			return nil
		})
		_, err := c.Request(patiently(t), unanswered.producer(), amqpjms.NewText(""))
		require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		require.NotErrorIs(t, err, context.DeadlineExceeded)

		in.attached(t, 2)
		c.request(t, q, amqpjms.Destination{}, 1)
		assert.Equal(t, s.broker.clientPeer(), c.Peer())
		assert.True(t, dialService(t, "amqp://"+first.hostPort, o).Connected())
	}, installed()...)
}

// In a rolling deployment, the new instance starts while the old one has the client id.
func TestClientTakesOverSubscription(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		topic, from := s.durable(t)
		o := amqpjms.ClientOptions{ClientID: s.name}
		old := s.serviceWith(t, o)
		before := old.mailbox(t, from)
		closed := make(chan bool, 1)
		time.AfterFunc(time.Second, func() { closed <- old.Close(t.Context()) == nil })
		c := s.serviceWith(t, o)
		in := c.mailbox(t, from)
		require.True(t, arrival(t, closed))
		c.sendTexts(t, topic, "taken over")
		in.expect(t, "taken over")
		assert.EqualValues(t, 2, before.attaches.Load()+in.attaches.Load(), "attaches of both")
	}, javaBrokers()...)
}

func TestClientCloseLetsHandlersFinish(t *testing.T) {
	t.Cleanup(func() {
		assert.EventuallyWithT(t, func(t *assert.CollectT) {
			stacks := make([]byte, 1<<20)
			assert.NotRegexp(t, `amqpjms\.\(\*(Client|connection)\)|transport\.\(\*Conn\)`, string(stacks[:runtime.Stack(stacks, true)]))
		}, patience, 10*time.Millisecond)
	})
	onQueues(t, func(t *testing.T, s *site, q node) {
		c, started := s.service(t), make(chan bool, 1)
		results, idle := s.node(t, "results"), s.node(t, "idle")
		c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(ctx context.Context, v amqpjms.View) error {
			started <- true
			_ = c.Consume(ctx, idle.consumer(), nil, acceptAll) // returns when Close has begun
			return c.Forward(ctx, results.destination, v)
		})
		c.sendTexts(t, q, "started")
		arrival(t, started)
		c.close(t)

		next := s.service(t)
		next.mailbox(t, results.consumer()).expect(t, "started")
		next.sendTexts(t, q, "next")
		next.mailbox(t, q.consumer()).expect(t, "next")
	})
}
