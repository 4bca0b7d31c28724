package clienttest

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/amqpjms/amqpjms/internal/client/scram"
	"github.com/stretchr/testify/require"
)

// A tapeConn reads a script, and records what is written.
type tapeConn struct {
	net.Conn
	in, out bytes.Buffer
}

func (c *tapeConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c *tapeConn) Write(b []byte) (int, error) { return c.out.Write(b) }

// If the broker offers SCRAM, go-amqp's choice of a mechanism is held back until the next read.
func TestHeldLoginFrameKeepsItsBytes(t *testing.T) {
	socket := new(tapeConn)
	socket.in.WriteString("AMQP\x03\x01\x00\x00")
	socket.in.Write(encodeFrames(1, 0, hexList(codeMechanisms, hexSymbol(scram.Mechanism))))
	conn, buffer := scram.Wrap(socket), make([]byte, 512)
	for range 2 { // the header and the offer
		must(conn.Read(buffer))
	}
	choice := encodeFrames(1, 0, hexList(codeInit, hexSymbol("ANONYMOUS"), "a000"))
	must(conn.Write(buffer[:copy(buffer, choice)]))
	require.Zero(t, socket.out.Len())
	clear(buffer)
	must(io.ReadAll(conn))
	require.Equal(t, choice, socket.out.Bytes())
}
