package recipes

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBridgeGivesUpOnlyOnTheUnsendableMessageOfAGroup(t *testing.T) {
	for name, bad := range map[string]amqp.Message{
		"too large":                           {Value: strings.Repeat("x", 2000)},
		"malformed delivery time":             {Value: "bad", Annotations: amqp.Annotations{"x-opt-delivery-time": "noon"}},
		"value that the broker cannot handle": {Value: "bad", ApplicationProperties: map[string]any{"sizes": []any{uint32(1)}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source, target := &amqptest.Broker{Product: "apache-activemq-artemis"}, &amqptest.Broker{Product: "ActiveMQ"}
				target.Answer = func(amqptest.Attach) amqptest.Answer { return amqptest.Answer{MaxMessage: 1000} }
				near, far, group := dial(t, source), dial(t, target), "customer-7"
				var good []any
				for i := range 101 {
					m := bad
					if i != 10 {
						m = amqp.Message{Value: strconv.Itoa(i)}
						good = append(good, m.Value)
					}
					m.Properties = &amqp.MessageProperties{GroupID: &group}
					encoded, err := m.MarshalBinary()
					require.NoError(t, err)
					source.Publish("orders", encoded)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				require.NoError(t, Bridge(ctx, near, far, queue("orders"), queue("dead")))
				assert.Equal(t, good, bodyValues(t, target, "queue://orders"))
				assert.Equal(t, []any{bad.Value}, bodyValues(t, source, "dead"))
				assert.Empty(t, source.Messages("orders"))
			})
		})
	}
}

func bodyValues(t *testing.T, broker *amqptest.Broker, queue string) (values []any) {
	for _, encoded := range broker.Messages(queue) {
		var m amqp.Message
		require.NoError(t, m.UnmarshalBinary(encoded))
		values = append(values, m.Value)
	}
	return values
}
