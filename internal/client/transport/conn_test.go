package transport

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

const amqpHeader = "AMQP\x00\x01\x00\x00"

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

// framed wraps each hex-encoded body in an AMQP frame on channel 0.
func framed(bodies ...string) (b []byte) {
	for _, body := range bodies {
		b = append(append(binary.BigEndian.AppendUint32(b, uint32(8+len(unhex(body)))), 2, 0, 0, 0), unhex(body)...)
	}
	return b
}

// A scriptConn returns its input in pieces, and records what is written.
type scriptConn struct {
	net.Conn
	in    []byte
	piece func() int
	out   []byte
}

func (c *scriptConn) Read(b []byte) (int, error) {
	if len(c.in) == 0 {
		return 0, io.EOF
	}
	n := copy(b, c.in[:min(len(c.in), c.piece())])
	c.in = c.in[n:]
	return n, nil
}

func (c *scriptConn) Write(b []byte) (int, error) {
	c.out = append(c.out, b...)
	return len(b), nil
}

func (*scriptConn) Close() error                     { return nil }
func (*scriptConn) SetWriteDeadline(time.Time) error { return nil }

func atOnce() int { return 1 << 16 }

// readAll feeds a Conn a protocol header and frames, and returns what go-amqp would read.
func readAll(frames []byte, maxMessage int, piece func() int, prepare ...func(*Conn)) (*Conn, []byte, error) {
	c := Wrap(&scriptConn{in: append([]byte(amqpHeader), frames...), piece: piece}, MinFrame, maxMessage)
	defer c.Close()
	for _, f := range prepare {
		f(c)
	}
	got, err := readInPieces(c, piece)
	return c, got[len(amqpHeader):], err
}

func readInPieces(c *Conn, piece func() int) (got []byte, _ error) {
	for b := make([]byte, 4<<10); ; {
		n, err := c.Read(b[:min(piece(), len(b))])
		got = append(got, b[:n]...)
		if err != nil {
			return got, err
		}
	}
}

// attachReceivers attaches n receivers in a new session, as go-amqp would, and returns the peer's answers.
func attachReceivers(c *Conn, n int) (links []*Link, answers []byte) {
	_, _ = c.Write(framed(list(performBegin, null, u(0), u(5000))))
	answers = framed(peerBegins(0))
	for handle := range uint32(n) {
		name := fmt.Sprintf("a104%x", fmt.Sprintf("%04d", handle))
		_, _ = c.Write(framed(list(performAttach, name, u(handle), yes)))
		links, answers = append(links, c.links[linkKey{0, handle}]), append(answers, framed(list(performAttach, name, u(handle), no))...)
	}
	return links, answers
}

// attachSender attaches a sender in a new session, as go-amqp would. Failures surface in later reads.
func attachSender(c *Conn, name string) *Link {
	_, _ = c.Write(framed(list(performBegin, null), list(performAttach, fmt.Sprintf("a1%02x%x", len(name), name), u(0), no)))
	return c.links[linkKey{}]
}

// receiveAll feeds frames to a Conn with receivers. It returns a description of each receiver's messages, and the
// frames passed to go-amqp.
func receiveAll(frames []byte, receivers, maxMessage int, piece func() int) (messages [][]string, passed []byte, _ error) {
	socket := &scriptConn{in: []byte(amqpHeader), piece: atOnce}
	c := Wrap(socket, MinFrame, maxMessage)
	defer c.Close()
	links, answers := attachReceivers(c, receivers)
	for socket.in = append(socket.in, answers...); len(socket.in) > 0; {
		_, _ = c.Read(make([]byte, 4<<10))
	}
	socket.in, socket.piece = frames, piece
	passed, err := readInPieces(c, piece)
	messages = make([][]string, receivers)
	for i, l := range links {
		for d, ok := l.Poll(); ok; d, ok = l.Poll() {
			messages[i] = append(messages[i], described(d.Extent, d.Encoded))
		}
	}
	return messages, passed, err
}

func described(e Extent, encoded []byte) string {
	return fmt.Sprintf("%s %x", [...]string{Whole: "whole", TooLarge: "too large", Aborted: "aborted"}[e], encoded)
}

