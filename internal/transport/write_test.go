package transport

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestWriteInPiecesOfAnySize(t *testing.T) {
	start := slices.Concat([]byte(amqpHeader), framed("005311 45", list(performAttach, linkName, u(0), yes), ""))
	in := slices.Concat(start, framed(only+"005375a004 00537740", first+"005375a004 0053", last+"7740"))
	want := slices.Concat(start, framed(only+"00537740", first+"0053", last+"7740"))
	for size := 1; size <= len(in); size++ {
		socket := &scriptConn{}
		c := Wrap(socket, MinFrame, 1)
		for piece := range slices.Chunk(slices.Clone(in), size) {
			n, err := c.Write(piece)
			require.NoError(t, err)
			require.Equal(t, len(piece), n)
			clear(piece) // a writer may reuse its buffer
		}
		require.EqualValues(t, 2, c.Link("n").Deliveries())
		require.NoError(t, c.Close())
		require.Equal(t, want, socket.out, "pieces of %d bytes", size)
	}
}

func TestWriteRefusesTooSmallFrame(t *testing.T) {
	c := Wrap(&scriptConn{}, MinFrame, 1)
	defer c.Close()
	_, err := c.Write(unhex("00000007 02000000"))
	require.EqualError(t, err, "outgoing frame: size 7, want at least 8")
}

func TestAwaitDelivery(t *testing.T) {
	for name, row := range map[string]struct {
		written []string
		end     func(*Link)
		want    bool
	}{
		"whole":         {[]string{first + "005375a000"}, func(l *Link) { _, _ = l.conn.Write(framed(last)) }, true},
		"sealed midway": {[]string{first + "005375a000"}, (*Link).Seal, true},
		"sealed before": {nil, (*Link).Seal, false},
		"lost before":   {nil, func(l *Link) { l.conn.Abort() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := Wrap(&scriptConn{}, MinFrame, 1)
				defer c.Close()
				attachSender(c, "n")
				l, result := c.Link("n"), make(chan bool, 1)
				go func() { result <- l.AwaitDelivery(0) }()
				_, err := c.Write(framed(row.written...))
				require.NoError(t, err)
				synctest.Wait()
				require.Empty(t, result)
				row.end(l)
				require.Equal(t, row.want, <-result)
			})
		})
	}
}

func TestWriteKeepsNoLargeBuffer(t *testing.T) {
	withFrames(t, true, 128<<10, func(d *duet) {
		s := d.sender()
		d.flow(0, 0, u(0), u(10))
		d.send(s, 5<<20)
		d.flow(0, 100, u(0), u(10)) // all its frames go out at once
		require.Greater(t, len(d.heard(performTransfer)), 40)
		for range 2 { // the Conn has two buffers, which take turns
			d.send(s, 1)
			require.LessOrEqual(t, cap(d.wrapped.out), 1<<20)
		}
	})
}
