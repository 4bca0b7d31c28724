package clienttest

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientDialErrors(t *testing.T) {
	type row struct {
		url     string
		options amqpjms.ClientOptions
		want    string
	}
	withRigs(t, map[string]row{
		"scheme":            {url: "tcp://user:hunter2@127.0.0.1", want: "want amqp://"},
		"no host":           {url: "amqp://user:hunter2@", want: "want amqp://"},
		"bad escape":        {url: "amqp://user:hunter2%@127.0.0.1", want: "user or password: percent-encode"},
		"slash in password": {url: "amqp://user:1/hunter2@127.0.0.1", want: "percent-encode"},
		"unclosed list":     {url: "failover:(" + rigURL, want: "want failover:("},
		"option":            {url: rigURL + "?transport.keyStorePassword=hunter2", want: "option transport.keyStorePassword"},
		"id in the URL":     {rigURL + "?jms.clientID=b", amqpjms.ClientOptions{ClientID: "a"}, "jms.clientID differs"},
		"two virtual hosts": {rigURL + "/a", amqpjms.ClientOptions{Conn: amqp.ConnOptions{HostName: "b"}}, "virtual host differs"},
		"wrong password":    {url: "amqp://user:hunter22@127.0.0.1", want: "refused the credentials"},
		"no password":       {url: "amqp://127.0.0.1", want: "refused the credentials"},
		"failover":          {rigURL, amqpjms.ClientOptions{Failover: []string{rigPassword}}, "URL number 2"},
		"two ids":           {rigURL, amqpjms.ClientOptions{ClientID: "a", Conn: amqp.ConnOptions{ContainerID: "b"}}, "ClientOptions.ClientID"},
		"invalid id":        {rigURL, amqpjms.ClientOptions{ClientID: "\xff"}, "UTF-8"},
		"message size":      {rigURL, amqpjms.ClientOptions{MaxMessageSize: -1}, "ClientOptions.MaxMessageSize"},
		"small frames":      {rigURL, amqpjms.ClientOptions{Conn: amqp.ConnOptions{MaxFrameSize: 511}}, "MaxFrameSize"},
		"large frames":      {rigURL, amqpjms.ClientOptions{Conn: amqp.ConnOptions{MaxFrameSize: 16<<20 + 1}}, "MaxFrameSize"},
		"unused TLS":        {rigURL, amqpjms.ClientOptions{Conn: amqp.ConnOptions{TLSConfig: &tls.Config{}}}, "use amqps"},
	}, func(t *testing.T, g *rig, row row) {
		start := time.Now()
		row.options.DialContext = g.options.DialContext
		g.options = row.options
		err := g.dialURL(row.url)
		require.ErrorContains(t, err, row.want)
		require.NotContains(t, err.Error(), rigPassword)
		require.Zero(t, time.Since(start), "retried")
	})
}

func TestDialChecksTheFrameSizeBeforeItConnects(t *testing.T) {
	withRigs(t, map[string]uint32{"small": 511, "large": 16<<20 + 1}, func(t *testing.T, g *rig, size uint32) {
		g.options.Conn.MaxFrameSize = size
		require.ErrorAs(t, g.dialURL(rigURL), new(*amqpjms.ValueError))
		require.Empty(t, g.broker.Logins())
	})
}

func TestDialSurvivesALoginThatFailsWithANilPointer(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.SASLType = func(*amqp.Conn) error { return (*amqp.Error)(nil) }
		require.Error(t, g.dialURL("amqp://127.0.0.1"))
	})
}

func TestKnownProductOutweighsItsCapabilities(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.broker.Greet = classicProduct, greetAll(amqptest.Greeting{Offers: "SHARED-SUBS"})
		g.dial()
		require.Equal(t, amqpjms.ActiveMQ(), g.Peer())
	})
}

func TestClientDialFailsIfNoURLAnswers(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Failover = []string{"amqps://127.0.0.1"}
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			silent, _ := net.Pipe()
			return silent, nil
		}
		err := g.dialURL(rigURL)
		require.ErrorContains(t, err, "127.0.0.1:5672")
		require.ErrorContains(t, err, "127.0.0.1:5671")
	})
}

