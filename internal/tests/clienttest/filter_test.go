package clienttest

import (
	"context"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// consumeBy calls Consume, ConsumeBatches or ConsumeTx, and handles the messages one by one.
func (g *rig) consumeBy(call string, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) error {
	ctx := g.within(time.Hour)
	switch call {
	case "ConsumeBatches":
		o.Batch = 1
		return g.ConsumeBatches(ctx, from, &o, func(ctx context.Context, vs []amqpjms.View) error { return handle(ctx, vs[0]) })
	case "ConsumeTx":
		return g.ConsumeTx(ctx, from, &o, func(ctx context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return handle(ctx, v) })
	}
	return g.Consume(ctx, from, &o, handle)
}

func TestIgnoredFilterFailsOnlyOnRabbitMQ4(t *testing.T) {
	type row struct {
		product, version, call string
		filter                 amqp.LinkFilter
		echoes, fails          bool
	}
	sql := amqp.NewLinkFilter("sql-filter", 0x120, "n BETWEEN 7 AND 9")
	withRigs(t, map[string]row{
		"Consume":             {product: "RabbitMQ", version: "4.2.5", filter: sql, fails: true},
		"ConsumeBatches":      {product: "RabbitMQ", version: "4.2.5", call: "ConsumeBatches", filter: sql, fails: true},
		"ConsumeTx":           {product: "RabbitMQ", version: "4.2.5", call: "ConsumeTx", filter: sql, fails: true},
		"an accepted filter":  {product: "RabbitMQ", version: "4.2.5", filter: sql, echoes: true},
		"RabbitMQ 3":          {product: "RabbitMQ", version: "3.13.7", filter: sql},
		"another product":     {product: "apache-activemq-artemis", filter: sql},
		"chosen, not named":   {filter: sql},
		"a stream's offset":   {product: "RabbitMQ", version: "4.2.5", filter: amqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")},
		"a value that is nil": {product: "RabbitMQ", version: "4.2.5", filter: amqp.NewLinkFilter("f", 0, nil)},
		"an amqp.Null":        {product: "RabbitMQ", version: "4.2.5", filter: amqp.NewLinkFilter("f", 0, amqp.Null{})},
	}, func(t *testing.T, g *rig, r row) {
		g.options.Peer = amqpjms.RabbitMQ()
		g.announce(r.product, r.version)
		g.answer("/queues/q", amqptest.Answer{NoEcho: !r.echoes})
		g.dial()
		g.publish("/queues/q", "1")
		o := amqpjms.ConsumeOptions{Limit: 1, Link: func(o *amqp.ReceiverOptions) { o.Filters = append(o.Filters, r.filter) }}
		err := g.consumeBy(r.call, fromQueue("q"), o, func(context.Context, amqpjms.View) error { return nil })
		if !r.fails {
			require.NoError(t, err)
			return
		}
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.ErrorContains(t, err, `"sql-filter": the broker ignores it`)
		require.Len(t, g.stored("/queues/q"), 1)
	})
}
