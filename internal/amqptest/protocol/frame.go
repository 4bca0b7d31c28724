package protocol

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

// MaxFrame is the size of the largest frame in either direction.
const MaxFrame = 1 << 20

const (
	headSize     = 8
	protocolSASL = 3
	typeAMQP     = 0
	typeSASL     = 1
)

// Descriptors of performatives [amqp 2.7] and of SASL's frames [amqp 5.3.3].
const (
	performOpen = 0x10 + iota
	performBegin
	performAttach
	performFlow
	performTransfer
	performDisposition
	performDetach
	performEnd
	performClose

	saslMechanisms = 0x40
	saslInit       = 0x41
	saslOutcome    = 0x44
)

// A Frame is an encoded frame [amqp 2.3], or a protocol header [amqp 2.2].
type Frame []byte

// Cut returns the first frame of a stream and the bytes after it, or nil and b if that is incomplete.
// A size that no frame can have counts as that of an empty one.
func Cut(b []byte) (f Frame, rest []byte) {
	if len(b) < headSize {
		return nil, b
	}
	size := uint64(headSize)
	if !Frame(b).isHeader() {
		size = max(size, uint64(binary.BigEndian.Uint32(b)))
	}
	if uint64(len(b)) < size {
		return nil, b
	}
	return slices.Clip(b[:size]), b[size:]
}

// ReadFrame reads a frame, and no byte more.
func ReadFrame(r io.Reader) (Frame, error) {
	f := make(Frame, headSize)
	if _, err := io.ReadFull(r, f); err != nil || f.isHeader() {
		return f, err
	}
	size := binary.BigEndian.Uint32(f)
	if size < headSize || size > MaxFrame {
		return nil, fmt.Errorf("a frame cannot have %d bytes", size)
	}
	f = append(f, make([]byte, size-headSize)...)
	_, err := io.ReadFull(r, f.Body())
	return f, err
}

func newFrame(kind byte, channel uint16, body ...[]byte) Frame {
	f := slices.Concat(append([][]byte{{0, 0, 0, 0, headSize / 4, kind, byte(channel >> 8), byte(channel)}}, body...)...)
	binary.BigEndian.PutUint32(f, uint32(len(f)))
	return f
}

func (f Frame) isHeader() bool { return string(f[:4]) == "AMQP" }

// Channel returns the channel of the frame's session.
func (f Frame) Channel() int { return int(binary.BigEndian.Uint16(f[6:])) }

// Body returns the performative and, for a transfer, the payload.
func (f Frame) Body() []byte { return f[headSize:] }

// Name returns that of the performative. It is "" for a header, a heartbeat or a frame of SASL.
func (f Frame) Name() string {
	names := [...]string{"open", "begin", "attach", "flow", "transfer", "disposition", "detach", "end", "close"}
	if code := descriptorOf(f.Body()); performOpen <= code && code <= performClose {
		return names[code-performOpen]
	}
	return ""
}
