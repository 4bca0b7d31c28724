package clienttest

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Virtual time cannot freeze a process. These tests stage what a call finds after a freeze: the idle timeout has passed, but the
// goroutine that reads the connection has not run yet.
const (
	idleTimeout = 30 * time.Second
	readerLag   = 20 * time.Millisecond
	firstPause  = 100 * time.Millisecond // at most, before a reconnect
)

// A thawingConn returns the read that meets its deadline only after a lag, with an error that a test chooses.
type thawingConn struct {
	net.Conn
	result error // if nil, the read gets a heartbeat
}

func (c thawingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return n, err
	}
	time.Sleep(readerLag)
	if c.result != nil {
		return 0, c.result
	}
	return copy(b, encodeFrames(0, 0, "")), nil
}

// A systemSocket looks like a socket of the operating system.
type systemSocket struct{ net.Conn }

func (systemSocket) SyscallConn() (syscall.RawConn, error) { return nil, errors.ErrUnsupported }

// sleepPastDeadline returns just after the idle timeout of a connection that has just been used.
func sleepPastDeadline() { time.Sleep(idleTimeout + time.Millisecond) }

func TestFirstCallAfterFreeze(t *testing.T) {
	calls := map[string]func(g *rig, text string) error{
		"Send": func(g *rig, text string) error { return g.sendText("out", text) },
		"SendAll": func(g *rig, text string) error {
			_, err := g.SendAll(g.within(time.Minute), toQueue("out"), []*amqpjms.Message{amqpjms.NewText(text)})
			return err
		},
		"Resend": func(g *rig, text string) error {
			return g.Resend(g.within(time.Minute), amqpjms.Queue.Named("out"), viewAsReceived(&amqp.Message{Value: text}), nil)
		},
		"Request":  func(g *rig, text string) error { return <-g.request(amqpjms.NewText(text)) },
		"Transact": func(g *rig, text string) error { return g.transact(sending(text, "out")) },
	}
	type row struct {
		scheme     string
		finds      error
		reconnects int64
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			withRigs(t, map[string]row{
				"the reader finds its deadline": {"amqp", os.ErrDeadlineExceeded, 1},
				"the same with TLS":             {"amqps", os.ErrDeadlineExceeded, 1},
				"the broker has hung up":        {"amqp", io.EOF, 1},
				"the broker is still there":     {"amqp", nil, 0},
			}, func(t *testing.T, g *rig, row row) {
				responder := must(amqpjms.Dial(t.Context(), rigURL, &amqpjms.ClientOptions{DialContext: g.options.DialContext, Conn: g.options.Conn}))
				defer responder.Close(context.Background())
				go responder.Consume(t.Context(), fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error {
					return errors.Join(responder.Forward(ctx, amqpjms.Queue.Named("out"), v), responder.Reply(ctx, v, amqpjms.NewText(textIn(v))))
				})
				if row.scheme == "amqps" {
					g.options.Conn.TLSConfig = g.serveTLS()
				}
				g.options.Conn.IdleTimeout = idleTimeout
				g.wrapSockets(func(c net.Conn) net.Conn { return systemSocket{thawingConn{c, row.finds}} })
				require.NoError(t, g.dialURL(row.scheme+"://user:"+rigPassword+"@127.0.0.1"))
				require.NoError(t, call(g, "before"))

				sleepPastDeadline()
				start := time.Now()
				require.NoError(t, call(g, "after"))
				require.LessOrEqual(t, time.Since(start), readerLag+time.Duration(row.reconnects)*firstPause)
				require.Equal(t, []string{"before", "after"}, g.queued("out"))
				require.Equal(t, row.reconnects, g.Status().Reconnects)
			})
		})
	}
}

// A deadlineIgnorer takes deadlines without an error, and without effect.
type deadlineIgnorer struct{ net.Conn }

func (deadlineIgnorer) SetReadDeadline(time.Time) error { return nil }

// A deadlineRefuser has no deadlines, and says so.
type deadlineRefuser struct{ net.Conn }

