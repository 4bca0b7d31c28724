package transport

import (
	"bytes"
	"context"
	"math"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// Each script reports whether things went well. They must on a Conn, and must not on plain go-amqp:
// otherwise the change that the package comment lists for it can go.
func TestGoAMQP(t *testing.T) {
	for name, works := range map[string]func(*duet) bool{
		"message with a char": func(d *duet) bool {
			r := d.receiver()
			d.say(transfer(0) + "005377 7300000041")
			return d.receives(r)
		},
		"credit taken back": func(d *duet) bool {
			s := d.sender()
			d.send(s, 1)
			d.flow(0, 100, u(0), u(0))
			if d.wrapped == nil || d.wrapped.Link("n").AwaitRoom(d.soon(), time.Now()) == nil {
				d.send(s, 1)
			}
			return len(d.heard(performTransfer)) == 1
		},
		"window taken back": func(d *duet) bool {
			s := d.sender()
			d.send(s, 1)
			d.flow(0, 0, u(0), u(10))
			d.send(s, 1)
			return len(d.heard(performTransfer)) == 1
		},
		"detach while the window is closed": func(d *duet) bool {
			s := d.sender()
			d.flow(0, 1, u(0), u(10))
			result := d.send(s, 2000)
			d.say(list(performDetach, u(0), yes))
			return len(result) == 1
		},
		"disposition past the last id": func(d *duet) bool {
			return d.settles(d.receiver(), math.MaxUint32-1, math.MaxUint32, 0, 1)
		},
		"advanced delivery-count": func(d *duet) bool {
			d.receiver()
			d.flow(0, 100, u(17), u(0))
			f := d.last(performFlow)
			return f.number(flowCount, 0) == 17 && f.number(flowCredit, 0) == 10
		},
		"drain with credit": func(d *duet) bool {
			if r := d.receiver(); d.wrapped == nil {
				_ = r.DrainCredit(d.soon(), nil)
			} else {
				d.last(performFlow) // the credit has left
				d.wrapped.Link("n").Drain(0, 10, false)
			}
			f := d.last(performFlow)
			return f.flag(flowDrain) && f.number(flowCredit, 0) == 10
		},
		"extended header": func(d *duet) bool {
			r, b := d.receiver(), framed("ffffffff"+transfer(0)+someMessage)
			b[4] = 3
			_, _ = d.peer.Write(b)
			return d.receives(r)
		},
		"envelope over max-message-size": func(d *duet) bool {
			r, message := d.receiver(), "005375a00f"+strings.Repeat("00", 15)
			if d.wrapped == nil {
				message = "005375a014" + message
			}
			d.say(transfer(0) + message)
			return d.receives(r)
		},
		"aborted delivery": func(d *duet) bool {
			r := d.receiver()
			d.say(first, aborted)
			require.NoError(d.t, r.IssueCredit(1))
			return d.last(performFlow).number(flowCount, 0) == 8
		},
		"detach that does not close": func(d *duet) bool {
			result := d.send(d.sender(), 1)
			d.say(list(performDetach, u(0)))
			return len(result) == 1
		},
		"max-frame-size":  func(d *duet) bool { return d.last(performOpen).number(openMaxFrame, 0) == 1024 },
		"sole connection": func(d *duet) bool { return d.last(performOpen).has(openDesired) },
		"channel reused": func(d *duet) bool {
			s := d.sender()
			d.socket.turn <- struct{}{}
			d.send(s, 1) // keeps the session from answering
			d.say(list(performEnd, null))
			start(func() error { _, err := d.conn.NewSession(d.t.Context(), nil); return err })
			<-d.socket.turn
			frames := d.heard(performBegin, performEnd)
			require.Len(d.t, frames, 3)
			return frames[1].code == performEnd || frames[1].channel != 0
		},
		"coordinator": func(d *duet) bool {
			_, _, err := d.coordinator()
			target, _ := d.last(performAttach).composite(attachTarget)
			return err == nil && target == targetCoordinator
		},
		"declared": func(d *duet) bool {
			if d.wrapped == nil {
				return d.acceptedWith(d.sender(), list(stateDeclared, someTxn))
			}
			s, _, err := d.coordinator()
			return err == nil && d.acceptedWith(s, list(stateDeclared, someTxn))
		},
		"transactional transfer": func(d *duet) bool {
			s := d.sender()
			d.enlist()
			return d.acceptedWith(s, list(stateTransactional, someTxn, accepted))
		},
		"transactional acceptance": func(d *duet) bool {
			r := d.receiver()
			d.enlist()
			require.True(d.t, d.settles(r, 0))
			state, _ := d.last(performDisposition).composite(dispositionState)
			return state == stateTransactional
		},
		"received transfer in a transaction": func(d *duet) bool {
			r := d.receiver()
			d.say(transfer(0, no, no, null, list(stateTransactional, someTxn)) + someMessage)
			return d.receives(r)
		},
		"settle mode mixed": func(d *duet) bool {
			result := start(func() error {
				_, err := d.session.NewReceiver(d.t.Context(), "q", &amqp.ReceiverOptions{Name: "n", RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()})
				return err
			})
			d.say(list(performAttach, linkName, u(0), no, "5002", null, list(terminusSource, null), null, null, null, u(0)))
			return <-result == nil
		},
		"outcomes": func(d *duet) bool {
			d.sender()
			return bytes.Contains(d.last(performAttach).fields[attachSource], []byte("amqp:rejected:list"))
		},
		"transfer after the peer's detach": func(d *duet) bool {
			s := d.sender()
			d.socket.turn <- struct{}{}
			d.send(s, 1)
			d.say(list(performDetach, u(0), yes))
			<-d.socket.turn
			return len(d.heard(performTransfer)) == 0
		},
		"durable source": func(d *duet) bool {
			r := d.receiver()
			d.call(func() error { return r.Close(d.soon()) }, list(performDetach, u(0), yes))
			return !d.last(performDetach).flag(detachClosed)
		},
		"heartbeats after an end": func(d *duet) bool {
			require.ErrorIs(d.t, d.session.Close(d.soon()), context.DeadlineExceeded)
			return len(d.heard(0)) > 0
		},
		"heartbeats without a WriteTimeout": func(d *duet) bool {
			time.Sleep(2 * time.Hour)
			return len(d.heard(0)) > 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDuet(t, true, func(d *duet) { require.True(d.t, works(d), "on a Conn") })
			withDuet(t, false, func(d *duet) { require.False(d.t, works(d), "on plain go-amqp") })
		})
	}
}

