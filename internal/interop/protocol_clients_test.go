//go:build interop

package interop

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A protocolSocket is a connection that closes with its test.
type protocolSocket struct {
	conn net.Conn
	in   *bufio.Reader
}

func dialProtocol(t *testing.T, hostPort string) protocolSocket {
	t.Helper()
	conn, err := net.DialTimeout("tcp", hostPort, patience)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return protocolSocket{conn, bufio.NewReader(conn)}
}

// write sends bytes, and gives the broker time to answer.
func (s protocolSocket) write(t *testing.T, b []byte) {
	t.Helper()
	require.NoError(t, s.conn.SetDeadline(time.Now().Add(3*patience)))
	_, err := s.conn.Write(b)
	require.NoError(t, err)
}

func (s protocolSocket) read(t *testing.T, n int) []byte {
	t.Helper()
	b := make([]byte, n)
	_, err := io.ReadFull(s.in, b)
	require.NoError(t, err)
	return b
}

func (s protocolSocket) readUntil(t *testing.T, end byte) string {
	t.Helper()
	text, err := s.in.ReadString(end)
	require.NoError(t, err)
	return text[:len(text)-1]
}

// A stompClient speaks as much of STOMP 1.0 and 1.2 as the tests need. It does not escape headers.
type stompClient struct{ protocolSocket }

type stompFrame struct {
	command string
	headers map[string]string
	body    string
}

func dialSTOMP(t *testing.T, hostPort string) stompClient {
	t.Helper()
	return dialSTOMPVersion(t, hostPort, "1.2")
}

func dialSTOMPVersion(t *testing.T, hostPort, version string) stompClient {
	t.Helper()
	c := stompClient{dialProtocol(t, hostPort)}
	c.frame(t, "CONNECT", "", "accept-version:"+version, "host:/", "login:guest", "passcode:guest")
	c.next(t, "CONNECTED")
	return c
}

// frame sends a frame with headers of the form NAME:VALUE.
func (c stompClient) frame(t *testing.T, command, body string, headers ...string) {
	t.Helper()
	c.write(t, fmt.Appendf(nil, "%s\n%s\n\n%s\x00", command, strings.Join(headers, "\n"), body))
}

// do sends a frame, and waits for its receipt.
func (c stompClient) do(t *testing.T, command, body string, headers ...string) {
	t.Helper()
	c.frame(t, command, body, append([]string{"receipt:1"}, headers...)...)
	c.next(t, "RECEIPT")
}

func (c stompClient) subscribe(t *testing.T, destination string, headers ...string) {
	t.Helper()
	c.do(t, "SUBSCRIBE", "", append(headers, "id:"+uuid.NewString(), "destination:"+destination)...)
}

// next returns the next frame, which must have this command and end where its content-length says.
func (c stompClient) next(t *testing.T, command string) stompFrame {
	t.Helper()
	require.NoError(t, c.conn.SetReadDeadline(time.Now().Add(3*patience)))
	f := stompFrame{headers: map[string]string{}}
	for f.command == "" {
		f.command = c.readUntil(t, '\n')
	}
	for line := c.readUntil(t, '\n'); line != ""; line = c.readUntil(t, '\n') {
		name, value, _ := strings.Cut(line, ":")
		if _, repeated := f.headers[name]; !repeated { // In STOMP the first one counts.
			f.headers[name] = value
		}
	}
	length, counted := f.headers["content-length"]
	if counted {
		f.body = string(c.read(t, must(strconv.Atoi(length))))
	}
	rest := c.readUntil(t, 0)
	if counted {
		assert.Empty(t, rest, "after content-length")
	}
	f.body += rest
	require.Equal(t, command, f.command, "%+v", f)
	return f
}

// Versions of MQTT, as a CONNECT packet states them.
const (
	mqtt311 byte = 4
	mqtt5   byte = 5
)

// An mqttClient speaks as much of MQTT 3.1.1 and 5 as the tests need.
type mqttClient struct {
	protocolSocket
	version byte
}

func mqttString(s string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
}

// mqttRequest returns the properties of a request in MQTT 5.
func mqttRequest(responseTopic, correlationData string) []byte {
	return slices.Concat([]byte{0x08}, mqttString(responseTopic), []byte{0x09}, mqttString(correlationData))
}

func dialMQTT(t *testing.T, hostPort string, version byte) mqttClient {
	t.Helper()
	c := mqttClient{dialProtocol(t, hostPort), version}
	const cleanWithLogin = 0xc2
	c.packet(t, 0x10, mqttString("MQTT"), []byte{version, cleanWithLogin, 0, 0}, c.properties(nil),
		mqttString(uuid.NewString()[:8]), mqttString("guest"), mqttString("guest"))
	_, connack := c.expect(t, 0x20)
	require.Zero(t, connack[1], "the reason code of CONNACK")
	return c
}

// properties returns encoded properties with their length, or nothing before MQTT 5.
func (c mqttClient) properties(encoded []byte) []byte {
	if c.version < mqtt5 {
		return nil
	}
	return append(binary.AppendUvarint(nil, uint64(len(encoded))), encoded...)
}

func (c mqttClient) packet(t *testing.T, first byte, parts ...[]byte) {
	t.Helper()
	rest := slices.Concat(parts...)
	c.write(t, append(binary.AppendUvarint([]byte{first}, uint64(len(rest))), rest...))
}

// expect returns the flags and content of the next packet, which must have this type.
func (c mqttClient) expect(t *testing.T, packetType byte) (flags byte, content []byte) {
	t.Helper()
	first := c.read(t, 1)[0]
	length, err := binary.ReadUvarint(c.in)
	require.NoError(t, err)
	content = c.read(t, int(length))
	require.Equal(t, packetType, first&0xf0, "%x", content)
	return first & 0x0f, content
}

// publish sends a message with QoS 0 or 1.
func (c mqttClient) publish(t *testing.T, topic string, qos byte, properties []byte, payload string) {
	t.Helper()
	if qos == 0 {
		c.packet(t, 0x30, mqttString(topic), c.properties(properties), []byte(payload))
		return
	}
	c.packet(t, 0x32, mqttString(topic), []byte{0, 1}, c.properties(properties), []byte(payload))
	c.expect(t, 0x40)
}

// subscribe subscribes with QoS 0.
func (c mqttClient) subscribe(t *testing.T, topic string) {
	t.Helper()
	c.packet(t, 0x82, []byte{0, 1}, c.properties(nil), mqttString(topic), []byte{0})
	_, suback := c.expect(t, 0x90)
	require.Zero(t, suback[len(suback)-1], "the reason code of SUBACK")
}

// next returns the payload of the next message, and its encoded properties.
func (c mqttClient) next(t *testing.T) (payload, properties string) {
	t.Helper()
	_, rest := c.expect(t, 0x30)
	rest = rest[2+binary.BigEndian.Uint16(rest):] // the topic
	if c.version < mqtt5 {
		return string(rest), ""
	}
	length, n := binary.Uvarint(rest)
	rest = rest[n:]
	return string(rest[length:]), string(rest[:length])
}

// basic091 runs python/basic.py, an AMQP 0-9-1 client, and returns its output.
func (c *client) basic091(t *testing.T, args ...string) string {
	t.Helper()
	_, port, err := net.SplitHostPort(c.hostPort)
	require.NoError(t, err)
	var out strings.Builder
	cmd := exec.Command(pika(t), append([]string{filepath.Join("python", "basic.py"), port}, args...)...)
	cmd.Stdout = &out
	require.NoError(t, startPeer(t, "the AMQP 0-9-1 client", cmd).finish(3*patience))
	return out.String()
}
