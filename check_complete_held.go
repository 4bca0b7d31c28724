package amqpjms

import (
	"slices"
	"time"

	"github.com/Azure/go-amqp"
)

// checkHeld returns an error if a peer would deliver a completed message before its time: because it does not
// serve the message's schedule, or because of another part. delayed says whether the message has a delay in
// a form that the peer serves.
func checkHeld(m amqp.Message, peer *Peer, delayed bool, now time.Time) error {
	if !peer.hasTestedDelays() || !delayed && !hasSchedule(&m) {
		return nil
	}
	if len(m.Data) > 0 { // it can be long, and no broker looks into it
		m.Data = [][]byte{nil}
	}
	encoded, err := m.MarshalBinary()
	var raw RawMessage
	if err != nil || raw.Parse(encoded) != nil { // the send reports that
		return nil
	}
	pending := slices.DeleteFunc(raw.schedules(now.UnixMilli()), func(s schedule) bool {
		return s == schedule{propertyScheduledDelay, true} // which is a form of delay
	})
	if !delayed && len(pending) > 0 && (!raw.mayBeHeld(peer, pending, now.UnixMilli()) || raw.isKnownJob(peer)) {
		return &ValueError{What: pending[0].section(), Value: quote(pending[0].name), Err: ErrUnsupported.because(peer.Product + " would ignore it and deliver at once")}
	}
	for _, f := range raw.findings(peer, now.UnixMilli()) {
		if f.harm == harmEarly || f.harm == harmUnread && (delayed || slices.ContainsFunc(pending, peer.servesSchedule)) {
			what, name := f.place()
			return &ValueError{What: what, Value: name, Err: ErrUnsupported.because("at " + peer.Product + ", " + f.effect + "; " + f.remedy)}
		}
	}
	return nil
}

// hasSchedule reports whether m has a property or annotation with the name of a schedule.
func hasSchedule(m *amqp.Message) bool {
	return slices.ContainsFunc(scheduleNames[:], func(name string) bool {
		return m.ApplicationProperties[name] != nil || annotationOf(m, name) != nil
	})
}
