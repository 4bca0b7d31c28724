//go:build interop

package interop

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A passwordWatch notes whether a connection writes the password in clear.
type passwordWatch struct {
	net.Conn
	seen *atomic.Bool
}

func (w passwordWatch) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("hunter2")) {
		w.seen.Store(true)
	}
	return w.Conn.Write(b)
}

func TestClientLimitsMechanismsAtArtemis(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(freePort(t))
	cmd := java("ScramArtemis", port, t.TempDir())
	_, err := cmd.StdinPipe() // it runs until standard input closes
	require.NoError(t, err)
	startPeer(t, "ScramArtemis", cmd).waitFor(t, "READY "+port, startLimit)

	for _, c := range []struct {
		user, mechanisms      string
		inClear, unauthorized bool
		err                   string
	}{
		{user: "clerk", mechanisms: "SCRAM-SHA-256"},
		{user: "clerk", mechanisms: "PLAIN,SCRAM-SHA-256"},
		{user: "clerk", inClear: true, unauthorized: true, err: "add amqp.saslMechanisms=SCRAM-SHA-256 to the URL"},
		{user: "porter", inClear: true},
		{user: "porter", mechanisms: "PLAIN", inClear: true},
		{user: "porter", mechanisms: "SCRAM-SHA-256", unauthorized: true, err: "SASL SCRAM-SHA-256"},
		{user: "clerk", mechanisms: "SCRAM-SHA-512", err: "allow another mechanism in the URL's option amqp.saslMechanisms"},
	} {
		t.Run(c.user+" with "+c.mechanisms, func(t *testing.T) {
			var seen atomic.Bool
			url := "amqp://" + c.user + ":hunter2@127.0.0.1:" + port + "?amqp.saslMechanisms=" + c.mechanisms
			client, err := amqpjms.Dial(patiently(t), url, &amqpjms.ClientOptions{
				DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, network, address)
					return passwordWatch{conn, &seen}, err
				},
			})
			if c.err == "" {
				require.NoError(t, err)
				require.NoError(t, client.Close(patiently(t)))
			} else {
				require.ErrorContains(t, err, c.err)
				require.Equal(t, c.unauthorized, errors.Is(err, amqpjms.ErrUnauthorized), err)
			}
			require.Equal(t, c.inClear, seen.Load(), "the password was sent in clear")
		})
	}
}
