package clienttest

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/google/uuid"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestKeyOrdersEachCustomer(t *testing.T) {
	type (
		customer string
		account  int
		serial   uint16
		order    uuid.UUID
		row      func(v amqpjms.View, digit string) any
	)
	withRigs(t, map[string]row{
		"GroupID":        func(v amqpjms.View, _ string) any { return must(v.GroupID()) },
		"Type":           func(v amqpjms.View, _ string) any { return must(v.Type()) },
		"CorrelationID":  func(v amqpjms.View, _ string) any { return must(v.CorrelationID()) },
		"Destination":    func(v amqpjms.View, _ string) any { return must(v.Destination()) },
		"Value.Text":     func(v amqpjms.View, _ string) any { return must(v.Property("customer").Text()) },
		"named string":   func(_ amqpjms.View, digit string) any { return customer(digit) },
		"named integer":  func(_ amqpjms.View, digit string) any { return account(digit[0]) },
		"named unsigned": func(_ amqpjms.View, digit string) any { return serial(digit[0]) },
		"named uuid":     func(_ amqpjms.View, digit string) any { return order{15: digit[0]} },
		"pointer":        func(_ amqpjms.View, digit string) any { return &digit },
		"json.Number":    func(_ amqpjms.View, digit string) any { return json.Number("123456789012345678" + digit) },
		"huge number":    func(_ amqpjms.View, digit string) any { return json.Number(strings.Repeat("9", 30) + digit) },
		"SHA-256":        func(_ amqpjms.View, digit string) any { return sha256.Sum256([]byte(digit)) },
	}, func(t *testing.T, g *rig, key row) {
		g.dial()
		for _, text := range []string{"1a", "1b", "2a", "1c", "2b", "2c"} {
			digit := text[:1]
			m := &amqp.Message{Value: text, ApplicationProperties: map[string]any{"customer": digit},
				Properties: &amqp.MessageProperties{GroupID: &digit, Subject: &digit, CorrelationID: digit, To: &digit}}
			g.broker.Publish("q", must(m.MarshalBinary()))
		}
		o := amqpjms.ConsumeOptions{Handlers: 6, Held: 6, Key: func(v amqpjms.View) (amqpjms.GroupKey, error) {
			return amqpjms.GroupKeyFrom(key(v, textIn(v)[:1]))
		}}
		var mu sync.Mutex
		start, minutes := time.Now(), map[string]int{}
		require.NoError(t, <-g.consume(fromQueue("q"), &o, func(_ context.Context, v amqpjms.View) error {
			mu.Lock()
			minutes[textIn(v)] = int(time.Since(start) / time.Minute)
			mu.Unlock()
			time.Sleep(time.Minute)
			return nil
		}))
		require.Equal(t, map[string]int{"1a": 0, "2a": 0, "1b": 1, "2b": 1, "1c": 2, "2c": 2}, minutes)
	})
}

func TestKeyThatReadsMessageGetsAdvice(t *testing.T) {
	type row = func(amqpjms.View) (amqpjms.GroupKey, error)
	withRigs(t, map[string]row{
		"error": func(v amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyOf(v.Message, "tenant") },
		"panic": func(v amqpjms.View) (amqpjms.GroupKey, error) {
			return amqpjms.GroupKeyFrom(v.Message.ApplicationProperties["tenant"])
		},
	}, func(t *testing.T, g *rig, key row) {
		g.dial()
		g.publish("q", "1")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Key: key, DeadLetter: amqpjms.Queue.Named("dead")}, nil))
		require.Contains(t, g.logs.String(), "use GroupKeyFrom(v.Property(")
		require.Empty(t, g.handled.String())
		require.Len(t, g.stored("dead"), 1)
	})
}
