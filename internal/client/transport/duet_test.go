package transport

import (
	"cmp"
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

// A duet connects go-amqp, plain or on a Conn, to a peer that the test scripts frame by frame. It has an open session
// and runs in a synctest bubble. Each step waits until all goroutines block.
type duet struct {
	t       *testing.T
	wrapped *Conn         // nil for plain go-amqp
	above   *stallingConn // what go-amqp writes to
	socket  *stallingConn // what the Conn writes to
	peer    net.Conn
	conn    *amqp.Conn

	channel uint16 // of the current session, in both directions
	session *amqp.Session

	// The last link that was attached.
	s    *amqp.Sender
	r    *amqp.Receiver
	link *Link // nil for plain go-amqp

	mu     sync.Mutex
	frames []frame // that the peer has read
}

// A stallingConn blocks writes while its turn channel is full.
type stallingConn struct {
	net.Conn
	turn   chan struct{}
	closed chan struct{}
	once   sync.Once
	broken error // if not nil, writes return this error; reads still work
}

func stalling(c net.Conn) *stallingConn {
	return &stallingConn{Conn: c, turn: make(chan struct{}, 1), closed: make(chan struct{})}
}

func (c *stallingConn) Write(b []byte) (int, error) {
	select {
	case c.turn <- struct{}{}:
		<-c.turn
	case <-c.closed:
	}
	if c.broken != nil {
		return 0, c.broken
	}
	return c.Conn.Write(b)
}

func (c *stallingConn) Close() error {
	defer c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// stall holds up writes until resume is called.
func (c *stallingConn) stall() (resume func()) {
	synctest.Wait()
	c.turn <- struct{}{}
	return func() {
		<-c.turn
		synctest.Wait()
	}
}

// Encoded values, in hex.
const (
	null, yes, no = "40", "41", "42"
	linkName      = "a1016e"
	accepted      = "00532445"
	released      = "00532645"
	someMessage   = "00537740"
	someError     = "00531d c0 06 01 a303783a79" // with the condition x:y
)

func u(n uint32) string { return fmt.Sprintf("70%08x", n) }

func list(descriptor byte, fields ...string) string {
	items := unhex(strings.Join(fields, ""))
	return fmt.Sprintf("0053%02xc0%02x%02x%x", descriptor, 1+len(items), len(fields), items)
}

// A stage has the settings of a duet.
type stage struct {
	plain               bool
	ownFrame, peerFrame uint32        // the max-frame-size; 0 for the smallest
	ownIdle, peerIdle   time.Duration // if 0, ownIdle is disabled and peerIdle is an hour
	pace                time.Duration // how long the peer takes to read a transfer
}

func withDuet(t *testing.T, play func(*duet)) { stage{}.run(t, play) }

func withDuets[Row any](t *testing.T, rows map[string]Row, play func(*duet, Row)) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) { withDuet(t, func(d *duet) { play(d, row) }) })
	}
}

func (s stage) run(t *testing.T, play func(*duet)) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		d := &duet{t: t, peer: there, socket: stalling(here)}
		d.above = stalling(d.socket)
		options := &amqp.ConnOptions{MaxFrameSize: cmp.Or(s.ownFrame, MinFrame), IdleTimeout: cmp.Or(s.ownIdle, -1), WriteTimeout: -1}
		if !s.plain {
			d.wrapped = Wrap(d.socket, int(options.MaxFrameSize), 1024)
			d.above.Conn = d.wrapped
		}
		go d.listen(s.pace)
		defer func() {
			there.Close()
			time.Sleep(time.Minute)
		}()
		d.call(func() (err error) {
			d.conn, err = amqp.NewConn(t.Context(), d.above, options)
			return err
		}, list(performOpen, linkName, null, u(cmp.Or(s.peerFrame, MinFrame)), null, u(uint32(cmp.Or(s.peerIdle, time.Hour).Milliseconds()))))
		d.begin(0)
		play(d)
	})
}

