package clienttest

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A failingReader returns an error in place of the first read that contains a text.
type failingReader struct {
	net.Conn
	at  string
	err error
}

func (c failingReader) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if bytes.Contains(b[:n], []byte(c.at)) {
		go func() { _, _ = io.Copy(io.Discard, c.Conn) }() // so that the peer gets on to its end
		return 0, c.err
	}
	return n, err
}

func TestDialExplainsHangUp(t *testing.T) {
	const port, certificate, virtualHost = "needs amqps", "client certificate", "virtual host"
	const tlsChangeCipher, tlsData = "\x14\x03\x03\x00\x01", "\x17\x03\x03\x00" // the start of a record
	reset := &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
	type row struct {
		scheme, at string
		err        error
		want       string
		hidden     bool // by go-amqp, in a ConnError
	}
	withRigs(t, map[string]row{
		"at once":              {"amqp", "AMQP", io.EOF, port, false},
		"a reset":              {"amqp", "AMQP", reset, port, false},
		"after the login":      {"amqp", "\x00\x53\x10", io.EOF, virtualHost, false},
		"after the open":       {"amqp", "\x00\x53\x11", io.EOF, virtualHost, true},
		"in the TLS handshake": {"amqps", tlsChangeCipher, io.EOF, certificate, false},
		"after that handshake": {"amqps", tlsData, io.EOF, certificate, false},
		"a timeout":            {"amqp", "AMQP", os.NewSyscallError("read", syscall.ETIMEDOUT), "", false},
		"another error":        {"amqp", "AMQP", io.ErrNoProgress, "", false},
	}, func(t *testing.T, g *rig, row row) {
		if row.scheme == "amqps" {
			g.options.Conn.TLSConfig = g.serveTLS()
			g.options.Conn.TLSConfig.MaxVersion = tls.VersionTLS12 // whose records show their types
		}
		g.wrapSockets(func(c net.Conn) net.Conn { return failingReader{c, row.at, row.err} })
		err := g.dialURL(row.scheme + "://user:" + rigPassword + "@127.0.0.1")
		require.NotErrorIs(t, err, amqpjms.ErrUnauthorized)
		if row.hidden {
			require.ErrorAs(t, err, new(*amqp.ConnError))
		} else {
			require.ErrorIs(t, err, row.err)
		}
		for _, cause := range []string{port, certificate, virtualHost} {
			require.Equal(t, cause == row.want, strings.Contains(err.Error(), cause), "%q in %v", cause, err)
		}
		if row.want != "" {
			require.ErrorContains(t, err, "unless the broker is down", "a proxy hangs up in the same way")
			require.ErrorContains(t, err, "limit of connections", "so does ActiveMQ Classic")
		}
	})
}

// A peer that has offered a login has accepted the client's certificate.
func TestDialExplainsHangUpAfterLoginOverTLS(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.TLSConfig = g.serveTLS()
		g.broker.CutsAfter = func(f amqptest.Frame, fromClient bool) bool { return fromClient && f.Name == "open" }
		err := g.dialURL("amqps://user:" + rigPassword + "@127.0.0.1")
		require.ErrorContains(t, err, "has rights in the virtual host")
		require.ErrorContains(t, err, "on RabbitMQ, guest")
		require.NotContains(t, err.Error(), "certificate")
	})
}

// A URL with a path gets two attempts. If the peer hangs up each time before it has offered a login, the virtual host cannot be the cause.
func TestDialWithPathExplainsHangUps(t *testing.T) {
	const atOnce, afterLogin, never = "AMQP", "\x00\x53\x10", "no frame has this"
	causes := [2]error{io.EOF, os.NewSyscallError("read", syscall.ECONNRESET)}
	type row struct {
		at                [2]string
		blamesVirtualHost bool
	}
	withRigs(t, map[string]row{
		"both at once":               {[2]string{atOnce, atOnce}, false},
		"the first after the login":  {[2]string{afterLogin, atOnce}, true},
		"the second after the login": {[2]string{atOnce, afterLogin}, true},
		"the second succeeds":        {[2]string{atOnce, never}, false},
	}, func(t *testing.T, g *rig, row row) {
		attempts := 0
		g.wrapSockets(func(c net.Conn) net.Conn {
			attempts++
			return failingReader{c, row.at[attempts-1], causes[attempts-1]}
		})
		err := g.dialURL(rigURL + "/shop")
		require.Equal(t, 2, attempts)
		if row.at[1] == never {
			require.NoError(t, err)
			return
		}
		require.ErrorIs(t, err, causes[0])
		require.ErrorIs(t, err, causes[1])
		require.Equal(t, 1, strings.Count(err.Error(), "needs amqps"), "%v", err)
		require.Equal(t, row.blamesVirtualHost, strings.Contains(err.Error(), "that the virtual host exists"), "%v", err)
	})
}
