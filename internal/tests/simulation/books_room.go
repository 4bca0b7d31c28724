package simulation

import "time"

// blockedAfter is what the broker sees at least of the 5 s for which a transaction waits.
const blockedAfter = 4900 * time.Millisecond

// noteCrowding notes that a queue has long been full, and for which Clients through no fault of their own.
func (w *world) noteCrowding(q *queue) {
	full := w.lasted(q, nil, q.isFull(nil))
	if full >= blockedAfter {
		q.blockedAt = w.now()
	}
	for _, c := range w.clients {
		crowded := w.lasted(q, c, q.isCrowded(c))
		if crowded >= blockedAfter {
			q.crowdedAt[c] = w.now()
		}
	}
}

// lasted returns for how long a queue has had no room for a Client, or for anybody if that is nil. It
// notes whether that goes on.
func (w *world) lasted(q *queue, c *client, goesOn bool) time.Duration {
	since, was := q.crowdedSince[c]
	if !was {
		since = w.now()
	}
	q.crowdedSince[c] = since
	if !goesOn {
		delete(q.crowdedSince, c)
	}
	return w.now() - since
}

// isCrowded reports whether a queue is full without a Client's uncommitted messages, or if other Clients
// leave too little room for the work of one of its handlers or calls.
func (q *queue) isCrowded(c *client) bool {
	if full := q.isFull(c); full || !q.isFull(nil) {
		return full
	}
	others := q.taken(c) - q.bytes
	for conn := range q.connections {
		for _, t := range conn.transactions {
			if conn.socket.client == c && others > 0 && q.bytes+others+t.firstUnitIn(q) >= q.limit {
				return true
			}
		}
	}
	return false
}

// firstUnitIn returns the bytes that a transaction has in a queue for the first input with outputs there.
// For Transact, which has no inputs, these are all.
func (t *transaction) firstUnitIn(q *queue) (bytes int) {
	var first *entry
	for _, a := range t.posted {
		if a.queue == q && first == nil {
			first = a.entry
		}
		if a.queue == q && a.entry.input == first.input {
			bytes += a.entry.bytes
		}
	}
	return bytes
}

// wasCrowded reports whether the destination of a message has had no room for a Client since a time.
func (w *world) wasCrowded(m *message, c *client, since time.Duration) bool {
	q := w.queues[m.to.name]
	w.noteCrowding(q)
	return q.crowdedAt[c] > since
}

// wasBlocked reports whether the destination of a message has long been full during a call.
func (w *world) wasBlocked(m *message, k *call) bool {
	q := w.queues[m.to.name]
	w.noteCrowding(q)
	return q.blockedAt >= k.began+blockedAfter
}
