package clienttest

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The Client names the cause, and its advice works.
func TestClientAdvisesPartsForAnnotationWithStringKey(t *testing.T) {
	// The annotation "x-a" has a string as its key, as Azure's uAMQP writes it. The body is the data "b".
	encoded := must(hex.DecodeString("005372c10902a103782d61a10176005375a00162"))
	type row struct{ product, address string }
	withRigs(t, map[string]row{"RabbitMQ": {namedRabbit, "/queues/q"}, "Artemis": {namedArtemis, "q"}}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, "4.2.5")
		g.dial()
		v, to := viewOfBytes(encoded, time.Now()), toQueue("q")
		err := g.Forward(t.Context(), to.Destination, v)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, `annotation "x-a"`)
		require.ErrorContains(t, err, "a key that is not a symbol")
		require.ErrorContains(t, err, "View.Parts")
		require.NotContains(t, err.Error(), "Change")

		var raw amqpjms.RawMessage
		require.NoError(t, raw.Parse(encoded))
		removal := amqpjms.Change{Annotations: []amqpjms.Entry{{Name: "x-a"}}}
		require.Equal(t, encoded, must(removal.AppendTo(nil, &raw)), "a Change does not match the key")

		_, m, err := v.Parts()
		require.NoError(t, err)
		require.Empty(t, m.Annotations)
		must(g.Send(t.Context(), to, &m))
		stored := g.stored(row.address)
		require.Len(t, stored, 1)
		require.Equal(t, []byte("b"), stored[0].GetData())
		require.NotContains(t, stored[0].Annotations, "x-a")
	})
}
