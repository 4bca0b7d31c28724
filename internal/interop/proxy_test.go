//go:build interop

package interop

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A faultProxy stands between clients and a broker, and breaks their connections on demand.
type faultProxy struct {
	hostPort string

	mu   sync.Mutex
	open map[*proxied]struct{}
}

// A proxied is one connection through a faultProxy.
type proxied struct {
	client, broker net.Conn
	latency        time.Duration
	silent         atomic.Bool
	halfOpen       atomic.Bool // the broker's side outlasts the client's
}

// proxyTaps see the bytes of a connection before they are passed on. Either may be nil.
type proxyTaps struct{ toBroker, toClient func([]byte) }

func withoutTaps() proxyTaps { return proxyTaps{} }

// bandwidth returns a tap that lets through so many bytes in a second.
func bandwidth(bytesPerSecond int) func([]byte) {
	return func(b []byte) { time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(bytesPerSecond)) }
}

// startFaultProxy runs a proxy until the test ends. It calls tap for each new connection.
func startFaultProxy(t testing.TB, target string, tap func() proxyTaps) *faultProxy {
	t.Helper()
	return startSlowProxy(t, target, 0, tap)
}

// startSlowProxy is like startFaultProxy, and adds latency in each direction. It reads on while bytes
// wait, so the latency does not limit throughput.
func startSlowProxy(t testing.TB, target string, latency time.Duration, tap func() proxyTaps) *faultProxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := &faultProxy{hostPort: listener.Addr().String(), open: map[*proxied]struct{}{}}
	var accepting, relaying sync.WaitGroup
	accepting.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			broker, err := net.DialTimeout("tcp", target, patience)
			if err != nil {
				client.Close()
				continue
			}
			c, taps := &proxied{client: client, broker: broker, latency: latency}, tap()
			p.mu.Lock()
			p.open[c] = struct{}{}
			p.mu.Unlock()
			brokerEnded := make(chan struct{})
			relaying.Go(func() {
				defer close(brokerEnded)
				c.relay(client, broker, taps.toClient)
				if !c.silent.Load() {
					c.close()
				}
			})
			relaying.Go(func() {
				c.relay(broker, client, taps.toBroker)
				if c.halfOpen.Load() {
					<-brokerEnded
				}
				c.close()
				p.mu.Lock()
				defer p.mu.Unlock()
				delete(p.open, c)
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		accepting.Wait()
		p.cut()
		relaying.Wait()
	})
	return p
}

func (c *proxied) relay(to io.Writer, from io.Reader, tap func([]byte)) {
	if c.latency > 0 {
		late := &lateWriter{to: to, latency: c.latency}
		defer late.writing.Wait()
		to = late
	}
	for b := make([]byte, 32<<10); ; {
		n, err := from.Read(b)
		if tap != nil {
			tap(b[:n])
		}
		if err == nil && !c.silent.Load() {
			_, err = to.Write(b[:n])
		}
		if err != nil {
			return
		}
	}
}

func (c *proxied) close() {
	c.client.Close()
	c.broker.Close()
}

func (p *faultProxy) each(f func(*proxied)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.open {
		f(c)
	}
}

// cut closes the open connections.
func (p *faultProxy) cut() { p.each((*proxied).close) }

// silence drops all further bytes of the open connections. They stay open until the client gives up.
func (p *faultProxy) silence() { p.each(func(c *proxied) { c.silent.Store(true) }) }

// resetClients closes the open connections for their clients. The broker notices only after a while, and
// what it sends until then is lost.
func (p *faultProxy) resetClients(noticedAfter time.Duration) {
	p.each(func(c *proxied) {
		c.halfOpen.Store(true)
		c.silent.Store(true)
		c.client.Close()
		time.AfterFunc(noticedAfter, c.close)
	})
}

// cutHalfOpen lets the broker notice an earlier resetClients now.
func (p *faultProxy) cutHalfOpen() {
	p.each(func(c *proxied) {
		if c.halfOpen.Load() {
			c.close()
		}
	})
}

// idle reports whether no connection is open.
func (p *faultProxy) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open) == 0
}

// startSerialProxy returns the address of a proxy that passes on one connection at a time. When a client has
// gone, the next one waits until the broker has closed its side too.
func startSerialProxy(t testing.TB, target string) (hostPort string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var running sync.WaitGroup
	serve := func(client net.Conn) {
		defer client.Close()
		broker, err := net.DialTimeout("tcp", target, patience)
		if err != nil {
			return
		}
		defer broker.Close()
		stop := context.AfterFunc(t.Context(), func() { broker.Close() })
		defer stop()
		running.Go(func() {
			_, _ = io.Copy(broker, client)
			_ = broker.(*net.TCPConn).CloseWrite()
		})
		_, _ = io.Copy(client, broker)
		_, _ = io.Copy(io.Discard, broker) // what the client did not live to read
	}
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			serve(client)
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

// A lateWriter passes on each write after a latency, in order. Write never blocks.
type lateWriter struct {
	to      io.Writer
	latency time.Duration
	writing sync.WaitGroup // the goroutine that runs while queue is not empty

	mu    sync.Mutex
	queue []lateWrite
	err   error // of an earlier write
}

type lateWrite struct {
	due  time.Time
	data []byte
}

func (w *lateWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return 0, w.err
	}
	w.queue = append(w.queue, lateWrite{time.Now().Add(w.latency), bytes.Clone(b)})
	if len(w.queue) == 1 {
		w.writing.Go(w.drain)
	}
	return len(b), nil
}

func (w *lateWriter) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 && w.err == nil {
		next := w.queue[0]
		w.mu.Unlock()
		time.Sleep(time.Until(next.due))
		_, err := w.to.Write(next.data)
		w.mu.Lock()
		w.queue, w.err = w.queue[1:], err
	}
}
