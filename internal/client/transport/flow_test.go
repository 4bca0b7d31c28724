package transport

import (
	"bytes"
	"math"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestAllowance(t *testing.T) {
	for _, row := range []struct {
		used, seen, more uint32
		want             int64
	}{
		{5, 3, 10, 8}, {5, 3, 0, -2}, {1, math.MaxUint32, 10, 8}, {5, 5, math.MaxUint32, math.MaxUint32},
	} {
		a := allowance{used: row.used}
		a.grant(row.seen, row.more)
		require.Equal(t, row.want, a.left, "%+v", row)
	}
}

func TestMessageLargerThanWindow(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.sender()
		d.flow(0, 1, u(0), u(10))
		sent := l.Send(make([]byte, 2000), nil)
		room := start(func() error { return l.AwaitRoom(d.t.Context()) })
		seen := uint32(1)
		for ; !sent.Left(); seen++ {
			require.Len(d.t, d.heard(performTransfer), int(seen))
			d.flow(seen, 0, u(0), u(0), null, null, yes)
			require.Equal(d.t, seen, d.last(performFlow).number(flowNextOutgoing, 0))
			require.Equal(d.t, "1 0 false", d.linkFlow())
			d.flow(seen, 1, u(0), u(0)) // the rest of a message needs no credit
		}
		require.GreaterOrEqual(d.t, seen, uint32(5))
		require.False(d.t, d.last(performTransfer).flag(transferMore))
		require.Empty(d.t, room)
		d.flow(seen, 1, u(0), u(10))
		require.NoError(d.t, <-room)
	})
}

func TestFlowOfSessionOpensWindow(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.sender()
		d.say(list(performFlow, u(0), u(0), u(0), u(100)))
		sent := l.Send(nil, nil)
		require.False(d.t, sent.Left())
		d.say(list(performFlow, u(0), u(1), u(0), u(100)))
		require.True(d.t, sent.Left())
	})
}

func TestAwaitRoomEndsWithLink(t *testing.T) {
	for _, end := range []string{list(performDetach, u(0)), list(performEnd, null), list(performClose, null), "ff"} {
		withDuet(t, func(d *duet) {
			l := d.sender()
			d.flow(0, 0, u(0), u(10))
			d.call(func() error { return l.AwaitRoom(d.soon()) }, end)
			require.Equal(d.t, end != "ff", l.LetGo(), end)
		})
	}
}

// The peer can send any number of frames, as the Conn renews the window before it is used up [amqp 2.5.6].
func TestIncomingWindowIsRenewed(t *testing.T) {
	withDuet(t, func(d *duet) {
		d.receiver()
		window := d.last(performBegin).number(beginWindow, 0)
		frames := make([]string, window/2)
		for i := range frames {
			frames[i] = first
		}
		for sent := uint32(0); sent < 2*window; {
			d.say(frames...)
			sent += window / 2
			f := d.last(performFlow)
			require.Equal(d.t, sent, f.number(flowNextIncoming, 0))
			require.Equal(d.t, window, f.number(flowWindow, 0))
		}
		require.Len(d.t, d.heard(performFlow), 5)
	})
}

func TestEcho(t *testing.T) {
	echo := func(link ...string) string {
		return list(performFlow, append([]string{u(0), u(100), u(33), u(100)}, append(link, null, no, yes)...)...)
	}
	type row struct {
		prepare   func(*duet)
		ask, want string
		sent      uint32
	}
	withDuets(t, map[string]row{
		"session":  {func(d *duet) { d.sender(); d.send(1) }, echo(null, null, null), "0 0 false", 1},
		"sender":   {func(d *duet) { d.sender(); d.send(1) }, echo(u(0), u(0), u(5)), "1 4 false", 1},
		"receiver": {func(d *duet) { d.receiver(); d.deliver(0) }, echo(u(0), u(8), u(9)), "8 9 false", 0},
	}, func(d *duet, r row) {
		r.prepare(d)
		before := len(d.heard(performFlow))
		d.say(r.ask)
		require.Len(d.t, d.heard(performFlow), before+1)
		f := d.last(performFlow)
		require.Equal(d.t, r.want, d.linkFlow())
		require.Equal(d.t, parsed(r.ask).has(flowHandle), f.has(flowHandle))
		require.Equal(d.t, []uint32{33, r.sent}, []uint32{f.number(flowNextIncoming, 0), f.number(flowNextOutgoing, 0)})
		require.False(d.t, f.flag(flowEcho))
	})
}

