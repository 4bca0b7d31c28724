package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// A duet is go-amqp, plain or on a Conn, with a session to a peer that the test plays frame by frame.
// It runs in a synctest bubble, and each step waits until everything is blocked.
type duet struct {
	t       *testing.T
	wrapped *Conn // nil for plain go-amqp
	socket  *stallingConn
	peer    net.Conn
	conn    *amqp.Conn
	session *amqp.Session

	mu     sync.Mutex
	frames []frame // that the peer has read
}

// A stallingConn does not write while its turn is taken.
type stallingConn struct {
	net.Conn
	turn chan struct{}
}

func (c *stallingConn) Write(b []byte) (int, error) {
	c.turn <- struct{}{}
	<-c.turn
	return c.Conn.Write(b)
}

// Encoded values, in hex.
const (
	null, yes, no = "40", "41", "42"
	linkName      = "a1016e"
	accepted      = "00532445"
	someMessage   = "00537740"
)

func u(n uint32) string { return fmt.Sprintf("70%08x", n) }

func list(descriptor byte, fields ...string) string {
	items := strings.Join(fields, "")
	return fmt.Sprintf("0053%02xc0%02x%02x%s", descriptor, 1+len(items)/2, len(fields), items)
}

func withDuet(t *testing.T, wrap bool, play func(*duet)) { withFrames(t, wrap, MinFrame, play) }

// withFrames is like withDuet, for a peer with this max-frame-size.
func withFrames(t *testing.T, wrap bool, maxFrame uint32, play func(*duet)) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		d := &duet{t: t, peer: there}
		if wrap {
			d.wrapped = Wrap(here, 1024, 1024)
			here = d.wrapped
		}
		d.socket = &stallingConn{here, make(chan struct{}, 1)}
		go d.listen()
		defer func() {
			there.Close()
			time.Sleep(time.Minute)
		}()
		d.call(func() (err error) {
			d.conn, err = amqp.NewConn(t.Context(), d.socket, &amqp.ConnOptions{MaxFrameSize: 1024 + Overhead, IdleTimeout: -1, WriteTimeout: -1})
			return err
		}, list(performOpen, linkName, null, u(maxFrame), null, u(3_600_000)))
		d.call(func() (err error) {
			d.session, err = d.conn.NewSession(t.Context(), nil)
			return err
		}, list(performBegin, "600000", u(0), u(100), u(100)))
		play(d)
	})
}

func (d *duet) listen() {
	_, _ = io.CopyN(d.peer, d.peer, headSize)
	for head := make([]byte, headSize); ; {
		if _, err := io.ReadFull(d.peer, head); err != nil {
			return
		}
		b := make([]byte, binary.BigEndian.Uint32(head))
		_, _ = io.ReadFull(d.peer, b[copy(b, head):])
		var f frame
		if f.parse(b); f.code == performDisposition {
			f.findFields()
		}
		d.mu.Lock()
		d.frames = append(d.frames, f)
		d.mu.Unlock()
	}
}

// heard returns the frames with these descriptors that the peer has read.
func (d *duet) heard(codes ...uint64) []frame {
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.frames), func(f frame) bool { return !slices.Contains(codes, f.code) })
}

func (d *duet) last(code uint64) *frame {
	frames := d.heard(code)
	require.NotEmpty(d.t, frames)
	return &frames[len(frames)-1]
}

func (d *duet) say(bodies ...string) {
	synctest.Wait()
	_, err := d.peer.Write(framed(bodies...))
	require.NoError(d.t, err)
	synctest.Wait()
}

// start calls f in the background.
func start(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	synctest.Wait()
	return result
}

// call calls f, which must succeed with this answer of the peer.
func (d *duet) call(f func() error, answer string) {
	result := start(f)
	d.say(answer)
	require.NoError(d.t, <-result)
}

func (d *duet) soon() context.Context {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Second)
	d.t.Cleanup(cancel)
	return ctx
}

// flow sends the state of the session, and of the link from its delivery-count on.
func (d *duet) flow(seen, window uint32, link ...string) {
	d.say(list(performFlow, append([]string{u(seen), u(window), u(0), u(100), u(0)}, link...)...))
}

// sender attaches a sender with a credit of 10.
func (d *duet) sender() (s *amqp.Sender) {
	d.call(func() (err error) {
		s, err = d.session.NewSender(d.t.Context(), "q", &amqp.SenderOptions{Name: "n"})
		return err
	}, list(performAttach, linkName, u(0), yes, null, null, null, list(0x29, null)))
	d.flow(0, 100, u(0), u(10))
	return s
}

// send starts to send a message of some size, and to wait for its outcome.
func (d *duet) send(s *amqp.Sender, size int) <-chan error {
	return start(func() error { return s.Send(context.Background(), amqp.NewMessage(make([]byte, size)), nil) })
}

// receiver attaches a durable receiver in mode second with a credit of 10. The peer's delivery-count
// starts at 7, and its max-message-size is 20.
func (d *duet) receiver() (r *amqp.Receiver) {
	d.call(func() (err error) {
		r, err = d.session.NewReceiver(d.t.Context(), "q", &amqp.ReceiverOptions{
			Name: "n", Credit: -1, SourceDurability: amqp.DurabilityUnsettledState, SettlementMode: amqp.ReceiverSettleModeSecond.Ptr(),
		})
		return err
	}, list(performAttach, linkName, u(0), no, null, "5001", list(terminusSource, null), null, null, null, u(7), "5314"))
	require.NoError(d.t, r.IssueCredit(10))
	return r
}

// transfer returns a transfer with the fields from settled on.
func transfer(id uint32, rest ...string) string {
	return list(performTransfer, append([]string{u(0), u(id), "a00101", u(0)}, rest...)...)
}

func (d *duet) receives(r *amqp.Receiver) bool {
	_, err := r.Receive(d.soon(), nil)
	return err == nil
}

// settles reports whether messages with consecutive ids are accepted, and confirmed in one disposition.
func (d *duet) settles(r *amqp.Receiver, ids ...uint32) bool {
	var results []<-chan error
	for _, id := range ids {
		d.say(transfer(id) + someMessage)
		m := r.Prefetched()
		results = append(results, start(func() error { return r.AcceptMessage(d.soon(), m) }))
		require.Equal(d.t, id, d.last(performDisposition).number(dispositionFirst, 0))
	}
	d.say(list(performDisposition, no, u(ids[0]), u(ids[len(ids)-1]), yes, accepted))
	return !slices.ContainsFunc(results, func(result <-chan error) bool { return <-result != nil })
}
