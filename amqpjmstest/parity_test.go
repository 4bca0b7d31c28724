package amqpjmstest

import (
	"testing"
	"testing/synctest"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/parity"
	"github.com/stretchr/testify/require"
)

// TestParity in internal/interop runs the same table on Artemis.
func TestParity(t *testing.T) {
	for _, s := range parity.Scenarios() {
		run := func(t *testing.T) {
			require.Equal(t, s.Want, s.Run(t, forParity(newBroker(t))))
		}
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			t.Run("virtual time", func(t *testing.T) { synctest.Test(t, run) })
			t.Run("real time", run)
		})
	}
}

func forParity(b *Broker) parity.Broker {
	failing := func(f Fault) func(amqpjms.Destination) func() {
		return func(d amqpjms.Destination) func() { return b.Fail(d, f) }
	}
	return parity.Broker{
		URL: "amqp://user:password@test", Options: b.Options, Cut: b.Cut, Outage: b.Outage,
		Missing: failing(Missing), Refusing: failing(Refusing), Full: failing(Full),
		SetDeliveryLimit: func(_ amqpjms.Destination, n int) { b.SetDeliveryLimit(n) },
	}
}
