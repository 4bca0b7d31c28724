package transport

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// payloads concatenates the transfer payloads that the peer has read.
func (d *duet) payloads() (b []byte) {
	for _, f := range d.heard(performTransfer) {
		b = append(b, f.payload...)
	}
	return b
}

func TestSendNumbersMessages(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.sender()
		for i := range byte(3) {
			require.True(d.t, l.Send([]byte{i}, nil).Left())
		}
		tags := map[string]bool{}
		for i, f := range d.heard(performTransfer) {
			tags[string(f.binary(transferTag))] = true
			require.Equal(d.t, []uint32{0, uint32(i), 0}, []uint32{f.number(transferHandle, 9), f.number(transferID, 9), f.number(transferFormat, 9)})
			require.False(d.t, f.flag(transferSettled) || f.flag(transferMore) || f.has(transferState))
		}
		require.Len(d.t, tags, 3)
		require.Equal(d.t, []byte{0, 1, 2}, d.payloads())
	})
}

func TestOutcomesOfRanges(t *testing.T) {
	type row struct {
		disposition string
		accepted    []bool
		answer      string
	}
	withDuets(t, map[string]row{
		"one":                    {list(performDisposition, yes, u(1), null, yes, accepted), []bool{false, true, false}, ""},
		"two":                    {outcome(1, 2, yes, accepted), []bool{false, true, true}, ""},
		"wrapping":               {outcome(lastID-1, 1, yes, accepted), []bool{true, true, false}, ""},
		"huge":                   {outcome(1, 1<<31, yes, accepted), []bool{false, true, true}, ""},
		"wrong role":             {answer(0, 2, accepted), []bool{false, false, false}, ""},
		"unsettled":              {outcome(0, 1, no, accepted), []bool{true, true, false}, "0..1"},
		"unsettled, and unknown": {outcome(3, 9, no, accepted), []bool{false, false, false}, ""},
	}, func(d *duet, r row) {
		l := d.sender()
		sent := []*Transfer{l.Send(nil, nil), l.Send(nil, nil), l.Send(nil, nil)}
		d.say(r.disposition)
		for i, t := range sent {
			require.Equal(d.t, r.accepted[i], t.Done(), i)
			require.Equal(d.t, r.accepted[i], isAccepted(t), i)
		}
		require.Equal(d.t, r.answer, d.dispositions())
		if r.answer != "" {
			f := d.last(performDisposition)
			require.True(d.t, f.flag(dispositionSettled) && !f.flag(dispositionRole))
		}
	})
}

func TestOutcomeStates(t *testing.T) {
	type row struct {
		state string
		want  amqp.DeliveryState
	}
	rejected := func(info string) string { return list(0x25, list(0x1d, "a303783a79", null, info)) }
	withDuets(t, map[string]row{
		"accepted":         {accepted, &amqp.StateAccepted{}},
		"released":         {released, &amqp.StateReleased{}},
		"modified":         {list(0x27, yes, yes), &amqp.StateModified{DeliveryFailed: true, UndeliverableHere: true}},
		"rejected":         {rejected("c1 05 02 a3016b 41"), &amqp.StateRejected{Error: &amqp.Error{Condition: "x:y", Info: map[string]any{"k": true}}}},
		"none":             {null, nil},
		"unknown":          {list(0x60), nil},
		"info with a char": {rejected("c1 09 02 a3016b 7300000041"), &amqp.StateRejected{Error: &amqp.Error{Condition: "x:y", Info: map[string]any{}}}},
		"list as a key":    {rejected("c1 0a 02 a3016b c1 03 02 45 41"), &amqp.StateRejected{Error: &amqp.Error{Condition: "x:y"}}}, // it loses its info
	}, func(d *duet, r row) {
		l := d.sender()
		sent := l.Send(nil, nil)
		d.say(outcome(0, 0, yes, r.state), outcome(0, 0, yes, list(0x27)), list(performDetach, u(0), yes))
		require.True(d.t, sent.Done())
		require.Equal(d.t, r.want, sent.State, "the first outcome is final")
		require.NoError(d.t, sent.Err)
	})
}

// A peer can settle mid-message. The rest is still sent, although the caller may reuse its buffer.
func TestEarlySettlement(t *testing.T) {
	type row struct {
		state string
		want  amqp.DeliveryState
	}
	withDuets(t, map[string]row{
		"rejected": {list(0x25), &amqp.StateRejected{}},
		"accepted": {accepted, nil}, // the peer cannot have stored it
	}, func(d *duet, r row) {
		l, message := d.sender(), randomBytes(1, 2000)
		d.flow(0, 1, u(0), u(10))
		sent, next := l.Send(message, nil), l.Send([]byte{7}, nil)
		d.say(outcome(0, 0, yes, r.state))
		require.True(d.t, sent.Done())
		require.Equal(d.t, r.want, sent.State)
		clear(message)
		d.flow(1, 100, u(1), u(10))
		require.True(d.t, next.Left())
		require.Equal(d.t, append(randomBytes(1, 2000), 7), d.payloads())
	})
}

