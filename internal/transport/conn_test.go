package transport

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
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

// framed returns an AMQP frame on channel 0 for each body in hex.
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

// readAll returns what go-amqp would read of frames that follow a protocol header.
func readAll(frames []byte, maxMessage int, piece func() int, prepare ...func(*Conn)) (*Conn, []byte, error) {
	c := Wrap(&scriptConn{in: append([]byte(amqpHeader), frames...), piece: piece}, MinFrame, maxMessage)
	defer c.Close()
	for _, f := range prepare {
		f(c)
	}
	var got []byte
	for {
		b := make([]byte, piece())
		n, err := c.Read(b)
		if got = append(got, b[:n]...); err != nil {
			return c, got[len(amqpHeader):], err
		}
	}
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
		in, want []byte
	}{
		{"one frame", framed(only + "00537740"), framed(only + "005375a004 00537740")},
		{"two frames", framed(first+"0053", last+"7740"), framed(first, last+"0053775301")},
		{"empty", framed(only, ""), framed(only+"005375a000", "")},
		{"aborted", framed(aborted + "ff"), framed("005314 c0 06 05 43 40 40 40 41 0053775301")},
		{"too large", framed(only + "0102030405"), framed(only + "0053775301")},
		{"the end of a session drops its incomplete deliveries", framed(first+"010203", "00531745", only+"0405"), framed(first, "00531745", only+"005375a002 0405")},
		{"plain detach", framed("005316 c0 02 01 43"), framed("005316 c0 03 02 43 41")},
		{"extended header", unhex("00000010 03000000 ffffffff 00531745"), framed("00531745")},
	} {
		_, got, err := readAll(row.in, 4, atOnce)
		require.Equal(t, io.EOF, err, row.name)
		require.Equal(t, row.want, got, row.name)
	}
}

