package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestPreSettles(t *testing.T) {
	type row struct {
		frames []string
		want   bool
	}
	withDuets(t, map[string]row{
		"unsettled":            {[]string{transfer(0)}, false},
		"settled":              {[]string{transfer(0, yes)}, true},
		"first frame settled":  {[]string{transfer(0, yes, yes), last}, true},
		"last frame settled":   {[]string{transfer(0, no, yes), transfer(0, yes)}, true},
		"settled, and aborted": {[]string{transfer(0, yes, yes), aborted}, false},
	}, func(d *duet, r row) {
		l := d.receiver()
		d.say(r.frames...)
		require.Equal(d.t, r.want, l.PreSettles())
	})
}

func TestLinksWithOneNameKeepTheirMessages(t *testing.T) {
	withDuet(t, func(d *duet) {
		var links []*Link
		for channel := range uint16(8) {
			if channel > 0 {
				d.begin(channel)
			}
			links = append(links, d.receiver())
		}
		for i, l := range links {
			d.channel = uint16(i)
			d.say(transfer(0) + fmt.Sprintf("%02x", i))
			got, _ := l.Poll()
			require.Equal(d.t, []byte{byte(i)}, got.Encoded)
		}
	})
}

// Messages before the malformed transfer are delivered, and later messages are not [amqp 2.7.5].
func TestMalformedTransferEndsLink(t *testing.T) {
	begun := transfer(1, no, yes)
	withDuets(t, map[string][]string{
		"no id":               {list(performTransfer, u(0), null, "a00101", u(0))},
		"no tag":              {list(performTransfer, u(0), u(1), null, u(0))},
		"no format":           {list(performTransfer, u(0), u(1), "a00101")},
		"other id midway":     {begun, transfer(2)},
		"other tag midway":    {begun, list(performTransfer, u(0), u(1), "a00102")},
		"other format midway": {begun, list(performTransfer, u(0), null, null, u(1))},
	}, func(d *duet, frames []string) {
		l := d.receiver()
		d.say(append(append([]string{transfer(0) + "01"}, frames...), last, transfer(3)+someMessage)...)
		require.Contains(d.t, string(d.last(performDetach).performative), amqp.ErrCondNotAllowed)
		d.say(list(performDetach, u(0), yes))
		got, err := l.Receive(d.soon())
		require.NoError(d.t, err)
		require.Equal(d.t, []byte{1}, got.Encoded)
		_, err = l.Receive(d.soon())
		require.ErrorAs(d.t, err, new(*amqp.LinkError))
	})
}

func TestStrayTransfers(t *testing.T) {
	type row struct {
		transfer string
		answer   uint64
	}
	withDuets(t, map[string]row{
		"to a sender":    {transfer(0), performDetach},
		"unknown handle": {list(performTransfer, u(7), u(0), "a00101", u(0)), performEnd},
	}, func(d *duet, r row) {
		l := d.sender()
		d.say(r.transfer + someMessage)
		require.Len(d.t, d.heard(r.answer), 1)
		require.True(d.t, l.Ended())
	})
}

func TestMessagesOutliveTheirLink(t *testing.T) {
	withDuets(t, map[string]string{"detach": list(performDetach, u(0), yes), "end": list(performEnd), "close": list(performClose)}, func(d *duet, end string) {
		l := d.receiver()
		d.say(transfer(0, yes, yes)+"01", last+"02", transfer(1, yes)+"03", transfer(2, yes, yes)+"04", end)
		for _, want := range [][]byte{{1, 2}, {3}} {
			got, err := l.Receive(d.soon())
			require.NoError(d.t, err)
			require.Equal(d.t, want, got.Encoded)
		}
		require.False(d.t, d.receives())
	})
}

// As in go-amqp, the watcher is called once, and only for a message without an outcome.
func TestWatch(t *testing.T) {
	withDuet(t, func(d *duet) {
		var calls []string
		l := d.receiverWith(amqp.ReceiverOptions{OnDeliveryStateChanged: func(m *amqp.Message, state amqp.DeliveryState) {
			_, ok := state.(*amqp.StateReleased)
			calls = append(calls, fmt.Sprintf("%x %x %v", m.DeliveryTag, m.GetData(), ok))
		}})
		require.NoError(d.t, d.accept(d.deliver(0)...))
		d.say(transfer(1, yes)+"01", transfer(2, no, yes), aborted, transfer(3)+"03", transfer(4, no, yes)+"04", last+"44")
		for range 4 {
			require.True(d.t, d.receives())
		}
		waiting := start(func() error { _, err := l.Receive(d.soon()); return err })
		d.say(answer(0, 4, released), answer(0, 4, released))
		require.Equal(d.t, []string{"01 03 true", "01 0444 true"}, calls)
		require.Empty(d.t, waiting)
		require.Empty(d.t, l.watched)
	})
}