// Plain go-amqp puts a whole message into one frame if the peer allows it, and keeps the buffer for that.
func TestGoAMQPFrameSize(t *testing.T) {
	for wrap, want := range map[bool]int{true: 4, false: 1} {
		withFrames(t, wrap, math.MaxUint32, func(d *duet) {
			d.send(d.sender(), 1_000_000)
			require.Equal(t, want, len(d.heard(performTransfer)), "frames, on a Conn: %v", wrap)
		})
	}
}

// Plain go-amqp does not survive these scripts, so it runs them in another process.
func TestGoAMQPFatally(t *testing.T) {
	const variable = "TRANSPORT_TEST_PLAIN"
	for name, row := range map[string]struct {
		play          func(*duet)
		timeout, want string
	}{
		"flow without credit": {func(d *duet) {
			s := d.sender()
			d.flow(0, 100)
			d.send(s, 1)
			require.Len(d.t, d.heard(performTransfer), 1)
		}, "1m", "(*Sender).muxHandleFrame"},
		"last id": {func(d *duet) {
			r := d.receiver()
			for _, id := range []uint32{math.MaxUint32, 0, standInID, math.MaxUint32} {
				require.True(d.t, d.settles(r, id), id)
			}
		}, "1s", "test timed out"},
	} {
		t.Run(name, func(t *testing.T) {
			plain := os.Getenv(variable) != ""
			if withDuet(t, !plain, row.play); plain {
				return
			}
			cmd := exec.Command(os.Args[0], "-test.run", t.Name(), "-test.timeout", row.timeout)
			cmd.Env = append(os.Environ(), variable+"=1")
			out, err := cmd.CombinedOutput()
			require.Error(t, err)
			require.Contains(t, string(out), row.want)
		})
	}
}
