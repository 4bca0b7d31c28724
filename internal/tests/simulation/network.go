package simulation

import (
	"sync"
	"time"
)

func (n networkPlan) timeFor(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / time.Duration(n.bandwidth)
}

// congestedAfter is how long one direction must be busy at least, if a question and its answer take attachLimit.
const congestedAfter = attachLimit / 2

// A pipe is one direction of a connection. Its bytes wait in a buffer, leave in segments at the pace of
// the bandwidth, and arrive after the delay.
type pipe struct {
	*world
	changed *sync.Cond
	arrive  func([]byte) // gets nil for the end of the stream

	buffer       []byte
	flying       []segment
	stalledUntil time.Duration
	closed       bool // the stream ends after the buffer
	broken       bool // nothing more arrives

	busySince, sentAt time.Duration // when it last began to send without a pause, and when the last segment left
	congestedAt       time.Duration // the last time at which it had been sending for congestedAfter

	written, arrived int              // bytes so far
	awaited          []awaitedArrival // oldest first
}

// An awaitedArrival is a call that is due once so many bytes have arrived.
type awaitedArrival struct {
	bytes int
	call  func()
}

type segment struct {
	bytes   []byte
	arrives time.Duration
}

func (w *world) newPipe(arrive func([]byte)) *pipe {
	p := &pipe{world: w, changed: sync.NewCond(&w.mu), arrive: arrive}
	go w.locked(p.send)
	go w.locked(p.carry)
	return p
}

func (p *pipe) write(b []byte) {
	p.buffer, p.written = append(p.buffer, b...), p.written+len(b)
	p.changed.Broadcast()
}

// afterArrival calls f when the bytes that were written so far have arrived. Some must still be on their way. If
// they are lost, f is never called.
func (p *pipe) afterArrival(f func()) { p.awaited = append(p.awaited, awaitedArrival{p.written, f}) }

func (p *pipe) close() {
	p.closed = true
	p.changed.Broadcast()
}

// sever loses all bytes that have not arrived.
func (p *pipe) sever() {
	p.broken = true
	p.changed.Broadcast()
}

func (p *pipe) stall(d time.Duration) { p.stalledUntil = max(p.stalledUntil, p.now()+d) }

// send moves the bytes of the buffer onto the wire. A segment is what leaves in a quarter of a second.
func (p *pipe) send() {
	for ended := false; !ended && !p.broken; {
		if len(p.buffer) == 0 && !p.closed {
			p.changed.Wait()
			continue
		}
		n := min(len(p.buffer), p.network.bandwidth/4)
		if p.now() > p.sentAt {
			p.busySince = p.now()
		}
		p.sleep(p.network.timeFor(n))
		for p.now() < p.stalledUntil {
			p.sleep(p.stalledUntil - p.now())
		}
		p.sentAt = p.now()
		if p.sentAt-p.busySince >= congestedAfter {
			p.congestedAt = p.sentAt
		}
		s := segment{arrives: p.now() + p.network.delay}
		ended = n == 0
		if !ended {
			s.bytes, p.buffer = p.buffer[:n:n], p.buffer[n:]
		}
		p.flying = append(p.flying, s)
		p.changed.Broadcast()
	}
}

// carry hands over each segment when it is due.
func (p *pipe) carry() {
	for !p.broken {
		switch {
		case len(p.flying) == 0:
			p.changed.Wait()
		case p.flying[0].arrives > p.now():
			p.sleep(p.flying[0].arrives - p.now())
		default:
			s := p.flying[0]
			p.flying = p.flying[1:]
			if s.bytes == nil {
				p.sever()
			}
			p.arrive(s.bytes)
			p.arrived += len(s.bytes)
			for ; len(p.awaited) > 0 && p.awaited[0].bytes <= p.arrived; p.awaited = p.awaited[1:] {
				p.awaited[0].call()
			}
		}
	}
}
