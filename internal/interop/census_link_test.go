//go:build interop

package interop

import (
	"bufio"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A bareLink is a connection with one session and one link. It sends and receives any bytes as a message,
// which go-amqp cannot, and so shows what a broker does without this library.
type bareLink struct {
	conn      net.Conn
	in        *bufio.Reader
	delivered uint32
	firstID   []byte // of the broker's transfers, encoded
}

// Descriptors of AMQP's performatives, outcomes and termini.
const (
	describedOpen        = 0x10
	describedBegin       = 0x11
	describedAttach      = 0x12
	describedFlow        = 0x13
	describedTransfer    = 0x14
	describedDisposition = 0x15
	describedDetach      = 0x16
	describedEnd         = 0x17
	describedClose       = 0x18
	describedAccepted    = 0x24
	describedModified    = 0x27
	describedSource      = 0x28
	describedTarget      = 0x29
	describedSASLInit    = 0x41
	describedSASLOutcome = 0x44
)

// bareSessionWindow is more frames than a link ever carries.
const bareSessionWindow = 1 << 24

// errBareEnded is the error of a link whose broker has ended it, its session or its connection.
var errBareEnded = errors.New("ended")

func encNull() []byte            { return wire.AppendNull(nil) }
func encBool(v bool) []byte      { return wire.AppendBoolean(nil, v) }
func encUint(v uint32) []byte    { return wire.AppendUint(nil, v) }
func encLong(v int64) []byte     { return wire.AppendLong(nil, v) }
func encString(v string) []byte  { return wire.AppendString(nil, v) }
func encSymbol(v string) []byte  { return wire.AppendSymbol(nil, v) }
func encBinary(v string) []byte  { return wire.AppendBinary(nil, v) }
func encList(v ...[]byte) []byte { return encCompound(wire.List, v) }
func encMap(v ...[]byte) []byte  { return encCompound(wire.Map, v) }

func encCompound(t wire.Type, items [][]byte) []byte {
	return wire.End(append(wire.Begin(nil), slices.Concat(items...)...), 0, t, len(items))
}

func encDescribed(code uint64, value []byte) []byte {
	return append(wire.AppendDescriptor(nil, code), value...)
}

// bareSender attaches a sender to a queue.
func (b broker) bareSender(hostPort, address string) (*bareLink, error) {
	target := encList(encString(address), encNull(), encNull(), encNull(), encNull(), encNull(), encSymbol("queue"))
	outcomes := wire.BeginArray(nil, wire.Symbol)
	outcomes = wire.End(wire.AppendElement(wire.AppendElement(outcomes, "amqp:accepted:list"), "amqp:rejected:list"), 0, wire.Array, 2)
	source := encList(append(slices.Repeat([][]byte{encNull()}, 9), outcomes)...)
	l, err := b.attachBare(hostPort, false, source, target)
	if err != nil {
		return nil, err
	}
	_, _, err = l.await(describedFlow, 6*patience)
	return l, err
}

// bareReceiver attaches a receiver to a queue. The selector may be "".
func (b broker) bareReceiver(hostPort, address, selector string) (*bareLink, error) {
	filter := encNull()
	if selector != "" {
		filter = encMap(encSymbol("jms-selector"), encDescribed(0x468c00000004, encString(selector)))
	}
	null := encNull()
	l, err := b.attachBare(hostPort, true, encList(encString(address), null, null, null, null, null, null, filter, null, null, encSymbol("queue")), encList())
	if err != nil {
		return nil, err
	}
	window := encUint(bareSessionWindow)
	return l, l.write(describedFlow, nil, l.firstID, window, encUint(0), window, encUint(0), encUint(0), encUint(100_000))
}

func (b broker) attachBare(hostPort string, receives bool, source, target []byte) (*bareLink, error) {
	conn, err := net.Dial("tcp", hostPort)
	if err != nil {
		return nil, err
	}
	l := &bareLink{conn: conn, in: bufio.NewReader(conn)}
	login := encList(encSymbol("ANONYMOUS"), encBinary(""))
	if b.user != "" {
		login = encList(encSymbol("PLAIN"), encBinary("\x00"+b.user+"\x00"+b.password))
	}
	host, _, _ := net.SplitHostPort(hostPort)
	window := encUint(bareSessionWindow)
	ask := func(answer uint64, err error) error {
		if err == nil {
			var fields [14][]byte
			fields, _, err = l.await(answer, 6*patience)
			if answer == describedBegin {
				l.firstID = fields[1]
			}
		}
		return err
	}
	for _, step := range []func() error{
		func() error { return l.greet(3) },
		func() error {
			return ask(describedSASLOutcome, l.writeFrame(1, encDescribed(describedSASLInit, login)))
		},
		func() error { return l.greet(0) },
		func() error {
			return ask(describedOpen, l.write(describedOpen, nil, encString(rand.Text()), encString(host), encUint(1<<16)))
		},
		func() error {
			return ask(describedBegin, l.write(describedBegin, nil, encNull(), encUint(0), window, window))
		},
		func() error {
			return ask(describedAttach, l.write(describedAttach, nil, encString(rand.Text()), encUint(0), encBool(receives), wire.AppendUbyte(nil, 0), encNull(),
				encDescribed(describedSource, source), encDescribed(describedTarget, target), encNull(), encNull(), encUint(0)))
		},
	} {
		if err := step(); err != nil {
			conn.Close()
			return nil, err
		}
	}
	return l, nil
}

// greet exchanges the headers of a protocol [amqp 2.2].
func (l *bareLink) greet(protocol byte) error {
	header := []byte{'A', 'M', 'Q', 'P', protocol, 1, 0, 0}
	_, err := l.conn.Write(header)
	err = errors.Join(err, l.conn.SetReadDeadline(time.Now().Add(6*patience)))
	if err == nil {
		_, err = io.ReadFull(l.in, header)
	}
	return err
}

func (l *bareLink) write(performative uint64, payload []byte, fields ...[]byte) error {
	return l.writeFrame(0, append(encDescribed(performative, encList(fields...)), payload...))
}

func (l *bareLink) writeFrame(kind byte, body []byte) error {
	frame := append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 2, kind, 0, 0)
	if _, err := l.conn.Write(append(frame, body...)); err != nil {
		return fmt.Errorf("%w: %w", errBareEnded, err)
	}
	return nil
}

