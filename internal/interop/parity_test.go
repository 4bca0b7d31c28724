//go:build interop

package interop

import (
	"cmp"
	"context"
	"net"
	"sync"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/parity"
	"github.com/stretchr/testify/require"
)

// TestParity runs on Artemis the table that amqpjmstest passes in its own tests.
func TestParity(t *testing.T) {
	t.Parallel()
	b := installedArtemis()
	url := b.urlAt("amqp", b.start(t))
	for _, s := range parity.Scenarios() {
		t.Run(s.Name, func(t *testing.T) {
			var sockets socketSet
			got := s.Run(t, parity.Broker{URL: url, Options: sockets.options, Cut: sockets.cut})
			require.Equal(t, cmp.Or(s.OnArtemis, s.Want), got)
		})
	}
}

// A socketSet remembers the connections of Clients, to cut them.
type socketSet struct {
	mu  sync.Mutex
	all []net.Conn
}

func (s *socketSet) options() *amqpjms.ClientOptions {
	return &amqpjms.ClientOptions{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.all = append(s.all, socket)
		}
		return socket, err
	}}
}

func (s *socketSet) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, socket := range s.all {
		socket.Close()
	}
}
