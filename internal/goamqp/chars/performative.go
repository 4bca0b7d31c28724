package chars

import "github.com/amqpjms/amqpjms/internal/wire"

// Descriptors of performatives [amqp 2.7].
const (
	performTransfer = 0x14
	performDetach   = 0x16
	performEnd      = 0x17
)

// A performative parses the needed fields of a performative, in pieces.
type performative struct {
	code                  uint64
	handle                uint32
	more, resume, aborted bool

	step    step
	head    wire.Head
	data    [18]byte // data of a needed value
	dataLen int
	want    bool // reading the value's data
	pending uint32
	skip    uint32 // bytes of a value left to skip
	left    uint32 // bytes left in the list
	fields  uint32 // fields left
	field   uint32 // number of the current field
	owed    uint32 // values left in the field; a described value has two
}

type step uint8

const (
	stepDescribed step = iota
	stepDescriptor
	stepList
	stepFields
)

// read processes bytes of the performative. left is the number of bytes after b in the frame. It
// returns the number of bytes used, and whether the performative is complete.
func (p *performative) read(b []byte, left uint32) (n int, done, ok bool) {
	for {
		if p.want || p.skip > 0 { // within the data of a value
			if p.want {
				k := copy(p.data[p.dataLen:p.dataLen+int(p.pending)], b[n:])
				n, p.dataLen, p.pending = n+k, p.dataLen+k, p.pending-uint32(k)
				if p.pending > 0 {
					return n, false, true
				}
				p.want = false
			} else {
				k := uint32(min(uint64(len(b)-n), uint64(p.skip)))
				n, p.skip = n+int(k), p.skip-k
				if p.skip > 0 {
					return n, false, true
				}
			}
			done, ok = p.value()
		} else if p.step == stepFields && p.fields == 0 {
			return n, true, p.left == 0
		} else {
			if n == len(b) {
				return n, false, true
			}
			k, complete, valid := p.head.Read(b[n:])
			n += k
			if p.step == stepFields {
				if uint64(k) > uint64(p.left) {
					return n, false, false
				}
				p.left -= uint32(k)
			}
			if !complete || !valid {
				return n, false, valid
			}
			done, ok = p.begun(uint64(len(b)-n) + uint64(left))
		}
		if done || !ok {
			return n, done, ok
		}
	}
}

// begun handles the start of a value. left is the number of bytes after it in the frame.
func (p *performative) begun(left uint64) (done, ok bool) {
	h, typ := &p.head, p.head.Type()
	if p.step == stepFields {
		left = uint64(p.left)
	}
	if typ == wire.None || uint64(h.Size) > left {
		return false, false
	}
	wanted := false
	switch p.step {
	case stepDescribed:
		p.step, p.head = stepDescriptor, wire.Head{}
		return false, typ == wire.Described
	case stepDescriptor:
		switch {
		case typ != wire.Ulong && typ != wire.Symbol:
			return false, false
		case h.Size > uint32(len(p.data)): // not a known name
			return true, true
		}
		wanted = true
	case stepList:
		if typ != wire.List {
			return false, false
		}
		p.step, p.left, p.fields, p.owed = stepFields, h.Size, h.Count, 1
		p.head = wire.Head{}
		return false, p.fields > 0 // both start with a handle
	case stepFields:
		p.left -= h.Size
		if typ == wire.Described {
			if p.wanted() != wire.None {
				return false, false
			}
			p.owed++
			p.head = wire.Head{}
			return false, true
		}
		if w := p.wanted(); w != wire.None {
			if typ != w && (typ != wire.Null || p.field == 0) {
				return false, false
			}
			wanted = true
		}
	}
	switch {
	case h.Size == 0:
		p.dataLen = 0
		return p.value()
	case wanted:
		p.want, p.dataLen, p.pending = true, 0, h.Size
	default:
		p.skip = h.Size
	}
	return false, true
}

// wanted returns the type of a needed field, or None for others.
func (p *performative) wanted() wire.Type {
	switch {
	case p.field == 0:
		return wire.Uint // handle
	case p.code != performTransfer:
	case p.field == 5, p.field == 8, p.field == 9:
		return wire.Boolean // more, resume, aborted
	}
	return wire.None
}

// value handles a complete value.
func (p *performative) value() (done, ok bool) {
	v := p.head.Constant()
	for _, b := range p.data[:p.dataLen] {
		v = v<<8 | uint64(b)
	}
	symbol := p.head.Type() == wire.Symbol
	p.head = wire.Head{}
	if p.step == stepDescriptor {
		if symbol {
			v = 0
			switch string(p.data[:p.dataLen]) {
			case "amqp:transfer:list":
				v = performTransfer
			case "amqp:detach:list":
				v = performDetach
			case "amqp:end:list":
				v = performEnd
			}
		}
		p.code, p.dataLen, p.step = v, 0, stepList
		return v != performTransfer && v != performDetach, true
	}
	if p.wanted() != wire.None {
		switch p.field {
		case 0:
			p.handle = uint32(v)
		case 5:
			p.more = v != 0 // like go-amqp's booleans
		case 8:
			p.resume = v != 0
		case 9:
			p.aborted = v != 0
		}
	}
	p.dataLen = 0
	p.owed--
	if p.owed == 0 {
		p.owed, p.field, p.fields = 1, p.field+1, p.fields-1
	}
	return false, true
}
