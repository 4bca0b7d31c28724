package amqpjms

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// refuses reports whether the Client refuses a message because the broker would deliver it early (AMQ-8320).
func (k *connection) refuses(h hold, forwarded bool) bool {
	switch {
	case h.fault != nil:
		return k.isIdentified() // otherwise checkFaults warns
	case h.form != DelayUnset && h.timing == timingEarly:
		return true
	case forwarded: // a schedule stays on a message that Classic has delivered, and would stop a relay for good
		return false
	}
	return h.timing == timingEarly || h.ignored != spelling{} && !k.options.AssumeScheduler
}

// checkDelay returns an error if an encoded message has a delay that needs a scheduler, and none runs.
func (k *connection) checkDelay(ctx context.Context, encoded []byte) error {
	var m RawMessage
	if !k.probes || m.Parse(encoded) != nil || m.holdAt(&k.detected, time.Now().UnixMilli()).form == DelayUnset {
		return nil
	}
	return k.checkScheduler(ctx)
}

// repeatingSchedules are ActiveMQ Classic's own schedules, which say more than when to start.
var repeatingSchedules = [...]spelling{
	{"AMQ_SCHEDULED_PERIOD", true}, {"AMQ_SCHEDULED_REPEAT", true}, {"AMQ_SCHEDULED_CRON", true},
	{annotationPeriod, false}, {"x-opt-delivery-repeat", false}, {annotationCron, false},
}

// mayFailAfterCommit reports whether an encoded message has a schedule that can make the broker reject a
// commit after storing it. A plain delay cannot do that.
func (k *connection) mayFailAfterCommit(encoded []byte) bool {
	var m RawMessage
	if !k.detected.schedulesAfterCommit() || m.Parse(encoded) != nil {
		return false
	}
	now := time.Now().UnixMilli()
	return slices.ContainsFunc(repeatingSchedules[:], func(s spelling) bool { return m.waits(s, now) })
}

// warnOfDelay logs a delay that the broker does not serve by default. The message is not refused, because the
// broker may serve the delay through a setting or plugin that the Client cannot see.
func (k *connection) warnOfDelay(m *RawMessage, h hold, to Destination) {
	switch {
	case k.options.AssumeScheduler:
	case h.timing == timingIfPlugin && h.form != DelayUnset:
		k.warnedOfForm.Do(func() {
			k.log.Warn("amqpjms: the broker ignores this form of delay and delivers at once: leave ClientOptions.Peer unset, "+
				"or set ClientOptions.AssumeScheduler if a plugin serves it", "address", k.address, "product", k.detected.Product, "form", h.form.String())
		})
	case k.detected.dropsDelayed(to) && (h.timing == timingHeld || m.waits(spelling{annotationNotBefore, false}, 0)): // even a past time
		k.warnedOfTopic.Do(func() {
			k.log.Warn("amqpjms: Broker-J discards delayed messages to a topic unless its context variable queue.holdOnPublishEnabled is true: "+
				"set that, and then ClientOptions.AssumeScheduler", "address", k.address, "destination", quoteDestination(to))
		})
	}
}

// checkScheduler returns an error unless ActiveMQ Classic runs its scheduler.
func (k *connection) checkScheduler(ctx context.Context) error {
	refuse := func(why error) error {
		return &ValueError{What: "delivery delay", Value: "at " + k.detected.Product, Err: why}
	}
	switch runs, err := k.scheduler.get(ctx, k, k.probeScheduler); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil: // not wrapped, as its reasons are not those of the caller's message
		return refuse(fmt.Errorf("cannot test the broker's scheduler (%v): if it runs, set ClientOptions.AssumeScheduler", escaped(err)))
	case !runs:
		return refuse(ErrUnsupported.because(`the broker would deliver at once: set schedulerSupport="true" in its configuration`))
	}
	return nil
}

// probeScheduler tests whether ActiveMQ Classic runs its scheduler, since the broker does not announce that.
func (k *connection) probeScheduler() (bool, error) {
	q, err := k.replies.get(k.ctx, k, k.openReplies)
	if err != nil {
		return false, err
	}
	const early = time.Second // the scheduler rounds its start down
	for delay := early + early/2; ; delay *= 2 {
		start := time.Now()
		// On a slow connection the delay may have been served before the second message was sent.
		if runs, err := k.isOvertaken(q, delay); runs || err != nil || time.Since(start) < delay-early {
			return runs, err
		}
	}
}

// isOvertaken sends a delayed and then a plain message to q, and reports whether the second arrives first.
func (k *connection) isOvertaken(q *replyQueue, delay time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(k.ctx, delay+connectLimit)
	defer cancel()
	delayed, plain := NewID(), NewID()
	first, forget := q.expect(delayed, plain)
	defer forget()
	p := Producer{Peer: k.peer, Destination: q.destination, Mode: NonPersistent, DeliveryDelay: delay}
	p.Peer.Delay = DelayRelative // which does not depend on the two clocks
	for _, id := range []ID{delayed, plain} {
		s, err := p.Stamp(time.Now(), id)
		if err != nil {
			return false, err
		}
		encoded, err := Editor{}.Append(nil, s, &Message{CorrelationID: id})
		if err != nil {
			return false, err
		}
		if v := k.transfer(ctx, q.destination, encoded); v.fate != fateSent {
			return false, v.cause
		}
		p.DeliveryDelay = 0
	}
	v, err := q.await(ctx, first)
	if id, _ := v.CorrelationID(); id != plain {
		return false, err
	}
	// The broker logs an error if the queue is gone when the delayed message is due.
	second, forgetSecond := q.expect(delayed)
	k.spawn(&k.finishing, func() {
		defer forgetSecond()
		ctx, cancel := context.WithTimeout(k.ctx, 2*delay)
		defer cancel()
		_, _ = q.await(ctx, second)
	})
	return true, nil
}
