// This file tests that bytes stay intact while the Conn and its users reuse their buffers.

package transport

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// overwriteInput fills the start of the Conn's read buffer with a frame that has no effect.
func (d *duet) overwriteInput() { d.say(outcome(99, 99, yes, accepted) + strings.Repeat("ee", 400)) }

// tagged returns a transfer with a hex-encoded tag of one byte.
func tagged(id uint32, tag, more string) string {
	return list(performTransfer, u(0), u(id), "a001"+tag, u(0), no, more)
}

// interleaved returns the frames of one message for each handle. The messages are equally long, and take turns.
func interleaved(messages [][]byte, frame int) (b []byte) {
	for start, size := 0, len(messages[0]); start < size; start += frame {
		end, more := start+frame, yes
		if end >= size {
			end, more = size, no
		}
		for i, m := range messages {
			b = append(b, transfers(list(performTransfer, u(uint32(i)), u(uint32(i)), "a000", u(0), no, more), m[start:end], frame)...)
		}
	}
	return b
}

func TestReceivedMessagesKeepTheirBytes(t *testing.T) {
	const limit, links, rounds = 3 * pieceSize, 3, 3
	start := func(size int) []byte { return transfers(first, make([]byte, size), pieceSize) }
	histories := map[string][]byte{ // each leaves other pieces in the pool
		"nothing":              nil,
		"a large message":      append(start(limit), framed(last)...),
		"an aborted message":   append(start(limit), framed(aborted)...),
		"an oversized message": append(start(2*limit), framed(last)...),
	}
	for name, row := range map[string]struct{ size, frame int }{
		"one small frame":           {100, 100},
		"one large frame":           {limit, limit},
		"several small frames":      {1000, 100},
		"exactly one piece":         {pieceSize, pieceSize / 2},
		"several pieces":            {limit - 1, 10_000},
		"one oversized frame":       {limit + 1, limit + 1},
		"oversized, in many frames": {limit + pieceSize, 10_000},
	} {
		for after, history := range histories {
			t.Run(name+" after "+after, func(t *testing.T) {
				f := newFeeder(t, limit, links)
				f.feed(history)
				f.links[0].Poll()
				f.socket.piece = func() int { return row.frame } // so that each frame overwrites the one before
				var sent, got [][]byte
				for round := range rounds {
					for range links {
						sent = append(sent, randomBytes(byte(len(sent)), row.size))
					}
					f.feed(interleaved(sent[round*links:], row.frame))
					for _, l := range f.links {
						d, _ := l.Poll()
						got = append(got, d.Encoded)
					}
				}
				for i := range sent {
					require.True(t, bytes.Equal(sent[i][:min(row.size, limit)], got[i]), "message %d is damaged", i)
				}
			})
		}
	}
}

func TestArrivalsDoNotReplaceWaitingMessages(t *testing.T) {
	f := newFeeder(t, 100, 1)
	for i := range byte(20) { // two messages arrive for each that is taken
		f.feed(transfers(transfer(0), []byte{2 * i, 2*i + 1}, 1))
		got, _ := f.take()
		require.Equal(t, []byte{i}, got)
	}
}

func TestUnfinishedMessageKeepsItsTag(t *testing.T) {
	type row struct {
		end     string
		arrives bool
	}
	withDuets(t, map[string]row{
		"same tag at another offset":     {list(performTransfer, "43", null, "a001aa"), true},
		"another tag at the same offset": {tagged(0, "bb", no), false},
	}, func(d *duet, row row) {
		d.receiver()
		d.say(tagged(0, "aa", yes) + someMessage)
		d.overwriteInput()
		d.say(row.end)
		_, arrived := d.link.Poll()
		require.Equal(d.t, row.arrives, arrived)
	})
}

func TestWatchedMessagesKeepTheirBytes(t *testing.T) {
	withDuet(t, func(d *duet) {
		var got []string
		d.receiverWith(amqp.ReceiverOptions{OnDeliveryStateChanged: func(m *amqp.Message, _ amqp.DeliveryState) {
			got = append(got, fmt.Sprintf("%x:%x", m.DeliveryTag, m.GetData()))
			if len(got) == 1 { // these changes arrive while the second call is pending
				d.say(answer(2, 3, released))
			}
		}})
		d.say(tagged(0, "aa", no) + "01")
		d.say(tagged(1, "bb", yes)+"02", last+"03")
		d.say(tagged(2, "cc", no)+"04", tagged(3, "dd", no)+"05")
		d.overwriteInput()
		d.say(answer(0, 1, released))
		for more := true; more; {
			_, more = d.link.Poll()
		}
		require.Equal(d.t, []string{"aa:01", "bb:0203", "cc:04", "dd:05"}, got)
	})
}

