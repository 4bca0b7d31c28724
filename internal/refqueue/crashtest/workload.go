package crashtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/amqpjms/amqpjms"
)

// Run plays a workload on a broker that has recovered the messages of a model. For each batch it calls before with
// what the store should then hold, and after once the broker has confirmed the batch. It goes on while after returns
// true, and returns an error for a delivery that the model forbids.
func Run(b Broker, from Model, seed uint64, before func(Model), after func() bool) error {
	w := &workload{Model: from.stored(), broker: b, random: rand.New(rand.NewPCG(seed, uint64(from.Sent))),
		before: before, after: after, holders: map[*Message]*consumer{}, owned: map[string]bool{}}
	w.wait() // while the broker was down
	for i := range w.consumers {
		if err := w.attach(i); err != nil {
			return err
		}
	}
	for i := range w.transactions {
		w.transactions[i].Transaction = b.Begin()
	}
	for !w.stopped {
		if err := w.step(); err != nil {
			return fmt.Errorf("seed %d, at %d ms: %w", seed, w.Now, err)
		}
	}
	return nil
}

type workload struct {
	Model
	broker  Broker
	random  *rand.Rand
	before  func(Model)
	after   func() bool
	stopped bool

	consumers    [4]*consumer
	transactions [2]transaction
	holders      map[*Message]*consumer // also while a transaction has the message
	owned        map[string]bool        // the groups that have had an owner since the restart
	rejected     []*Message             // the dead letters of the next batch
}

type consumer struct {
	Consumer
	color      string // that it selects, or ""
	preSettled bool
	held       []delivery
	refused    []*Message
}

type delivery struct {
	*Message
	ref amqpjms.Ref
}

type transaction struct {
	Transaction
	sent, accepted []*Message
}

func pick[T any](w *workload, from ...T) T { return from[w.random.IntN(len(from))] }

func (w *workload) step() error {
	i := w.random.IntN(len(w.consumers))
	c, tx := w.consumers[i], &w.transactions[w.random.IntN(len(w.transactions))]
	switch n := w.random.IntN(100); {
	case n < 14:
		single := &transaction{Transaction: w.broker.Begin()}
		return errors.Join(w.send(single), w.commit(single))
	case n < 20:
		return w.send(tx)
	case n < 52:
		return w.receive(c)
	case n < 80 && len(c.held) > 0:
		return w.settle(c, tx)
	case n < 80:
	case n < 84:
		return w.commit(tx)
	case n < 86:
		w.rollback(tx)
	case n < 89:
		w.close(c)
		return w.attach(i)
	case n < 92:
		return w.write(nil, w.broker.Flush)
	case n < 93:
		dead := w.Dead
		w.Dead = nil
		return w.compare(w.broker, Dead, amqpjms.Link{PreSettled: true}, dead)
	default:
		w.wait()
	}
	return nil
}

func (w *workload) wait() {
	w.advance(w.random.Int64N(longestDelay / 3))
	w.broker.Advance(at(w.Now))
}

func (w *workload) attach(i int) (err error) {
	c := &consumer{color: pick(w, "", "", "red", "blue"), preSettled: w.random.IntN(10) == 0}
	link := amqpjms.Link{PreSettled: c.preSettled}
	if c.color != "" {
		link.Selector = "color = '" + c.color + "'"
	}
	c.Consumer, err = w.broker.Attach(Work, link)
	w.consumers[i] = c
	return err
}

func (w *workload) close(c *consumer) {
	c.Close()
	for _, d := range c.held {
		w.fail(d.Message)
	}
}

func (w *workload) send(tx *transaction) error {
	w.Sent++
	m := &Message{Number: w.Sent, Durable: w.random.IntN(6) > 0, Priority: pick[uint8](w, 4, 4, 4, 9), Arrived: w.Now,
		Group: pick(w, "", "a", "b", "c", "d"), Article: pick(w, "", "", "", "", "x", "y"), Color: pick(w, "red", "blue"),
		Delay: pick(w, 0, 0, w.random.Int64N(longestDelay)), Relative: pick(w, false, true), TTL: pick(w, 0, 1+w.random.Int64N(3*longestDelay))}
	encoded, err := m.encode()
	if err != nil {
		return err
	}
	tx.sent = append(tx.sent, m)
	return tx.Send(encoded, at(w.Now))
}

