package scram

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A scriptedConn only reads.
type scriptedConn struct {
	net.Conn
	script io.Reader
}

func (c scriptedConn) Read(b []byte) (int, error) { return c.script.Read(b) }

func TestOfferIsLimited(t *testing.T) {
	for _, c := range []struct {
		offered, allowed, shown string
		usesSCRAM               bool
	}{
		{"SCRAM-SHA-256 PLAIN", "", "SCRAM-SHA-256 PLAIN", false},
		{"SCRAM-SHA-256 PLAIN", "PLAIN", "PLAIN", false},
		{"PLAIN SCRAM-SHA-256 ANONYMOUS", "SCRAM-SHA-256", "SCRAM-SHA-256 PLAIN", true},
		{"PLAIN SCRAM-SHA-256", "PLAIN SCRAM-SHA-256", "SCRAM-SHA-256 PLAIN", true},
		{"PLAIN ANONYMOUS", "ANONYMOUS SCRAM-SHA-256", "ANONYMOUS", false},
		{"PLAIN ANONYMOUS", "SCRAM-SHA-256", "", false},
		{"SCRAM-SHA-256", "PLAIN", "", false},
	} {
		script := append([]byte(saslHeader), encodeOffer(strings.Fields(c.offered))...)
		conn := Wrap(scriptedConn{script: bytes.NewReader(script)}, strings.Fields(c.allowed)...)
		_, err := readUnit(conn)
		require.NoError(t, err)
		b, err := readUnit(conn)
		require.Equal(t, strings.Fields(c.offered), conn.Offered())
		if c.shown == "" {
			require.ErrorIs(t, err, ErrNotAllowed, c)
			continue
		}
		require.NoError(t, err, c)
		offer, err := parseFrame(b)
		require.NoError(t, err, c)
		require.Equal(t, strings.Fields(c.shown), offer.mechanisms, c)
		require.Equal(t, c.usesSCRAM, conn.holding, c)
	}
}