// begin begins the session on the next channel, with a window of 100.
func (d *duet) begin(channel uint16) {
	d.channel = channel
	d.call(func() (err error) {
		d.session, err = d.conn.NewSession(d.t.Context(), nil)
		return err
	}, peerBegins(channel))
}

func peerBegins(channel uint16) string {
	return list(performBegin, fmt.Sprintf("60%04x", channel), u(0), u(100), u(100))
}

func (d *duet) listen(pace time.Duration) {
	_, _ = io.CopyN(d.peer, d.peer, headSize)
	for head := make([]byte, headSize); ; {
		if _, err := io.ReadFull(d.peer, head); err != nil {
			return
		}
		b := make([]byte, binary.BigEndian.Uint32(head))
		_, _ = io.ReadFull(d.peer, b[copy(b, head):])
		var f frame
		f.parse(b)
		if f.code == performTransfer {
			time.Sleep(pace)
		}
		d.mu.Lock()
		d.frames = append(d.frames, f)
		d.mu.Unlock()
	}
}

// heard returns the frames that the peer has read, filtered by descriptor.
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

// say sends frames on the current session, in one write.
func (d *duet) say(bodies ...string) {
	synctest.Wait()
	var b []byte
	for _, body := range bodies {
		f := framed(body)
		binary.BigEndian.PutUint16(f[6:], d.channel)
		b = append(b, f...)
	}
	_, err := d.peer.Write(b)
	require.NoError(d.t, err)
	synctest.Wait()
}

func start(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	synctest.Wait()
	return result
}

// call runs f, sends the peer's answer, and requires f to succeed.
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

// flow sends a flow from the peer. link holds the link fields, starting with delivery-count.
func (d *duet) flow(seen, window uint32, link ...string) {
	d.say(list(performFlow, append([]string{u(seen), u(window), u(0), u(100), u(0)}, link...)...))
}

// linkFlow returns the delivery-count, link-credit and drain flag of the last flow to the peer.
func (d *duet) linkFlow() string {
	f := d.last(performFlow)
	return fmt.Sprint(f.number(flowCount, 0), f.number(flowCredit, 0), f.flag(flowDrain))
}

// alias returns a name for go-amqp, which the peer sees as linkName.
func (d *duet) alias() string {
	if d.wrapped == nil {
		return "n"
	}
	return d.wrapped.Alias("n")
}

func (d *duet) follow(l *Link, follow func()) {
	d.link = l
	go follow()
}

// sender attaches a sender with a credit of 10.
func (d *duet) sender() *Link {
	require.NoError(d.t, d.senderWith(d.alias(), list(performAttach, linkName, u(0), yes, null, null, null, list(terminusTarget, null))))
	return d.link
}

func (d *duet) senderWith(name, answer string) error {
	result := start(func() (err error) {
		d.s, err = d.session.NewSender(d.soon(), "q", &amqp.SenderOptions{Name: name})
		return err
	})
	d.say(answer)
	if err := <-result; err != nil {
		return err
	}
	if d.wrapped != nil {
		d.follow(d.wrapped.Sender(d.s))
	}
	d.flow(0, 100, u(0), u(10))
	return nil
}

// send starts to send a message of some size. The result is nil if the peer accepts it.
func (d *duet) send(size int) <-chan error {
	if d.wrapped == nil {
		return start(func() error { return d.s.Send(context.Background(), amqp.NewMessage(make([]byte, size)), nil) })
	}
	wake := make(chan struct{}, 1)
	t := d.link.Send(make([]byte, size), wake)
	return start(func() error {
		for !t.Done() {
			<-wake
		}
		if isAccepted(t) {
			return nil
		}
		return cmp.Or(t.Err, fmt.Errorf("outcome %v", t.State))
	})
}

func isAccepted(t *Transfer) bool {
	if !t.Done() {
		return false
	}
	_, ok := t.State.(*amqp.StateAccepted)
	return ok
}

// outcome returns a receiving peer's disposition.
func outcome(first, last uint32, settled, state string) string {
	return list(performDisposition, yes, u(first), u(last), settled, state)
}