func TestClientExplainsSilentPort(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, there) }()
			return here, nil
		}
		err := g.dialURL(rigURL)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "check the port, and whether it needs amqps")
	})
}

// The peer speaks TLS, or has answered the open. So neither the port nor a long IdleTimeout is the cause.
func TestClientBlamesNoSettingForASilentPeerThatHasAnswered(t *testing.T) {
	withRigs(t, map[string]string{"after TLS": "amqps", "after the open": "amqp"}, func(t *testing.T, g *rig, scheme string) {
		g.options.Conn.IdleTimeout = time.Hour
		g.broker.IgnoresBegin = func(int, int) bool { return true }
		if scheme == "amqps" {
			g.options.Conn.TLSConfig = g.serveTLS()
			g.broker.SASL = func(c net.Conn) bool { return onlyError(io.Copy(io.Discard, c)) != nil }
		}
		err := g.dialURL(scheme + "://user:" + rigPassword + "@127.0.0.1")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotRegexp(t, "check the port|IdleTimeout", err.Error())
	})
}

// A distantConn takes a millisecond for each read.
type distantConn struct{ net.Conn }

func (c distantConn) Read(b []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return c.Conn.Read(b)
}

func TestClientExplainsShortIdleTimeout(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.IdleTimeout = 30000
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) { return distantConn{g.broker.Dial()}, nil }
		require.ErrorContains(t, g.dialURL(rigURL), "Conn.IdleTimeout is 30µs")
	})
}

func TestClientDialWaitsForClientID(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.UniqueIDs = true
		g.dial()
		_, err := amqpjms.Dial(g.within(time.Second), rigURL, &g.options)
		require.ErrorContains(t, err, "client id is in use")
		require.ErrorIs(t, err, context.DeadlineExceeded)

		old := g.Client
		dialed := inBackground(func() error { return g.dialURL(rigURL) })
		require.Empty(t, dialed)
		require.NoError(t, errors.Join(old.Close(t.Context()), <-dialed))
	})
}

func TestOpenReportsWhyConnectionWasRefused(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.UniqueIDs = true
		g.dial()
		conn := must(amqp.NewConn(t.Context(), g.broker.Dial(), &amqp.ConnOptions{ContainerID: "billing"}))
		defer conn.Close()
		_, err := fromQueue("q").Open(t.Context(), conn, 1, 1)
		require.ErrorAs(t, err, new(*amqp.ConnError))
		require.ErrorContains(t, err, "container-id")
	})
}

// serveTLS puts TLS in front of the broker, and returns a configuration that trusts it.
func (g *rig) serveTLS() *tls.Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{IPAddresses: []net.IP{{127, 0, 0, 1}}, NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
		if g.down.Load() {
			return nil, errors.New("broker is down")
		}
		here, there := net.Pipe()
		front := tls.Server(there, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
		back := g.broker.Dial()
		relay := func(to, from net.Conn) {
			_, _ = io.Copy(to, from)
			there.Close()
			back.Close()
		}
		go func() {
			_ = front.Handshake() // if it fails, so do the relays
			go relay(front, back)
			relay(back, front)
		}()
		return here, nil
	}
	roots := x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(der)))
	return &tls.Config{RootCAs: roots}
}

func TestClientVerifiesTLS(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		trusting := g.serveTLS()
		const url = "amqps://user:" + rigPassword + "@127.0.0.1"
		require.ErrorAs(t, g.dialURL(url), new(*tls.CertificateVerificationError))
		require.NotContains(t, g.dialURL(url).Error(), "check the port")
		g.options.Conn.TLSConfig = trusting
		require.ErrorAs(t, g.dialURL("amqps://localhost"), new(x509.HostnameError))
		require.NoError(t, g.dialURL(url))
		require.NoError(t, g.sendText("q", "1"))
	})
}