// await skips frames until one has a performative, and returns its fields and payload. Absent fields are nil.
func (l *bareLink) await(want uint64, limit time.Duration) (fields [14][]byte, payload []byte, err error) {
	if err := l.conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return fields, nil, err
	}
	for {
		frame := make([]byte, 4)
		_, err = io.ReadFull(l.in, frame)
		if err == nil {
			frame = make([]byte, binary.BigEndian.Uint32(frame)-4)
			_, err = io.ReadFull(l.in, frame)
		}
		if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
			return fields, nil, err
		} else if err != nil {
			return fields, nil, fmt.Errorf("%w: %w", errBareEnded, err)
		}
		r := wire.NewReader(frame[4*int(frame[0])-4:])
		if r.Len() == 0 { // a heartbeat
			continue
		}
		switch got, _ := r.Descriptor(); got {
		case want:
			outer, n := r.Fields(len(fields))
			for i := range n {
				fields[i] = r.Value()
			}
			r.Leave(outer)
			return fields, r.Remaining(), nil
		case describedDetach, describedEnd, describedClose:
			return fields, nil, fmt.Errorf("%w by performative %#x: %.200q", errBareEnded, got, r.Remaining())
		}
	}
}

// send sends a message, and reports whether the broker has accepted it.
func (l *bareLink) send(message []byte) (accepted bool, err error) {
	id := encUint(l.delivered)
	l.delivered++
	for rest := message; len(rest) > 0; {
		part := rest[:min(len(rest), 60_000)]
		rest = rest[len(part):]
		if err := l.write(describedTransfer, part, encUint(0), id, encBinary(string(id)), encUint(0), encBool(false), encBool(len(rest) > 0)); err != nil {
			return false, err
		}
	}
	fields, _, err := l.await(describedDisposition, 6*patience)
	r := wire.NewReader(fields[4])
	outcome, _ := r.Descriptor()
	return outcome == describedAccepted, err
}

// receive returns the next message, which it accepts.
func (l *bareLink) receive(limit time.Duration) ([]byte, error) {
	message, id, err := l.take(limit)
	if err != nil {
		return nil, err
	}
	return message, l.accept(id)
}

// take returns the next message and its encoded delivery-id, and leaves the message unsettled.
func (l *bareLink) take(limit time.Duration) (message, id []byte, _ error) {
	for {
		fields, payload, err := l.await(describedTransfer, limit)
		if err != nil {
			return nil, nil, err
		}
		message = append(message, payload...)
		if id == nil {
			id = fields[1]
		}
		if more := wire.NewReader(fields[5]); !more.Boolean() {
			return message, id, nil
		}
	}
}

func (l *bareLink) accept(id []byte) error {
	return l.settle(id, encDescribed(describedAccepted, encList()))
}

// handBack settles a delivery as failed, as the Client does for ErrRedeliver.
func (l *bareLink) handBack(id []byte) error {
	return l.settle(id, encDescribed(describedModified, encList(encBool(true))))
}

func (l *bareLink) settle(id, outcome []byte) error {
	return l.write(describedDisposition, nil, encBool(true), id, id, encBool(true), outcome)
}

// close ends the connection, and waits until the broker has seen all that was sent on it.
func (l *bareLink) close() {
	if l != nil && l.write(describedClose, nil) == nil {
		_, _, _ = l.await(describedClose, patience) // the broker may have closed first
	}
	if l != nil {
		l.conn.Close()
	}
}
