package parity

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// topicScenarios show which subscription gets which message, and how long it lasts.
func topicScenarios() []Scenario {
	return []Scenario{{
		Name: "each subscriber gets what is published while it listens", // [jms 4.2.2]
		Want: "a b; b; c",
		run: func(w *world) {
			w.send(w.topic, "unheard")
			first := w.listen(w.client, from(w.topic))
			w.send(w.topic, "a")
			second := w.listen(w.client, from(w.topic))
			w.send(w.topic, "b")
			w.note("%v; %v", first.next(2), second.next(1))
			first.stop()
			w.send(w.topic, "missed")
			first = w.listen(w.client, from(w.topic))
			w.send(w.topic, "c")
			w.note("%v", first.next(1))
		},
	}, {
		Name: "a subscription selects, also by Artemis's names of header fields",
		Want: "b; urgent",
		run: func(w *world) {
			byText := w.listen(w.client, amqpjms.Consumer{Destination: w.topic, Selector: "text = 'b'"})
			byHeader := w.listen(w.client, amqpjms.Consumer{Destination: w.topic,
				Selector: "AMQPriority = 9 AND AMQDurable = 'DURABLE' AND AMQExpiration = 0 AND AMQTimestamp > 0 AND AMQUserID LIKE 'ID:%'"})
			w.send(w.topic, "a", "b")
			w.sendWith(amqpjms.Producer{Destination: w.topic, Priority: amqpjms.Some[uint8](9), Mode: amqpjms.NonPersistent}, w.message("fleeting"))
			w.sendWith(amqpjms.Producer{Destination: w.topic, Priority: amqpjms.Some[uint8](9)}, w.message("urgent"))
			w.note("%v; %v", byText.next(1), byHeader.next(1))
		},
	}, {
		Name: "a negative expiration, as from Qpid JMS's largest time to live, means never",
		Want: "lasting",
		run: func(w *world) {
			subscriber := w.listen(w.client, amqpjms.Consumer{Destination: w.topic, Selector: "AMQExpiration = 0"})
			overflowed := time.UnixMilli(time.Now().UnixMilli() + math.MaxInt64)
			m := &amqp.Message{Value: "lasting", Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &overflowed}}
			w.must(w.client.Forward(w.ctx, w.topic, amqpjms.View{Message: m}))
			w.note("%v", subscriber.next(1))
		},
	}, {
		Name: "no-local leaves out the messages of its own connection", // [jms 8.3.1]
		Want: "theirs",
		run: func(w *world) {
			subscriber := w.listen(w.client, amqpjms.Consumer{Destination: w.topic, NoLocal: true})
			w.send(w.topic, "ours")
			w.client = w.dial("")
			w.send(w.topic, "theirs")
			w.note("%v", subscriber.next(1))
		},
	}, {
		Name: "a delayed message goes to the subscriptions that existed when it was sent", // [jms 7.9]
		Want: "delayed; next",
		run: func(w *world) {
			early := w.listen(w.client, from(w.topic))
			w.sendWith(amqpjms.Producer{Destination: w.topic, DeliveryDelay: 300 * time.Millisecond}, w.message("delayed"))
			late := w.listen(w.client, from(w.topic))
			w.note("%v", early.next(1))
			w.send(w.topic, "next")
			w.note("%v", late.next(1))
		},
	}, {
		Name: "a durable subscription outlasts its Client, until it is unsubscribed", // [jms 8.3.3]
		Want: "a b; other client id: none; unsubscribed: none",
		run: func(w *world) {
			durable := amqpjms.Consumer{Destination: w.topic, Subscription: "s", Durable: true}
			subscriber := w.dial(w.name)
			w.listen(subscriber, durable)
			w.must(subscriber.Close(w.ctx))
			w.send(w.topic, "a", "b")
			subscriber = w.dial(w.name)
			w.note("%v", w.take(subscriber, durable, 2))
			w.send(w.topic, "c")
			w.note("other client id: %v", w.rest(w.dial(w.name+"-other"), durable))
			w.must(subscriber.Unsubscribe(w.ctx, durable))
			w.note("unsubscribed: %v", w.rest(subscriber, durable))
		},
	}, {
		Name: "another selector replaces a durable subscription", // [jms 8.3.3]
		Want: "none; c",
		run: func(w *world) {
			durable, subscriber := amqpjms.Consumer{Destination: w.topic, Subscription: "s", Durable: true}, w.dial(w.name)
			w.listen(subscriber, durable).stop()
			w.send(w.topic, "a")
			durable.Selector = "text <> 'b'"
			w.note("%v", w.rest(subscriber, durable))
			w.send(w.topic, "b", "c")
			w.note("%v", w.rest(subscriber, durable))
		},
	}, {
		Name: "a shared subscription gives each message to one consumer", // [jms 8.3.2]
		Want: "a b c d; last",
		run: func(w *world) {
			shared := amqpjms.Consumer{Destination: w.topic, Subscription: w.name, Shared: true}
			arrivals := make(chan string, 100)
			handle := func(_ context.Context, v amqpjms.View) error {
				arrivals <- textOf(v)
				return nil
			}
			stopFirst := w.serve(w.client, shared, handle)
			w.serve(w.dial(""), shared, handle)
			w.send(w.topic, "a", "b", "c", "d")
			got := []string{await(w, arrivals), await(w, arrivals), await(w, arrivals), await(w, arrivals)}
			slices.Sort(got)
			stopFirst()
			w.send(w.topic, "last")
			w.note("%s; %s", strings.Join(got, " "), await(w, arrivals))
		},
	}, {
		Name: "a shared durable subscription needs no client id", // [jms 8.3.4]
		Want: "a; b; unsubscribed: none",
		run: func(w *world) {
			shared := amqpjms.Consumer{Destination: w.topic, Subscription: w.name, Shared: true, Durable: true}
			w.listen(w.client, shared).stop()
			w.send(w.topic, "a", "b", "c")
			w.note("%v; %v", w.take(w.dial(""), shared, 1), w.take(w.client, shared, 1))
			w.must(w.client.Unsubscribe(w.ctx, shared))
			w.note("unsubscribed: %v", w.rest(w.client, shared))
		},
	}}
}
