// Tests of the manual's advice and of the code that it says to copy, where they need no real server.

package amqpjms_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The connection is cut after the handler has written to its database, and before the broker's commit.
func TestSkippingDuplicatesInATransaction(t *testing.T) {
	for _, test := range []struct {
		name       string
		skipsInput bool
		want       []string
	}{
		{"skipping only the write gives each output once", false, []string{"apples", "pears", "plums"}},
		{"skipping the whole input loses its output", true, []string{"apples", "plums"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker, client := startBroker(t)
				orders, invoices := amqpjms.Queue.Named("orders"), amqpjms.Queue.Named("invoices")
				sendTexts(client, orders, "apples", "pears", "plums")

				database := map[string]bool{}
				handle := func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
					text, _ := v.Text()
					order := text.Or("")
					if database[order] && test.skipsInput {
						return nil
					}
					if !database[order] {
						database[order] = true
						if order == "pears" {
							defer broker.Cut()
						}
					}
					_, err := tx.Send(amqpjms.Producer{Destination: invoices}, amqpjms.NewText(order))
					return err
				}
				options := &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 1} // one input in each commit
				require.NoError(t, client.ConsumeTx(t.Context(), amqpjms.Consumer{Destination: orders}, options, handle))

				var got []string
				for _, v := range broker.Messages(invoices) {
					text, _ := v.Text()
					got = append(got, text.Or(""))
				}
				require.Equal(t, test.want, got)
				require.Empty(t, broker.Messages(orders))
			})
		})
	}
}

// ExampleClient_Consume_outOfOrder shows the handler that the manual recommends instead.
func TestFailingAnEarlyMessageStopsItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startBroker(t)
		events := amqpjms.Queue.Named("events")
		sendNumbered(client, events, "reordered", 1, 3, 2, 3, 4)
		sendNumbered(client, events, "in order", 1, 2, 3, 4)

		last := map[string]int32{}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.NoError(t, client.Consume(ctx, amqpjms.Consumer{Destination: events}, nil, func(_ context.Context, v amqpjms.View) error {
			groupID, _ := v.GroupID()
			groupSeq, _ := v.GroupSeq()
			id, seq := groupID.Or(""), groupSeq.Or(0)
			if seq > last[id]+1 {
				return errors.New("too early")
			}
			last[id] = max(last[id], seq)
			return nil
		}))
		require.Equal(t, map[string]int32{"reordered": 1, "in order": 4}, last)
	})
}

// The keys are those of OpenTelemetry's B3 propagator for Go, and Java's names those of its B3Propagator.
func TestCarrierContinuesB3Traces(t *testing.T) {
	for _, test := range []struct{ key, inGo, inJava string }{
		{"x-b3-traceid", "x__dash__b3__dash__traceid", "X__dash__B3__dash__TraceId"},
		{"x-b3-spanid", "x__dash__b3__dash__spanid", "X__dash__B3__dash__SpanId"},
		{"x-b3-sampled", "x__dash__b3__dash__sampled", "X__dash__B3__dash__Sampled"},
		{"x-b3-flags", "x__dash__b3__dash__flags", "X__dash__B3__dash__Flags"},
	} {
		t.Run(test.key, func(t *testing.T) {
			for sender, properties := range map[string][]amqpjms.Entry{
				"Go":   {{Name: test.inGo, Value: "last"}},
				"Java": {{Name: test.inJava, Value: "last"}},
				"Java, with properties that it copied from Go": {{Name: test.inGo, Value: "earlier"}, {Name: test.inJava, Value: "last"}},
			} {
				m := &amqpjms.Message{Properties: properties}
				require.Equal(t, "last", carrier{m}.Get(test.key), "from %s", sender)
				carrier{m}.Set(test.key, "next")
				require.ElementsMatch(t, []amqpjms.Entry{{Name: test.inGo, Value: "next"}, {Name: test.inJava, Value: "next"}}, m.Properties)
			}
		})
	}
}

func TestCarrierKeepsTheCaseOfOtherNames(t *testing.T) {
	own := amqpjms.Entry{Name: "Baggage", Value: "2 suitcases"}
	m := &amqpjms.Message{Properties: []amqpjms.Entry{own}}
	require.Empty(t, carrier{m}.Get("baggage"))
	carrier{m}.Set("baggage", "user=7")
	require.Equal(t, []amqpjms.Entry{own, {Name: "baggage", Value: "user=7"}}, m.Properties)
}