// The message is delivered before its last frame, which may never come. Its outcome waits for that frame.
func TestEndlessMessageIsTooLarge(t *testing.T) {
	part := transfer(0, no, yes) + strings.Repeat("00", 400)
	withDuets(t, map[string]string{"ended": last, "aborted": aborted}, func(d *duet, end string) {
		l := d.receiver()
		d.say(part, part, part)
		got, ok := l.Poll()
		require.True(d.t, ok)
		require.Equal(d.t, TooLarge, got.Extent)
		require.Len(d.t, got.Encoded, 1024)
		require.ErrorIs(d.t, d.accept(&got), context.DeadlineExceeded)

		result := start(func() error { return d.accept(&got) })
		d.say(part, part, part)
		require.Empty(d.t, d.dispositions())
		d.say(end)
		require.NoError(d.t, <-result)
		require.Equal(d.t, "0..0", d.dispositions())
		require.Equal(d.t, unhex(someMessage), d.deliver(1)[0].Encoded)
		d.issue(1)
		require.Equal(d.t, "9 9 false", d.linkFlow(), "the message counts once")
	})
}

// transfers splits payload into frames of up to size payload bytes, each with the hex-encoded performative.
func transfers(performative string, payload []byte, size int) (b []byte) {
	for part := range slices.Chunk(payload, size) {
		start := len(b)
		b = append(append(b, framed(performative)...), part...)
		binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start))
	}
	return b
}

// A feeder has a Conn read frames.
type feeder struct {
	*Conn
	t      *testing.T
	socket *scriptConn
	links  []*Link // receivers, by handle
}

func newFeeder(t *testing.T, maxMessage, links int) feeder {
	socket := &scriptConn{piece: atOnce}
	f := feeder{Wrap(socket, 128<<10, maxMessage), t, socket, nil}
	t.Cleanup(f.Abort)
	var answers []byte
	f.links, answers = attachReceivers(f.Conn, links)
	f.feed([]byte(amqpHeader), answers)
	return f
}

// feed returns how many bytes were allocated while the frames were read.
func (f feeder) feed(frames ...[]byte) int {
	f.socket.in = slices.Concat(frames...)
	var err error
	cost := allocated(func() {
		for err == nil && len(f.socket.in)+f.in.from.Buffered() > 0 {
			err = f.readFrame() // Read would wait until it has a frame for go-amqp
			f.in.head = nil
		}
	})
	require.NoError(f.t, err)
	return cost
}

func (f feeder) take() ([]byte, Extent) {
	d, ok := f.links[0].Poll()
	require.True(f.t, ok)
	return d.Encoded, d.Extent
}

func randomBytes(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func TestAssemblyCopiesTwice(t *testing.T) {
	for _, frame := range []int{480, 16_001, 65_500, 131_000} {
		for _, size := range []int{1 << 20, 3<<20 + 1} {
			f, one, two := newFeeder(t, 4<<20, 1), randomBytes(1, size), randomBytes(2, size)
			allocated := f.feed(transfers(first, one, frame), framed(last))
			require.Less(t, allocated, size*22/10, "first message of %d bytes in frames of %d", size, frame)
			gotOne, extent := f.take()
			require.Equal(t, Whole, extent)

			allocated = f.feed(transfers(first, two, frame), framed(last))
			require.Less(t, allocated, size*15/10, "second message of %d bytes in frames of %d", size, frame)
			gotTwo, _ := f.take()
			require.True(t, bytes.Equal(one, gotOne) && bytes.Equal(two, gotTwo), "%d bytes in frames of %d", size, frame)
			require.LessOrEqual(t, len(f.in.spare)*pieceSize, 2<<20)
		}
	}
}

func TestAssemblyKeepsNothingBeyondLimit(t *testing.T) {
	const limit = 100_000
	f, message := newFeeder(t, limit, 1), randomBytes(1, 4<<20)
	require.Less(t, f.feed(transfers(first, message, 60_000), framed(last)), 3*limit)
	got, extent := f.take()
	require.Equal(t, TooLarge, extent)
	require.Equal(t, message[:limit], got)
}

func TestSmallFramesTakeSmallPieces(t *testing.T) {
	const deliveries = 500
	var frames []byte
	for handle := range uint32(deliveries) {
		// The payload starts a data section of 2 GiB.
		frames = append(frames, framed(list(performTransfer, u(handle), u(handle), "a000", u(0), null, yes)+"005375b07fffffff")...)
	}
	require.Less(t, newFeeder(t, 1<<30, deliveries).feed(frames, frames), deliveries*1000)
}

func TestUnfinishedDeliveryReturnsPieces(t *testing.T) {
	start := transfers(first, make([]byte, 10*pieceSize), 60_000)
	for name, end := range map[string]string{"abort": aborted, "detach": list(performDetach, u(0)), "end": "00531745"} {
		f := newFeeder(t, 1<<20, 1)
		f.feed(start, framed(end))
		require.Nil(t, f.links[0].partial, name)
		require.Len(t, f.in.spare, 10, name)
	}

	f := newFeeder(t, 1<<20, 1)
	f.feed(start)
	_, err := f.Read(make([]byte, 1))
	require.Equal(t, io.EOF, err)
	require.Nil(t, f.links[0].partial, "after a cut")
}
