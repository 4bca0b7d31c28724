package recipes

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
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

func TestSendRowFailsPermanentlyOnlyForABadRow(t *testing.T) {
	failing := func(f amqpjmstest.Fault) func(site) func() {
		return func(s site) func() { return s.broker.Fail(queue("orders"), f) }
	}
	orders := amqpjms.Producer{Destination: queue("orders")}
	for name, row := range map[string]struct {
		producer amqpjms.Producer
		damage   func([]byte) []byte
		fault    func(site) (end func()) // nil if the row is bad
	}{
		"no destination":   {},
		"expired":          {producer: amqpjms.Producer{Destination: queue("orders"), TimeToLive: time.Second}},
		"truncated header": {producer: orders, damage: func(b []byte) []byte { return b[:4] }},
		"truncated body":   {producer: orders, damage: func(b []byte) []byte { return b[:len(b)-1] }},
		"full queue":       {producer: orders, fault: failing(amqpjmstest.Full)},
		"missing queue":    {producer: orders, fault: failing(amqpjmstest.Missing)},
		"refusing queue":   {producer: orders, fault: failing(amqpjmstest.Refusing)},
		"outage":           {producer: orders, fault: func(s site) func() { return s.broker.Outage() }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				row.producer.Peer = amqpjms.Artemis()
				stored, err := EncodeRow(row.producer, amqpjms.NewText("apples"))
				require.NoError(t, err)
				if row.damage != nil {
					stored = row.damage(stored)
				}
				send := func() error {
					time.Sleep(time.Minute)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					return SendRow(ctx, s.Client, row.producer.Peer, stored)
				}
				if row.fault == nil {
					err = send()
					require.ErrorIs(t, err, amqpjms.ErrPermanent)
					require.Equal(t, row.producer.TimeToLive > 0, errors.Is(err, amqpjms.ErrExpired))
					return
				}
				end := row.fault(s)
				err = send()
				require.Error(t, err)
				require.NotErrorIs(t, err, amqpjms.ErrPermanent)
				end()
				require.NoError(t, send())
				require.Equal(t, []string{"apples"}, s.texts(t, "orders"))
			})
		})
	}
}
