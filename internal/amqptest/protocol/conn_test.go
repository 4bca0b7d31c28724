package protocol

import (
	"testing"

	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// A recorder is a Handler that accepts every link, and a client that writes its own frames.
type recorder struct {
	Handler
	t        *testing.T
	greeting Greeting
	conn     *Conn
	link     *Link    // the newest
	last     [][]byte // the fields of the broker's last frame
	messages []string
	settled  []uint32
}

func newRecorder(t *testing.T, g Greeting) *recorder {
	r := &recorder{t: t, greeting: g}
	r.conn = NewConn(r, func(f Frame) { r.last, _ = fieldsOf(f.Body()) })
	r.send(0, composite(performOpen, wire.AppendString(nil, "client"), nil, uintOf(512)))
	return r
}

func (r *recorder) Open(Open) Greeting           { return r.greeting }
func (r *recorder) Begin(int) bool               { return true }
func (r *recorder) Attach(l *Link)               { r.link = l; l.Accept(Answer{}) }
func (r *recorder) Transfer(_ *Link, t Transfer) { r.messages = append(r.messages, string(t.Message)) }
func (r *recorder) Disposition(_ *Link, deliveries []uint32, _ State) {
	r.settled = append(r.settled, deliveries...)
}

func (r *recorder) send(channel uint16, body ...[]byte) {
	require.NoError(r.t, r.conn.Receive(newFrame(typeAMQP, channel, body...)))
}

// attach begins a session whose first transfer-id is 7, with a link whose delivery-count starts at 100.
func (r *recorder) attach(channel uint16, receiver bool) *Link {
	r.send(channel, composite(performBegin, nil, uintOf(7)))
	r.send(channel, composite(performAttach, wire.AppendString(nil, "name"), uintOf(0), boolean(receiver), nil, nil, nil, nil, nil, nil, uintOf(100)))
	return r.link
}

func boolean(b bool) []byte { return wire.AppendBoolean(nil, b) }

func TestOpenOffersSeveralCapabilities(t *testing.T) {
	require.Equal(t, []string{"A", "BC"}, symbols(newRecorder(t, Greeting{Offers: "A BC"}).last[7]))
}

// [amqp 2.5.6]
func TestEachSessionNumbersItsOwnDeliveries(t *testing.T) {
	r := newRecorder(t, Greeting{})
	r.conn.CountBySession = true
	first, second := r.attach(0, true), r.attach(1, true)
	threeFrames := Delivery{Message: make([]byte, 1100)}
	require.Equal(t, []uint32{0, 0, 1}, []uint32{first.Deliver(threeFrames), second.Deliver(Delivery{}), first.Deliver(Delivery{})})
	first.UseUpCredit(true)
	require.EqualValues(t, 4, number(r.last[2]), "next-outgoing-id")
}

// [amqp 2.6.14]
func TestAbortedMessageCountsAndIsDropped(t *testing.T) {
	r := newRecorder(t, Greeting{})
	l := r.attach(0, false)
	r.send(0, composite(performTransfer, uintOf(0), uintOf(0), nil, nil, nil, boolean(true)), []byte("half"))
	r.send(0, composite(performTransfer, uintOf(0), nil, nil, nil, nil, nil, nil, nil, nil, boolean(true)))
	r.send(0, composite(performTransfer, uintOf(0), uintOf(1)), []byte("whole"))
	require.Equal(t, []string{"whole"}, r.messages)
	l.Grant(1)
	require.EqualValues(t, 10, number(r.last[0]), "next-incoming-id")
	require.EqualValues(t, 102, number(r.last[5]), "delivery-count")
}

// [amqp 2.7.6] [amqp 3.4.1]
func TestOnlyAReceiversOutcomeEndsADelivery(t *testing.T) {
	r := newRecorder(t, Greeting{})
	r.attach(0, true).Deliver(Delivery{})
	accepted := State{Outcome: Accepted}.Encode()
	r.send(0, composite(performDisposition, boolean(false), uintOf(0), nil, boolean(true), accepted))
	r.send(0, composite(performDisposition, boolean(true), uintOf(0), nil, boolean(false), composite(0x23, uintOf(0), wire.AppendUlong(nil, 0))))
	require.Empty(t, r.settled)
	r.send(0, composite(performDisposition, []byte{0x56, 1}, uintOf(0), nil, boolean(true), accepted))
	require.Equal(t, []uint32{0}, r.settled)
}
