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