func TestUnreadEchoesEndConnection(t *testing.T) {
	echoes := bytes.Repeat(framed(list(performFlow, "43", "43", "43", "43", null, null, null, null, no, yes)), maxAnswers)
	synctest.Test(t, func(t *testing.T) {
		script := &scriptConn{piece: atOnce}
		socket := stalling(script)
		f := feeder{Conn: Wrap(socket, MinFrame, 1), t: t, socket: script}
		_, answers := attachReceivers(f.Conn, 0)
		f.feed([]byte(amqpHeader), answers, echoes)
		defer socket.stall()() // after the peer has read those answers
		_, err := f.Write([]byte(heartbeat))
		require.NoError(t, err)
		synctest.Wait()
		f.feed(echoes)
		script.in = echoes
		_, err = readInPieces(f.Conn, atOnce)
		require.ErrorContains(t, err, "keeps asking for flows")
	})
}

func TestFlowsThatEndTheSession(t *testing.T) {
	withDuets(t, map[string]string{
		"unknown handle":      list(performFlow, u(0), u(100), u(0), u(100), u(9)),
		"no next-incoming-id": list(performFlow, null, u(100), u(0), u(100), u(0), u(0), u(5)),
	}, func(d *duet, flow string) {
		d.sender()
		d.flow(0, 100, u(0), u(5))
		result := d.send(1)
		require.Len(d.t, d.heard(performTransfer), 1)
		d.say(flow)
		require.Len(d.t, d.heard(performEnd), 1)
		d.say(list(performEnd))
		require.ErrorAs(d.t, <-result, new(*amqp.SessionError))
	})
}

func TestLinkStateProperties(t *testing.T) {
	withDuet(t, func(d *duet) {
		got := make(chan map[string]any, 2)
		d.receiverWith(amqp.ReceiverOptions{OnLinkStateProperties: func(p map[string]any) { got <- p }})
		d.flow(0, 100, u(7), u(10))
		d.flow(0, 100, u(7), u(10), null, no, yes, "c1 05 02 a3016b 41")
		require.Len(d.t, got, 1)
		require.Equal(d.t, map[string]any{"k": true}, <-got)
		require.Len(d.t, d.heard(performFlow), 2, "the credit, and one answer to the echo")
		require.Equal(d.t, "7 10 false", d.linkFlow())
	})
}

// go-amqp sees none of these frames, but they restart the idle timeout.
func TestIdleTimeout(t *testing.T) {
	for name, frame := range map[string]string{
		"heartbeat":   "",
		"transfer":    first,
		"flow":        list(performFlow, u(0), u(100), u(0), u(100)),
		"disposition": answer(0, 0, accepted),
	} {
		stage{ownIdle: 2 * time.Second}.run(t, func(d *duet) {
			d.receiver()
			for range 10 {
				time.Sleep(2*time.Second - 1)
				d.say(frame, frame)
			}
			require.NoError(d.t, d.conn.Err(), name)
			synctest.Sleep(2*time.Second + 1)
			require.ErrorContains(d.t, d.conn.Err(), os.ErrDeadlineExceeded.Error(), name)
		})
	}
}

func TestPartOfFrameIsSignOfLife(t *testing.T) {
	stage{ownIdle: 2 * time.Second}.run(t, func(d *duet) {
		d.receiver()
		frame := framed(transfer(0) + someMessage)
		for _, b := range append(frame, frame[:12]...) {
			time.Sleep(2*time.Second - 1)
			_, err := d.peer.Write([]byte{b})
			require.NoError(d.t, err)
		}
		require.True(d.t, d.receives())
		synctest.Sleep(2*time.Second + 1)
		require.ErrorContains(d.t, d.conn.Err(), os.ErrDeadlineExceeded.Error())
	})
}

