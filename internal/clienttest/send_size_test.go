package clienttest

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A cappedConn leads to a broker that closes the connection with a frame of its own, after it has taken so many bytes.
type cappedConn struct {
	net.Conn
	room  atomic.Int64
	close *bytes.Reader
}

func (c *cappedConn) Write(b []byte) (int, error) {
	if c.room.Add(-int64(len(b))) < 0 {
		return len(b), c.Conn.Close()
	}
	return c.Conn.Write(b)
}

func (c *cappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && c.room.Load() < 0 {
		return c.close.Read(b)
	}
	return n, err
}

// Classic does not announce its limit of size, and does not name it when it closes the connection.
func TestErrorNamesTheSizeThatClassicMayNotTake(t *testing.T) {
	const decodeError, codeClose = "amqp:decode-error", 0x18
	type row struct {
		product, condition string
		size               int
		transacts, names   bool
	}
	withRigs(t, map[string]row{
		"Send":                    {"ActiveMQ", decodeError, 11_000_000, false, true},
		"Transact":                {"ActiveMQ", decodeError, 11_000_000, true, true},
		"below the shipped limit": {"ActiveMQ", decodeError, 10_000_000, false, false},
		"another condition":       {"ActiveMQ", "amqp:connection:forced", 11_000_000, false, false},
		"another product":         {"apache-activemq-artemis", decodeError, 11_000_000, false, false},
		"not detected":            {"unknown", decodeError, 11_000_000, false, false},
	}, func(t *testing.T, g *rig, row row) {
		body, err := hex.DecodeString(hexList(codeClose, hexList(codeError, hexSymbol(row.condition))))
		require.NoError(t, err)
		frame := append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 2, 0, 0, 0)
		g.broker.Product, g.options.Peer = row.product, amqpjms.ActiveMQ()
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			c := &cappedConn{Conn: g.broker.Dial(), close: bytes.NewReader(append(frame, body...))}
			c.room.Store(1 << 20)
			return c, nil
		}
		g.dial()

		m := amqpjms.NewText(strings.Repeat("x", row.size))
		if row.transacts {
			err = g.Transact(g.within(time.Minute), func(tx *amqpjms.Tx) error {
				_, err := tx.Send(toQueue("q"), m)
				return err
			})
			requireFate(t, err, amqpjms.ErrNotSent)
		} else {
			_, err = g.Send(g.within(time.Minute), toQueue("q"), m)
			requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		}
		require.ErrorContains(t, err, row.condition)
		if row.names {
			require.Regexp(t, ` 11000\d{3} bytes.*wireFormat\.maxFrameSize`, err.Error())
		} else {
			require.NotContains(t, err.Error(), "maxFrameSize")
		}
	})
}

// A WebSocket makes a frame of each write, and Artemis takes none of over 64 KiB.
func TestNoWriteExceeds64KiB(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var largest atomic.Int64 // only the flusher writes
		g.beforeWrite(func(b []byte) { largest.Store(max(largest.Load(), int64(len(b)))) })
		g.dial()
		_, err := g.SendAll(g.within(time.Minute), toQueue("q"), slices.Repeat([]*amqpjms.Message{amqpjms.NewText(strings.Repeat("x", 4000))}, 50))
		require.NoError(t, err)
		require.NoError(t, g.sendText("q", strings.Repeat("x", 1<<20)))
		require.LessOrEqual(t, largest.Load(), int64(64<<10))
	})
}
