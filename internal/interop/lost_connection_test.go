//go:build interop

package interop

import (
	"log/slog"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Until a broker notices that a connection is lost, it keeps that one's messages from other consumers.
// The Java brokers also keep its client id.
//
// Each side has its own idle timeout, and the other side sends heartbeats to match it. The error of "connection lost" shows
// which side timed out. "i/o timeout" is the Client, after Conn.IdleTimeout. Classic says "local-idle-timeout expired" after
// 30 s, which transport.wireFormat.idleTimeout on its connector sets. Artemis says the same after 60 s (amqpIdleTimeout on
// its acceptor), or more often causes "EOF" and logs AMQ229014. Broker-J with qpid.port.heartbeatDelay causes "EOF" and logs
// CON-1003. "EOF" whenever the connection is quiet usually comes from a load balancer or firewall. Raise that device's
// timeout, or lower Conn.IdleTimeout, which makes the broker send heartbeats more often. If a broker times out, look for a
// network failure or a frozen process.
//
// Until they notice, all brokers but RabbitMQ also refuse a new Client with the same client id.
//
// The Client works behind HAProxy and nginx with their usual idle timeouts, and across their reloads.
func TestBrokersKeepLostConnectionUntilTheyNotice(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		other, q, o := s.service(t), s.node(t, "queue"), amqpjms.ClientOptions{ClientID: s.name, Logger: slog.New(slog.DiscardHandler)}
		proxy := startFaultProxy(t, s.hostPort, withoutTaps)
		lost, err := s.broker.tryConnect(t, proxy.hostPort, o.ClientID)
		require.NoError(t, err)
		other.sendTexts(t, q, "held")
		require.NotNil(t, lost.open(t, q).take(t, patience).Message)
		proxy.resetClients(time.Hour)

		other.sendTexts(t, q, "free")
		in := other.mailbox(t, q.consumer()).expect(t, "free")
		second, err := amqpjms.Dial(limitedTo(t, 3*time.Second), s.broker.urlAt("amqp", s.hostPort), &o)
		if s.broker.product == rabbit {
			require.NoError(t, err)
			require.NoError(t, second.Close(patiently(t)))
		} else {
			require.ErrorContains(t, err, "the client id is in use")
		}
		require.Empty(t, in.views)

		proxy.cut()
		s.serviceWith(t, o)
		in.expect(t, "held")
	}, installed()...)
}
