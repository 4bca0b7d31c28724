package clienttest

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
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

const decodeError = "amqp:decode-error"

// capConnections has the broker close each connection with a condition, after it has taken room bytes.
func (g *rig) capConnections(room int64, condition string) {
	const codeClose = 0x18
	body := must(hex.DecodeString(hexList(codeClose, hexList(codeError, hexSymbol(condition)))))
	frame := slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), []byte{2, 0, 0, 0}, body)
	g.wrapSockets(func(conn net.Conn) net.Conn {
		c := &cappedConn{Conn: conn, close: bytes.NewReader(frame)}
		c.room.Store(room)
		return c
	})
}

// Classic does not announce its limit of size, and does not name it when it closes the connection.
func TestErrorNamesTheSizeThatClassicMayNotTake(t *testing.T) {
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
		g.broker.Product, g.options.Peer = row.product, amqpjms.ActiveMQ()
		g.capConnections(1<<20, row.condition)
		g.dial()

		m := amqpjms.NewText(strings.Repeat("x", row.size))
		var err error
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

		time.Sleep(time.Minute)
		_, err = g.SendAll(g.within(time.Minute), toQueue("q"), []*amqpjms.Message{amqpjms.NewText(strings.Repeat("x", row.size+1000))})
		require.Equal(t, row.names, errors.Is(err, amqpjms.ErrUnsendable), "the next send: %v", err)
	})
}

func TestOversizedOutputDropsClassicConnectionOnce(t *testing.T) {
	withRigs(t, map[string]string{"Consume": "Consume", "ConsumeBatches": "ConsumeBatches", "ConsumeTx": "ConsumeTx"}, func(t *testing.T, g *rig, call string) {
		g.broker.Product = "ActiveMQ"
		g.capConnections(1<<20, decodeError)
		g.dial()
		in := must(g.Peer().Address(amqpjms.Queue.Named("in")))
		g.publish(in, "1")
		var reason error
		o := amqpjms.ConsumeOptions{Limit: 1, Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead"), Settled: func(_ amqpjms.View, err error) { reason = err }}
		calls, output := 0, ofSize(11_000_000)
		next := func() *amqpjms.Message {
			if calls++; calls > 3 { // ends the test of a Client that never learns
				return ofSize(1)
			}
			return output
		}
		if call == "ConsumeTx" {
			require.NoError(t, g.ConsumeTx(g.within(time.Hour), fromQueue("in"), &o, func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error {
				_, err := tx.Send(toQueue("out"), next())
				return err
			}))
		} else {
			require.NoError(t, g.consumeBy(call, fromQueue("in"), o, func(ctx context.Context, _ amqpjms.View) error {
				_, err := g.Send(ctx, toQueue("out"), next())
				return err
			}))
		}
		require.ErrorIs(t, reason, amqpjms.ErrUnsendable)
		require.EqualValues(t, 1, g.Status().Reconnects)
	})
}

func TestClassicSizeLimitSparesOtherMessages(t *testing.T) {
	const size = 11_000_000
	withRigs(t, map[string]func(*testing.T, *rig){
		"a smaller message": func(t *testing.T, g *rig) {
			require.ErrorIs(t, g.sendSize("q", size+2_000_000), amqpjms.ErrOutcomeUnknown)
		},
		"a size that the broker has accepted": func(t *testing.T, g *rig) {
			require.NoError(t, g.sendSize("q", size))
			require.ErrorIs(t, g.sendSize("q", 2_000_000), amqpjms.ErrOutcomeUnknown)
		},
		"after a restart": func(t *testing.T, g *rig) {
			require.NoError(t, g.sendSize("q", 2_000_000))
			require.ErrorIs(t, g.sendSize("q", size), amqpjms.ErrOutcomeUnknown)
			time.Sleep(time.Minute)
			require.ErrorIs(t, g.sendSize("q", size), amqpjms.ErrUnsendable)
			g.broker.Cut()
		},
	}, func(t *testing.T, g *rig, before func(*testing.T, *rig)) {
		g.broker.Product = "ActiveMQ"
		g.capConnections(size+500_000, decodeError)
		g.dial()
		before(t, g)
		time.Sleep(time.Minute)
		require.NoError(t, g.sendSize("q", size))
	})
}

func TestClassicSizeLimitSparesAnotherBroker(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		const size = 11_000_000
		g.broker.Product, g.options.Failover = "ActiveMQ", []string{"amqp://" + secondAddress}
		g.capConnections(1<<20, decodeError)
		first, dials := g.options.DialContext, 0
		g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if dials++; dials > 1 {
				return nil, io.ErrClosedPipe
			}
			return first(ctx, network, address)
		}
		g.secondBroker().Product = "ActiveMQ"
		g.dial()
		require.ErrorIs(t, g.sendSize("q", size), amqpjms.ErrOutcomeUnknown)
		time.Sleep(time.Minute)
		require.NoError(t, g.sendSize("q", size))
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
