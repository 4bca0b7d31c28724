package amqpjmstest

import (
	"testing"
	"testing/synctest"

	"github.com/amqpjms/amqpjms/internal/parity"
	"github.com/stretchr/testify/require"
)

// TestParity in internal/interop runs the same table on Artemis.
func TestParity(t *testing.T) {
	for _, s := range parity.Scenarios() {
		run := func(t *testing.T) {
			b := newBroker(t)
			require.Equal(t, s.Want, s.Run(t, parity.Broker{URL: "amqp://user:password@test", Options: b.Options, Cut: b.Cut}))
		}
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			t.Run("virtual time", func(t *testing.T) { synctest.Test(t, run) })
			t.Run("real time", run)
		})
	}
}
