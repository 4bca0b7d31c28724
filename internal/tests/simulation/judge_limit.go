package simulation

import "github.com/amqpjms/amqpjms/internal/amqptest/protocol"

// A charge is a return that counts toward a message's limit of deliveries.
type charge struct {
	by      *receiver
	reason  exception // or "" if none was known at the time
	started int       // see jobRecord
}

// noteCharge notes a charge. chosen says that the Client has sent the outcome.
func (w *world) noteCharge(r *receiver, e *entry, s protocol.State, chosen bool) {
	var reason exception
	switch {
	case r.job == nil:
		return
	case chosen && s.Failed && e.handedBack > e.chargesFor(handingBackCounts):
		reason = handingBackCounts
	case r.wasLost():
		reason = lossCounts
	case r.job.client.stopping && w.quirks.countsReleases:
		reason = stopCounts
	case !chosen && r.sawRefusal:
		reason = refusalCounts
	default:
		w.event(e.label, "%s uses up a delivery of %s", r.job.name, e.label)
	}
	e.charges = append(e.charges, charge{r, reason, r.job.started})
}

func (m *message) chargesFor(reason exception) (n int) {
	for _, c := range m.charges {
		if c.reason == reason {
			n++
		}
	}
	return n
}

// noteDropped notes a message that the broker drops at its limit of deliveries.
func (w *world) noteDropped(m *message) {
	w.event(m.label, "the broker drops %s at its limit of %d deliveries", m.label, w.deliveryLimit)
	m.left, m.dropped = true, true
	w.judgeLastCopy(m)
}

// judgeDropped checks at the end that the manual gives a reason for each delivery that a dropped message
// has used up. Only then is it known which link was a job's last.
func (w *world) judgeDropped(m *message) {
	if !m.dropped {
		return
	}
	for _, c := range m.charges {
		j := c.by.job
		wasEnding := j.endedEarly && j.lastLink == c.by && j.started == c.started
		if !w.allows(c.reason, c.reason != "") && !w.allows(returnCounts, wasEnding && w.quirks.countsReleases) {
			w.fail(healthyIsKept, m, "%s is dropped, and %s has used up one of its deliveries without a reason", m.label, j.name)
		}
	}
}