func TestWithdraw(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.sender()
		d.flow(0, 1, u(0), u(10))
		midway, withdrawn, kept := l.Send(make([]byte, 600), nil), l.Send([]byte{1}, nil), l.Send([]byte{2}, nil)
		ok, _ := midway.Withdraw()
		require.False(d.t, ok)
		ok, blocked := withdrawn.Withdraw()
		require.True(d.t, ok && blocked)
		d.flow(1, 100, u(1), u(10))
		require.True(d.t, midway.Left() && kept.Left() && !withdrawn.Begun)
		require.Equal(d.t, append(make([]byte, 600), 2), d.payloads())
		require.EqualValues(d.t, 1, d.last(performTransfer).number(transferID, 0), "the ids have no gap")
	})
}

// Begun decides whether a message may be sent again.
func TestBegun(t *testing.T) {
	type row struct {
		window uint32
		end    func(*Link)
	}
	abort := func(l *Link) { l.conn.Abort() }
	withDuets(t, map[string]row{
		"sealed midway": {1, (*Link).Seal},
		"sealed before": {0, (*Link).Seal},
		"lost midway":   {1, abort},
		"lost before":   {0, abort},
	}, func(d *duet, r row) {
		l := d.sender()
		d.flow(0, r.window, u(0), u(10))
		sent := l.Send(make([]byte, 2000), nil)
		synctest.Wait()
		r.end(l)
		_, _ = d.peer.Write(framed(list(performFlow, u(0), u(100), u(0), u(100)), list(performDetach, u(0), yes)))
		require.Len(d.t, d.heard(performTransfer), int(r.window))
		require.True(d.t, sent.Done())
		require.Error(d.t, sent.Err)
		require.Equal(d.t, r.window > 0, sent.Begun)
	})
}

func TestSenderInModeSettledIsRefused(t *testing.T) {
	withDuet(t, func(d *duet) {
		require.NoError(d.t, d.senderWith("n", list(performAttach, linkName, u(0), yes, "5001", null, null, list(terminusTarget, null))))
		require.ErrorContains(d.t, <-d.send(1), "SenderSettleModeSettled")
		require.Empty(d.t, d.heard(performTransfer))
	})
}

func TestLargeMessagesTakeTurns(t *testing.T) {
	const frame = 64 << 10
	stage{peerFrame: frame}.run(t, func(d *duet) {
		one := d.sender()
		d.begin(1)
		two := d.sender()
		resume := d.socket.stall()
		one.Send(make([]byte, 4<<20), nil)
		two.Send(make([]byte, 4<<20), nil)
		resume()
		var sent [2]int
		for _, f := range d.heard(performTransfer) {
			sent[f.channel] += len(f.payload)
			require.InDelta(d.t, sent[0], sent[1], 3*(gatherLimit+frame))
		}
		require.Equal(d.t, [2]int{4 << 20, 4 << 20}, sent)
	})
}

func TestWorn(t *testing.T) {
	withDuet(t, func(d *duet) {
		require.Less(d.t, uint64(d.wrapped.WornAfter), uint64(1<<31), "there is room for as many frames again")
		d.wrapped.WornAfter = 3
		l := d.sender()
		for _, want := range []bool{false, false, true, true} {
			require.True(d.t, l.Send(nil, nil).Left())
			require.Equal(d.t, want, l.Worn())
		}
	})
}

func TestBlocked(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.sender()
		d.flow(0, 100, u(0), u(0))
		time.Sleep(time.Minute)
		require.Zero(d.t, d.wrapped.Blocked(), "no message waits")
		l.Send(make([]byte, 600), nil)
		time.Sleep(time.Minute)
		require.Equal(d.t, time.Minute, d.wrapped.Blocked(), "for credit")
		d.flow(0, 1, u(0), u(1))
		time.Sleep(time.Second)
		require.Equal(d.t, time.Second, d.wrapped.Blocked(), "for the next frame")
		d.flow(1, 1, u(1), u(0))
		require.Zero(d.t, d.wrapped.Blocked())
	})
}

// A malformed open fails the connection only at go-amqp's next read. A Send before that read must not panic.
func TestSendAfterMalformedOpen(t *testing.T) {
	socket := &scriptConn{piece: atOnce, in: slices.Concat([]byte(amqpHeader), framed(list(performOpen, linkName), peerBegins(0),
		list(performAttach, linkName, u(0), yes), list(performFlow, u(0), u(9), u(0), u(9), u(0), u(0), u(9)), list(performOpen, linkName, null, u(9))))}
	c := Wrap(socket, MinFrame, 1)
	defer c.Close()
	l := attachSender(c, "n")
	_, err := c.Read(make([]byte, 1<<10))
	require.NoError(t, err)
	require.NotPanics(t, func() { l.Send(unhex(someMessage), nil) })
	_, err = c.Read(make([]byte, 1<<10))
	require.ErrorContains(t, err, "max-frame-size 9")
}

