package amqpjms

import (
	"fmt"
	"hash/crc64"
	"slices"
	"time"
)

const (
	// A message that came back n times is held for n steps before it returns to the broker again.
	paceStep  = 25 * time.Millisecond
	paceLimit = 10 * time.Second

	// returnLimit is how long a run expects a returned message. The broker may have dropped it, or
	// given it to another consumer.
	returnLimit = 3 * time.Second
)

// pace returns how long to hold a message before it returns to the broker.
func (j *work) pace() time.Duration { return min(time.Duration(j.returns)*paceStep, paceLimit) }

// An absence is a message that was returned to the broker and has not come back yet.
type absence struct {
	returns int
	place   *work // keeps the message's place at the head of its group, or nil
	timer   *time.Timer
}

// expect notes that j is about to return to the broker. With keepPlace, its group waits for it.
// r.mu is held.
func (r *workRun) expect(j *work, keepPlace bool) {
	sum := fingerprint(j.view)
	a := &absence{returns: j.returns + 1}
	if keepPlace {
		a.place = j
	}
	r.absent[sum] = append(r.absent[sum], a)
	a.timer = time.AfterFunc(returnLimit, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.forget(sum, a) && a.place != nil {
			r.queue.remove(a.place)
			r.start()
		}
	})
}

// forget removes an absence, and reports whether it was still there. r.mu is held.
func (r *workRun) forget(sum uint64, a *absence) bool {
	a.timer.Stop()
	alike := r.absent[sum]
	switch i := slices.Index(alike, a); {
	case i < 0:
		return false
	case len(alike) == 1:
		delete(r.absent, sum)
	default:
		r.absent[sum] = slices.Delete(alike, i, i+1)
	}
	return true
}

// forgetAll stops expecting messages, and frees their groups. r.mu is held.
func (r *workRun) forgetAll() {
	for _, alike := range r.absent {
		for _, a := range alike {
			a.timer.Stop()
			if a.place != nil {
				r.queue.remove(a.place)
			}
		}
	}
	clear(r.absent)
}

// enqueue adds a received message to the queue, in its old place if that was kept. r.mu is held.
func (r *workRun) enqueue(j *work) {
	if len(r.absent) > 0 {
		sum := fingerprint(j.view)
		i := slices.IndexFunc(r.absent[sum], func(a *absence) bool { return a.place == nil || a.place.key == j.key })
		if i >= 0 {
			a := r.absent[sum][i]
			r.forget(sum, a)
			j.returns = a.returns
			if a.place != nil {
				a.place.delivery = j.delivery
				r.queue.resume(a.place)
				return
			}
		}
	}
	r.queue.add(j)
}

// fingerprint identifies a message over its deliveries by parts that brokers must not change
// [amqp 3.2]. The id is not enough, as messages need not have one.
func fingerprint(v View) uint64 {
	h := crc64.New(crc64.MakeTable(crc64.ECMA))
	id, _ := v.MessageID()
	correlation, _ := v.CorrelationID()
	sequence, _ := v.GroupSeq()
	fmt.Fprintln(h, id, correlation, sequence)
	if v.raw != nil {
		h.Write(v.raw.ApplicationProperties)
		h.Write(v.raw.Body)
		return h.Sum64()
	}
	m := v.message()
	for _, data := range m.Data {
		h.Write(data)
	}
	fmt.Fprintf(h, "%x %x %x", m.ApplicationProperties, m.Value, m.Sequence)
	return h.Sum64()
}