func TestDeclaredIDsKeepTheirBytes(t *testing.T) {
	withDuet(t, func(d *duet) {
		require.NoError(d.t, d.coordinator())
		var want, got []TxnID
		for _, id := range []string{"a0020102", "a0020304"} {
			require.True(d.t, d.exchange(Declare(), outcome(0, 0, yes, list(stateDeclared, id))))
			d.overwriteInput()
			want, got = append(want, unhex(id)), append(got, d.link.Declared())
			require.Nil(d.t, d.link.Declared(), "an id is given out once")
		}
		require.Equal(d.t, want, got)
	})
}

func TestOutcomeKeepsItsBytes(t *testing.T) {
	withDuet(t, func(d *duet) {
		sent := d.sender().Send(nil, nil)
		d.say(outcome(0, 0, yes, list(stateRejected, list(0x1d, "a303783a79", linkName, "c1 08 02 a3016b a0020102"))))
		d.overwriteInput()
		want := &amqp.Error{Condition: "x:y", Description: "n", Info: map[string]any{"k": []byte{1, 2}}}
		require.Equal(d.t, &amqp.StateRejected{Error: want}, sent.State)
	})
}

func TestFrameKeepsNothingOfTheOneBefore(t *testing.T) {
	for name, body := range map[string]string{"heartbeat": "", "end": list(performEnd), "detach": list(performDetach, u(0))} {
		var fresh, used frame
		used.parse(framed(transfer(1) + someMessage))
		describe := func(f *frame) string {
			f.parse(framed(body))
			f.setFlag(transferFormat, true) // which pads the fields before it
			return fmt.Sprintf("%x %x", f.appendHead(nil), f.payload)
		}
		require.Equal(t, describe(&fresh), describe(&used), name)
	}
}

// A frame for go-amqp has no message bytes, and does not overwrite the next frame if it grows.
func TestFramesForGoAMQPHaveOnlyTheirOwnBytes(t *testing.T) {
	f := newFeeder(t, 100, 1)
	f.socket.in = framed(transfer(0)+someMessage, list(performDetach, u(0)), transfer(1)+someMessage, list(performEnd))
	got, err := readInPieces(f.Conn, func() int { return 3 })
	require.Equal(t, io.EOF, err)
	require.Equal(t, framed(list(performDetach, u(0), yes), transfer(1), list(performEnd)), got)
}

func TestWriterMayReuseItsBuffer(t *testing.T) {
	begin, detach, end := list(performBegin, null, u(1), u(2)), list(performDetach, u(7), yes), list(performEnd)
	written := append([]byte(amqpHeader), framed(begin, begin, detach, "", end)...)
	want := append([]byte(amqpHeader), framed(begin, detach, "", end, begin)...) // the second begin waits for the end
	for size := 1; size <= len(written); size++ {
		socket := new(scriptConn)
		c, buffer := Wrap(socket, MinFrame, 100), make([]byte, size)
		c.mu.Lock()
		c.out = make([]byte, 0, 1000) // a Conn that has been in use has room to spare
		c.mu.Unlock()
		for part := range slices.Chunk(written, size) {
			_, err := c.Write(buffer[:copy(buffer, part)])
			require.NoError(t, err)
			clear(buffer)
		}
		require.NoError(t, c.Close())
		require.Equal(t, want, socket.out[:min(len(want), len(socket.out))], "writes of %d bytes", size) // heartbeats may follow
	}
}

// The socket stalls with the first message, and the others gather behind it.
func TestSenderMayReuseBytesThatHaveLeft(t *testing.T) {
	withDuets(t, map[string]int{"one frame": 100, "several frames": 2000}, func(d *duet, size int) {
		l, buffer := d.sender(), make([]byte, size)
		var want []byte
		for round := range byte(3) {
			resume := d.socket.stall()
			for i := range byte(3) {
				copy(buffer, randomBytes(3*round+i, size))
				want = append(want, buffer...)
				require.True(d.t, l.Send(buffer, nil).Left())
				clear(buffer)
				synctest.Wait()
			}
			resume()
		}
		require.True(d.t, bytes.Equal(want, d.payloads()), "the messages are damaged")
	})
}