// Transfers on handle 0 [amqp 2.7.5].
const (
	only    = "005314 c0 07 04 43 43 a00101 43 "
	first   = "005314 c0 09 06 43 43 a00101 43 42 41 "
	last    = "005314 c0 02 01 43 "
	aborted = "005314 c0 0b 0a 43 40 40 40 40 41 40 40 40 41 "
)

func TestRead(t *testing.T) {
	for _, row := range []struct {
		name     string
		in       []byte
		messages []string
		passed   []byte
	}{
		{"one frame", framed(only + "00537740"), []string{"whole 00537740"}, nil},
		{"two frames", framed(first+"0053", last+"7740"), []string{"whole 00537740"}, nil},
		{"empty", framed(only, ""), []string{"whole "}, nil},
		{"heartbeats", append(framed("", ""), unhex("0000000c 03000000 ffffffff")...), nil, nil},
		{"aborted", framed(first+"00", aborted+"ff", only+"01"), []string{"aborted ", "whole 01"}, nil},
		{"too large", framed(only + "0102030405"), []string{"too large 01020304"}, nil},
		{"the end of a session drops its incomplete deliveries", framed(first+"010203", "00531745"), nil, framed("00531745")},
		{"plain detach", framed("005316 c0 02 01 43"), nil, framed("005316 c0 03 02 43 41")},
		{"extended header", unhex("00000010 03000000 ffffffff 00531745"), nil, framed("00531745")},
		{"extended header of a transfer", unhex("00000019 03000000 ffffffff" + only + "01"), []string{"whole 01"}, nil},
		{"flow and disposition", framed(list(performFlow, u(0), u(1), u(0), u(1), u(0), u(0), u(1)), answer(0, 0, accepted)), nil, nil},
	} {
		messages, passed, err := receiveAll(row.in, 1, 4, atOnce)
		require.Equal(t, io.EOF, err, row.name)
		require.Equal(t, row.messages, messages[0], row.name)
		require.Equal(t, row.passed, passed, row.name)
	}
}

func TestReadMalformedFields(t *testing.T) {
	for in, want := range map[string]string{
		"005314 c0 02 01 41":                                              "performative 0x14: got boolean, want uint",
		list(performTransfer, u(0), u(0), u(7), u(0)):                     "performative 0x14: got uint, want binary",
		list(performFlow, u(0), yes, u(0), u(0)):                          "performative 0x13: got boolean, want uint",
		list(performDisposition, yes):                                     "a disposition lacks its role or first delivery-id",
		list(performDisposition, yes, u(0), null, yes, u(0)):              "performative 0x15: got uint, want described value",
		list(performDisposition, yes, u(0), null, yes, "005324"+linkName): "performative 0x15: got string, want list",
	} {
		messages, passed, err := receiveAll(framed(in, only), 1, 4, atOnce)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "malformed frame at byte ")
		require.Empty(t, messages[0], want)
		require.Empty(t, passed, want)
	}
}

func TestReadMalformed(t *testing.T) {
	for want, in := range map[string][]byte{
		"size 513, want 8 to 512":                      unhex("00000201 02000000"),
		"size 7, want 8 to 512":                        unhex("00000007 02000000"),
		"body starts at byte 12, want 8 to 8":          unhex("00000008 03000000"),
		"performative 0x14: unexpected EOF":            framed("005314 c0 09 01 43"),
		"max-frame-size 9, want at least 512":          framed("005310 c0 06 03 a100 40 5209"),
		"unsupported descriptor of a performative: 00": framed("0080 0000000000000114 45"),
	} {
		_, _, err := readAll(in, 4, atOnce)
		require.ErrorContains(t, err, "malformed frame at byte 8: "+want)
	}
	_, err := Wrap(&scriptConn{in: []byte("HTTP/1.1 400"), piece: atOnce}, MinFrame, 1).Read(make([]byte, 1))
	require.ErrorContains(t, err, `got "HTTP/1.1", want an AMQP protocol header`)
}

