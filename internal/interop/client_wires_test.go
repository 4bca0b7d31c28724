//go:build interop

package interop

import (
	"bytes"
	"encoding/hex"
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/client/transport"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A rawSender sends any bytes as a message, on a new connection after each refusal.
type rawSender struct {
	site   *site
	to     node
	conn   *transport.Conn
	sender *transport.Link
}

func (r *rawSender) send(t *testing.T, encoded []byte) error {
	if r.sender == nil {
		const frame = 64 << 10
		r.conn = transport.Wrap(must(net.Dial("tcp", r.site.hostPort)), frame, frame)
		t.Cleanup(r.conn.Abort)
		conn, err := amqp.NewConn(t.Context(), r.conn, &amqp.ConnOptions{HostName: "127.0.0.1", SASLType: r.site.broker.sasl(), MaxFrameSize: frame})
		require.NoError(t, err)
		session, err := conn.NewSession(patiently(t), nil)
		require.NoError(t, err)
		var follow func()
		r.sender, follow = r.conn.Sender((&client{broker: r.site.broker, session: session}).senderTo(t, r.to, false))
		go follow()
	}
	err := startTransfer(r.sender, encoded).accepted(patiently(t))
	if err != nil {
		r.conn.Abort()
		r.sender = nil
	}
	return err
}

// passWires sends each message with a good one behind it. All good ones must be handled on one link.
// It returns the other messages that the handler got.
func (s *site) passWires(t *testing.T, to node, from amqpjms.Consumer, wires [][]byte) (others []amqpjms.View) {
	c := s.serviceWith(t, amqpjms.ClientOptions{ClientID: s.name})
	in := c.start(t, from, amqpjms.ConsumeOptions{DeadLetter: s.node(t, "dead").destination}, acceptAll).attached(t, 1)
	raw, accepted := rawSender{site: s, to: to}, 0
	var last []byte
	defer func() {
		if t.Failed() {
			t.Logf("last message: %x", last)
		}
	}()
	for i, encoded := range wires {
		last = encoded
		if err := raw.send(t, encoded); err == nil {
			accepted++
		}
		good := s.name + strconv.Itoa(i)
		c.send(t, amqpjms.Producer{Destination: to.destination, Mode: amqpjms.NonPersistent}, amqpjms.NewText(good))
		for v := in.next(t); textIn(v) != good; v = in.next(t) {
			others = append(others, v)
		}
		require.EqualValues(t, 1, in.attaches.Load(), "attaches")
	}
	t.Logf("of %d messages the broker accepted %d, and %d were handled", len(wires), accepted, len(others))
	assert.False(t, c.log.contains("cannot move"), "a dead letter was refused")
	return others
}

// Each of these ends a link of go-amqp, or its process.
func TestClientWiresThatBreakGoAMQP(t *testing.T) {
	var bodies [][]byte
	for _, body := range []string{
		"005377c10902a101637300000041",                   // char
		"005377c10902a101637422500001",                   // decimal
		"005377e00601c003015401",                         // array of lists
		"005377c10d0200a30178c003015401a10176",           // described list as a key
		"005377c10702a00101a10176",                       // binary as a key
		"00537700537045",                                 // header as the value
		"00a311616d71703a616d71702d76616c75653a2aa10178", // symbolic descriptor
	} {
		bodies = append(bodies, must(hex.DecodeString(body)))
	}
	onSources(t, func(t *testing.T, s *site, to node, from amqpjms.Consumer) {
		got := s.passWires(t, to, from, bodies)
		require.Equal(t, len(bodies), len(got))
		for i, v := range got {
			assert.True(t, bytes.HasSuffix(v.Encoded(), bodies[i]), "got %x, want the body %x", v.Encoded(), bodies[i])
		}
	})
}

// recordedWires returns the distinct messages of the fixtures.
func recordedWires(t *testing.T) (wires [][]byte) {
	for dir, keys := range map[string][]golden.Key{
		"qpid-jms-send": golden.SendKeys(), "qpid-jms-receive": golden.ReceiveKeys(), "encoders": golden.EncoderKeys(),
		"hand": golden.HandKeys(), "service-bus": golden.ServiceBusKeys(), "go-programs": golden.ProgramKeys(),
	} {
		for _, c := range golden.Read(t, "../../testdata/"+dir+"/*.txt", keys...) {
			if len(c.Wire()) > 0 {
				wires = append(wires, c.Wire())
			}
		}
	}
	slices.SortFunc(wires, bytes.Compare)
	return slices.CompactFunc(wires, bytes.Equal)
}

// deliverable leaves out the messages that the broker accepts and then fails at itself.
func (s *site) deliverable(t *testing.T, to node, wires [][]byte) [][]byte {
	queue := rawSender{site: s, to: s.node(t, "trial")}
	return slices.DeleteFunc(slices.Clone(wires), func(encoded []byte) bool {
		switch s.broker.product {
		case rabbit: // A null annotation, or a list in place of their map, ends the connection at each delivery.
			return hasNullAnnotation(encoded) || bytes.Contains(encoded, []byte{0, 0x53, 0x72, 0xc0})
		case brokerJ().product: // A map as a property, for one, makes the connection of a subscriber hang.
			return to.destination.Kind.IsTopic() && queue.send(t, encoded) != nil
		}
		return false
	})
}

func hasNullAnnotation(encoded []byte) bool {
	var m amqpjms.RawMessage
	if m.Parse(encoded) != nil {
		return false
	}
	r := wire.NewReader(m.MessageAnnotations)
	r.Descriptor()
	for _, n := r.Map(); n > 0 && r.Err() == nil; n-- {
		r.SkipN(1)
		if r.Next() == wire.Null {
			return true
		}
		r.SkipN(1)
	}
	return false
}

// This test sends every twelfth message of the fixtures, or all of them with AMQPJMS_LONG=1.
func TestClientWiresRecorded(t *testing.T) {
	var wires [][]byte
	for similar := range slices.Chunk(recordedWires(t), testsize.Pick(12, 1)) {
		wires = append(wires, similar[0])
	}
	onSources(t, func(t *testing.T, s *site, to node, from amqpjms.Consumer) {
		assert.Greater(t, len(s.passWires(t, to, from, s.deliverable(t, to, wires))), len(wires)/2)
	})
}
