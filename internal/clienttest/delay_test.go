package clienttest

import (
	"errors"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientServesOrRefusesDelay(t *testing.T) {
	type row struct {
		product           string
		schedules, assume bool
		probe             amqptest.Answer
		transfers         int
		want              string
	}
	withRigs(t, map[string]row{
		"scheduler runs":      {product: "ActiveMQ", schedules: true, transfers: 4},
		"no scheduler":        {product: "ActiveMQ", transfers: 2, want: "schedulerSupport"},
		"probe not permitted": {product: "ActiveMQ", probe: amqptest.Answer{Refuse: "amqp:unauthorized-access"}, want: "AssumeScheduler"},
		"scheduler assumed":   {product: "ActiveMQ", assume: true, transfers: 2},
		"no probe at Artemis": {product: "apache-activemq-artemis", transfers: 2},
		"unknown broker":      {want: "delay"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler = row.product, row.assume
		g.answer("", row.probe)
		if row.schedules {
			g.broker.Delay = func(encoded []byte) time.Duration {
				var m amqp.Message
				millis, _ := must(&m, m.UnmarshalBinary(encoded)).Annotations["x-opt-delivery-delay"].(int64)
				return time.Duration(millis) * time.Millisecond
			}
		}
		g.dial()
		delayed := &amqp.Message{Value: "1", Annotations: amqp.Annotations{"x-opt-delivery-time": time.Now().Add(time.Hour).UnixMilli()}}
		_, err := g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Queue.Named("q"), DeliveryDelay: time.Hour}, amqpjms.NewText("1"))
		for _, err := range []error{err, g.Forward(t.Context(), amqpjms.Queue.Named("q"), viewAsReceived(delayed))} {
			if row.want == "" {
				require.NoError(t, err)
				continue
			}
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorContains(t, err, row.want)
			require.Equal(t, row.probe.Refuse == "", errors.Is(err, amqpjms.ErrUnsupported), "%v", err)
		}
		require.Equal(t, row.transfers, g.frames("transfer", ""))
		require.NoError(t, g.sendText("q", "not delayed"))
		start := time.Now()
		require.NoError(t, g.Close(t.Context()))
		require.Equal(t, row.schedules, time.Since(start) >= 1500*time.Millisecond, "Close waits until the delayed probe is due")
	})
}
