package amqpjmstest

import (
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// A socket is a client's end of a connection. Write runs the broker, whose answers wait for Read. So
// the broker needs no goroutine, and never waits for a client.
//
// It ignores deadlines. A connection cannot fall silent, and its heartbeats would slow down a long sleep
// in virtual time, and hide a deadlock from synctest.
type socket struct {
	conn *connection

	// The broker's lock guards these.
	closed   bool // by the client
	readable sync.Cond
	written  []byte           // the start of the client's next frame
	unread   []protocol.Frame // from the broker
	reading  []byte           // the rest of the frame that Read has begun
}

func newSocket(c *connection) *socket {
	return &socket{conn: c, readable: sync.Cond{L: &c.broker.mu}}
}

// send passes a frame of the broker to the client.
func (s *socket) send(f protocol.Frame) {
	s.unread = append(s.unread, f)
	s.readable.Broadcast()
}

func (s *socket) Read(p []byte) (int, error) {
	s.conn.broker.mu.Lock()
	defer s.conn.broker.mu.Unlock()
	for len(s.reading) == 0 {
		switch {
		case s.closed:
			return 0, net.ErrClosed
		case len(s.unread) > 0:
			s.reading, s.unread[0] = s.unread[0], nil
			s.unread = s.unread[1:]
		case s.conn.ended:
			return 0, io.EOF
		default:
			s.readable.Wait()
		}
	}
	n := copy(p, s.reading)
	s.reading = s.reading[n:]
	return n, nil
}

// Write loses what it gets after the broker has ended the connection. The client learns of that by reading.
func (s *socket) Write(p []byte) (int, error) {
	s.conn.broker.lock()
	defer s.conn.broker.unlock()
	if s.closed {
		return 0, net.ErrClosed
	}
	for s.written = append(s.written, p...); !s.conn.ended; {
		f, rest := protocol.Cut(s.written)
		if f == nil {
			if len(s.written) > 0 && !s.conn.greeted && s.written[0] != 'A' { // TLS, for example
				s.conn.end()
			}
			return len(p), nil
		}
		s.written = rest
		s.conn.receive(slices.Clone(f)) // or one message that stays would keep all that came with it
	}
	s.written = nil
	return len(p), nil
}

func (s *socket) Close() error {
	s.conn.broker.lock()
	defer s.conn.broker.unlock()
	if !s.closed {
		s.closed = true
		s.conn.end()
	}
	return nil
}

func (*socket) SetDeadline(time.Time) error      { return nil }
func (*socket) SetReadDeadline(time.Time) error  { return nil }
func (*socket) SetWriteDeadline(time.Time) error { return nil }
func (*socket) LocalAddr() net.Addr              { return inMemory{} }
func (*socket) RemoteAddr() net.Addr             { return inMemory{} }

type inMemory struct{}

func (inMemory) Network() string { return "memory" }
func (inMemory) String() string  { return "amqpjmstest" }
