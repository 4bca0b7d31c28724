package transport

import (
	"context"
	"crypto/tls"
	"net"
	"syscall"
	"time"
)

// lateLimit is how long the reader may take to notice that its deadline has passed.
const lateLimit = 200 * time.Millisecond

// SetDeadline sets the deadline of reads and writes. The deadline of reads is not renewed.
func (c *Conn) SetDeadline(t time.Time) error {
	_ = c.SetWriteDeadline(t) // cannot fail
	c.readTimeout.Store(0)
	return c.setReadDeadline(t)
}

// SetReadDeadline gives each further read of the socket as much time as is left until t. go-amqp sets its idle
// timeout before it calls [Conn.Read], and that call can last for as long as messages and heartbeats arrive.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.readTimeout.Store(int64(time.Until(t)))
	return c.setReadDeadline(t)
}

// renewReadDeadline restarts the idle timeout. Passing go-amqp a heartbeat would do that too, but go-amqp keeps
// each heartbeat in memory until it gets another kind of frame.
func (c *Conn) renewReadDeadline() {
	if timeout := time.Duration(c.readTimeout.Load()); timeout > 0 {
		_ = c.setReadDeadline(time.Now().Add(timeout)) // a tunnel may have no deadlines
	}
}

// setReadDeadline sets the deadline of the socket, and notes it for [Conn.AwaitLateReader].
func (c *Conn) setReadDeadline(t time.Time) error {
	err := c.Conn.SetReadDeadline(t)
	if err == nil && isSocket(c.Conn) {
		c.readDeadline.Store(int64(max(t.Sub(c.began), 0)))
	}
	return err
}

// isSocket reports whether conn is a socket of the system, with or without TLS. Any other connection may ignore deadlines.
func isSocket(conn net.Conn) bool {
	if secured, ok := conn.(*tls.Conn); ok {
		return isSocket(secured.NetConn())
	}
	_, ok := conn.(syscall.Conn)
	return ok
}

// AwaitLateReader gives the reader a moment to notice a deadline that has passed. After the process was frozen, a caller can
// run before the reader, and would write to a connection that is about to end. The wait is over once the reader has ended
// the connection, or has found bytes and set a new deadline.
//
// It polls, so that the usual read and call pay only for an atomic value, and so that the reader can also get to an
// end of the stream behind those bytes.
func (c *Conn) AwaitLateReader(ctx context.Context) {
	deadline := c.readDeadline.Load()
	if deadline == 0 || time.Since(c.began) < time.Duration(deadline) {
		return
	}
	// The limit outlasts this call, so that later calls do not wait in vain for the same deadline.
	time.AfterFunc(lateLimit, func() { c.readDeadline.CompareAndSwap(deadline, 0) })
	for c.readDeadline.Load() == deadline {
		select {
		case <-time.After(time.Millisecond):
		case <-c.over:
			return
		case <-ctx.Done():
			return
		}
	}
	c.AwaitLateReader(ctx) // the reader may have computed its new deadline before the freeze
}

// SetWriteDeadline gives each further write as much time as is left until t, because the Conn also sends
// frames long after go-amqp's last. A time that has passed means no limit: go-amqp sets that for each
// heartbeat if its WriteTimeout is turned off.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timeout = max(time.Until(t), 0)
	return nil
}
