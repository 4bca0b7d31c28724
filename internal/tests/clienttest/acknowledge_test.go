package clienttest

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The tests of internal/client/transport show when the empty frame is sent. This one shows who gets it.
func TestOnlyClassicGetsAcknowledgments(t *testing.T) {
	for name, row := range map[string]struct {
		product, version string
		chosen           amqpjms.Peer
		want             int
	}{
		"Classic":                        {"ActiveMQ", "6.3.1", amqpjms.Peer{}, 1},
		"Classic with another Peer":      {"ActiveMQ", "6.3.1", amqpjms.Artemis(), 1},
		"Artemis":                        {"apache-activemq-artemis", "2.55.0", amqpjms.Peer{}, 0},
		"Artemis with Classic's Peer":    {"apache-activemq-artemis", "2.55.0", amqpjms.ActiveMQ(), 0},
		"RabbitMQ":                       {"RabbitMQ", "4.2.5", amqpjms.Peer{}, 0},
		"a router with Classic's Peer":   {"qpid-dispatch-router", "1.19.0", amqpjms.ActiveMQ(), 0},
		"a broker that names no product": {"", "", amqpjms.Peer{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.product, p.version, p.options.Peer = row.product, row.version, row.chosen
				p.dial()
				sent := p.send("q", 1)
				time.Sleep(time.Second) // for the heartbeats that follow the end of Dial's session
				before := len(p.heard(0))
				p.say(0, hexSettles(hexTrue, 0, 0, hexList(codeAccepted)))
				require.NoError(t, <-sent)
				require.Len(t, p.heard(0)[before:], row.want)
			})
		})
	}
}

// A bufferedConn takes a limited number of writes that its peer has not read, as a socket does.
type bufferedConn struct {
	net.Conn
	unread   chan []byte
	deadline time.Time // only the goroutine that writes sets it
}

func (p *scriptedPeer) bufferWrites(writes int) {
	dial := p.options.DialContext
	p.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		c := &bufferedConn{Conn: conn, unread: make(chan []byte, writes)}
		go func() {
			for {
				select {
				case b := <-c.unread:
					_, _ = conn.Write(b) // fails once either side has left
				case <-p.t.Context().Done():
					return
				}
			}
		}()
		return c, nil
	}
}

func (c *bufferedConn) SetWriteDeadline(t time.Time) error {
	c.deadline = t
	return nil
}

func (c *bufferedConn) Write(b []byte) (int, error) {
	var timeout <-chan time.Time
	if !c.deadline.IsZero() {
		timeout = time.After(time.Until(c.deadline))
	}
	select {
	case c.unread <- slices.Clone(b):
		return len(b), nil
	case <-timeout:
		return 0, os.ErrDeadlineExceeded
	}
}

// ActiveMQ Classic reads nothing while it writes a message. An empty frame for each part of a slow message would fill the
// socket, hold up other frames, and make a write time out.
func TestSlowMessageFromClassic(t *testing.T) {
	const frames, payload, bytesPerSecond = 32, 60_000, 25_000 // 77 s, and a write may take 30 s
	for name, row := range map[string]struct{ piece, heartbeats int }{
		"a read for each segment":    {1448, 0},
		"a read for each TLS record": {8192, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.product, p.version = "ActiveMQ", "6.3.1"
				p.bufferWrites(50)
				p.dial()
				handled, _ := p.consume("in", nil)
				first := p.send("out", 1)
				p.say(1, hexSettles(hexTrue, 0, 0, hexList(codeAccepted)))
				require.NoError(t, <-first)
				time.Sleep(time.Second) // for the heartbeats that follow the end of Dial's session
				before := len(p.heard(0))

				part := hexTransfer(0, hexFalse, hexTrue) + "005375b00000ea60" + strings.Repeat("00", payload) // a data section
				message := encodeFrames(0, p.heard(codeAttach)[0].channel, append(slices.Repeat([]string{part}, frames), hexTransfer(0))...)
				pieces := slices.Collect(slices.Chunk(message, row.piece))
				var sent <-chan error
				p.busy <- struct{}{}
				for i, piece := range pieces {
					if i == len(pieces)/2 {
						sent = p.send("out", 1)
					}
					time.Sleep(time.Duration(len(piece)) * time.Second / bytesPerSecond)
					p.out <- piece
				}
				<-p.busy

				require.Len(t, p.heard(codeTransfer), 2)
				p.say(1, hexSettles(hexTrue, 1, 1, hexList(codeAccepted)))
				require.NoError(t, <-sent)
				require.Equal(t, "?", handled.String(), "one message, which is not a text")
				require.Len(t, p.heard(codeDisposition), 1)
				require.True(t, p.Connected())
				require.LessOrEqual(t, len(p.heard(0))-before, row.heartbeats+2, "the end of the message and the outcome can get one each")
			})
		})
	}
}
