package main

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
)

// A senderError has a sender's text as its type.
type senderError string

func (e senderError) Error() string     { return string(e) }
func (e senderError) ErrorType() string { return string(e) }

// One invalid label would make the exporter fail the whole page. dial changes global state, so this test can run only once
// in a process.
func TestNoNameBreaksThePage(t *testing.T) {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	options := broker.Options()
	options.Logger = slog.New(slog.DiscardHandler)
	client, _ := dial(t.Context(), "amqp://test", options)
	defer client.Close(context.Background())
	orders := amqpjms.Queue.Named("orders")

	names := []string{"\xff", "\xfe", "a\"b\\\n}", "\x00", "заказы", "", strings.Repeat("я", 1<<20), "a" + strings.Repeat("я", 1<<20)}
	for _, name := range names {
		_, err := client.Send(t.Context(), amqpjms.Producer{Destination: orders}, &amqpjms.Message{Body: amqpjms.BytesBody([]byte(name))})
		require.NoError(t, err)
	}
	o := &amqpjms.ConsumeOptions{Limit: len(names), Attempts: 1}
	require.NoError(t, client.Consume(t.Context(), amqpjms.Consumer{Destination: orders}, o, func(ctx context.Context, v amqpjms.View) error {
		name, _ := v.Bytes()
		_ = client.Forward(ctx, amqpjms.Queue.Named(string(name)), v) // the Client refuses some of the names
		return senderError(name)
	}))

	page := metrics()
	require.Less(t, len(page), 1<<20)
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(page))
	require.NoError(t, err)
	sends := 0.0
	for _, series := range families["messaging_client_sent_messages_total"].GetMetric() {
		sends += series.GetCounter().GetValue()
	}
	require.EqualValues(t, 2*len(names), sends)
}