// The sender starts with 10 credits. The peer then sets the row's credit and requests a drain [amqp 2.6.7].
func TestPeerDrainsSender(t *testing.T) {
	type row struct {
		waiting      int // messages of two frames each
		credit       uint32
		frames, flow string // T for a transfer, and F for a flow
	}
	withDuets(t, map[string]row{
		"no message":        {0, 5, "F", "5 0 true"},
		"no credit":         {0, 0, "F", "0 0 true"},
		"fewer messages":    {2, 5, "TTTTF", "5 0 true"},
		"too many messages": {3, 2, "TTTTF", "2 0 true"},
	}, func(d *duet, r row) {
		l := d.sender()
		d.flow(0, 100, u(0), u(0))
		for range r.waiting {
			l.Send(make([]byte, MinFrame), nil)
		}
		d.flow(0, 100, u(0), u(r.credit), null, yes)
		require.Equal(d.t, r.frames, d.transfersAndFlows())
		require.Equal(d.t, r.flow, d.linkFlow())

		sent := l.Send(nil, nil)
		require.False(d.t, sent.Left(), "the credit is used up")
		d.flow(0, 100, u(r.credit), u(5))
		require.True(d.t, sent.Left())
		require.Len(d.t, d.heard(performFlow), 1)
	})
}

func (d *duet) transfersAndFlows() (letters string) {
	for _, f := range d.heard(performTransfer, performFlow) {
		letters += map[uint64]string{performTransfer: "T", performFlow: "F"}[f.code]
	}
	return letters
}

func TestAnswerToDrainWaitsForWindow(t *testing.T) {
	type row struct {
		window, credit uint32
		then           func(*duet, *Transfer)
		frames         string
	}
	opens := func(d *duet, _ *Transfer) { d.say(list(performFlow, u(0), u(9), u(0), u(100))) }
	withDuets(t, map[string]row{
		"the window opens":         {0, 5, opens, "TTF"},
		"within the last message":  {1, 1, opens, "TTF"},
		"the message is withdrawn": {0, 5, func(_ *duet, t *Transfer) { t.Withdraw() }, "F"},
		"the drain is called off":  {0, 5, func(d *duet, _ *Transfer) { d.flow(0, 9, u(0), u(5)) }, "TT"},
	}, func(d *duet, r row) {
		l := d.sender()
		d.flow(0, 0, u(0), u(0))
		sent := l.Send(make([]byte, MinFrame), nil)
		d.flow(0, r.window, u(0), u(r.credit), null, yes)
		require.Empty(d.t, d.heard(performFlow))
		r.then(d, sent)
		require.Equal(d.t, r.frames, d.transfersAndFlows())
	})
}

func TestDrainLeavesCreditForAwaitRoom(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.sender()
		d.flow(0, 100, u(0), u(0))
		d.call(func() error { return l.AwaitRoom(d.soon()) }, list(performFlow, u(0), u(9), u(0), u(9), u(0), u(0), u(5), null, yes))
		l.Send(nil, nil)
		require.Equal(d.t, "TF", d.transfersAndFlows())
		require.Equal(d.t, "5 0 true", d.linkFlow())
	})
}

func TestUnreadAnswersToDrainsEndConnection(t *testing.T) {
	drain := framed(list(performFlow, "43", "43", "43", "43", "43", "43", "43", null, yes))
	synctest.Test(t, func(t *testing.T) {
		script := &scriptConn{piece: atOnce}
		socket := stalling(script)
		c := Wrap(socket, MinFrame, 1)
		defer socket.stall()()
		attachSender(c, "n")
		synctest.Wait()
		script.in = slices.Concat([]byte(amqpHeader), framed(peerBegins(0), list(performAttach, linkName, u(0), yes)), bytes.Repeat(drain, 2*maxAnswers))
		_, err := readInPieces(c, atOnce)
		require.ErrorContains(t, err, "keeps asking for flows")
	})
}
