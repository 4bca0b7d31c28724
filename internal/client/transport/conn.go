package transport

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MinFrame is the smallest max-frame-size [amqp 2.7.1].
	MinFrame = 512

	// maxSentFrame caps outgoing transfer frames, unless the Conn's own max-frame-size is larger.
	maxSentFrame = 256 << 10

	// closeLimit is how long Close waits for the flush and the peer's close frame.
	closeLimit = time.Second
)

// A Conn carries messages, batches writes, and adapts go-amqp's frames as the package comment describes. Its first
// error is final, even a timeout.
type Conn struct {
	net.Conn

	// WornAfter is the frame threshold for [Link.Worn]. Tests may lower it before sending.
	WornAfter uint32

	in    reader
	began time.Time

	coordinators sync.Map // the set of names from Coordinate

	aliases, moved atomic.Uint64
	readTimeout    atomic.Int64 // a time.Duration; the read deadline is renewed only if this is positive
	readDeadline   atomic.Int64 // a time.Duration since c.began; 0 if no socket deadline is known
	peerClosed     atomic.Bool  // by a close frame
	acknowledges   atomic.Bool  // see AcknowledgeReads

	over     chan struct{} // closed when the peer has closed, or the connection has failed
	overAt   time.Time     // set before over is closed
	markOver func()
	flushed  chan struct{} // closed when the flusher has ended

	mu        sync.Mutex    // guards the fields below
	filled    sync.Cond     // the flusher has work
	wrote     chan struct{} // if not nil, closed when c.written or c.stopped changes
	gathered  uint64        // bytes that the flusher has taken from out
	written   uint64        // bytes written to the socket
	stopped   bool          // the flusher has ended
	partial   []byte        // an incomplete frame from go-amqp's last Write
	out       []byte        // frames that wait for the flusher
	answers   int           // flows in c.out that reply to the peer's frames
	owesWrite bool          // the peer may be waiting for a TCP ACK, which any outgoing frame carries
	timeout   time.Duration // of each write, or 0
	links     map[linkKey]*Link
	sessions  map[uint16]*session // by channel
	starved   []*Link             // senders waiting for room in c.out
	sentFrame int                 // maximum size of outgoing frames
	sentClose bool                // a close frame was written
	closing   bool
	err       error
	peer      Peer

	ignoresDrains bool // see IgnoreDrains
}

// A Peer holds details of the peer's handshake that go-amqp does not expose.
type Peer struct {
	Capabilities []string // offered in its open
	Sessions     int      // channel-max plus one
	MaxFrame     uint32
	Unauthorized bool // its SASL outcome refused the credentials
}

// Wrap returns a connection for amqp.NewConn. A received frame larger than maxFrame bytes is an error. Received
// messages are truncated to maxMessage bytes.
func Wrap(conn net.Conn, maxFrame, maxMessage int) *Conn {
	c := &Conn{Conn: conn, WornAfter: wornAfter, began: time.Now(), over: make(chan struct{}), flushed: make(chan struct{}), links: map[linkKey]*Link{}, sessions: map[uint16]*session{}}
	c.in = reader{from: bufio.NewReaderSize(conn, 2*max(maxFrame, largeRead)), maxFrame: maxFrame, maxMessage: maxMessage}
	c.in.links, c.in.sessions = map[linkKey]*Link{}, map[uint16]*session{}
	c.markOver = sync.OnceFunc(func() {
		c.overAt = time.Now()
		close(c.over)
	})
	c.filled.L = &c.mu
	go c.flush()
	return c
}

// Peer returns what is known of the peer so far.
func (c *Conn) Peer() Peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peer
}

// Over returns a channel that is closed when the connection fails or the peer closes it.
func (c *Conn) Over() <-chan struct{} { return c.over }

// OverAt returns when the [Conn.Over] channel was closed. Do not call it earlier.
func (c *Conn) OverAt() time.Time { return c.overAt }

// HungUp reports whether the peer ended the connection without a close frame, which go-amqp's errors can hide.
func (c *Conn) HungUp() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return IsHangUp(c.err) && !c.peerClosed.Load()
}

// IsHangUp reports whether a read or write failed because the peer closed or reset its socket. The errno for a reset
// varies by system, so any system call error except a timeout counts.
func IsHangUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, new(*os.SyscallError)) && !isTimeout(err)
}

// isTimeout is like os.IsTimeout, but also unwraps a tunnel's errors.
func isTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.As(err, &t) && t.Timeout()
}

// Moved returns how many message bytes have been read or queued for writing, on all links. The write queue is bounded,
// so the count stops growing soon after the network stalls.
func (c *Conn) Moved() uint64 { return c.moved.Load() }

// Close flushes and closes the connection. If a close frame was sent, Close waits for the peer's close, which shows
// that the peer has read everything and freed the client id. Close waits at most a second.
func (c *Conn) Close() error {
	defer time.AfterFunc(closeLimit, c.Abort).Stop()
	c.mu.Lock()
	c.closing = true
	c.sealAll()
	sentClose := c.sentClose
	c.mu.Unlock()
	c.filled.Signal()
	<-c.flushed
	if sentClose {
		<-c.over
	}
	c.Abort()
	return nil
}

// Abort closes the connection at once.
func (c *Conn) Abort() { c.AbortFor(net.ErrClosed) }

// AbortFor is like Abort, but reports reason to the connection's users.
func (c *Conn) AbortFor(reason error) { _ = c.fail(reason) }

// fail ends the connection, unblocks all its users, and returns the connection's first error.
func (c *Conn) fail(err error) error {
	c.mu.Lock()
	first := c.err == nil
	if first {
		c.err = err
		c.sealAll()
	}
	err = c.err
	c.mu.Unlock()
	c.markOver() // even if !first, as the first caller may not have got this far yet
	if first {
		c.filled.Signal()
		_ = c.Conn.Close() // err says more
	}
	return err
}

// wait blocks until the next broadcast on signal, or until ctx ends. Callers must recheck their condition.
// c.mu is held, except during the wait.
func (c *Conn) wait(ctx context.Context, signal *chan struct{}) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if *signal == nil {
		*signal = make(chan struct{})
	}
	changed := *signal
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-changed:
	case <-ctx.Done():
	}
	return nil
}

// broadcast wakes everyone waiting on signal. Conn.mu is held.
func broadcast(signal *chan struct{}) {
	if *signal != nil {
		close(*signal)
		*signal = nil
	}
}