// Messages that are not withdrawn are sent whole, in order, and within the peer's changing credit and window. Each
// input byte selects a send, a withdrawal or a flow.
func FuzzSend(f *testing.F) {
	for seed := range byte(20) {
		f.Add(randomBytes(seed, 40))
	}
	f.Fuzz(func(t *testing.T, steps []byte) {
		withDuet(t, func(d *duet) {
			l := d.sender()
			var sent []*Transfer
			var messages [][]byte
			var frames, count uint32 // that the peer has read
			frameLimit, countLimit := uint32(100), uint32(10)
			cost, size := 0, 0
			measure := func(input int, step func()) {
				size += input
				cost += allocated(func() {
					step()
					synctest.Wait()
				})
			}
			const frameCost = 128 // extra bytes per step, because the peer records each frame
			for i, step := range steps[:min(len(steps), 100)] {
				switch n := int(step >> 2); step & 3 {
				case 0, 1:
					messages = append(messages, bytes.Repeat([]byte{byte(i)}, n*20))
					measure(frameCost+n*20, func() { sent = append(sent, l.Send(messages[len(messages)-1], nil)) })
				case 2:
					n %= len(sent) + 1
					if n < len(sent) {
						if withdrawn, _ := sent[n].Withdraw(); withdrawn {
							sent, messages = slices.Delete(sent, n, n+1), slices.Delete(messages, n, n+1)
						}
					}
				case 3: // the peer may be a message and a frame behind
					seen, counted := frames-min(frames, uint32(n&1)), count-min(count, uint32(n&1))
					frameLimit, countLimit = seen+uint32(n>>1&7), counted+uint32(n>>4)
					measure(frameCost, func() { d.flow(seen, frameLimit-seen, u(counted), u(countLimit-counted)) })
				}
				for _, f := range d.heard(performTransfer)[frames:] {
					frames++
					if f.has(transferID) {
						require.Equal(d.t, count, f.number(transferID, 0))
						count++
						require.LessOrEqual(d.t, count, countLimit)
					}
					require.LessOrEqual(d.t, frames, frameLimit)
				}
			}
			measure(frameCost, func() { d.flow(frames, 1000, u(count), u(1000)) })
			requireProportion(d.t, cost, size, 32)
			var got [][]byte
			message := []byte{}
			for _, f := range d.heard(performTransfer) {
				message = append(message, f.payload...)
				if !f.flag(transferMore) {
					got, message = append(got, message), []byte{}
				}
			}
			require.True(d.t, slices.EqualFunc(messages, got, bytes.Equal))
		})
	})
}

// An unsettled disposition without an outcome only reports progress [amqp 2.6.12].
func TestProgressIsNoOutcome(t *testing.T) {
	states := map[string]string{
		"no state":                  null,
		"received":                  list(0x23, u(0), "44"),
		"transaction":               list(stateTransactional, someTxn),
		"transaction, null outcome": list(stateTransactional, someTxn, null),
	}
	withDuets(t, states, func(d *duet, state string) {
		sent := d.sender().Send(nil, nil)
		d.say(outcome(0, 0, no, state))
		require.False(d.t, sent.Done())
		require.Empty(d.t, d.dispositions())
		d.say(outcome(0, 0, yes, accepted))
		require.True(d.t, isAccepted(sent))
	})
	withDuets(t, states, func(d *duet, state string) {
		d.secondReceiver()
		result := start(d.acceptance(0))
		d.say(list(performDisposition, no, u(0), null, no, state))
		require.Empty(d.t, result)
		d.say(answer(0, 0, accepted))
		require.NoError(d.t, <-result)
	})
}

// A peer may renew its window only after each message, so the number of frames matters.
func TestFramesAreFull(t *testing.T) {
	withDuets(t, map[string]bool{"plain": false, "enlisted": true}, func(d *duet, enlisted bool) {
		l, message := d.sender(), randomBytes(1, 700<<10)
		if enlisted {
			d.enlist()
		}
		d.flow(0, 2048, u(0), u(10))
		sent := l.Send(message, nil)
		frames := d.heard(performTransfer)
		require.True(d.t, sent.Left())
		for _, f := range frames[:len(frames)-1] {
			require.Equal(d.t, MinFrame, headSize+len(f.performative)+len(f.payload))
		}
		require.True(d.t, bytes.Equal(message, d.payloads()))
	})
}

// A session round trip succeeds even if the peer has detached the link, so AwaitSurvival must check the link too.
func TestSurvivalNeedsTheLink(t *testing.T) {
	withDuets(t, map[string]bool{"kept": false, "detached": true}, func(d *duet, detached bool) {
		l, answered := d.sender(), make(chan error)
		sent := l.Send(nil, nil)
		start(func() error { return l.ProveSurvival(d.t.Context(), func() error { return <-answered }) })
		result := start(func() error { return sent.AwaitSurvival(d.soon()) })
		if !detached {
			answered <- nil
			require.NoError(d.t, <-result)
			return
		}
		l.Seal() // as the Conn does on a detach, before go-amqp reports the error
		answered <- nil
		synctest.Wait()
		d.say(list(performDetach, u(0), yes, someError))
		require.ErrorAs(d.t, <-result, new(*amqp.LinkError))
	})
}
