package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Status is a snapshot of a [Client], for probes and metrics. Its counts start at Dial.
type Status struct {
	// Err is nil when the Client is connected, and every consumer is attached and not stalled.
	Err error

	Address    string // host and port of the connection, or of the last one
	Reconnects int64

	// These count messages by the result of sending: nil, [ErrNotSent] or [ErrOutcomeUnknown]. They
	// include requests, replies and dead letters.
	Sent, NotSent, Unknown int64

	// Blocked is how long the oldest waiting send has waited for the broker to take more, or 0 if none
	// waits. It does not affect Err. Waiting for a connection or an outcome does not count.
	Blocked time.Duration

	Consumers []ConsumerStatus // those that run now, oldest first
}

// A ConsumerStatus is a snapshot of a call of [Client.Consume]. Its counts start with that call.
type ConsumerStatus struct {
	Consumer Consumer // as it was passed

	// Err says why the consumer is not attached, or that it is stalled: messages wait for a retry or keep
	// coming back after [ErrRedeliver], no more can be held, and none was finished for 30 s.
	Err error

	Held    int   // messages that are received and not settled
	Handled int64 // messages that were handled and settled
	Retried int64 // messages that were kept for another attempt, at each failure
	GivenUp int64

	Busy time.Duration // how long the oldest running handler has run
}

// Status returns the state of the Client now. It does not wait for the network or for a handler.
func (c *Client) Status() Status {
	c.mu.Lock()
	k, outage, consumers := c.conn, c.outage, slices.Clone(c.monitors)
	s := Status{Address: k.address, Reconnects: c.reconnects}
	c.mu.Unlock()
	s.Sent, s.NotSent, s.Unknown = c.sends.sent.Load(), c.sends.notSent.Load(), c.sends.unknown.Load()
	s.Blocked = k.transport.Blocked()
	down := context.Cause(c.life)
	if down == nil && k.lost() {
		down = fmt.Errorf("amqpjms: not connected: %w", escaped(cmp.Or(outage, k.lossError())))
	}
	var errs []error
	for _, m := range consumers {
		consumer := m.status()
		consumer.Err = cmp.Or(down, consumer.Err)
		s.Consumers, errs = append(s.Consumers, consumer), append(errs, consumer.Err)
	}
	s.Err = cmp.Or(down, errors.Join(errs...))
	return s
}

// sendCounts counts messages by the result of sending.
type sendCounts struct{ sent, notSent, unknown atomic.Int64 }

func (c *sendCounts) add(n int, f fate) {
	switch f {
	case fateSent:
		c.sent.Add(int64(n))
	case fateUnknown:
		c.unknown.Add(int64(n))
	default:
		c.notSent.Add(int64(n))
	}
}

// A monitor follows one call of Consume over all its attaches.
type monitor struct {
	from Consumer
	*workTally
	run atomic.Pointer[workRun] // nil between attaches

	mu  sync.Mutex // guards the fields below
	err error      // why the consumer is not attached
}

// report notes that the consumer is attached, or else why it is not.
func (m *monitor) report(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = err
}

func (m *monitor) status() ConsumerStatus {
	s := ConsumerStatus{Consumer: m.from, Handled: m.handled.Load(), Retried: m.retried.Load(), GivenUp: m.givenUp.Load()}
	m.mu.Lock()
	if m.err != nil {
		s.Err = fmt.Errorf("not attached: %w", m.err)
	}
	m.mu.Unlock()
	if r := m.run.Load(); r != nil {
		var err error
		s.Held, s.Busy, err = r.describe()
		s.Err = cmp.Or(err, s.Err)
	}
	if s.Err != nil {
		s.Err = fmt.Errorf("amqpjms: consume from %s: %w", quoteDestination(m.from.Destination), escaped(s.Err))
	}
	return s
}
