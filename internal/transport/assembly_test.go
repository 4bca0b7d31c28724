package transport

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// transfers returns frames that each have a performative in hex, and up to size bytes of a payload.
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
}

func newFeeder(t *testing.T, maxMessage int) feeder {
	socket := &scriptConn{piece: atOnce}
	f := feeder{Wrap(socket, 128<<10, maxMessage), t, socket}
	t.Cleanup(f.Abort)
	f.feed([]byte(amqpHeader))
	return f
}

// feed returns how many bytes were allocated while the frames were read.
func (f feeder) feed(frames ...[]byte) int {
	f.socket.in = slices.Concat(frames...)
	b := make([]byte, 1<<20)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var err error
	for err == nil && len(f.socket.in)+f.in.from.Buffered() > 0 {
		_, err = f.Read(b)
	}
	runtime.ReadMemStats(&after)
	require.NoError(f.t, err)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func (f feeder) openLast() ([]byte, Delivery) { return f.Open(&amqp.Message{Value: f.tickets}) }

func randomBytes(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func TestAssemblyCopiesTwice(t *testing.T) {
	for _, frame := range []int{480, 16_001, 65_500, 131_000} {
		for _, size := range []int{1 << 20, 3<<20 + 1} {
			f, one, two := newFeeder(t, 4<<20), randomBytes(1, size), randomBytes(2, size)
			allocated := f.feed(transfers(first, one, frame), framed(last))
			require.Less(t, allocated, size*22/10, "first message of %d bytes in frames of %d", size, frame)
			gotOne, delivery := f.openLast()
			require.Equal(t, Whole, delivery)

			allocated = f.feed(transfers(first, two, frame), framed(last))
			require.Less(t, allocated, size*15/10, "second message of %d bytes in frames of %d", size, frame)
			gotTwo, _ := f.openLast()
			require.True(t, bytes.Equal(one, gotOne) && bytes.Equal(two, gotTwo), "%d bytes in frames of %d", size, frame)
			require.LessOrEqual(t, len(f.in.spare)*pieceSize, 2<<20)
		}
	}
}

func TestAssemblyKeepsNothingBeyondLimit(t *testing.T) {
	const limit = 100_000
	f, message := newFeeder(t, limit), randomBytes(1, 4<<20)
	require.Less(t, f.feed(transfers(first, message, 60_000), framed(last)), 3*limit)
	got, delivery := f.openLast()
	require.Equal(t, TooLarge, delivery)
	require.Equal(t, message[:limit], got)
}

func TestSmallFramesTakeSmallPieces(t *testing.T) {
	const deliveries = 2000
	var frames []byte
	for handle := range uint32(deliveries) {
		// The payload starts a data section of 2 GiB.
		frames = append(frames, framed(list(performTransfer, u(handle), null, null, null, null, yes)+"005375b07fffffff")...)
	}
	require.Less(t, newFeeder(t, 1<<30).feed(frames, frames), deliveries*1000)
}

func TestUnfinishedDeliveryReturnsPieces(t *testing.T) {
	start := transfers(first, make([]byte, 10*pieceSize), 60_000)
	for name, end := range map[string]string{"abort": aborted, "detach": list(performDetach, u(0)), "end": "00531745"} {
		f := newFeeder(t, 1<<20)
		f.feed(start, framed(end))
		require.Empty(t, f.in.incomplete, name)
		require.Len(t, f.in.spare, 10, name)
	}

	f := newFeeder(t, 1<<20)
	f.feed(start)
	_, err := f.Read(make([]byte, 1))
	require.Equal(t, io.EOF, err)
	require.Empty(t, f.in.incomplete, "after a cut")
}
