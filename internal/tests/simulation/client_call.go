package simulation

import (
	"context"
	"time"

	"github.com/amqpjms/amqpjms"
)

// A call is a call that has sent messages, and its result.
type call struct {
	callPlan
	client  *client
	began   time.Duration
	expired bool    // its context had ended when it returned
	err     error   // of the whole
	errs    []error // of each message
	reply   *message
}

func (c *client) call(ctx context.Context, plan callPlan) {
	k, first := &call{callPlan: plan, client: c, began: c.now()}, plan.messages[0]
	if plan.deadline > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, plan.deadline)
		defer cancel()
	}
	c.locked(func() {
		c.upset(c.now())
		c.openCalls[k] = true
		for _, m := range plan.messages {
			m.calledAt = k.began
		}
		c.event(first.label, "%s calls %s for %d messages from %s on, with a deadline of %v", c.name, plan.method, len(plan.messages), first.label, plan.deadline)
	})
	switch plan.method {
	case send:
		built := first.build()
		_, k.err = c.api.Send(ctx, first.producer(), built)
		overwrite(built)
	case sendAll:
		k.sendAll(ctx)
	case transact:
		k.err = c.api.Transact(ctx, func(tx *amqpjms.Tx) error { return sendIn(tx, plan.messages) })
	case request, namedRequest:
		k.request(ctx)
	}
	for len(k.errs) < len(plan.messages) {
		k.errs = append(k.errs, k.err)
	}
	k.expired = ctx.Err() != nil
	c.locked(func() {
		c.event(first.label, "%s of %s returns %v", plan.method, first.label, k.err)
		delete(c.openCalls, k)
		c.judgeCall(k)
	})
}

func (k *call) sendAll(ctx context.Context) {
	var built []*amqpjms.Message
	for _, m := range k.messages {
		built = append(built, m.build())
	}
	results, err := k.client.api.SendAll(ctx, k.messages[0].producer(), built)
	overwrite(built...)
	for _, r := range results {
		k.errs = append(k.errs, r.Err)
	}
	k.err = err
}

func (k *call) request(ctx context.Context) {
	m := k.messages[0]
	built := m.build()
	if k.method == namedRequest {
		built.ReplyTo = amqpjms.Queue.Named(namedReplies)
		built.CorrelationID, _ = amqpjms.ParseID(m.label) // which is plain text
	}
	var reply amqpjms.View
	reply, k.err = k.client.api.Request(ctx, m.producer(), built)
	overwrite(built)
	if k.err == nil {
		k.reply, _ = k.client.keep(reply) // the judge misses it
	}
}

func sendIn(tx *amqpjms.Tx, messages []*message) error {
	for _, m := range messages {
		built := m.build()
		_, err := tx.Send(m.producer(), built)
		overwrite(built)
		if err != nil {
			return err
		}
	}
	return nil
}
