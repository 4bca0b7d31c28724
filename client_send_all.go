package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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
	var started int
	err := c.onConnection(ctx, p.Destination, func(k *connection) (err error) {
		clear(results)
		started, err = c.sendAll(ctx, k, p, ms, results)
		return err
	})
	rest := err
	if started > 0 || slices.ContainsFunc(results, func(r SendResult) bool { return r.Err != nil }) {
		rest = notSent(p.Destination, cmp.Or(ctx.Err(), errors.New("another message failed first")))
	}
	for i := range results {
		switch r := &results[i]; {
		case r.Err == nil && i >= started:
			*r = SendResult{Err: rest}
		case r.Err != nil && !errors.Is(r.Err, ErrOutcomeUnknown):
			*r = SendResult{Err: notSent(p.Destination, r.Err)}
		}
		c.sends.add(1, results[i].Err)
	}
	return results, err
}

// sendAll is one try of SendAll. It sets the results of the messages that it has started, or the error
// of the one that fails its check.
func (c *Client) sendAll(ctx context.Context, k *connection, p Producer, ms []*Message, results []SendResult) (started int, _ error) {
	fail := func(i int, err error) error {
		results[i].Err = err
		return fmt.Errorf("message at index %d: %w", i, err)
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
		if err == nil {
			err = cmp.Or(ctx.Err(), k.checkDelay(ctx, encoded))
		}
		if err != nil {
			return 0, fail(i, err)
		}
		if len(encoded) > size {
			largest, size = i, len(encoded)
		}
	}
	s := k.holdSender(senderKey{to: p.Destination})
	defer k.releaseSender(s)
	if err := s.await(ctx); err != nil {
		return 0, err
	}
	if err := s.fits(size); err != nil {
		return 0, fail(largest, err)
	}
	var first error
	var arrived bool // or may have
	k.transferAll(ctx, s, len(ms), encode, func(i int, err error) bool {
		if err = c.published(p.Destination, err); err != nil {
			first = cmp.Or(first, fail(i, err))
		}
		started, arrived = i+1, arrived || err == nil || errors.Is(err, ErrOutcomeUnknown)
		return err == nil
	})
	if first != nil && arrived {
		return started, &overruled{"amqpjms: some messages may have arrived; " + first.Error(), ErrOutcomeUnknown, first}
	}
	return started, first
}

// overruled is the error of several messages, whose fate differs from that of the one that caused it.
// It matches whatever the cause matches, but of ErrNotSent and ErrOutcomeUnknown only its own.
type overruled struct {
	text  string
	fate  reason
	cause error
}

func (e *overruled) Error() string      { return e.text }
func (e *overruled) As(target any) bool { return errors.As(e.cause, target) }
func (e *overruled) Is(target error) bool {
	if target == ErrNotSent || target == ErrOutcomeUnknown {
		return target == e.fate
	}
	return errors.Is(e.cause, target)
}

// transferAll is like transfer for n messages on an attached sender. It reports their results in order,
// and starts no more once report returns false. Those without a report have not left, and come after
// one that failed. message is called on another goroutine, and may reuse its bytes.
func (k *connection) transferAll(ctx context.Context, s *sender, n int, message func(i int) ([]byte, error), report func(i int, err error) bool) {
	starting, stop := context.WithCancel(ctx)
	defer stop()
	p := &pipeline{flights: make(chan flight, min(n, maxInFlight-2))} // and one at each end
	go p.feed(ctx, starting, k, s, n, message)
	i := 0
	for f, ok := p.next(ctx); ok; f, ok = p.next(ctx) {
		if f.err == nil {
			f.err = k.awaitTransfer(ctx, s, &f.receipt)
		}
		if !report(i, f.err) {
			stop()
		}
		i++
	}
	if err := ctx.Err(); err != nil {
		stop()
		p.mu.Lock()
		defer p.mu.Unlock()
		for ; i < p.handed; i++ {
			report(i, outcomeUnknown(err))
		}
		if i < n {
			report(i, err)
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

// A flight is a message that has left, or the reason why it has not.
type flight struct {
	receipt amqp.SendReceipt
	err     error
}

// feed starts transfers until starting ends or one fails. Its flights are wanted until ctx ends.
func (p *pipeline) feed(ctx, starting context.Context, k *connection, s *sender, n int, message func(i int) ([]byte, error)) {
	defer close(p.flights)
	p.mu.Lock()
	defer p.mu.Unlock()
	var f flight
	for i := 0; i < n && f.err == nil && starting.Err() == nil; i++ {
		var encoded []byte
		if encoded, f.err = message(i); f.err == nil {
			f.err = s.takeTurn(starting, len(encoded))
		}
		if f.err == nil {
			p.handed++
			p.mu.Unlock()
			f.receipt, f.err = k.handOver(s, encoded)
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
