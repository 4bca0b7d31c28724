package pasted

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/amqpjms/amqpjms/internal/wire"
)

const (
	headerSize = 8  // of a frame, and of the protocol [amqp 2.2, 2.3.1]
	enough     = 64 // bytes for startsAMQP to decide
)

// startsAMQP reports whether b starts like a message, a performative or a run of frames.
func startsAMQP(b []byte) bool { return startsDescribed(b) || startsFrames(b) }

func startsDescribed(b []byte) bool {
	r := wire.NewReader(b)
	code, symbol := r.Descriptor()
	performative, sasl, section := 0x10 <= code && code <= 0x18, 0x40 <= code && code <= 0x44, 0x70 <= code && code <= 0x78
	return r.Err() == nil && (performative || sasl || section || bytes.HasPrefix(symbol, []byte("amqp:")))
}

func startsProtocol(b []byte) bool {
	return len(b) >= headerSize && string(b[:4]) == "AMQP" && string(b[5:8]) == "\x01\x00\x00"
}

func startsFrames(b []byte) bool {
	f, size := cutFrame(b)
	return startsProtocol(b) || size > 0 && !startsDescribed(b) && (size == headerSize || startsDescribed(f.body))
}

type frame struct {
	channel uint16
	body    []byte
}

// cutFrame returns as much of the first frame as b has, and its stated size: 0 for an invalid header.
func cutFrame(b []byte) (f frame, size int64) {
	if len(b) < headerSize {
		return frame{}, 0
	}
	size = int64(binary.BigEndian.Uint32(b))
	start, end := 4*int64(b[4]), min(size, int64(len(b)))
	if start < headerSize || start > end || b[5] > 1 {
		return frame{}, 0
	}
	return frame{binary.BigEndian.Uint16(b[6:]), b[start:end]}, size
}

// frames returns the frames of b, up to an error.
func frames(b []byte) (all []frame, _ error) {
	for at := 0; at < len(b); {
		switch f, size := cutFrame(b[at:]); {
		case startsProtocol(b[at:]):
			at += headerSize
		case size == 0:
			return all, fmt.Errorf("frame at byte %d: invalid header", at)
		case size > int64(len(b)-at):
			return all, fmt.Errorf("frame at byte %d: got %d of its %d bytes", at, len(b)-at, size)
		default:
			all, at = append(all, f), at+int(size)
		}
	}
	return all, nil
}

func (f frame) is(code uint64, symbol string) bool {
	r := wire.NewReader(f.body)
	c, s := r.Descriptor()
	return r.Err() == nil && (c == code || string(s) == symbol)
}

func (f frame) isAttach() bool   { return f.is(0x12, "amqp:attach:list") }
func (f frame) isTransfer() bool { return f.is(0x14, "amqp:transfer:list") }

// Attaches returns the attaches in p if it has frames or several attaches, and otherwise p.
func (p Piece) Attaches() (found []Piece) {
	if !startsFrames(p.Bytes) {
		for {
			r := wire.NewReader(p.Bytes)
			first := r.Value()
			if r.Err() != nil || !(frame{body: r.Remaining()}).isAttach() {
				return append(found, p)
			}
			found, p.Bytes = append(found, Piece{Line: p.Line, Bytes: first}), r.Remaining()
		}
	}
	all, err := frames(p.Bytes)
	for _, f := range all {
		if f.isAttach() {
			found = append(found, Piece{Line: p.Line, Bytes: f.body})
		}
	}
	return p.withError(found, err, "attach")
}

// Messages returns the messages in p if it has frames or is a transfer, and otherwise p.
func (p Piece) Messages() []Piece {
	all, err := []frame{{body: p.Bytes}}, error(nil)
	if startsFrames(p.Bytes) {
		all, err = frames(p.Bytes)
	} else if !all[0].isTransfer() {
		return []Piece{p}
	}
	var found deliveries
	for _, f := range all {
		if f.isTransfer() {
			found.addFrame(f, p.Line)
		}
	}
	return p.withError(found.end(), err, "transfer")
}

// withError appends a piece for the error of p's frames, or for having found nothing in them.
func (p Piece) withError(found []Piece, err error, wanted string) []Piece {
	if err == nil && len(found) > 0 {
		return found
	}
	return append(found, Piece{Line: p.Line, Err: cmp.Or(err, errors.New("the frames have no "+wanted))})
}

// deliveries joins the payloads of transfers [amqp 2.6.14].
type deliveries struct {
	pieces []Piece
	open   map[string]int // for each link, the index of its unfinished piece
}

func (d *deliveries) addFrame(f frame, line int) {
	var handle uint32
	var more, aborted bool
	r := wire.NewReader(f.body)
	r.Descriptor()
	outer, n := r.List()
	for i := 0; i < n && r.Err() == nil; i++ { // [amqp 2.7.5]
		switch {
		case r.Null():
		case i == 0:
			handle = r.Uint()
		case i == 5:
			more = r.Boolean()
		case i == 9:
			aborted = r.Boolean()
		default:
			r.Skip()
		}
	}
	r.Leave(outer)
	part := Piece{Line: line, Bytes: r.Remaining()}
	if err := r.Err(); err != nil {
		part = Piece{Line: line, Err: fmt.Errorf("transfer at byte %d: %w", err.Offset, err.Err)}
	}
	d.add(fmt.Sprint(f.channel, handle), part, more, aborted)
}

func (d *deliveries) add(link string, part Piece, more, aborted bool) {
	if d.open == nil {
		d.open = map[string]int{}
	}
	if _, ok := d.open[link]; !ok {
		d.open[link] = len(d.pieces)
		d.pieces = append(d.pieces, Piece{Line: part.Line})
	}
	p := &d.pieces[d.open[link]]
	p.Bytes, p.Err = append(p.Bytes, part.Bytes...), cmp.Or(p.Err, part.Err)
	if aborted {
		p.Err = errors.New("the sender aborted the message")
	}
	if aborted || !more {
		delete(d.open, link)
	}
}

func (d *deliveries) end() []Piece {
	for _, i := range d.open {
		d.pieces[i].Err = cmp.Or(d.pieces[i].Err, errors.New("the message continues in a transfer that is missing"))
	}
	return d.pieces
}
