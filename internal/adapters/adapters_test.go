package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

func TestManualShowsWholeAdapters(t *testing.T) {
	source, err := os.ReadFile("adapters.go")
	require.NoError(t, err)
	page, err := os.ReadFile("../../docs/operations.md")
	require.NoError(t, err)
	_, shown, _ := strings.Cut(string(source), "package main\n\n")
	require.True(t, strings.Contains(string(page), "```go\n"+shown+"```\n"), "docs/operations.md must show all of adapters.go")
	require.LessOrEqual(t, strings.Count(shown, "\n"), 60)
}

// The expected names and kinds are those of OpenTelemetry's semantic conventions for messaging spans, version 1.45.
// install changes global state, so this test can run only once in a process.
func TestAdapters(t *testing.T) {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	options := broker.Options()
	options.Logger = slog.New(slog.DiscardHandler)
	recorder := install(options)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := amqpjms.Dial(ctx, "amqp://test", options)
	require.NoError(t, err)
	defer client.Close(ctx)

	spans := func(name string, n int) (found []sdktrace.ReadOnlySpan) {
		t.Helper()
		for _, s := range recorder.Ended() {
			if s.Name() == name {
				found = append(found, s)
			}
		}
		require.Len(t, found, n, name)
		return found
	}
	attributes := func(s sdktrace.ReadOnlySpan) map[string]any {
		all := map[string]any{}
		for _, a := range s.Attributes() {
			all[string(a.Key)] = a.Value.AsInterface()
		}
		return all
	}
	links := func(s sdktrace.ReadOnlySpan) (ids []trace.SpanID) {
		for _, l := range s.Links() {
			ids = append(ids, l.SpanContext.SpanID())
		}
		return ids
	}
	id := func(s sdktrace.ReadOnlySpan) trace.SpanID { return s.SpanContext().SpanID() }
	to := func(queue string) amqpjms.Producer { return amqpjms.Producer{Destination: amqpjms.Queue.Named(queue)} }
	from := func(queue string) amqpjms.Consumer { return amqpjms.Consumer{Destination: amqpjms.Queue.Named(queue)} }

	t.Run("a request, a retry and a reply in a transaction", func(t *testing.T) {
		served := make(chan error, 1)
		go func() {
			served <- client.ConsumeTx(ctx, from("prices"), &amqpjms.ConsumeOptions{Limit: 1}, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				if v.Attempt() == 1 {
					return errors.New("not yet")
				}
				return tx.Reply(v, amqpjms.NewText(baggage.FromContext(ctx).String()))
			})
		}()
		bag, err := baggage.Parse("tenant=north")
		require.NoError(t, err)
		caller, root := otel.Tracer("test").Start(baggage.ContextWithBaggage(ctx, bag), "caller")
		reply, err := client.Request(caller, to("prices"), amqpjms.NewText("apples"))
		require.NoError(t, err)
		require.NoError(t, <-served)
		text, _ := reply.Text()
		require.Equal(t, "tenant=north", text.Or(""))

		request, attempts, created := spans("request prices", 1)[0], spans("process prices", 2), spans("create", 1)[0]
		require.Equal(t, root.SpanContext().SpanID(), request.Parent().SpanID())
		require.Equal(t, trace.SpanKindProducer, request.SpanKind())
		require.Equal(t, "send", attributes(request)["messaging.operation.type"])
		for _, s := range attempts {
			require.Equal(t, id(request), s.Parent().SpanID())
			require.Equal(t, []trace.SpanID{id(request)}, links(s))
			require.Equal(t, trace.SpanKindConsumer, s.SpanKind())
		}
		require.Equal(t, map[string]any{
			"messaging.system.name": "jms", "messaging.operation.name": "process", "messaging.destination.name": "prices",
			"messaging.operation.type": "process", "amqpjms.attempt": int64(1), "error.type": "*errors.errorString",
		}, attributes(attempts[0]))
		require.Equal(t, sdktrace.Status{Code: codes.Error, Description: "not yet"}, attempts[0].Status())
		require.Equal(t, int64(2), attributes(attempts[1])["amqpjms.attempt"])
		require.Zero(t, attempts[1].Status())
		require.Equal(t, id(attempts[1]), created.Parent().SpanID())
		require.NotEmpty(t, attributes(created)["messaging.destination.name"])
		require.Equal(t, "00-"+root.SpanContext().TraceID().String()+"-"+id(created).String()+"-01", reply.Carrier().Get("traceparent"))
	})

	t.Run("a batch links to its messages, which keep their traces when resent", func(t *testing.T) {
		for range 2 {
			_, err := client.Send(ctx, to("sales"), amqpjms.NewText("sale"))
			require.NoError(t, err)
		}
		o := &amqpjms.ConsumeOptions{Limit: 2, Batch: 2, Held: 2, BatchWait: time.Minute}
		require.NoError(t, client.ConsumeBatches(ctx, from("sales"), o, func(ctx context.Context, vs []amqpjms.View) error {
			return client.Resend(ctx, to("archive").Destination, vs[0], nil)
		}))
		sends, batch, resend := spans("send sales", 2), spans("process sales", 1)[0], spans("send archive", 1)[0]
		require.False(t, batch.Parent().IsValid())
		require.Equal(t, []trace.SpanID{id(sends[0]), id(sends[1])}, links(batch))
		require.Equal(t, int64(2), attributes(batch)["messaging.batch.message_count"])
		require.Equal(t, []trace.SpanID{id(sends[0])}, links(resend))
		require.Contains(t, broker.Messages(to("archive").Destination)[0].Carrier().Get("traceparent"), id(sends[0]).String())
	})

	t.Run("a requester's own queue is no label", func(t *testing.T) {
		request := amqpjms.NewText("apples")
		request.ReplyTo = amqpjms.Queue.Named("replies.pod-7")
		_, err := client.Send(ctx, to("quotes"), request)
		require.NoError(t, err)
		received := broker.Messages(to("quotes").Destination)[0]
		require.NoError(t, client.Reply(ctx, received, amqpjms.NewText("42")))
		require.NoError(t, client.Transact(ctx, func(tx *amqpjms.Tx) error { return tx.Reply(received, amqpjms.NewText("42")) }))
		require.Equal(t, "replies.pod-7", attributes(spans("reply", 1)[0])["messaging.destination.name"])
	})

	t.Run("metrics", func(t *testing.T) {
		var counts []string
		for line := range strings.Lines(metrics()) {
			if count, ok := strings.CutPrefix(line, "amqpjms_operation_duration_seconds_count"); ok {
				counts = append(counts, strings.TrimSpace(count))
			}
		}
		require.ElementsMatch(t, []string{
			`{destination="prices",failed="false",operation="request"} 1`,
			`{destination="prices",failed="true",operation="process"} 1`,
			`{destination="prices",failed="false",operation="process"} 1`,
			`{destination="",failed="false",operation="create"} 2`,
			`{destination="",failed="false",operation="reply"} 1`,
			`{destination="quotes",failed="false",operation="send"} 1`,
			`{destination="sales",failed="false",operation="send"} 2`,
			`{destination="sales",failed="false",operation="process"} 1`,
			`{destination="archive",failed="false",operation="send"} 1`,
		}, counts)
	})
}
