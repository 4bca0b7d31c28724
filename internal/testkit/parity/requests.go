package parity

import (
	"context"

	"github.com/amqpjms/amqpjms"
)

// requestScenarios show requests, and the temporary destinations that they use.
func requestScenarios() []Scenario {
	return []Scenario{{
		Name: "a reply comes through a temporary queue, or through a selector",
		Want: "a via temporary queue; b via queue",
		run: func(w *world) {
			responder := w.dial("")
			w.serve(responder, from(w.queue), func(ctx context.Context, request amqpjms.View) error {
				replyTo, _ := request.ReplyTo() // Reply reports the error
				return responder.Reply(ctx, request, amqpjms.NewText(textOf(request)+" via "+replyTo.Kind.String()))
			})
			a, b := w.message("a"), w.message("b")
			b.ReplyTo = amqpjms.Queue.Named(w.name + ".replies")
			for _, m := range []*amqpjms.Message{a, b} {
				reply, err := w.client.Request(w.ctx, amqpjms.Producer{Destination: w.queue}, m)
				w.must(err)
				w.note("%s", textOf(reply))
			}
		},
	}, {
		Name:      "a temporary queue ends with its link", // [amqp 3.5.10]
		Want:      "a; then amqp:not-found",
		OnArtemis: "a; then <nil>", // it creates the address anew
		run: func(w *world) {
			temporary, end := w.makeTemporary(amqpjms.TemporaryQueue)
			w.send(temporary, "a")
			w.note("%v", w.take(w.client, from(temporary), 1))
			end()
			_, err := w.dial("").Send(w.ctx, amqpjms.Producer{Destination: temporary}, w.message("b"))
			w.note("then %v", conditionOf(err))
		},
	}, {
		Name: "a temporary topic gives each subscriber a copy",
		Want: "a; a",
		run: func(w *world) {
			temporary, _ := w.makeTemporary(amqpjms.TemporaryTopic)
			first, second := w.listen(w.client, from(temporary)), w.listen(w.client, from(temporary))
			w.send(temporary, "a")
			w.note("%v; %v", first.next(1), second.next(1))
		},
	}}
}

// makeTemporary makes a temporary destination as a JMS client does, with the link of a sender.
func (w *world) makeTemporary(kind amqpjms.DestinationKind) (_ amqpjms.Destination, end func()) {
	w.t.Helper()
	link, err := amqpjms.Producer{Peer: amqpjms.Artemis(), Destination: amqpjms.Destination{Kind: kind}}.Link()
	w.must(err)
	options, err := link.SenderOptions()
	w.must(err)
	sender, err := w.plainSession().NewSender(w.ctx, "", options)
	w.must(err)
	return kind.Named(sender.Address()), func() { w.must(sender.Close(w.ctx)) }
}
