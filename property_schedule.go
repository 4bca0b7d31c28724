package amqpjms

import (
	"slices"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// scheduleNames lacks the counts of repeats, which schedule nothing by themselves.
var scheduleNames = [...]string{propertyScheduledDelay, "AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_CRON",
	annotationPeriod, annotationCron, propertyScheduledTime}

// namesSchedule reports whether an entry has the name of a schedule.
func namesSchedule(entries []Entry) bool {
	const shortest = len("AMQ_SCHEDULED_CRON")
	for i := range entries {
		if name := entries[i].Name; len(name) >= shortest && slices.Contains(scheduleNames[:], name) {
			return true
		}
	}
	return false
}

// repeatingSchedules are ActiveMQ Classic's own schedules, which say more than when to start.
var repeatingSchedules = [...]schedule{
	{"AMQ_SCHEDULED_PERIOD", true}, {"AMQ_SCHEDULED_REPEAT", true}, {"AMQ_SCHEDULED_CRON", true},
	{annotationPeriod, false}, {"x-opt-delivery-repeat", false}, {annotationCron, false},
}

// schedules returns the schedules of the message that are not due at a time in milliseconds.
func (m *RawMessage) schedules(now int64) (pending []schedule) {
	for _, name := range scheduleNames {
		for _, s := range [...]schedule{{name, false}, {name, true}} {
			if m.waits(s, now) {
				pending = append(pending, s)
			}
		}
	}
	return pending
}

// mayBeHeld reports whether a peer serves one of the message's pending schedules, or the message also
// asks for a delay in the peer's own spelling.
func (m *RawMessage) mayBeHeld(p *Peer, pending []schedule, now int64) bool {
	return slices.ContainsFunc(pending, p.servesSchedule) ||
		slices.ContainsFunc(p.ownSchedules(), func(s schedule) bool { return m.waits(s, now) })
}

// waits reports whether the message asks for delivery after now by a schedule.
func (m *RawMessage) waits(s schedule, now int64) bool {
	var v Value
	if s.property {
		v = m.trace(s.name)
	} else {
		annotation, _ := m.Annotation(s.name) // a malformed one counts as absent
		v = rawValueOf("annotation", s.name, annotation)
	}
	if !v.Exists() || v.IsNull() {
		return false
	}
	n, err := v.Long()
	if v.s.typ == wire.Timestamp {
		n, err = int64(v.s.bits), nil
	}
	switch {
	case err != nil: // as for a cron entry
		text, _ := v.Text()
		return text != Some("")
	case s.name == propertyScheduledTime, s.name == annotationNotBefore:
		return n > now
	}
	return n > 0
}

// section returns "property" or "annotation".
func (s schedule) section() string {
	if s.property {
		return "property"
	}
	return "annotation"
}
