package clienttest

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestClientSendsNamedTypes(t *testing.T) {
	type (
		region string
		urgent bool
		grade  int8
		floor  int16
		count  int32
		cents  int64
		share  float32
		weight float64
	)
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		send := func(value any, body amqpjms.Body) error {
			m := &amqpjms.Message{Body: body, Properties: []amqpjms.Entry{{Name: "p", Value: value}}}
			_, err := g.Send(t.Context(), toQueue("q"), m)
			require.Equal(t, value, m.Properties[0].Value, "the caller's message")
			return err
		}
		for i, row := range []struct{ value, want any }{
			{3, int64(3)}, {region("eu"), "eu"}, {urgent(true), true}, {grade(-1), int8(-1)}, {floor(2), int16(2)},
			{count(3), int32(3)}, {cents(4), int64(4)}, {share(0.5), float32(0.5)}, {weight(1.5), 1.5},
		} {
			body, err := amqpjms.MapBody(map[string]any{"p": row.value})
			require.NoError(t, err)
			require.NoError(t, send(row.value, body))
			got, want := g.stored("q")[i], map[string]any{"p": row.want}
			require.Equal(t, want, got.ApplicationProperties)
			require.Equal(t, want, got.Value)
			require.Equal(t, [][]any{{row.want}}, must(amqpjms.StreamBody([]any{row.value})).Sequences)
		}
		for _, value := range []any{time.Second, json.Number("1"), amqp.Symbol("s"), uint(1), region("\xff")} {
			require.ErrorContains(t, send(value, amqpjms.Body{}), `property "p"`, "%T", value)
		}
		require.ErrorContains(t, send(uint(1), amqpjms.Body{}), "want bool, int8")
		require.ErrorContains(t, send(amqpjms.NewID(), amqpjms.Body{}), "want bool, int8, int16, int32, int64, float32, float64, string or nil: use its String method")
	})
}
