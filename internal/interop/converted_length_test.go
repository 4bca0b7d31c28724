//go:build interop

package interop

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A framer is a minimal STOMP client.
type framer struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func dialFramer(t *testing.T, hostPort, version string) framer {
	conn := must(net.Dial("tcp", hostPort))
	t.Cleanup(func() { conn.Close() })
	f := framer{t, conn, bufio.NewReader(conn)}
	f.write("CONNECT\naccept-version:"+version+"\nhost:localhost", "")
	f.read("CONNECTED")
	return f
}

func (f framer) write(head, body string) {
	_, err := fmt.Fprintf(f.conn, "%s\n\n%s\x00", head, body)
	require.NoError(f.t, err)
}

// read returns the body of the next frame, which must have the command and end where it says.
func (f framer) read(command string) string {
	require.NoError(f.t, f.conn.SetReadDeadline(time.Now().Add(3*patience)))
	upTo := func(end byte) string {
		text, err := f.in.ReadString(end)
		require.NoError(f.t, err)
		return text[:len(text)-1]
	}
	line := func() string { return upTo('\n') }
	first := line()
	for first == "" {
		first = line()
	}
	require.Equal(f.t, command, first)
	var counted []byte
	for header := line(); header != ""; header = line() {
		if length, ok := strings.CutPrefix(header, "content-length:"); ok && counted == nil {
			counted = make([]byte, must(strconv.Atoi(length)))
		}
	}
	_, err := io.ReadFull(f.in, counted)
	require.NoError(f.t, err)
	rest := upTo(0)
	if counted != nil {
		assert.Empty(f.t, rest, "after content-length")
	}
	return string(counted) + rest
}

func TestConvertedContentLength(t *testing.T) {
	test := func(t *testing.T, s *site, hostPort, prefix, headers string) {
		from := s.node(t, "in")
		in := s.service(t).mailbox(t, from.consumer())
		dialFramer(t, hostPort, "1.2").write("SEND\ndestination:"+prefix+from.destination.Name+headers+"\ncontent-length:5", "hello")
		v := in.next(t)
		require.True(t, v.Property("content-length").Exists())

		for _, version := range []string{"1.0", "1.2"} {
			to := s.node(t, "out"+version)
			require.NoError(t, s.service(t).Forward(patiently(t), to.destination, v))
			out := dialFramer(t, hostPort, version)
			out.write("SUBSCRIBE\nid:1\nsubscription-type:ANYCAST\ndestination:"+prefix+to.destination.Name, "")
			assert.Equal(t, "hello", out.read("MESSAGE"), "after Forward")
			for way, send := range waysToSendAnew(t, s, v, to) {
				for _, content := range []string{"HELLO", "a longer body"} {
					send(must(amqpjms.TextBody(content)))
					assert.Equal(t, content, out.read("MESSAGE"), "text by %s to STOMP %s", way, version)
					send(amqpjms.BytesBody([]byte(content)))
					assert.Equal(t, content, out.read("MESSAGE"), "bytes by %s to STOMP %s", way, version)
				}
			}
		}
	}
	t.Run("ART", func(t *testing.T) {
		s := polyglotArtemis().site(t)
		test(t, s, s.hostPort, "", "\ndestination-type:ANYCAST")
	})
	t.Run("AMQ", func(t *testing.T) {
		b, port := activeMQ(), strconv.Itoa(freePort(t))
		b.configure = func(t testing.TB) *server { return embeddedActiveMQ(t, "stomp="+port) }
		s := &site{client: b.dial(t, b.own(t).hostPort), name: "length"}
		test(t, s, "127.0.0.1:"+port, "/queue/", "\namq-msg-type:text")
	})
}