func TestSenderMayReuseBytesAfterEarlyOutcome(t *testing.T) {
	withDuets(t, map[string]string{"accepted": accepted, "released": released, "rejected": list(stateRejected), "no state": null}, func(d *duet, state string) {
		l, buffer := d.sender(), randomBytes(1, 2000)
		d.flow(0, 1)
		sent := l.Send(buffer, nil)
		require.False(d.t, sent.Left())
		d.say(outcome(0, 0, yes, state))
		require.True(d.t, sent.Done())
		clear(buffer)
		d.flow(1, 100)
		require.Equal(d.t, randomBytes(1, 2000), d.payloads())
	})
}

// An acceptance extends the previous one in place, but only while that frame is last in the queue.
func TestAcceptanceChangesNoOtherFrame(t *testing.T) {
	withDuet(t, func(d *duet) {
		sender := d.sender()
		d.begin(1)
		d.receiver()
		deliveries := d.deliver(0, 1, 2)
		resume := d.socket.stall()
		require.NoError(d.t, d.accept(deliveries[0]))
		synctest.Wait()
		require.NoError(d.t, d.accept(deliveries[1]))
		sender.Send(randomBytes(1, 100), nil)
		require.NoError(d.t, d.accept(deliveries[2]))
		resume()
		require.Equal(d.t, randomBytes(1, 100), d.payloads())
		require.Equal(d.t, "0..0 1..1 2..2", d.dispositions())
	})
}

func requireFreed[T any](t *testing.T, p weak.Pointer[T], what string) {
	t.Helper()
	runtime.GC()
	require.True(t, p.Value() == nil, "%s is still in memory", what)
}

func TestLinkKeepsNoReceivedMessage(t *testing.T) {
	part := strings.Repeat("ee", 400)
	withDuets(t, map[string][]string{
		"one frame":                    {transfer(0, yes) + part},
		"several frames":               {transfer(0, yes, yes) + part, last + part},
		"oversized and still arriving": slices.Repeat([]string{transfer(0, yes, yes) + part}, 3),
	}, func(d *duet, preSettled []string) {
		d.receiverWith(amqp.ReceiverOptions{OnDeliveryStateChanged: func(*amqp.Message, amqp.DeliveryState) {}})
		d.say(preSettled...)
		taken := func() weak.Pointer[byte] {
			delivery, ok := d.link.Poll()
			require.True(d.t, ok)
			return weak.Make(&delivery.Encoded[0])
		}()
		requireFreed(d.t, taken, "the message")
	})
}

func TestLinkKeepsNoSentMessage(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.sender()
		send := func() (weak.Pointer[byte], weak.Pointer[Transfer]) {
			b := make([]byte, 2000)
			return weak.Make(&b[0]), weak.Make(l.Send(b, nil))
		}
		message, sent := send()
		requireFreed(d.t, message, "a message that has left")
		d.say(outcome(0, 0, yes, accepted))
		requireFreed(d.t, sent, "a finished transfer")

		d.flow(uint32(len(d.heard(performTransfer))), 1)
		message, _ = send()
		d.say(list(performDetach, u(0), yes))
		requireFreed(d.t, message, "the unfinished message of a detached link")
	})
}

func TestPoolKeepsOnlyFreePiecesOfFullSize(t *testing.T) {
	f := newFeeder(t, 100, 1)
	pool := &f.in.spare
	pool.put([][]byte{make([]byte, pieceSize), make([]byte, 1), make([]byte, pieceSize)})
	require.Len(t, *pool, 2)
	requireFreed(t, weak.Make(&pool.get(1)[:1][0]), "a piece that has left the pool")
	_, err := f.Read(make([]byte, 1))
	require.Equal(t, io.EOF, err)
	require.Empty(t, *pool, "after the connection has ended")
}

// Unlike messages, other frames do not wait for room, so they can make the write buffer grow without a limit.
func TestBurstOfFramesLeavesNoLargeBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Wrap(new(scriptConn), MinFrame, 100)
		defer c.Close()
		for _, size := range []int{5 * gatherLimit, headSize, headSize} { // the Conn has two buffers, which take turns
			_, err := c.Write(bytes.Repeat([]byte(heartbeat), size/headSize))
			require.NoError(t, err)
			synctest.Wait()
			require.Less(t, cap(c.out), gatherLimit)
		}
	})
}

// The Conn shortens the name in this attach from "a\x001" to "a".
func TestWriteLeavesItsArgumentUnchanged(t *testing.T) {
	written := append([]byte(amqpHeader), framed(list(performBegin, null), list(performAttach, "a103610031", u(0), no))...)
	c, buffer := Wrap(new(scriptConn), MinFrame, 100), slices.Clone(written)
	_, err := c.Write(buffer)
	require.NoError(t, err)
	require.NoError(t, c.Close())
	require.Equal(t, written, buffer)
}