func (w *workload) receive(c *consumer) error {
	waiting := slices.DeleteFunc(w.due(), func(m *Message) bool { return w.holders[m] != nil })
	d, ok := c.Next(at(w.Now))
	if !ok {
		return w.checkNoneFree(c, waiting)
	}
	got, err := sightOf(d)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(waiting, func(m *Message) bool { return m.sight(w.Now) == got })
	if i < 0 {
		return fmt.Errorf("got %v, which does not wait", got)
	}
	m := waiting[i]
	w.owned[m.Group] = true
	inGroup := func(other *Message) bool { return m.Group != "" && other.Group == m.Group }
	for held, holder := range w.holders {
		if inGroup(held) && holder != c {
			return fmt.Errorf("got %v, while another consumer holds message %d of its group", got, held.Number)
		}
	}
	switch {
	case slices.ContainsFunc(waiting[:i], inGroup):
		return fmt.Errorf("got %v, which is not the first of its group", got)
	case !c.takes(m):
		return fmt.Errorf("got %v, which the consumer does not take", got)
	case c.preSettled:
		w.remove(m)
	default:
		w.holders[m] = c
		c.held = append(c.held, delivery{m, d.Ref})
	}
	return nil
}

func (c *consumer) takes(m *Message) bool {
	return (c.color == "" || c.color == m.Color) && !slices.Contains(c.refused, m)
}

// checkNoneFree returns an error if a consumer has got nothing, although it takes a message that no other can own.
func (w *workload) checkNoneFree(c *consumer, waiting []*Message) error {
	for i, m := range waiting {
		isFirst := !slices.ContainsFunc(waiting[:i], func(other *Message) bool { return other.Group == m.Group })
		if c.takes(m) && (m.Group == "" || isFirst && !w.owned[m.Group]) {
			return fmt.Errorf("got nothing, although message %d waits", m.Number)
		}
	}
	return nil
}

// settle gives one of the consumer's messages an outcome, or accepts it in the transaction.
func (w *workload) settle(c *consumer, tx *transaction) error {
	i := w.random.IntN(len(c.held))
	d := c.held[i]
	c.held = slices.Delete(c.held, i, i+1)
	var ok bool
	if w.random.IntN(4) == 0 {
		ok = tx.Accept(c.Consumer, d.ref)
		tx.accepted = append(tx.accepted, d.Message)
	} else {
		outcome := pick(w, amqpjms.Accepted, amqpjms.Accepted, amqpjms.Accepted, amqpjms.Rejected, amqpjms.Released,
			amqpjms.ModifiedFailed, amqpjms.ModifiedFailed, amqpjms.ModifiedUndeliverableHere)
		ok = c.Settle(d.ref, outcome)
		w.end(d.Message, outcome)
		if outcome == amqpjms.ModifiedUndeliverableHere {
			c.refused = append(c.refused, d.Message)
		}
	}
	if !ok {
		return fmt.Errorf("message %d cannot be settled", d.Number)
	}
	return nil
}

// end applies the outcome of a delivery to the model.
func (w *workload) end(m *Message, outcome amqpjms.Outcome) {
	delete(w.holders, m)
	failed := outcome == amqpjms.ModifiedFailed || outcome == amqpjms.ModifiedUndeliverableHere
	leavesGroup := outcome == amqpjms.ModifiedUndeliverableHere && m.Group != ""
	switch {
	case outcome == amqpjms.Accepted:
		w.remove(m)
	case outcome == amqpjms.Rejected || leavesGroup || failed && m.Failures+1 == deliveryLimit:
		removed := w.remove(m) // unless it has expired or was replaced
		if removed {
			m.Failures = 0
			w.rejected = append(w.rejected, m)
		}
	case failed:
		m.Failures++
	}
}

func (w *workload) fail(m *Message) { w.end(m, amqpjms.ModifiedFailed) }

func (w *workload) rollback(tx *transaction) {
	tx.Rollback()
	for _, m := range tx.accepted {
		w.fail(m)
	}
	tx.sent, tx.accepted = nil, nil
}

func (w *workload) commit(tx *transaction) error {
	for _, m := range tx.accepted {
		w.end(m, amqpjms.Accepted)
	}
	sent := tx.sent
	tx.sent, tx.accepted = nil, nil
	return w.write(sent, tx.Commit)
}

// write has the broker write a batch with new messages.
func (w *workload) write(sent []*Message, batch func() error) error {
	w.Dead, w.rejected = append(w.Dead, w.rejected...), nil
	stored := w.stored()
	for _, m := range sent {
		if m.Durable { // any other replaces a stored message only with the next batch
			own := *m
			stored.add(&own)
		}
		w.add(m)
	}
	w.before(stored)
	if err := batch(); err != nil {
		return err
	}
	w.stopped = !w.after()
	w.advance(0) // a transaction can outlast its messages
	w.broker.Advance(at(w.Now))
	return nil
}
