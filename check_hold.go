package amqpjms

import (
	"cmp"
	"math"
	"slices"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// This file answers whether a broker holds a message back until its time (AMQ-8320). Check reports the answer,
// Complete refuses by it, and the Client refuses, warns or tests the scheduler.

// A timing says when a peer delivers a message. Of two that are not due, the greater is the safer.
type timing uint8

const (
	timingDue         timing = iota // the message asks for no later time
	timingEarly                     // the peer delivers it before its time
	timingUnknown                   // the peer is not known to support or to ignore the request
	timingIfPlugin                  // the product ignores the request, but a plugin may support it
	timingIfScheduler               // the peer holds it if its scheduler runs, which it does not announce
	timingHeld
)

// A hold says what a peer does with a request for later delivery, or with a whole message.
type hold struct {
	timing timing
	by     schedule  // the annotation or property that asks for later delivery
	form   DelayForm // of by, or DelayUnset if it is a broker's own schedule
	until  int64     // the end of a delay in a form

	unlessPlugin bool // the peer ignores the schedule, but a plugin may support the delay beside it

	// What makes the peer ignore a request that it otherwise supports.
	fault    *finding
	knownJob bool
}

// holdAt returns whether a peer holds the message back, if it is sent at a time in milliseconds. The request
// that decides is the delay that JMS reads, or else the safest schedule.
func (m *RawMessage) holdAt(p *Peer, now int64) hold {
	var delay, own hold
	var due int64 // JMSDeliveryTime
	m.eachRequest(p, now, func(r hold) {
		if r.form == DelayUnset {
			own = own.orSafer(r)
			return
		}
		due = cmp.Or(due, r.until)
		if r.until >= due { // a shorter delay would end early
			delay = delay.orSafer(r)
		}
	})
	h := delay
	if delay.timing == timingDue || delay.timing == timingIfPlugin && own.timing == timingEarly {
		h = own
		h.unlessPlugin = delay.timing == timingIfPlugin
	}
	if h.timing <= timingEarly {
		return h
	}
	if m.isKnownJob(p) {
		h.timing, h.knownJob = timingEarly, true
	}
	for _, f := range m.findings(p, now) {
		if f.harm == harmEarly || f.harm == harmUnread {
			h.timing, h.fault = timingEarly, &f
			break
		}
	}
	return h
}

// orSafer returns other if its timing is safer, and otherwise h.
func (h hold) orSafer(other hold) hold {
	if other.timing > h.timing {
		return other
	}
	return h
}

// mayBeHeld reports whether there is a reason to think that the peer holds the message. One broker's own schedule
// is no such reason at an unknown peer.
func (h hold) mayBeHeld() bool {
	return h.timing > timingUnknown || h.timing == timingUnknown && h.form != DelayUnset
}

// refusal returns the error for a message that the peer would deliver early.
func (h hold) refusal(p *Peer, advice string) error {
	switch {
	case h.fault != nil:
		return h.fault.refusal(p, true)
	case h.knownJob:
		advice = ": remove the property " + propertyJobID
	}
	why := cmp.Or(p.Product, "the peer") + " would ignore it and deliver at once" + advice
	return &ValueError{What: h.by.section(), Value: quote(h.by.name), Err: ErrUnsupported.because(why)}
}

// refusal returns the error for a message with the fault. If the message is delayed, the peer cannot support that.
func (f *finding) refusal(p *Peer, delayed bool) error {
	what, name := f.place()
	why := "at " + p.Product + ", " + f.effect + "; " + f.remedy
	if delayed {
		return &ValueError{What: what, Value: name, Err: ErrUnsupported.because(why)}
	}
	return invalid(what, name, why)
}

// requestNames are the names by which a message can ask for later delivery, the forms of delay first, in their
// order of precedence. The counts of repeats are missing, as they schedule nothing by themselves.
var requestNames = [...]string{
	AnnotationDeliveryTime, AnnotationEnqueueTime, AnnotationDeliveryDelay, propertyScheduledDelay,
	"AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_CRON", annotationPeriod, annotationCron, propertyScheduledTime,
	annotationNotBefore, nameRabbitDelay,
}

// eachRequest calls f for each annotation or property that asks the peer for delivery after now. It makes one
// pass over both sections, and takes what is malformed for absent.
func (m *RawMessage) eachRequest(p *Peer, now int64, f func(hold)) {
	annotations, properties := requestsIn(m.MessageAnnotations, wire.Symbol), requestsIn(m.ApplicationProperties, wire.String)
	judge := func(s schedule, v RawValue) {
		if v == nil || !p.mayRead(s) {
			return
		}
		r := hold{by: s, form: s.form(), until: m.endOf(s, v, now)}
		if r.until <= now {
			return
		}
		if r.form == DelayProperty && p.Delay != r.form && !p.servesForm(r.form) { // it is only another broker's schedule
			r.form = DelayUnset
		}
		r.timing = p.timingOf(r, v.typ())
		f(r)
	}
	for i, name := range requestNames {
		judge(schedule{name, false}, annotations[i])
		judge(schedule{name, true}, properties[i])
	}
}

// requestsIn returns the first value that a section has for each of requestNames.
func requestsIn(section []byte, keyType wire.Type) (values [len(requestNames)]RawValue) {
	var r wire.Reader
	for _, n := enterMap(&r, section); n > 0 && r.Err() == nil; n-- {
		key, value := RawValue(r.Value()), r.Value()
		name, _ := key.text(keyType)
		i := slices.IndexFunc(requestNames[:], func(known string) bool { return known == string(name) })
		if i >= 0 && values[i] == nil {
			values[i] = value
		}
	}
	return values
}

// timingOf returns what the peer does with a request that is not due, and whose value has a type.
func (p *Peer) timingOf(r hold, t wire.Type) timing {
	annotated := r.form != DelayUnset && r.form != DelayProperty
	chosen := r.form != DelayUnset && r.form == p.Delay
	supported := p.servesForm(r.form) || r.form == DelayUnset && p.servesSchedule(r.by) || chosen && !p.hasTestedDelays()
	wellTyped := delayForms[r.form].timestamp && t == wire.Timestamp || !delayForms[r.form].timestamp && numberTypes.has(t)
	switch {
	case annotated && (p.ignores(r.form) || !wellTyped && (supported || chosen)):
		return timingEarly
	case supported && p.hidesScheduler():
		return timingIfScheduler
	case supported:
		return timingHeld
	case chosen || r.by.name == nameRabbitDelay:
		return timingIfPlugin
	case p.hasTestedDelays():
		return timingEarly
	}
	return timingUnknown
}

// ignores reports whether a peer is known to ignore delays in an annotation of this form. Artemis
// and ActiveMQ support the relative form besides the absolute one; the form of an unknown peer may
// be unset.
func (p *Peer) ignores(form DelayForm) bool {
	switch {
	case p.Delay == DelayUnset || p.Delay == form:
		return false
	case form == DelayRelative && p.Delay == DelayAbsolute:
		return p.servesForm(DelayAbsolute) && !p.servesForm(form)
	case form == DelayAbsolute && (p.Delay == DelayEnqueueTime || p.Delay == DelayRelative):
		return false // used by the first's JMS client, and by a Forwarder to the second
	case form == DelayRelative || form == DelayAbsolute:
		return p.Delay != DelayProperty // ActiveMQ, which supports them too
	}
	return true
}

// endOf returns the time until which a value asks the message to wait, or 0 if it asks for nothing. A value that
// names no time, such as a cron entry or a period, never ends.
func (m *RawMessage) endOf(s schedule, raw RawValue, now int64) int64 {
	v := rawValueOf(s.section(), s.name, raw)
	n, err := v.Long()
	if v.s.typ == wire.Timestamp {
		n, err = int64(v.s.bits), nil
	}
	switch form := s.form(); {
	case !v.Exists() || v.IsNull():
		return 0
	case err != nil:
		if text, _ := v.Text(); text == Some("") {
			return 0
		}
	case n <= 0:
		return 0
	case delayForms[form].relative:
		created, _ := m.number(FieldCreationTime)
		if created.kind != numberTimestamp || created.n <= 0 { // 0 means none
			created.n = now
		}
		return min(created.n, math.MaxInt64-n) + n
	case form != DelayUnset || s.name == propertyScheduledTime || s.name == annotationNotBefore:
		return n
	}
	return math.MaxInt64
}

// waits reports whether the message asks for delivery after now by a schedule.
func (m *RawMessage) waits(s schedule, now int64) bool {
	v, _ := m.Annotation(s.name) // a malformed one counts as absent
	if s.property {
		v = m.trace(s.name).wire
	}
	return m.endOf(s, v, now) > now
}
