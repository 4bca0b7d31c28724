//go:build interop

package interop

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"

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
	silent         atomic.Bool
}

// proxyTaps see the bytes of a connection before they are passed on. Either may be nil.
type proxyTaps struct{ toBroker, toClient func([]byte) }

// startFaultProxy runs a proxy until the test ends. It calls tap for each new connection.
func startFaultProxy(t testing.TB, target string, tap func() proxyTaps) *faultProxy {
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
			c, taps := &proxied{client: client, broker: broker}, tap()
			p.mu.Lock()
			p.open[c] = struct{}{}
			p.mu.Unlock()
			relaying.Go(func() {
				c.relay(client, broker, taps.toClient)
				if !c.silent.Load() {
					c.close()
				}
			})
			relaying.Go(func() {
				c.relay(broker, client, taps.toBroker)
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

func (c *proxied) relay(to, from net.Conn, tap func([]byte)) {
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

// idle reports whether no connection is open.
func (p *faultProxy) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open) == 0
}