func TestReadMalformed(t *testing.T) {
	for want, in := range map[string][]byte{
		"size 513, want 8 to 512":                      unhex("00000201 02000000"),
		"size 7, want 8 to 512":                        unhex("00000007 02000000"),
		"body starts at byte 12, want 8 to 8":          unhex("00000008 03000000"),
		"performative 0x14: unexpected EOF":            framed("005314 c0 09 01 43"),
		"performative 0x14: got boolean, want uint":    framed("005314 c0 02 01 41"),
		"max-frame-size 9, want at least 512":          framed("005310 c0 06 03 a100 40 5209"),
		"unsupported descriptor of a performative: 00": framed("0080 0000000000000114 45"),
	} {
		_, _, err := readAll(in, 4, atOnce)
		require.ErrorContains(t, err, "malformed frame at byte 8: "+want)
	}
	_, err := Wrap(&scriptConn{in: []byte("HTTP/1.1 400"), piece: atOnce}, MinFrame, 1).Read(make([]byte, 1))
	require.ErrorContains(t, err, `got "HTTP/1.1", want an AMQP protocol header`)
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

// Any bytes give the same result however they are split into reads, in a transaction too.
func FuzzReadSplit(f *testing.F) {
	f.Add(uint64(1), framed(first+"0053", "", aborted, only, "005316 c0 02 01 43", "005310 45", last+"0102030405"))
	for _, r := range recordings(f) {
		f.Add(uint64(1), framed(peerBegins(), r["send-attach"].Text("broker"), r["send-declare"].Text("broker"), r["send-transfer"].Text("broker")))
	}
	f.Fuzz(func(t *testing.T, seed uint64, in []byte) {
		random := rand.New(rand.NewPCG(seed, 0))
		for _, prepare := range []func(*Conn){func(*Conn) {}, asCoordinator, asEnlisted} {
			_, want, wantErr := readAll(in, 4, atOnce, prepare)
			_, got, err := readAll(in, 4, func() int { return 1 + random.IntN(40) }, prepare)
			require.Equal(t, want, got)
			require.EqualError(t, err, wantErr.Error())
		}
	})
}

// Interleaved, aborted, empty and oversized deliveries come out of go-amqp's decoder as they were sent.
// Each step is one transfer.
func FuzzEnvelope(f *testing.F) {
	for seed := range byte(20) {
		steps := make([]byte, 60)
		_, _ = rand.NewChaCha8([32]byte{seed}).Read(steps)
		f.Add(uint64(seed), steps)
	}
	f.Fuzz(func(t *testing.T, seed uint64, steps []byte) {
		const most = 700
		random := rand.New(rand.NewPCG(seed, 0))
		var in []byte
		var want, got []string
		var sent, received [4][]byte // by handle
		for _, step := range steps {
			handle, more, abort := step&3, step>>2&1, step>>3&(step>>4)&1
			payload := bytes.Repeat([]byte{step}, int(step>>5)*random.IntN(68))
			in = append(in, framed(fmt.Sprintf("005314 c0 0e 0a 52%02x 40404040 56%02x 404040 56%02x %x", handle, more, abort, payload))...)
			switch sent[handle] = append(sent[handle], payload...); {
			case abort == 1:
				want = append(want, fmt.Sprint(Aborted, []byte{}))
			case more == 1:
				continue
			case len(sent[handle]) > most:
				want = append(want, fmt.Sprint(TooLarge, sent[handle][:most]))
			default:
				want = append(want, fmt.Sprint(Whole, sent[handle]))
			}
			sent[handle] = nil
		}
		c, out, err := readAll(in, most, func() int { return 1 + random.IntN(600) })
		require.Equal(t, io.EOF, err)
		for len(out) > 0 {
			size := binary.BigEndian.Uint32(out)
			require.LessOrEqual(t, int(size), MinFrame+Overhead)
			var f frame
			f.parse(out[:size])
			out = out[size:]
			handle := f.number(transferHandle, 0)
			if received[handle] = append(received[handle], f.payload...); !f.flag(transferMore) {
				var m amqp.Message
				require.NoError(t, m.UnmarshalBinary(received[handle]))
				encoded, delivery := c.Open(&m)
				got, received[handle] = append(got, fmt.Sprint(delivery, encoded)), nil
			}
		}
		require.Equal(t, want, got)
		require.Empty(t, c.parcels)
	})
}

func TestWrite(t *testing.T) {
	const (
		begin   = "005311 45"
		plain   = "005312 c0 0f 06 a1016e 43 41 40 40 005328 c0 02 01 40"
		durable = "005312 c0 11 06 a1016e 43 41 40 40 005328 c0 04 02 40 5202"
		closing = "005316 c0 03 02 43 41"
	)
	for _, row := range []struct {
		name, attach string
		then         func(*Link)
		in           string
		want         []byte
		deliveries   uint64
	}{
		{"short message", plain, nil, only + "005375a004 00537740", framed(only + "00537740"), 1},
		{"first frame", plain, nil, first + "005375b000010000 0053", framed(first + "0053"), 1},
		{"last frame", plain, nil, last + "005375a000", framed(last + "005375a000"), 0},
		{"sealed", plain, (*Link).Seal, only + "005375a000", nil, 0},
		{"detach", plain, nil, closing, framed(closing), 0},
		{"durable detach", durable, nil, closing, framed("005316 c0 03 02 43 42"), 0},
		{"unsubscribe", durable, (*Link).AllowClose, closing, framed(closing), 0},
		{"open", plain, nil, "005310 c0 09 03 a100 40 7000000210", framed("005310 c0 33 09 a100 40 7000000200 4040404040 e0 23 01 b3 0000001d" +
			hex.EncodeToString([]byte("sole-connection-for-container"))), 0},
	} {
		socket := &scriptConn{}
		c := Wrap(socket, MinFrame, 1)
		_, err := c.Write(framed(begin))
		require.NoError(t, err, row.name)
		_, err = c.Write(framed(row.attach))
		require.NoError(t, err, row.name)
		l := c.Link("n")
		if row.then != nil {
			row.then(l)
		}
		_, err = c.Write(framed(row.in))
		require.NoError(t, err, row.name)
		require.NoError(t, c.Close())
		require.Equal(t, append(framed(begin, row.attach), row.want...), socket.out, row.name)
		require.Equal(t, row.deliveries, l.Deliveries(), row.name)
	}
}

func TestWriteGathersUpToLimitAndDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		c := Wrap(here, MinFrame, 1)
		require.NoError(t, c.SetWriteDeadline(time.Now().Add(time.Second)))
		one := framed(last + strings.Repeat("00", 400))
		var err error
		for range 4 { // the first blocks the flusher
			_, err = c.Write(one)
			require.NoError(t, err)
			synctest.Wait()
		}
		for _, frames := range []int{1, 3} {
			n, _ := there.Read(make([]byte, 1<<16))
			require.Equal(t, frames*len(one), n)
		}
		queued := 0
		for ; err == nil; queued += len(one) {
			_, err = c.Write(one)
		}
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Less(t, queued, 3*gatherLimit)
		_, err = c.Read(one)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	})
}

func TestTransfersDoNotAllocate(t *testing.T) {
	one := framed(only + "005375a004 00537740")
	socket := &scriptConn{in: append([]byte(amqpHeader), bytes.Repeat(one, 2000)...), piece: atOnce}
	c := Wrap(socket, MinFrame, 100)
	defer c.Close()
	b := make([]byte, len(one))
	require.Zero(t, testing.AllocsPerRun(1000, func() {
		_, _ = c.Read(b)
		_, _ = c.Write(one)
	}))
}
