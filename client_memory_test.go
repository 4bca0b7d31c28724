package amqpjms

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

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