// answer returns a sending peer's disposition.
func answer(first, last uint32, state string) string {
	return list(performDisposition, no, u(first), u(last), yes, state)
}

// receiver attaches a durable receiver with a credit of 10. The peer's delivery-count starts at 7.
func (d *duet) receiver() *Link { return d.receiverWith(amqp.ReceiverOptions{}) }

// secondReceiver is like receiver, in the settle mode second.
func (d *duet) secondReceiver() *Link {
	return d.receiverWith(amqp.ReceiverOptions{SettlementMode: amqp.ReceiverSettleModeSecond.Ptr()})
}

func (d *duet) receiverWith(o amqp.ReceiverOptions) *Link {
	o.Name, o.Credit, o.SourceDurability = d.alias(), -1, amqp.DurabilityUnsettledState
	mode := null
	if o.SettlementMode != nil {
		mode = "5001"
	}
	d.call(func() (err error) {
		d.r, err = d.session.NewReceiver(d.t.Context(), "q", &o)
		return err
	}, list(performAttach, linkName, u(0), no, null, mode, list(terminusSource, null), null, null, null, u(7)))
	if d.wrapped != nil {
		d.follow(d.wrapped.Receiver(d.r))
		if o.OnDeliveryStateChanged != nil {
			d.link.Watch(o.OnDeliveryStateChanged)
		}
	}
	d.issue(10)
	return d.link
}

func (d *duet) issue(credit uint32) {
	if d.wrapped != nil {
		d.link.IssueCredit(credit)
	} else {
		require.NoError(d.t, d.r.IssueCredit(credit))
	}
	synctest.Wait()
}

// transfer returns a transfer. rest holds its fields, starting with "settled".
func transfer(id uint32, rest ...string) string {
	return list(performTransfer, append([]string{u(0), u(id), "a00101", u(0)}, rest...)...)
}

// deliver sends messages to the Conn's receiver, and takes them from its link.
func (d *duet) deliver(ids ...uint32) (deliveries []*Delivery) {
	for _, id := range ids {
		d.say(transfer(id) + someMessage)
		delivery, ok := d.link.Poll()
		require.True(d.t, ok)
		deliveries = append(deliveries, &delivery)
	}
	return deliveries
}

func (d *duet) accept(deliveries ...*Delivery) error {
	return d.link.Settle(d.soon(), &amqp.StateAccepted{}, deliveries...)
}

// dispositions lists the id ranges of the dispositions that the peer has read.
func (d *duet) dispositions() string {
	var ranges []string
	for _, f := range d.heard(performDisposition) {
		first := f.number(dispositionFirst, 0)
		ranges = append(ranges, fmt.Sprintf("%d..%d", int32(first), int32(f.number(dispositionLast, first))))
	}
	return strings.Join(ranges, " ")
}

func (d *duet) receives() bool {
	var err error
	if d.wrapped != nil {
		_, err = d.link.Receive(d.soon())
	} else {
		_, err = d.r.Receive(d.soon(), nil)
	}
	return err == nil
}

// settles accepts consecutive ids in settle mode "second", confirms them in one disposition, and reports success.
func (d *duet) settles(ids ...uint32) bool {
	var results []<-chan error
	for _, id := range ids {
		results = append(results, start(d.acceptance(id)))
		require.Equal(d.t, id, d.last(performDisposition).number(dispositionFirst, 0))
	}
	d.say(answer(ids[0], ids[len(ids)-1], accepted))
	return !slices.ContainsFunc(results, func(result <-chan error) bool { return <-result != nil })
}

// acceptance delivers a message, and returns the call that accepts it.
func (d *duet) acceptance(id uint32) func() error {
	if d.wrapped != nil {
		delivery := d.deliver(id)
		return func() error { return d.accept(delivery...) }
	}
	d.say(transfer(id) + someMessage)
	m := d.r.Prefetched()
	return func() error { return d.r.AcceptMessage(d.soon(), m) }
}