func TestOnlyDispositionsMayFollowAnEnd(t *testing.T) {
	withDuets(t, map[string]string{
		"attach":   list(performAttach, linkName, u(0), yes),
		"flow":     list(performFlow, u(0), u(1), u(0), u(1)),
		"transfer": only + someMessage,
		"detach":   list(performDetach, u(0), yes),
		"end":      list(performEnd),
	}, func(d *duet, other string) {
		d.sender()
		sent := d.send(1)
		d.say(list(performEnd, someError), outcome(0, 0, yes, accepted))
		require.ErrorAs(d.t, <-sent, new(*amqp.SessionError), "the late outcome counts for nothing")
		require.NoError(d.t, d.conn.Err())

		d.socket.broken = io.ErrClosedPipe // keeps Close from waiting under a lock, which would stop synctest's clock
		_, err := d.peer.Write(framed(other))
		require.NoError(d.t, err)
		<-d.conn.Done()
		require.ErrorContains(d.t, d.conn.Err(), "didn't find channel")
	})
}

func TestHungUp(t *testing.T) {
	for name, row := range map[string]struct {
		last []byte
		want bool
	}{
		"no frame":          {nil, true},
		"a close":           {framed(list(performClose, someError)), false},
		"a malformed frame": {framed("ff"), false},
	} {
		c, _, _ := readAll(row.last, 1, atOnce)
		require.Equal(t, row.want, c.HungUp(), "EOF after %s", name)
	}
}

// A deadlineConn records the timeout of each read deadline. Each read takes a second.
type deadlineConn struct {
	*scriptConn
	given []time.Duration // 0 for no deadline
}

func (c *deadlineConn) Read(b []byte) (int, error) {
	time.Sleep(time.Second)
	return c.scriptConn.Read(b)
}

func (c *deadlineConn) SetReadDeadline(t time.Time) error {
	c.given = append(c.given, max(time.Until(t), 0))
	return errors.ErrUnsupported // like a tunnel, which must still work
}

// Two reads each bring a heartbeat, and the third fails.
func TestReadRenewsDeadline(t *testing.T) {
	const m = time.Minute
	for name, row := range map[string]struct {
		set  func(*Conn)
		want []time.Duration
	}{
		"after each read, except the failed one": {func(*Conn) {}, []time.Duration{m, m, m}},
		"not once it is cleared":                 {func(c *Conn) { _ = c.SetReadDeadline(time.Time{}) }, []time.Duration{m, 0}},
		"not for a whole handshake":              {func(c *Conn) { _ = c.SetDeadline(time.Now().Add(2 * m)) }, []time.Duration{m, 2 * m}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				socket := &deadlineConn{scriptConn: &scriptConn{in: []byte(amqpHeader + heartbeat + heartbeat), piece: func() int { return headSize }}}
				c := Wrap(socket, MinFrame, 1)
				_, err := io.ReadFull(c, make([]byte, headSize))
				require.NoError(t, err)
				_ = c.SetReadDeadline(time.Now().Add(m))
				row.set(c)
				rest, err := io.ReadAll(c)
				require.NoError(t, err)
				require.Empty(t, rest)
				require.Equal(t, row.want, socket.given)
			})
		})
	}
}

func TestPeer(t *testing.T) {
	c := Wrap(&scriptConn{piece: atOnce, in: bytes.Join([][]byte{
		[]byte("AMQP\x03\x01\x00\x00"), framed("005344 c0 03 01 5001"),
		[]byte(amqpHeader), framed("005310 c0 12 08 a100 40 7000001000 60003f 40 40 40 a30158"),
	}, nil)}, MinFrame, 1)
	_, err := io.ReadAll(c)
	require.NoError(t, err)
	require.Equal(t, Peer{Capabilities: []string{"X"}, Sessions: 64, MaxFrame: 4096, Unauthorized: true}, c.Peer())
}