func (deadlineRefuser) SetReadDeadline(time.Time) error { return os.ErrNoDeadline }

func TestCallsWaitOnlyForALateReader(t *testing.T) {
	type row struct {
		scheme        string
		idle, silence time.Duration
		wrap          func(net.Conn) net.Conn
		wait          time.Duration
	}
	socket := func(c net.Conn) net.Conn { return systemSocket{c} }
	tunnel := func(c net.Conn) net.Conn { return deadlineIgnorer{c} }
	withRigs(t, map[string]row{
		"before the deadline":             {"amqp", idleTimeout, idleTimeout - time.Millisecond, socket, 0},
		"without an idle timeout":         {"amqp", -1, time.Minute, socket, 0},
		"a tunnel that ignores deadlines": {"amqp", idleTimeout, time.Minute, tunnel, 0},
		"TLS through that tunnel":         {"amqps", idleTimeout, time.Minute, tunnel, 0},
		"a socket that refuses them":      {"amqp", idleTimeout, time.Minute, func(c net.Conn) net.Conn { return socket(deadlineRefuser{c}) }, 0},
		"a socket that ignores them":      {"amqp", idleTimeout, time.Minute, func(c net.Conn) net.Conn { return socket(tunnel(c)) }, 200 * time.Millisecond},
	}, func(t *testing.T, g *rig, row row) {
		if row.scheme == "amqps" {
			g.options.Conn.TLSConfig = g.serveTLS()
		}
		g.options.Conn.IdleTimeout = row.idle
		g.wrapSockets(row.wrap)
		require.NoError(t, g.dialURL(row.scheme+"://user:"+rigPassword+"@127.0.0.1"))
		require.NoError(t, g.sendText("q", "before"))
		time.Sleep(row.silence)
		start, frames := time.Now(), len(g.broker.Frames())
		_, err := g.Send(t.Context(), toQueue("q"), nil) // which fails once it has a connection, so the silence goes on
		requireFate(t, err, amqpjms.ErrNotSent)
		waited := time.Since(start)
		require.InDelta(t, row.wait, waited, float64(row.wait/100), "the poll and the limit can end in either order")
		require.NoError(t, g.sendText("q", "after"))
		require.Equal(t, waited, time.Since(start), "only one call waits in vain")
		require.Len(t, g.broker.Frames()[frames:], 1, "only the transfer")
		require.Zero(t, g.Status().Reconnects)
	})
}

func TestShortCallsDoNotEachWaitInVain(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.IdleTimeout = idleTimeout
		g.wrapSockets(func(c net.Conn) net.Conn { return systemSocket{deadlineIgnorer{c}} })
		g.dial()
		sleepPastDeadline()
		_, err := g.Send(g.within(150*time.Millisecond), toQueue("q"), amqpjms.NewText("first"))
		requireFate(t, err, amqpjms.ErrNotSent)
		_, err = g.Send(g.within(150*time.Millisecond), toQueue("q"), amqpjms.NewText("second"))
		require.NoError(t, err)
	})
}

// go-amqp sets the first deadline, and gets none of the frames that renew it.
func TestHeartbeatsKeepCallsFromWaiting(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		dial := p.options.DialContext
		p.options.Conn.IdleTimeout = idleTimeout
		p.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return systemSocket{conn}, err
		}
		p.dial()
		for range 4 {
			time.Sleep(idleTimeout / 2)
			p.write(0, 0, "")
		}
		p.send("q", 1)
		require.Len(t, p.heard(codeTransfer), 1)
	})
}

func TestWaitForLateReaderEndsWithContext(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.IdleTimeout = idleTimeout
		g.wrapSockets(func(c net.Conn) net.Conn { return systemSocket{thawingConn{c, io.EOF}} })
		g.dial()
		sleepPastDeadline()
		start := time.Now()
		_, err := g.Send(g.within(readerLag/2), toQueue("q"), amqpjms.NewText("x"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, readerLag/2, time.Since(start))

		require.NoError(t, g.sendText("q", "the next call waits too"))
		require.Equal(t, []string{"the next call waits too"}, g.queued("q"))
	})
}
