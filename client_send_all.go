package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
)

// maxInFlight is how many messages of one call may wait for their outcomes.
const maxInFlight = 1000

// A SendResult holds what [Client.Send] would have returned for one message.
type SendResult struct {
	Stamp Stamp
	Err   error
}

// SendAll sends messages in order, without waiting for each before the next. It checks them all before
// it sends any, and always returns a result for each. After the first failure it starts no further
// one, but up to 1,000 are already on their way and may succeed. It never changes its link once a
// message has left.
//
// The error is nil only if every result is. It matches [ErrNotSent] if no message can have arrived, and
// otherwise [ErrOutcomeUnknown].
func (c *Client) SendAll(ctx context.Context, p Producer, ms []*Message) ([]SendResult, error) {
	results := make([]SendResult, len(ms))
	if len(ms) == 0 {
		return results, nil
	}
	to, verdicts := p.Destination, make([]verdict, len(ms))
	all := c.onConnection(ctx, to, func(k *connection) verdict {
		clear(verdicts)
		return k.sendAll(ctx, p, ms, results, verdicts)
	})
	unstarted := all
	if slices.ContainsFunc(verdicts, func(v verdict) bool { return v != verdict{} }) {
		unstarted = fateKept.because(cmp.Or(ctx.Err(), errors.New("another message failed first")))
	}
	for i, v := range verdicts {
		if v = cmp.Or(v, unstarted); v.isNotSent() {
			results[i].Stamp = Stamp{}
		}
		results[i].Err = c.report(to, v)
	}
	if all.fate == fateUnknown {
		return results, &partialError{all.cause}
	}
	return results, all.err(to)
}

// sendAll is one try of SendAll, and returns a verdict that sums it up. It sets the stamps, and the
// verdicts of the messages that it has started, or of the one that fails its check.
func (k *connection) sendAll(ctx context.Context, p Producer, ms []*Message, results []SendResult, verdicts []verdict) verdict {
	fail := func(i int, v verdict) verdict {
		verdicts[i] = v
		return v.in("message at index " + strconv.Itoa(i))
	}
	// Encoding twice costs less than keeping the bytes of all messages.
	var buffer []byte
	encode := func(i int) (_ []byte, err error) {
		buffer, results[i].Stamp, err = k.encode(ctx, buffer[:0], p, ms[i], time.Now())
		return buffer, err
	}
	var largest, size int
	for i := range ms {
		encoded, err := encode(i)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return fail(i, fateKept.because(err))
		}
		if len(encoded) > size {
			largest, size = i, len(encoded)
		}
	}
	s := k.holdSender(senderKey{to: p.Destination})
	defer k.releaseSender(s)
	if err := s.await(ctx); err != nil {
		return fateKept.because(err)
	}
	if err := s.fits(size); err != nil {
		return fail(largest, fateKept.because(err))
	}
	all := verdict{fate: fateSent}
	var arrived bool // or may have
	s.transferAll(ctx, len(ms), encode, func(i int, v verdict) bool {
		if v = v.published(p.Destination); v.fate != fateSent && all.fate == fateSent {
			all = fail(i, v)
		}
		verdicts[i], arrived = v, arrived || !v.isNotSent()
		return v.fate == fateSent
	})
	if all.fate != fateSent && arrived {
		return fateUnknown.because(all.cause)
	}
	return all
}

// A partialError is the error of a call of which some messages may have arrived. It matches
// ErrOutcomeUnknown, and all that the first failure matches except ErrNotSent.
type partialError struct{ first error }

func (e *partialError) Error() string {
	return "amqpjms: some messages may have arrived; " + escaped(e.first).Error()
}
func (e *partialError) As(target any) bool { return errors.As(e.first, target) }
func (e *partialError) Is(target error) bool {
	return target == ErrOutcomeUnknown || target != ErrNotSent && errors.Is(e.first, target)
}

// transferAll is like transfer for n messages. It reports their verdicts in order, and starts no more once
// report returns false. Those without a report have not left, and come after one that failed. message is
// called on another goroutine, and may reuse its bytes.
func (s *sender) transferAll(ctx context.Context, n int, message func(i int) ([]byte, error), report func(i int, v verdict) bool) {
	starting, stop := context.WithCancel(ctx)
	defer stop()
	p := &pipeline{flights: make(chan flight, min(n, maxInFlight-2))} // and one at each end
	go p.feed(ctx, starting, s, n, message)
	i := 0
	for f, ok := p.next(ctx); ok; f, ok = p.next(ctx) {
		v := fateKept.because(f.err)
		if f.handed {
			v = s.decide(ctx, &f.receipt, f.err)
		}
		if !report(i, v) {
			stop()
		}
		i++
	}
	if err := ctx.Err(); err != nil {
		stop()
		p.mu.Lock()
		defer p.mu.Unlock()
		for ; i < p.handed; i++ {
			report(i, s.decide(ctx, nil, err))
		}
		if i < n {
			report(i, fateKept.because(err))
		}
	}
}

// A pipeline starts transfers on a goroutine of its own, as go-amqp may block and must not be cancelled.
type pipeline struct {
	flights chan flight

	// feed holds mu except while it waits in go-amqp. So whoever stops it and then gets mu knows that it
	// will touch no further message.
	mu     sync.Mutex
	handed int // messages that go-amqp has got
}

// A flight is the result of handOver, or the reason why a message did not get that far.
type flight struct {
	handed  bool
	receipt amqp.SendReceipt
	err     error
}

// feed starts transfers until starting ends or one fails. Its flights are wanted until ctx ends.
func (p *pipeline) feed(ctx, starting context.Context, s *sender, n int, message func(i int) ([]byte, error)) {
	defer close(p.flights)
	p.mu.Lock()
	defer p.mu.Unlock()
	var f flight
	for i := 0; i < n && f.err == nil && starting.Err() == nil; i++ {
		var encoded []byte
		if encoded, f.err = message(i); f.err == nil {
			f.err = s.takeTurn(starting, len(encoded))
		}
		if f.handed = f.err == nil; f.handed {
			p.handed++
			p.mu.Unlock()
			f.receipt, f.err = s.handOver(encoded)
			s.gate.leave()
			p.mu.Lock()
		} else if starting.Err() != nil {
			return
		}
		select {
		case p.flights <- f:
		case <-ctx.Done():
			return
		}
	}
}

func (p *pipeline) next(ctx context.Context) (f flight, ok bool) {
	select {
	case f, ok = <-p.flights:
	case <-ctx.Done():
	}
	return f, ok
}
