package parity

import (
	"bytes"
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"time"

	"github.com/amqpjms/amqpjms"
)

// queueScenarios show which consumer of a queue gets which message, and when.
func queueScenarios() []Scenario {
	return []Scenario{{
		Name: "a queue keeps its order, and delivers each message once",
		Want: "a b; c; none",
		run: func(w *world) {
			w.send(w.queue, "a", "b", "c")
			w.note("%v", w.take(w.client, from(w.queue), 2))
			w.note("%v", w.rest(w.client, from(w.queue)))
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a message arrives with its fields",
		Want: "id true; time true; destination true; PERSISTENT 4; order 7",
		run: func(w *world) {
			m := amqpjms.NewText("a")
			m.Type, m.Properties = amqpjms.Some("order"), []amqpjms.Entry{{Name: "n", Value: 7}}
			sent := w.sendWith(amqpjms.Producer{Destination: w.queue}, m)
			v := w.take(w.client, from(w.queue), 1)[0]
			got, parts, err := v.Parts()
			w.must(err)
			n, err := v.Property("n").Long()
			w.must(err)
			w.note("id %v; time %v; destination %v", got.MessageID == sent.MessageID, got.Timestamp == sent.Timestamp, got.Destination == w.queue)
			w.note("%v %v; %v %v", v.DeliveryMode(), v.Priority(), parts.Type.Or(""), n)
		},
	}, {
		Name: "a large message arrives whole",
		Want: "true",
		run: func(w *world) {
			body := make([]byte, 3<<20)
			rand.Read(body)
			w.sendWith(amqpjms.Producer{Destination: w.queue}, &amqpjms.Message{Body: amqpjms.BytesBody(body)})
			got, err := w.take(w.client, from(w.queue), 1)[0].Bytes()
			w.must(err)
			w.note("%v", bytes.Equal(body, got))
		},
	}, {
		Name: "batches take more messages than one credit allows, in order",
		Want: "true; none",
		run: func(w *world) {
			var sent, got []string
			var messages []*amqpjms.Message
			for i := range 1200 {
				sent, messages = append(sent, strconv.Itoa(i)), append(messages, amqpjms.NewText(strconv.Itoa(i)))
			}
			_, err := w.client.SendAll(w.ctx, amqpjms.Producer{Destination: w.queue, Mode: amqpjms.NonPersistent}, messages)
			w.must(err)
			w.must(w.client.ConsumeBatches(w.ctx, from(w.queue), &amqpjms.ConsumeOptions{Limit: len(sent)}, func(_ context.Context, batch []amqpjms.View) error {
				for _, v := range batch {
					got = append(got, textOf(v))
				}
				return nil
			}))
			w.note("%v; %v", slices.Equal(sent, got), w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a higher priority goes first", // [jms 3.4.10]
		Want: "9 4 0",
		run: func(w *world) {
			for _, priority := range []uint8{4, 0, 9} {
				w.sendWith(amqpjms.Producer{Destination: w.queue, Priority: amqpjms.Some(priority)}, w.message(strconv.Itoa(int(priority))))
			}
			w.note("%v", w.take(w.client, from(w.queue), 3))
		},
	}, {
		Name: "a delayed message waits, and holds up no other", // [jms 7.9]
		Want: "soon; early false; now",
		run: func(w *world) {
			w.sendWith(amqpjms.Producer{Destination: w.queue, DeliveryDelay: time.Hour}, w.message("later"))
			stamp := w.sendWith(amqpjms.Producer{Destination: w.queue, DeliveryDelay: 300 * time.Millisecond}, w.message("soon"))
			w.note("%v; early %v", w.take(w.client, from(w.queue), 1), time.Now().UnixMilli() < stamp.DeliveryTime)
			w.send(w.queue, "now")
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name:      "a delayed message that is due has the place of its arrival",
		Want:      "a delayed b",
		OnArtemis: "delayed a b",
		run: func(w *world) {
			w.send(w.queue, "a")
			w.sendWith(amqpjms.Producer{Destination: w.queue, DeliveryDelay: 300 * time.Millisecond}, w.message("delayed"))
			w.send(w.queue, "b")
			w.awaitDue("text = 'delayed'")
			w.note("%v", w.take(w.client, from(w.queue), 3))
		},
	}, {
		Name: "an expired message is not delivered", // [jms 7.8]
		Want: "fresh",
		run: func(w *world) {
			w.sendWith(amqpjms.Producer{Destination: w.queue, TimeToLive: time.Millisecond}, w.message("stale"))
			w.sendWith(amqpjms.Producer{Destination: w.queue, TimeToLive: time.Hour}, w.message("fresh"))
			time.Sleep(10 * time.Millisecond)
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a selector leaves the other messages in the queue", // [jms 3.8.1]
		Want: "b d; a c",
		run: func(w *world) {
			w.send(w.queue, "a", "b", "c", "d")
			w.note("%v", w.rest(w.client, amqpjms.Consumer{Destination: w.queue, Selector: "text IN ('b', 'd') AND JMSPriority = 4"}))
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a selector on a queue knows Artemis's names of header fields",
		Want: "urgent; a",
		run: func(w *world) {
			w.send(w.queue, "a")
			w.sendWith(amqpjms.Producer{Destination: w.queue, Priority: amqpjms.Some[uint8](9)}, w.message("urgent"))
			w.note("%v", w.rest(w.client, amqpjms.Consumer{Destination: w.queue, Selector: "AMQPriority > 4 AND AMQDurable = 'DURABLE'"}))
			w.note("%v", w.rest(w.client, amqpjms.Consumer{Destination: w.queue, Selector: "AMQPriority = 4"}))
		},
	}, {
		Name:      "a selector divides and compares as JMS does", // [jms 3.8.1.1]
		Want:      "a; none",
		OnArtemis: "none; b",
		run: func(w *world) {
			a, b := w.message("a"), w.message("b")
			a.Properties, b.Properties = []amqpjms.Entry{{Name: "n", Value: 7}}, []amqpjms.Entry{{Name: "s", Value: "five"}}
			w.sendWith(amqpjms.Producer{Destination: w.queue}, a)
			w.sendWith(amqpjms.Producer{Destination: w.queue}, b)
			for _, selector := range []string{"n / 2 = 3", "s <> 5"} {
				w.note("%v", w.rest(w.client, amqpjms.Consumer{Destination: w.queue, Selector: selector}))
			}
		},
	}, {
		Name: "a malformed selector is refused",
		Want: "amqp:invalid-field",
		run: func(w *world) {
			w.note("%v", conditionOf(w.client.Consume(w.ctx, amqpjms.Consumer{Destination: w.queue, Selector: "a = = 1", AnySelector: true}, nil, accept)))
		},
	}, {
		Name: "a browser removes nothing, and sees no delayed message", // [jms 4.11]
		Want: "a b; b; a b",
		run: func(w *world) {
			w.sendWith(amqpjms.Producer{Destination: w.queue, DeliveryDelay: time.Hour}, w.message("later"))
			w.send(w.queue, "a", "b")
			w.note("%v", w.take(w.client, amqpjms.Consumer{Destination: w.queue, Browse: true}, 2))
			w.note("%v", w.take(w.client, amqpjms.Consumer{Destination: w.queue, Browse: true, Selector: "text = 'b'"}, 1))
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a group stays with its consumer until that leaves",
		Want: "first: g1 g2 g3; second: g4",
		run: func(w *world) {
			first := w.listen(w.client, from(w.queue))
			w.sendInGroup("g1")
			got := first.next(1)
			second := w.listen(w.dial(""), from(w.queue))
			w.sendInGroup("g2", "g3")
			w.note("first: %v", append(got, first.next(2)...))
			first.stop()
			w.sendInGroup("g4")
			w.note("second: %v", second.next(1))
		},
	}, {
		Name:      "a selector does not reorder a group", // the rule "refusal" of amqpjms.Groups
		Want:      "none; g1 g2",
		OnArtemis: "g2; g1",
		run: func(w *world) {
			w.sendInGroup("g1", "g2")
			w.note("%v", w.rest(w.client, amqpjms.Consumer{Destination: w.queue, Selector: "text = 'g2'"}))
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}}
}

// awaitDue waits until a browser sees a message of the queue.
func (w *world) awaitDue(selector string) {
	w.t.Helper()
	for len(w.rest(w.client, amqpjms.Consumer{Destination: w.queue, Browse: true, Selector: selector})) == 0 {
		w.must(w.ctx.Err())
		time.Sleep(50 * time.Millisecond)
	}
}

// sendInGroup sends messages of one group to the queue.
func (w *world) sendInGroup(texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		m := w.message(text)
		m.GroupID = amqpjms.Some("g")
		w.sendWith(amqpjms.Producer{Destination: w.queue}, m)
	}
}
