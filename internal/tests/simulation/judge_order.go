package simulation

// judgeStart checks that a job runs no two handlers for a group at once.
func (w *world) judgeStart(j *job, batch []*message) {
	if j.running == nil {
		j.running, j.lastSucceeded = map[string]*message{}, map[*message]bool{}
	}
	for _, m := range batch {
		if other := j.running[m.group]; other != nil && m.group != "" {
			w.fail(groupsInOrder, m, "%s starts %s while %s of its group runs", j.name, m.label, other.label)
		}
	}
	j.busy++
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
			w.judgeOrder(m)
		}
		if handsBack(err) {
			m.handedBack++
		}
		m.succeeded = m.succeeded || err == nil
	}
}

// judgeOrder checks that the earlier messages of a group have taken effect, or are given up.
func (w *world) judgeOrder(m *message) {
	q := w.queues[m.to.name]
	for e := m.previous; e != nil; e = e.previous {
		switch {
		case e.left, e.requeued, !m.to.transacted && (e.succeeded || e.doomed):
		case w.allows(groupGoesOn, e.handedBack > 0):
		case w.allows(brokerHasNoGroups, m.ahead && !w.quirks.assignsGroups && q.wasShared):
		case w.allows(lossReorders, w.quirks.returnsBehind && q.lostLink):
		case w.allows(tooManyReturned, m.ahead && q.partlyTaken):
		case w.allows(firstArrivesAtStop, m.ahead && q.takenAtStop):
		case w.allows(outputsFollowDelivery, m.ahead && q.rolledBack):
		default:
			w.trace.alsoAbout = e
			w.fail(groupsInOrder, m, "%s has overtaken %s of group %s (the broker has delivered it ahead: %t)", m.label, e.label, m.group, m.ahead)
			return
		}
	}
}
