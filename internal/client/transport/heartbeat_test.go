package transport

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// sayBytes writes each piece separately, and lets the Conn handle it.
func (d *duet) sayBytes(pieces ...string) {
	for _, piece := range pieces {
		_, err := d.peer.Write([]byte(piece))
		require.NoError(d.t, err)
		synctest.Wait()
	}
}

func TestAcknowledgeReads(t *testing.T) {
	message, closes := string(framed(only+someMessage)), string(framed(list(performClose)))
	echo := string(framed(list(performFlow, u(0), u(100), u(0), u(100), null, null, null, null, null, yes)))
	type row struct {
		reads      []string
		heartbeats int
	}
	withDuets(t, map[string]row{
		"silence":                           {nil, 0},
		"a frame":                           {[]string{message}, 1},
		"two frames in one read":            {[]string{message + message}, 1},
		"two frames in two reads":           {[]string{message, message}, 2},
		"a part of a frame's header":        {[]string{message[:4]}, 0},
		"each part of a frame":              {[]string{message[:10], message[10:12], message[12:]}, 1},
		"heartbeats":                        {[]string{heartbeat, heartbeat + heartbeat}, 0},
		"a heartbeat in parts":              {[]string{heartbeat[:2], heartbeat[2:5], heartbeat[5:]}, 0},
		"a frame, and later a heartbeat":    {[]string{message, heartbeat}, 1},
		"a frame with a heartbeat after it": {[]string{message + heartbeat}, 1},
		"a heartbeat and a part of a frame": {[]string{heartbeat + message[:10]}, 0},
		"a frame with a heartbeat in parts": {[]string{message + heartbeat[:2], heartbeat[2:]}, 1},
		"the peer's close":                  {[]string{message + closes}, 0},
	}, func(d *duet, row row) {
		d.receiver()
		d.wrapped.AcknowledgeReads()
		d.sayBytes(row.reads...)
		time.Sleep(time.Minute)
		require.Len(d.t, d.heard(0), row.heartbeats)
	})

	// The acknowledgment of a first message is stuck in the socket.
	t.Run("blocked socket", func(t *testing.T) {
		withDuets(t, map[string]row{
			"only one waits":                     {[]string{message, message, message}, 1},
			"an earlier frame takes its place":   {[]string{echo, message}, 0},
			"a later frame takes its place":      {[]string{message, echo}, 0},
			"the peer's close makes it needless": {[]string{message, closes}, 0},
		}, func(d *duet, row row) {
			d.receiver()
			d.wrapped.AcknowledgeReads()
			resume := d.socket.stall()
			d.above.stall() // otherwise go-amqp's close frame would replace the heartbeat
			defer d.above.Close()
			d.sayBytes(message)
			d.sayBytes(row.reads...)
			resume()
			require.Len(d.t, d.heard(0), 1+row.heartbeats)
		})
	})
}

func TestAcknowledgmentsInsideAMessage(t *testing.T) {
	const small, large = largeRead - 1, largeRead
	first := string(framed(transfer(0, no, yes) + strings.Repeat("00", 4*large)))
	middle := string(framed(transfer(0, no, yes) + strings.Repeat("00", large)))
	end := string(framed(transfer(0)))
	next := string(framed(transfer(1) + strings.Repeat("00", 2*large)))
	parts := func(s string, size int) (reads []string) {
		for part := range slices.Chunk([]byte(s), size) {
			reads = append(reads, string(part))
		}
		return reads
	}
	for name, row := range map[string]struct {
		reads      []string
		pause      time.Duration // after each read
		heartbeats string        // for each read
	}{
		"small reads get none":                    {parts(first+end, small), 0, "0 0 0 0 1"},
		"quick large reads get one each":          {parts(first+end, large), 0, "1 1 1 1 1"},
		"so do small reads after a large one":     {[]string{first[:9], first[9 : 9+large], first[9+large : 99+large]}, 0, "0 1 1"},
		"only for a moment":                       {parts(first+end, large), fastMessage / 2, "1 1 0 0 1"},
		"a further frame starts no new moment":    {[]string{middle, middle, middle, end}, fastMessage, "1 0 0 1"},
		"neither does a heartbeat between frames": {[]string{middle, heartbeat, middle, heartbeat, end}, fastMessage, "1 0 0 0 1"},
		"the next message does":                   {[]string{middle, middle, end + next[:large], next[large:]}, fastMessage, "1 0 1 1"},
	} {
		t.Run(name, func(t *testing.T) {
			stage{ownFrame: 64 << 10}.run(t, func(d *duet) {
				d.receiver()
				d.wrapped.AcknowledgeReads()
				var heartbeats []string
				for _, read := range row.reads {
					before := len(d.heard(0))
					d.sayBytes(read)
					time.Sleep(row.pause)
					heartbeats = append(heartbeats, strconv.Itoa(len(d.heard(0))-before))
				}
				require.Equal(d.t, row.heartbeats, strings.Join(heartbeats, " "))
			})
		})
	}
}

func TestSmallFramesAllowALargeRead(t *testing.T) {
	withDuet(t, func(d *duet) { // whose frames have at most 512 bytes
		d.receiver()
		d.wrapped.AcknowledgeReads()
		part := transfer(0, no, yes) + strings.Repeat("00", 400)
		d.say(slices.Repeat([]string{part}, 1+largeRead/400)...)
		require.Len(d.t, d.heard(0), 1)
	})
}

func TestNoAcknowledgmentUnlessAsked(t *testing.T) {
	withDuet(t, func(d *duet) {
		d.receiver()
		d.deliver(0)
		require.Empty(d.t, d.heard(0))
	})
}

func TestNoAcknowledgmentAfterOwnClose(t *testing.T) {
	withDuet(t, func(d *duet) {
		d.receiver()
		d.wrapped.AcknowledgeReads()
		_, err := d.wrapped.Write(framed(list(performClose)))
		require.NoError(d.t, err)
		d.say(only + someMessage)
		require.Len(d.t, d.heard(performClose), 1)
		require.Empty(d.t, d.heard(0))
	})
}

func TestFailedAcknowledgment(t *testing.T) {
	broken := errors.New("broken pipe")
	withDuets(t, map[string]func(*duet){
		"the peer's last frames are still read": func(d *duet) {
			d.deliver(1)
			d.say(list(performClose, someError))
			var closed *amqp.ConnError
			require.ErrorAs(d.t, d.conn.Err(), &closed)
			require.Equal(d.t, &amqp.Error{Condition: "x:y"}, closed.RemoteErr)
		},
		"the next frame ends the connection, as it could follow half a heartbeat": func(d *duet) {
			d.socket.broken = nil
			require.NoError(d.t, d.accept(d.deliver(1)...))
			require.Empty(d.t, d.heard(0, performDisposition))
			require.ErrorContains(d.t, d.conn.Err(), broken.Error())
		},
	}, func(d *duet, then func(*duet)) {
		d.receiver()
		d.wrapped.AcknowledgeReads()
		d.socket.broken = broken
		d.deliver(0)
		then(d)
	})
}

func TestAcknowledgmentThatTimesOutEndsConnection(t *testing.T) {
	withDuet(t, func(d *duet) {
		d.receiver()
		d.wrapped.AcknowledgeReads()
		d.socket.broken = fmt.Errorf("tunnel: %w", os.ErrDeadlineExceeded)
		d.say(only + someMessage)
		require.ErrorContains(d.t, d.conn.Err(), "timeout")
	})
}
