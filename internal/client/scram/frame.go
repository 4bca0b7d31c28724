package scram

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/amqpjms/amqpjms/internal/wire"
)

const (
	headSize   = 8 // of a protocol header [amqp 2.2] and of a frame header [amqp 2.3.1]
	saslHeader = "AMQP\x03\x01\x00\x00"
	maxFrame   = 64 << 10 // the standard allows only 512 bytes [amqp 5.3.1]
)

// Descriptors of SASL's frames [amqp 5.3.3].
const (
	saslMechanisms = 0x40
	saslInit       = 0x41
	saslChallenge  = 0x42
	saslResponse   = 0x43
	saslOutcome    = 0x44
)

// Codes of an outcome [amqp 5.3.3.6].
const (
	outcomeOK   = 0
	outcomeAuth = 1
)

// A frame holds what a Conn needs of a SASL frame.
type frame struct {
	descriptor uint64
	mechanisms []string // those on offer, or the one of an init
	code       uint8    // of an outcome
	data       string   // of an init, a challenge or an outcome
}

// readUnit returns the next frame that is not empty. Of a protocol header or an oversized frame it
// returns the first bytes, which parseFrame refuses.
func readUnit(from io.Reader) ([]byte, error) {
	b := make([]byte, headSize)
	for {
		if _, err := io.ReadFull(from, b); err != nil {
			return nil, err
		}
		switch size := binary.BigEndian.Uint32(b); {
		case size < headSize || size > maxFrame:
			return b, nil
		case size > headSize:
			b = append(b, make([]byte, size-headSize)...)
			_, err := io.ReadFull(from, b[headSize:])
			return b, err
		}
	}
}

// isWhole reports whether b has all the bytes of the frame that it starts.
func isWhole(b []byte) bool {
	return len(b) >= headSize && uint64(len(b)) >= uint64(binary.BigEndian.Uint32(b))
}

func parseFrame(b []byte) (f frame, _ error) {
	if !isWhole(b) || b[5] != 1 || 4*int(b[4]) < headSize || 4*int(b[4]) > len(b) {
		return f, fmt.Errorf("got %.8q, want the header of a SASL frame of at most %d bytes", b, maxFrame)
	}
	r := wire.NewReader(b[4*int(b[4]):])
	f.descriptor, _ = r.Descriptor()
	_, fields := r.List()
	switch f.descriptor {
	case saslMechanisms:
		f.mechanisms, fields = r.Symbols(), 0
	case saslInit:
		f.mechanisms, fields = r.Symbols(), fields-1
	case saslOutcome:
		f.code, fields = r.Ubyte(), fields-1
	}
	if fields > 0 && !r.Null() {
		f.data = string(r.Binary())
	}
	if err := r.Err(); err != nil {
		return frame{}, fmt.Errorf("malformed SASL frame: %w", err)
	}
	return f, nil
}

// encodeFrame returns a SASL frame with these encoded fields.
func encodeFrame(descriptor uint64, fields ...[]byte) []byte {
	b := wire.AppendDescriptor([]byte{0, 0, 0, 0, headSize / 4, 1, 0, 0}, descriptor)
	start := len(b)
	b = wire.Begin(b)
	for _, field := range fields {
		b = append(b, field...)
	}
	b = wire.End(b, start, wire.List, len(fields))
	binary.BigEndian.PutUint32(b, uint32(len(b)))
	return b
}

// encodeOffer returns a frame that offers mechanisms.
func encodeOffer(mechanisms []string) []byte {
	array := wire.BeginArray(nil, wire.Symbol)
	for _, m := range mechanisms {
		array = wire.AppendElement(array, m)
	}
	return encodeFrame(saslMechanisms, wire.End(array, 0, wire.Array, len(mechanisms)))
}
