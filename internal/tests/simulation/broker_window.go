package simulation

import (
	"encoding/binary"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// A session is the broker's count of the transfer frames on a channel [amqp 2.5.6]. The package protocol
// leaves every window open, so a broker with a quirk of closing it corrects that package's frames.
type session struct {
	received, sent uint32 // the next transfer-ids
	limit          uint32 // the first id that the broker does not want now
	promised       uint32 // the highest limit that the Client can know of; frames may be on their way when it is lowered
}

// countIncoming checks that a frame of the Client fits its session's window, and widens that in time.
func (c *connection) countIncoming(f protocol.Frame) {
	switch s := c.windows[f.Channel()]; {
	case c.window == 0:
	case f.Name() == "begin":
		s = &session{received: uintIn(field(f, 1))}
		c.windows[f.Channel()] = s
		c.setLimit(s)
	case f.Name() == "end":
		delete(c.windows, f.Channel())
	case f.Name() == "transfer" && s != nil:
		s.received++
		if s.received > s.promised {
			c.fail(workEnds, nil, "%s has overrun the window of its session on channel %d", c.socket.name, f.Channel())
		} else if !c.isAlarmed() && s.limit <= s.received+c.window/2 {
			c.announceWindow(f.Channel(), s)
		}
	}
}

// stateWindow writes the session's window into a frame of the broker.
func (c *connection) stateWindow(f protocol.Frame) {
	switch s := c.windows[f.Channel()]; {
	case s == nil:
	case f.Name() == "begin":
		binary.BigEndian.PutUint32(field(f, 2)[1:], s.limit-s.received)
	case f.Name() == "flow":
		binary.BigEndian.PutUint32(field(f, 1)[1:], s.limit-min(uintIn(field(f, 0)), s.limit))
	case f.Name() == "transfer":
		s.sent++
	}
}

func (c *connection) setLimit(s *session) {
	s.limit = s.received
	if !c.isAlarmed() {
		s.limit += c.window
	}
	limit := s.limit
	c.after(c.network.delay, func() { s.promised = max(s.promised, limit) })
}

// announceWindow opens or closes a session's window with a flow that names no link.
func (c *connection) announceWindow(channel int, s *session) {
	c.setLimit(s)
	var fields []byte
	for _, n := range []uint32{s.received, s.limit - s.received, s.sent, protocol.OpenWindow} {
		fields = wire.AppendUint(fields, n)
	}
	const flow, list8 = 0x13, 0xc0
	body := append(append(wire.AppendDescriptor(nil, flow), list8, byte(1+len(fields)), 4), fields...)
	head := binary.BigEndian.AppendUint16([]byte{0, 0, 0, byte(8 + len(body)), 2, 0}, uint16(channel))
	c.socket.down.write(append(head, body...))
}

func (w *world) isAlarmed() bool { return w.now() < w.alarmUntil }

// raiseAlarm closes the windows of all sessions for a time.
func (w *world) raiseAlarm(lasts time.Duration) {
	announce := func() {
		for c := range w.connections {
			for channel, s := range c.windows {
				c.announceWindow(channel, s)
			}
		}
	}
	w.alarmUntil = max(w.alarmUntil, w.now()+lasts)
	announce()
	w.after(lasts, announce)
}

// field returns the bytes of a frame from a field of its performative on.
func field(f protocol.Frame, i int) []byte {
	r := wire.NewReader(f.Body())
	r.Descriptor()
	r.List()
	r.SkipN(i)
	return r.Remaining()
}

func uintIn(b []byte) uint32 {
	r := wire.NewReader(b)
	return r.Uint()
}
