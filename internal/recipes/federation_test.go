package recipes

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestResendKeepsFederationHopsUnlessChangedRemovesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		encoded, err := (&amqp.Message{
			Annotations:           amqp.Annotations{"x-opt-amq-fed-hops": int32(1), "x-received-from": "north"},
			ApplicationProperties: map[string]any{"_AMQ_Fed_Hops": int32(1)},
			Value:                 "apples",
		}).MarshalBinary()
		require.NoError(t, err)
		var raw amqpjms.RawMessage
		require.NoError(t, raw.Parse(encoded))
		s := newSite(t)
		original := amqpjms.Consumer{Peer: s.Peer()}.ViewRaw(&raw, time.Now())
		withoutHops, err := changed(s.Client, queue("in"), original, amqpjms.Change{
			Annotations:           []amqpjms.Entry{{Name: "x-opt-amq-fed-hops"}, {Name: "x-received-from"}},
			ApplicationProperties: []amqpjms.Entry{{Name: "_AMQ_Fed_Hops"}},
		})
		require.NoError(t, err)

		hopsAfterResend := func(to string, v amqpjms.View) []bool {
			require.NoError(t, s.Resend(t.Context(), queue(to), v, nil))
			c := s.broker.Messages(queue(to))[0]
			return []bool{c.Annotation("x-opt-amq-fed-hops").Exists(), c.Annotation("x-received-from").Exists(), c.Property("_AMQ_Fed_Hops").Exists()}
		}
		assert.Equal(t, []bool{true, true, true}, hopsAfterResend("kept", original))
		assert.Equal(t, []bool{false, false, false}, hopsAfterResend("removed", withoutHops))
	})
}
