//go:build interop

package interop

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A webSocket makes one binary frame of each write, as the adapters of WebSocket libraries do [RFC 6455 5.2].
type webSocket struct {
	net.Conn
	in     *bufio.Reader
	unread uint64 // bytes of the current frame
}

func dialWebSocket(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	w := &webSocket{Conn: conn, in: bufio.NewReader(conn)}
	fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: amqp\r\n\r\n", address)
	answer, err := http.ReadResponse(w.in, nil)
	if err == nil && answer.StatusCode != http.StatusSwitchingProtocols {
		err = fmt.Errorf("upgrade to a WebSocket: %s", answer.Status)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return w, nil
}

const (
	webSocketBinary, webSocketClose, webSocketMasked = 0x82, 0x88, 0x80
	webSocketLength16, webSocketLength64             = 126, 127
)

func (w *webSocket) Write(b []byte) (int, error) {
	frame := []byte{webSocketBinary}
	switch n := len(b); {
	case n < webSocketLength16:
		frame = append(frame, webSocketMasked|byte(n))
	case n <= math.MaxUint16:
		frame = binary.BigEndian.AppendUint16(append(frame, webSocketMasked|webSocketLength16), uint16(n))
	default:
		frame = binary.BigEndian.AppendUint64(append(frame, webSocketMasked|webSocketLength64), uint64(n))
	}
	frame = append(frame, 0, 0, 0, 0) // a mask that changes nothing
	if _, err := w.Conn.Write(append(frame, b...)); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (w *webSocket) Read(b []byte) (int, error) {
	for w.unread == 0 {
		head, err := w.readNumber(2)
		if err != nil {
			return 0, err
		}
		w.unread = head & 0x7f
		switch {
		case head>>8 == webSocketClose:
			return 0, io.EOF
		case w.unread == webSocketLength16:
			w.unread, err = w.readNumber(2)
		case w.unread == webSocketLength64:
			w.unread, err = w.readNumber(8)
		}
		if err != nil {
			return 0, err
		}
	}
	n, err := w.in.Read(b[:min(uint64(len(b)), w.unread)])
	w.unread -= uint64(n)
	return n, err
}

func (w *webSocket) readNumber(size int) (uint64, error) {
	var b [8]byte
	_, err := io.ReadFull(w.in, b[8-size:])
	return binary.BigEndian.Uint64(b[:]), err
}

// Artemis ends the connection for a WebSocket frame of over 64 KiB. The Client gathers concurrent sends into one write.
//
// For TLS, dial a wss:// address, but do not change the Client's URL to amqps:// (untested).
//
// With github.com/coder/websocket, which no test runs, DialContext calls websocket.Dial with "ws://"+address and the
// subprotocol amqp, and returns websocket.NetConn(context.Background(), ws, websocket.MessageBinary). Passing the dial's own
// context to NetConn would end the connection at once.
func TestClientSendsOverWebSocket(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		const senders, each = 50, 10
		q, c := s.node(t, "queue"), s.serviceWith(t, amqpjms.ClientOptions{DialContext: dialWebSocket})
		small, large := strings.Repeat("x", 4000), strings.Repeat("x", 1<<20)
		var sending sync.WaitGroup
		for range senders {
			sending.Go(func() {
				for range each {
					_, err := c.Send(patiently(t), q.producer(), amqpjms.NewText(small))
					assert.NoError(t, err)
				}
			})
		}
		sending.Wait()
		c.sendTexts(t, q, large)

		sizes := map[int]int{}
		for _, text := range c.takeTexts(t, q) {
			sizes[len(text)]++
		}
		require.Equal(t, map[int]int{len(small): senders * each, len(large): 1}, sizes)
		require.Zero(t, c.Status().Reconnects)
	}, installedArtemis())
}
