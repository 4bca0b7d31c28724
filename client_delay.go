package amqpjms

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// checkDelay returns an error if an encoded message has a delay that the peer would ignore (AMQ-8320).
func (k *connection) checkDelay(ctx context.Context, encoded []byte) error {
	if !k.probes || !isDelayed(encoded) {
		return nil
	}
	return k.checkScheduler(ctx)
}

// isDelayed reports whether a message that the Client has encoded is not due yet.
func isDelayed(encoded []byte) bool {
	var m RawMessage
	if m.Parse(encoded) != nil {
		return false
	}
	now := time.Now()
	delay, err := m.DelayRequest(now)
	return err != nil || !delay.Due(now) // Classic converts a delay of the wrong type
}

// waitsAt reports whether the message is not due yet, because of a delay or of a schedule that the peer
// serves.
func (m *RawMessage) waitsAt(p *Peer, now time.Time) bool {
	delay, err := m.DelayRequest(now)
	return err == nil && !delay.Due(now) || slices.ContainsFunc(m.schedules(now.UnixMilli()), func(s schedule) bool {
		return p.servesSchedule(s) && (s.name != propertyScheduledDelay || delay.Form != DelayProperty) // which was found due
	})
}

// hasOwnSchedule reports whether an encoded message is delayed in a form that may be specific to this broker.
func (k *connection) hasOwnSchedule(encoded []byte) bool {
	var m RawMessage
	return m.Parse(encoded) == nil && m.mayBeHeld(&k.detected, nil, time.Now().UnixMilli())
}

// mayFailAfterCommit reports whether an encoded message has a schedule that can make the broker reject a
// commit after storing it. A plain delay cannot do that.
func (k *connection) mayFailAfterCommit(encoded []byte) bool {
	var m RawMessage
	if !k.detected.schedulesAfterCommit() || m.Parse(encoded) != nil {
		return false
	}
	now := time.Now().UnixMilli()
	return slices.ContainsFunc(repeatingSchedules[:], func(s schedule) bool { return m.waits(s, now) })
}

// checkSchedules returns an error if an encoded message has schedules, and the broker serves neither any of
// these schedules nor the producer's delay. delayed says whether the producer has set a delay.
func (k *connection) checkSchedules(ctx context.Context, encoded []byte, delayed bool) error {
	served := k.detected.servesForm(k.peer.Delay)
	if delayed && (served || k.options.AssumeScheduler) {
		return nil
	}
	var m RawMessage
	if err := m.Parse(encoded); err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	pending := m.schedules(now)
	if delayed { // this property is then the producer's delay, which is left to warnOfDelay
		pending = slices.DeleteFunc(pending, func(s schedule) bool { return s == schedule{propertyScheduledDelay, true} })
	}
	refuse := func(advice string) error {
		why := k.detected.Product + " would ignore it and deliver at once" + advice
		return &ValueError{What: pending[0].section(), Value: quote(pending[0].name), Err: ErrUnsupported.because(why)}
	}
	switch {
	case len(pending) == 0 || !k.detected.hasTestedDelays():
	case !m.mayBeHeld(&k.detected, pending, now):
		if served {
			return refuse(": use Producer.DeliveryDelay")
		}
		return refuse("")
	case m.isKnownJob(&k.detected):
		return refuse(": remove the property " + propertyJobID)
	case k.probes:
		return k.checkScheduler(ctx)
	}
	return nil
}

// warnOfDelay logs a delay that the broker does not serve by default. The message is not refused, because the
// broker may serve the delay through a setting or plugin that the Client cannot see.
func (k *connection) warnOfDelay(to Destination, form DelayForm) {
	switch {
	case k.options.AssumeScheduler:
	case k.detected.hasTestedDelays() && !k.detected.servesForm(form):
		k.warnedOfForm.Do(func() {
			k.log.Warn("amqpjms: the broker ignores this form of delay and delivers at once: leave ClientOptions.Peer unset, "+
				"or set ClientOptions.AssumeScheduler if a plugin serves it", "address", k.address, "product", k.detected.Product, "form", form.String())
		})
	case k.detected.dropsDelayed(to):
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
