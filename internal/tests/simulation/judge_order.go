package simulation

import "slices"

// judgeStart checks that a job runs no two handlers for a group at once.
func (w *world) judgeStart(j *job, batch []*message) {
	for _, m := range batch {
		if other := j.running[m.group]; other != nil && m.group != "" {
			w.fail(groupsInOrder, m, "%s starts %s while %s of its group runs", j.name, m.label, other.label)
		}
	}
	j.busy++
	j.started++
	for _, m := range batch {
		j.running[m.group] = m
		m.runs++
		if m.lastDelivery != nil && m.lastDelivery.job == j {
			w.judgeLastCopy(m)
		}
		w.judgeNotSent(m)
	}
}

// judgeFinish notes the result of a handler. Outside a transaction, that is when a message takes effect.
func (w *world) judgeFinish(j *job, batch []*message, err error) {
	j.busy--
	for _, m := range batch {
		w.event(m.label, "the handler of %s returns %v for %s (group %q)", j.name, err, m.label, m.group)
		delete(j.running, m.group)
		j.finished++
		j.lastSucceeded[m] = err == nil
		if err == nil && !m.succeeded && !m.to.transacted {
			w.judgeOrder(j, m)
		}
		if err == nil && !m.to.transacted {
			j.unaccepted[m] = j.lastLink
		}
		if handsBack(err) {
			m.handedBack++
			j.goesOnWithout[m] = true
		}
		m.succeeded = m.succeeded || err == nil
	}
}

// judgeOrder checks that the earlier messages of a group have taken effect, or are given up.
func (w *world) judgeOrder(j *job, m *message) {
	for e := m.previous; e != nil; e = e.previous {
		if e.left || e.requeued || !m.to.transacted && (e.succeeded || e.doomed) {
			continue
		}
		ahead := slices.ContainsFunc(m.aheadOf, func(o overtaken) bool { return o.message == e && o.at == j })
		wereApart := slices.ContainsFunc(m.aheadOf, func(o overtaken) bool { return o.message == e && o.elsewhere })
		switch {
		case w.allows(groupGoesOn, j.goesOnWithout[e] || ahead && e.handedBack > 0):
		case w.allows(brokerHasNoGroups, ahead && wereApart && !w.quirks.assignsGroups):
		case w.allows(lossReorders, ahead && w.quirks.returnsBehind && (e.returnedByLoss || m.returnedByLoss)):
		case w.allows(sortReorders, w.quirks.returnsBehind && j.hasLostLink && j.deliveryCounts[m] > j.deliveryCounts[e]):
		case w.allows(tooManyReturned, ahead && e.partlyTaken):
		case w.allows(limitPreventsCatchUp, ahead && e.takenNearLimit):
		case w.allows(firstArrivesAtStop, ahead && e.takenAtStop):
		case w.allows(outputsFollowDelivery, ahead && e.returnedByRollback):
		default:
			w.trace.alsoAbout = e
			w.fail(groupsInOrder, m, "%s has overtaken %s of group %s (the broker has delivered it ahead: %t)", m.label, e.label, m.group, ahead)
			return
		}
	}
}
