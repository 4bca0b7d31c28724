package amqpjms

import (
	"math"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// This file says how a peer treats one annotation or property that asks for later delivery (AMQ-8320). There are two
// kinds of request. A delay uses a DelayForm, and JMS reads it as JMSDeliveryTime. A schedule is a broker's own, such
// as AMQ_SCHEDULED_CRON.

// A timing says when a peer would deliver a message. Apart from timingDue, a greater value is safer: early delivery is
// less likely.
type timing uint8

const (
	timingDue         timing = iota // the message has no delay, or is already due
	timingEarly                     // the peer ignores the request
	timingUnknown                   // it is unknown whether the peer supports the request
	timingIfPlugin                  // the product ignores the request, but a plugin may support it
	timingIfScheduler               // held only if the peer's scheduler is running, which the peer does not announce
	timingHeld
)

// requestNames lists the annotations and properties that can request later delivery. The delay forms come first, in
// order of precedence. Repeat counts are omitted, because they schedule nothing on their own.
var requestNames = [...]string{
	AnnotationDeliveryTime, AnnotationEnqueueTime, AnnotationDeliveryDelay, propertyScheduledDelay,
	"AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_CRON", annotationPeriod, annotationCron, propertyScheduledTime,
	annotationNotBefore, nameRabbitDelay,
}

// A request is an entry that asks for later delivery. The zero request asks for nothing.
type request struct {
	timing timing
	by     spelling
	form   DelayForm // DelayUnset for a schedule
	until  int64     // the requested delivery time
}

func (r request) orSafer(other request) request {
	if other.timing > r.timing {
		return other
	}
	return r
}

// requestIn returns how the peer treats the entry s with the value v, at the time now. A relative delay counts from start.
func (p *Peer) requestIn(s spelling, v Value, start, now int64) request {
	r := request{by: s, form: s.form(), until: s.end(v, start)}
	if r.until <= max(now, 0) || !p.mayRead(s, v.s.typ) {
		return request{}
	}
	if r.form == DelayProperty && !p.readsDelayProperty() { // another broker's schedule
		r.form = DelayUnset
	}
	if r.form == DelayUnset {
		r.timing = p.timingOfSchedule(s)
	} else {
		r.timing = p.timingOfDelay(r.form, v.s.typ)
	}
	return r
}

// end returns the delivery time that the value v requests, or 0 for no delay. It returns math.MaxInt64 for a value
// without a specific time, such as a cron entry or a period.
func (s spelling) end(v Value, start int64) int64 {
	if v.IsNull() {
		return 0
	}
	n, err := v.Long()
	if v.s.typ == wire.Timestamp {
		n, err = int64(v.s.bits), nil
	}
	switch form := s.form(); {
	case err != nil:
		if text, _ := v.Text(); text == Some("") {
			return 0
		}
	case n <= 0:
		return 0
	case delayForms[form].relative:
		return saturatedEnd(start, n)
	case form != DelayUnset || s.name == propertyScheduledTime || s.name == annotationNotBefore:
		return n
	}
	return math.MaxInt64
}

const adviceForKnownJob = ": remove the property " + propertyJobID

// advice returns the end of the error of ignoredAt, for a peer that delays in this form.
func (f DelayForm) advice() string {
	switch {
	case !f.written():
		return ": remove it"
	case delayForms[f].timestamp:
		return ": remove it; to delay, use Producer.DeliveryDelay, or " + f.String() + " with a time.Time"
	}
	return ": remove it; to delay, use Producer.DeliveryDelay, or " + f.String() + " with an int64 of milliseconds"
}

// ignoredAt returns the error for a request that the peer would ignore.
func (s spelling) ignoredAt(p *Peer, advice string) error {
	why := brokerName(p.Product) + " would ignore it and deliver at once" + advice
	return &ValueError{What: s.section(), Value: quote(s.name), Err: ErrUnsupported.because(why)}
}

// timingOfSchedule returns how the peer treats a schedule that asks for later delivery.
func (p *Peer) timingOfSchedule(s spelling) timing {
	switch {
	case p.servesSchedule(s):
		return p.timingOfSupported()
	case s.name == nameRabbitDelay:
		return timingIfPlugin
	}
	return p.timingOfUnsupported()
}

// timingOfDelay returns how the peer treats a pending delay whose value has type t. A form is supported if live tests
// show that, or if the user has named it in Peer.Delay.
func (p *Peer) timingOfDelay(form DelayForm, t wire.Type) timing {
	switch {
	case form != DelayProperty && p.ignores(form):
		return timingEarly
	case !p.servesForm(form) && form != p.Delay:
		return p.timingOfUnsupported()
	case !form.takes(t):
		return timingEarly
	case !p.servesForm(form) && p.hasTestedDelays(): // the user names a form that the plain product ignores
		return timingIfPlugin
	}
	return p.timingOfSupported()
}

func (p *Peer) timingOfSupported() timing {
	if p.hidesScheduler() {
		return timingIfScheduler
	}
	return timingHeld
}

func (p *Peer) timingOfUnsupported() timing {
	if p.hasTestedDelays() {
		return timingEarly
	}
	return timingUnknown
}

// takes reports whether a peer that supports the form reads a value of type t. For example, brokers deliver at once if
// x-opt-delivery-time is a timestamp, which is what a time.Time becomes.
func (f DelayForm) takes(t wire.Type) bool {
	switch {
	case delayForms[f].property: // Classic converts text; the table of faults has the values that it cannot convert
		return true
	case delayForms[f].timestamp:
		return t == wire.Timestamp
	}
	return t.IsInteger() || t == wire.Float || t == wire.Double || t == wire.Decimal32 || t == wire.Decimal64 || t == wire.Decimal128
}

// ignores reports whether the peer is known to ignore a delay annotation of this form. It returns false if p.Delay is
// unset, as it may be for an unknown peer. Artemis and Classic support the relative form too, although their p.Delay
// is DelayAbsolute.
func (p *Peer) ignores(form DelayForm) bool {
	switch {
	case p.Delay == DelayUnset || p.Delay == form || p.Delay != DelayNone && p.servesForm(form):
		return false
	case form == DelayRelative && p.Delay == DelayAbsolute:
		return p.servesForm(DelayAbsolute)
	case form == DelayAbsolute && (p.Delay == DelayEnqueueTime || p.Delay == DelayRelative):
		// A DelayEnqueueTime peer's own JMS client sends DelayAbsolute, and a Forwarder sends it to a DelayRelative peer.
		return false
	case form == DelayRelative || form == DelayAbsolute:
		return p.Delay != DelayProperty // DelayProperty implies Classic, which supports both forms
	}
	return true
}
