package simulation

import "github.com/amqpjms/amqpjms/internal/amqptest/protocol"

// noteCharge notes why a return counts toward a message's limit of deliveries. A Client needs a reason
// that the manual gives for each one. chosen says that the Client has sent the outcome.
func (w *world) noteCharge(r *receiver, e *entry, s protocol.State, chosen bool) {
	var reason exception
	switch {
	case r.job == nil:
		return
	case chosen && s.Failed && e.handedBack > 0:
		reason = handingBackCounts
	case r.wasLost():
		reason = lossCounts
	case r.job.client.stopping:
		reason = stopCounts
	case !chosen && r.sawRefusal:
		reason = refusalCounts
	default:
		w.event(e.label, "%s loses a delivery without a reason", e.label)
		e.wasted++
		return
	}
	e.charges = append(e.charges, reason)
}

// judgeDropped checks a message that the broker drops at its limit of deliveries.
func (w *world) judgeDropped(m *message) {
	w.event(m.label, "the broker drops %s at its limit of %d deliveries", m.label, w.deliveryLimit)
	for _, reason := range m.charges {
		w.allows(reason, true)
	}
	if m.left = true; m.wasted > 0 {
		w.fail(healthyIsKept, m, "%s is dropped, and %d of its deliveries were used up without a reason", m.label, m.wasted)
	}
}