// Receivers, senders and transactions get the same result, no matter how the input is split into reads.
func FuzzReadSplit(f *testing.F) {
	f.Add(uint64(1), framed(first+"0053", "", aborted, only, "005316 c0 02 01 43", "005310 45", last+"0102030405"))
	f.Add(uint64(2), framed(list(performFlow, u(0), u(9), u(0), u(9), u(0), u(3), u(9), null, yes, yes), outcome(0, 5, no, released), first, only))
	odd := errorWith(keyK+someChar, "5301"+yes)
	f.Add(uint64(3), framed(symbolic("disposition", yes, u(0), null, yes, symbolic("rejected", odd)), symbolic("flow", null, u(9), u(0), u(9)), symbolic("close", odd)))
	for _, r := range recordings(f) {
		f.Add(uint64(1), framed(r["send-attach"].Text("broker"), r["send-declare"].Text("broker"), r["send-transfer"].Text("broker")))
	}
	opening := framed(list(performOpen, linkName), peerBegins(0), coordinatorAttaches(), list(performFlow, u(0), u(9), u(0), u(9), u(0), u(0), u(1)))
	f.Fuzz(func(t *testing.T, seed uint64, in []byte) {
		random := rand.New(rand.NewPCG(seed, 0))
		split := func() int { return 1 + random.IntN(40) }
		compare := func(read func(piece func() int) string) {
			var whole string
			cost := allocated(func() { whole = read(atOnce) })
			requireProportion(t, cost, len(in), perDecodedByte)
			require.Equal(t, whole, read(split))
		}
		compare(func(piece func() int) string { return fmt.Sprint(receiveAll(in, 2, 4, piece)) })

		for _, role := range []func(*Link){func(*Link) {}, func(l *Link) { l.session.asked = true }, func(l *Link) { l.Enlist(unhex(someTxn)) }} {
			send := func(piece func() int) string {
				var sent [2]*Transfer // the second has no credit yet
				_, got, err := readAll(append(opening[:len(opening):len(opening)], in...), 4, piece, func(c *Conn) {
					l := attachSender(c, "n")
					role(l)
					sent = [...]*Transfer{l.Send(unhex(someMessage), nil), l.Send(unhex(someMessage), nil)}
				})
				return fmt.Sprintf("%x %v %T %T %v", got, err, sent[0].State, sent[1].State, sent[1].Begun)
			}
			compare(send)
		}
	})
}

// Interleaved, aborted, empty and oversized deliveries come out as they were sent. Each input byte makes one transfer.
func FuzzDeliveries(f *testing.F) {
	for seed := range byte(20) {
		f.Add(uint64(seed), randomBytes(seed, 60))
	}
	f.Fuzz(func(t *testing.T, seed uint64, steps []byte) {
		const most = 700
		random := rand.New(rand.NewPCG(seed, 0))
		var in []byte
		var sent [4][]byte // by handle
		want := make([][]string, len(sent))
		for _, step := range steps[:min(len(steps), maxExcessMessages-1)] { // the links have no credit
			handle, more, abort := step&3, step>>2&1, step>>3&(step>>4)&1
			payload := bytes.Repeat([]byte{step}, int(step>>5)*random.IntN(68))
			in = append(in, framed(fmt.Sprintf("005314 c0 0f 0a 52%02x 43 a000 43 40 56%02x 404040 56%02x %x", handle, more, abort, payload))...)
			handedOut := len(sent[handle]) > most
			sent[handle] = append(sent[handle], payload...)
			switch {
			case handedOut:
			case abort == 1:
				want[handle] = append(want[handle], described(Aborted, nil))
			case len(sent[handle]) > most:
				want[handle] = append(want[handle], described(TooLarge, sent[handle][:most]))
			case more == 0:
				want[handle] = append(want[handle], described(Whole, sent[handle]))
			}
			if abort == 1 || more == 0 {
				sent[handle] = nil
			}
		}
		var got [][]string
		var passed []byte
		var err error
		cost := allocated(func() { got, passed, err = receiveAll(in, len(sent), most, func() int { return 1 + random.IntN(600) }) })
		requireProportion(t, cost, len(in), 32)
		require.Equal(t, io.EOF, err)
		require.Equal(t, want, got)
		require.Empty(t, passed)
	})
}
