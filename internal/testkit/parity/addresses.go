package parity

import (
	"errors"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// addressScenarios show where a message goes if its link does not say all about that.
func addressScenarios() []Scenario {
	return []Scenario{{
		Name: "a sender without an address follows that of each message",
		Want: "sent sent sent sent; nowhere: failed; a c; b d",
		run: func(w *world) {
			subscriber, sender := w.listen(w.client, from(w.topic)), w.plainSender("")
			w.note("%v %v %v %v", w.sendPrepared(sender, w.queue, "a"), w.sendPrepared(sender, w.topic, "b"),
				w.sendBare(sender, w.queue.Name, "c"), w.sendBare(sender, w.topic.Name, "d"))
			w.note("nowhere: %v", w.sendBare(sender, "", "e"))
			w.note("%v; %v", w.rest(w.client, from(w.queue)), subscriber.next(2))
		},
	}, {
		Name: "a message's kind makes a new address a topic",
		Want: "sent; b",
		run: func(w *world) {
			w.note("%v", w.sendPrepared(w.plainSender(""), w.topic, "a"))
			subscriber := w.listen(w.client, from(w.topic))
			w.sendBare(w.plainSender(w.topic.Name), "", "b")
			w.note("%v", subscriber.next(1))
		},
	}, {
		Name:      "a sender without an address meets faults",
		Want:      "missing: amqp:not-found; refusing: amqp:resource-limit-exceeded; full: sent",
		OnArtemis: "missing: failed; refusing: amqp:resource-limit-exceeded; full: sent",
		run: func(w *world) {
			missing, full := amqpjms.Queue.Named(w.name+".missing"), amqpjms.Queue.Named(w.name+".full")
			w.send(w.queue, "a")
			w.broker.Missing(missing)
			w.broker.Refusing(w.queue)
			w.broker.Full(full)
			w.note("missing: %v", w.sendPrepared(w.plainSender(""), missing, "b"))
			w.note("refusing: %v", w.sendPrepared(w.plainSender(""), w.queue, "c"))
			w.note("full: %v", w.sendPrepared(w.plainSender(""), full, "d"))
		},
	}, {
		Name: "a bare address names the topic that has it",
		Want: "b; b",
		run: func(w *world) {
			w.listen(w.client, from(w.topic)).stop()
			sender := w.plainSender(w.topic.Name)
			w.sendBare(sender, "", "unheard")
			subscriber := w.listen(w.client, from(w.topic))
			receiver := w.plainReceiver(w.topic.Name)
			w.sendBare(sender, "", "b")
			w.note("%v; %v", subscriber.next(1), w.receiveBare(receiver))
		},
	}, {
		Name:      "a bare address that is new names a queue",
		Want:      "a",
		OnArtemis: "b", // it makes a topic
		run: func(w *world) {
			sender := w.plainSender(w.name)
			w.sendBare(sender, "", "a")
			receiver := w.plainReceiver(w.name)
			w.sendBare(sender, "", "b")
			w.note("%v", w.receiveBare(receiver))
		},
	}, {
		Name:      "a topic can have the name of a queue",
		Want:      "<nil>; a",
		OnArtemis: "amqp:illegal-state; a",
		run: func(w *world) {
			w.send(w.queue, "a")
			_, err := w.plainSession().NewReceiver(w.ctx, w.queue.Name, &amqp.ReceiverOptions{SourceCapabilities: []string{"topic"}})
			w.note("%v; %v", conditionOf(err), w.rest(w.client, from(w.queue)))
		},
	}, {
		Name:      "a peer's prefix is no part of a name",
		Want:      "a",
		OnArtemis: "none",
		run: func(w *world) {
			w.send(amqpjms.Queue.Named("queue://"+w.name), "a")
			w.note("%v", w.rest(w.client, from(w.queue)))
		},
	}, {
		Name: "a repeated _AMQ_DUPL_ID is dropped, and fails a transaction",
		Want: "not sent, not accepted, failed; a c; d",
		run: func(w *world) {
			withID := func(text, id string) *amqpjms.Message {
				m := w.message(text)
				m.Properties = append(m.Properties, amqpjms.Entry{Name: "_AMQ_DUPL_ID", Value: id})
				return m
			}
			to, other := amqpjms.Producer{Destination: w.queue}, amqpjms.Queue.Named(w.name+".other")
			w.sendWith(to, withID("a", "1"))
			w.sendWith(to, withID("b", "1"))
			w.sendWith(to, withID("c", "2"))
			w.sendWith(amqpjms.Producer{Destination: other}, withID("d", "1"))
			w.note("%v", verdict(w.client.Transact(w.ctx, func(tx *amqpjms.Tx) error {
				_, err := tx.Send(to, withID("e", "2"))
				return errors.Join(err, w.sendIn(tx, other, "f"))
			})))
			w.note("%v; %v", w.rest(w.client, from(w.queue)), w.rest(w.client, from(other)))
		},
	}}
}

func (w *world) plainSession() *amqp.Session {
	w.t.Helper()
	session, err := w.dialPlain().NewSession(w.ctx, nil)
	w.must(err)
	return session
}

// plainSender returns a sender that states no kind. Its address may be "".
func (w *world) plainSender(address string) *amqp.Sender {
	w.t.Helper()
	sender, err := w.plainSession().NewSender(w.ctx, address, nil)
	w.must(err)
	return sender
}

// plainReceiver returns a receiver that states no kind.
func (w *world) plainReceiver(address string) *amqp.Receiver {
	w.t.Helper()
	receiver, err := w.plainSession().NewReceiver(w.ctx, address, nil)
	w.must(err)
	return receiver
}

// receiveBare returns the value of the next message.
func (w *world) receiveBare(receiver *amqp.Receiver) any {
	w.t.Helper()
	m, err := receiver.Receive(w.ctx, nil)
	w.must(err)
	return m.Value
}

// sendPrepared sends a message that states its address and kind, and returns the verdict.
func (w *world) sendPrepared(sender *amqp.Sender, to amqpjms.Destination, text string) string {
	w.t.Helper()
	m := &amqp.Message{Value: text}
	_, err := amqpjms.Producer{Peer: amqpjms.Artemis(), Destination: to}.Prepare(m, time.Now())
	w.must(err)
	return verdict(amqpjms.Send(w.ctx, sender, m))
}

// sendBare sends a message that states no kind, and no address for "". It returns the verdict.
func (w *world) sendBare(sender *amqp.Sender, address, text string) string {
	m := &amqp.Message{Value: text}
	if address != "" {
		m.Properties = &amqp.MessageProperties{To: &address}
	}
	return verdict(amqpjms.Send(w.ctx, sender, m))
}
