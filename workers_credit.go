package amqpjms

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms/internal/window"
)

const (
	// drainLimit is how long Run waits for the answer to a drain. ActiveMQ and Artemis drain but do not
	// answer.
	drainLimit = 100 * time.Millisecond

	// catchUpSilence is how long a broker must leave credit unused to count as having no more messages.
	catchUpSilence = 500 * time.Millisecond
)

// A workFlow is the part of a run that decides when to ask for messages. The run's lock guards it.
type workFlow struct {
	window          *window.Window
	held, bytes     int       // received and not settled
	credit          int       // unused credit of the link
	retrying, paced int       // of the held messages
	progressed      time.Time // when a message was last settled, or none was held
	flowed          time.Time // when credit was last issued or used
	draining        bool      // issue no more credit
	widening        *time.Timer
	caring          *time.Timer
}

// load describes the held messages. r.mu is held.
func (r *workRun) load() window.Load {
	return window.Load{Held: r.held, Bytes: r.bytes, Active: len(r.running), Paced: r.paced, Idle: r.queue.free > 0}
}

// issueCredit asks for as many messages as the window has room for. It waits until that at least
// doubles the credit, so that few frames keep messages coming. r.mu is held.
func (r *workRun) issueCredit() error {
	if r.draining {
		return nil
	}
	load := r.load()
	r.full = load.Idle && r.held >= r.window.Limit(load)
	if room := r.window.Size(load) - r.held - r.credit; room > 0 && room >= r.credit {
		r.credit, r.flowed = r.credit+room, time.Now()
		return r.link.IssueCredit(uint32(room))
	}
	if r.credit <= 0 && load.Waiting() > 0 && !r.full && r.widening == nil {
		r.widening = r.after(window.WidenEvery, func() {
			r.widening = nil
			r.window.Widen()
		})
	}
	return nil
}

// arrived counts a received message. r.mu is held.
func (r *workRun) arrived(j *work) {
	if r.flowed = time.Now(); r.held == 0 {
		r.progressed = r.flowed
	}
	r.credit, r.held, r.bytes = r.credit-1, r.held+1, r.bytes+j.size
	r.window.Arrived(window.Arrival{Bytes: j.size, Delivery: j.count, Grouped: !j.key.IsZero()})
	if r.window.Careful() && r.caring == nil {
		r.caring = r.after(window.CareLimit, r.window.EndCare)
	}
}

// settled counts a message that is no longer held. r.mu is held.
func (r *workRun) settled(d *delivery) {
	r.held, r.bytes = r.held-1, r.bytes-d.size
	if d.retries > 0 {
		r.retrying--
	}
	if d.paced {
		r.paced--
	}
}

// deliveries returns how often a message was delivered, this time included. Unlike JMSXDeliveryCount,
// it includes the releases that RabbitMQ counts.
func (p *Peer) deliveries(v View) int {
	n := max(int(v.DeliveryCount()), 1)
	if !p.marksReleases() || v.raw == nil || v.raw.Header.FirstAcquirer.v {
		return n
	}
	earlier, _ := v.Annotation("x-delivery-count").Long() // only a quorum queue has it
	return max(n, 2, int(min(earlier, math.MaxInt16))+1)
}

// catchUp takes the broker's returned messages without handling them, until a new one comes, the
// window is at its limit, or the broker falls silent. It asks for none while it holds none.
func (r *workRun) catchUp(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(catchUpSilence, cancel)
	defer silence.Stop()
	r.awaitState(ctx, func() bool {
		if !r.window.Behind() {
			return true
		}
		if r.held > 0 {
			r.window.EndCare()
			if err := r.issueCredit(); err != nil {
				r.lose(err)
			}
		}
		silence.Reset(catchUpSilence - time.Since(r.flowed))
		return r.credit <= 0
	})
}

// restoreOrder catches up and sorts the messages before handlers start; see window.Shuffled.
func (r *workRun) restoreOrder(ctx context.Context) {
	r.catchUp(ctx)
	r.mu.Lock()
	defer r.unlock()
	held := r.queue.rest()
	slices.SortStableFunc(held, func(a, b *work) int { return b.count - a.count })
	for _, j := range held {
		r.queue.add(j)
	}
	r.sorting = false
	r.start()
}

// withdrawCredit takes back the unused credit, so that released messages do not return on this link.
// If they did and were released again, a quorum queue of RabbitMQ would put them after the others.
func (r *workRun) withdrawCredit(ctx context.Context) {
	r.mu.Lock()
	r.draining = true
	r.unlock()
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	_ = r.link.DrainCredit(ctx, nil) // if the link is lost, settling fails too
}
