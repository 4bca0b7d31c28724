package amqpjms

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestSweepsEndWhenIdleOrClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := new(amqptest.Broker)
		c, err := Dial(t.Context(), "amqp://127.0.0.1", &ClientOptions{DialContext: func(context.Context, string, string) (net.Conn, error) { return broker.Dial(), nil }})
		require.NoError(t, err)
		defer c.Close(t.Context())
		k := c.last()
		memory := func() sendMemory {
			k.mu.Lock()
			defer k.mu.Unlock()
			return k.memory
		}
		send := func() *time.Timer {
			_, err := c.Send(t.Context(), Producer{Destination: Queue.Named("q")}, NewText(""))
			require.NoError(t, err)
			require.NotNil(t, memory().sweeper)
			return memory().sweeper
		}
		send()
		time.Sleep(10 * time.Second)
		require.Zero(t, memory())

		sweeper := send()
		require.NoError(t, c.Close(t.Context()))
		require.Zero(t, memory())
		require.False(t, sweeper.Stop(), "Close has left a timer")
	})
}

func TestConnectionReusesABufferUntilTheSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := new(connection)
		k.returnBuffer(make([]byte, 10, 1000))
		b := k.takeBuffer()
		require.Empty(t, b)
		require.Equal(t, 1000, cap(b))
		require.Zero(t, cap(k.takeBuffer()), "it is in use")

		k.returnBuffer(b)
		time.Sleep(2 * sweepEvery)
		require.Zero(t, cap(k.takeBuffer()))
	})
}
