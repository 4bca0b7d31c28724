package transport

import (
	"context"
	"fmt"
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

// Earlier messages are handed out, and later ones do not overtake the malformed one [amqp 2.7.5].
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

// The message is handed out before its end, which may never come. Its outcome waits for the end.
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
