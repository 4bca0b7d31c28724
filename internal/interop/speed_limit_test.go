//go:build interop && unix

package interop

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// A limitSide does almost no work of its own: it repeats a prepared frame for each message, and counts the
// answers. Its rate shows what the broker and the machine allow. Each message must fit one frame.
type limitSide struct{ hostPort string }

// Descriptors [amqp 2.7] [amqp 3.4.2] [amqp 3.5.3] [amqp 5.3.3].
const (
	bareOpen, bareBegin, bareAttach, bareFlow, bareTransfer, bareDisposition, bareDetach = 0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16
	bareClose, bareAccepted, bareSource, bareTarget, bareSASLInit                        = 0x18, 0x24, 0x28, 0x29, 0x41
)

const (
	bareNull, bareTrue, bareFalse = "\x40", "\x41", "\x42"
	bareWindow                    = 1 << 30
	bareFrameSize                 = 1 << 16
	bareMark                      = 0xfeedface // stands for the delivery-id in a prepared frame
)

func bareUint(n int) string { return string(wire.AppendUint(nil, uint32(n))) }

func bareList(code uint64, fields ...string) string {
	b := wire.AppendDescriptor(nil, code)
	start := len(b)
	b = wire.Begin(b)
	for _, field := range fields {
		b = append(b, field...)
	}
	return string(wire.End(b, start, wire.List, len(fields)))
}

func bareFrame(kind byte, body string) []byte {
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 2, kind, 0, 0), body...)
}

// A bareConn has one session with one link. It writes only when it would otherwise wait.
type bareConn struct {
	b      *testing.B
	socket net.Conn
	in     *bufio.Reader
	out    *bufio.Writer
}

// attach logs in, and attaches a link to the queue.
func (s limitSide) attach(b *testing.B, w traffic, receives bool) *bareConn {
	socket, err := net.Dial("tcp", s.hostPort)
	require.NoError(b, err)
	c := &bareConn{b, socket, bufio.NewReaderSize(socket, 2*bareFrameSize), bufio.NewWriterSize(socket, bareFrameSize)}
	c.greet("AMQP\x03\x01\x00\x00")
	c.next()
	c.out.Write(bareFrame(1, bareList(bareSASLInit, string(wire.AppendSymbol(nil, "ANONYMOUS")))))
	c.next()
	c.greet("AMQP\x00\x01\x00\x00")

	const unsettled, first = "\x50\x00", "\x50\x00"
	id, name, queue := string(wire.AppendString(nil, rand.Text())), string(wire.AppendString(nil, w.queue.Name)), string(wire.AppendSymbol(nil, "queue"))
	role, source, target := bareFalse, bareList(bareSource), bareList(bareTarget, name, bareNull, bareNull, bareNull, bareNull, bareNull, queue)
	if receives {
		role, target = bareTrue, bareList(bareTarget)
		source = bareList(bareSource, name, bareNull, bareNull, bareNull, bareNull, bareNull, bareNull, bareNull, bareNull, bareNull, queue)
	}
	c.write(bareOpen, id, bareNull, bareUint(bareFrameSize))
	c.write(bareBegin, bareNull, bareUint(0), bareUint(bareWindow), bareUint(bareWindow))
	c.write(bareAttach, id, bareUint(0), role, unsettled, first, source, target, bareNull, bareNull, bareUint(0))
	c.await(bareAttach)
	return c
}

func (c *bareConn) greet(header string) {
	c.out.WriteString(header)
	require.NoError(c.b, c.out.Flush())
	_, err := io.ReadFull(c.in, make([]byte, len(header)))
	require.NoError(c.b, err)
}

func (c *bareConn) write(code uint64, fields ...string) {
	c.out.Write(bareFrame(0, bareList(code, fields...)))
}

// next returns the descriptor of the next frame, and a reader at its first field.
func (c *bareConn) next() (uint64, wire.Reader) {
	peek := func(n int) []byte {
		if c.in.Buffered() < n {
			c.out.Flush() // Peek reports a failure
		}
		b, err := c.in.Peek(n)
		if err != nil {
			c.b.Fatal(err)
		}
		return b
	}
	frame := peek(int(binary.BigEndian.Uint32(peek(8))))
	c.in.Discard(len(frame))
	r := wire.NewReader(frame[4*int(frame[4]):])
	code, _ := r.Descriptor() // 0 for a heartbeat
	r.List()
	return code, r
}

func (c *bareConn) await(want uint64) wire.Reader {
	for {
		switch code, r := c.next(); {
		case code == want:
			return r
		case code >= bareDetach && code <= bareClose:
			c.b.Fatalf("the broker has ended the link: %q", r.Remaining())
		}
	}
}

// close waits until the broker has read everything.
func (c *bareConn) close() {
	c.write(bareClose)
	c.await(bareClose)
	c.socket.Close()
}

// prepared returns a function that writes a frame, with a delivery-id in place of the one or two bareMarks.
func (c *bareConn) prepared(body string) func(id uint32) {
	frame, mark := bareFrame(0, body), binary.BigEndian.AppendUint32(nil, bareMark)
	first, last := frame[bytes.Index(frame, mark):], frame[bytes.LastIndex(frame, mark):]
	return func(id uint32) {
		binary.BigEndian.PutUint32(first, id)
		binary.BigEndian.PutUint32(last, id)
		c.out.Write(frame)
	}
}

func (s limitSide) send(b *testing.B, w traffic) cost {
	p := amqpjms.Producer{Peer: amqpjms.Artemis(), Destination: w.queue}
	message := must(amqpjms.Editor{Peer: p.Peer}.Append(nil, must(p.Stamp(time.Now(), amqpjms.NewID())), clientSide{}.message(0, make([]byte, w.size))))
	c := s.attach(b, w, false)
	defer c.close()
	id := string(wire.AppendUint(nil, bareMark))
	transfer := c.prepared(bareList(bareTransfer, bareUint(0), id, "\xa0\x04"+id[1:], bareUint(0)) + string(message))
	stop := stopwatch(b, w.count)
	for sent, done, allowed := 0, 0, 0; done < w.count; {
		switch code, r := c.next(); code {
		case bareFlow:
			r.SkipN(5)
			allowed = int(r.Uint() + r.Uint()) // delivery-count and link-credit
		case bareDisposition:
			r.SkipN(1)
			first := r.Uint()
			done += int(max(r.Uint(), first)-first) + 1
		}
		for ; sent < min(w.count, allowed, done+w.inFlight); sent++ {
			transfer(uint32(sent))
		}
	}
	return stop()
}

// consume accepts each message with a frame of its own, and has as much credit as a Client.
func (s limitSide) consume(b *testing.B, w traffic) cost {
	const credit = 256
	c := s.attach(b, w, true)
	defer c.close()
	accept := c.prepared(bareList(bareDisposition, bareTrue, string(wire.AppendUint(nil, bareMark)), bareNull, bareTrue, bareList(bareAccepted)))
	stop := stopwatch(b, w.count)
	for got := range w.count {
		if got%(credit/4) == 0 {
			c.write(bareFlow, bareUint(got), bareUint(bareWindow), bareUint(0), bareUint(bareWindow), bareUint(0), bareUint(got), bareUint(credit))
		}
		r := c.await(bareTransfer)
		r.SkipN(1)
		accept(r.Uint())
	}
	return stop()
}
