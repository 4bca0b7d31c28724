//go:build interop

package interop

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// copies returns a received message as Apply, Append and both forwards send it again.
func (p nativePair) copies(t *testing.T, m received, to node) map[string]*amqp.Message {
	decoded := func(b []byte, err error) *amqp.Message {
		require.NoError(t, err)
		out := new(amqp.Message)
		require.NoError(t, out.UnmarshalBinary(b))
		return out
	}
	encoded := must(amqpjms.Change{}.AppendTo(nil, m.raw))
	applied := decoded(encoded, nil)
	stamp := prepare(t, p.producer(to), applied)
	composed := amqpjms.Message{Body: must(m.view.Body())}
	for name, v := range m.view.ApplicationProperties() {
		composed.Properties = append(composed.Properties, amqpjms.Entry{Name: name, Value: v})
	}
	f := amqpjms.Forwarder{From: p.broker.peer, To: p.broker.peer}
	return map[string]*amqp.Message{
		"Stamp.Apply":       applied,
		"Editor.Append":     decoded(p.writer().Append(nil, stamp, &composed)),
		"Forwarder.Forward": must(f.Forward(m.Message, time.Now())),
		"Forwarder.Append":  decoded(f.Append(nil, encoded, time.Now())),
	}
}

func (p nativePair) compressed(t *testing.T) {
	for _, b := range nativeBodies(strings.Repeat("x", 30_000)) {
		t.Run(b.kind, func(t *testing.T) {
			p.app.connect(t, p.appURL+"?compressLargeMessage=true&minLargeMessageSize=10000")
			q := p.own(t, "")
			p.app.send(t, q.jms, b.java())
			m := p.receive(t, q)
			require.Equal(t, true, m.ApplicationProperties["_AMQ_LARGE_COMPRESSED"])
			if b.kind == "bytes" {
				assert.Regexp(t, "^x{1,999}$", string(m.GetData()), "inflated, and cut")
				_, err := m.view.Bytes()
				assert.ErrorContains(t, err, "compressed")
				for way, again := range p.copies(t, m, q) {
					assert.Contains(t, fmt.Sprint(must(amqpjms.CheckMessage(again, p.broker.peer))), "not the bytes", way)
				}
				return
			}
			b.assertIn(t, m.view)
			for way, again := range p.copies(t, m, q) {
				p.transmit(t, q.destination, again)
				got := p.app.receive(t, q.jms).Body.String()
				assert.True(t, got == jms(b.value).String(), "after %s Java reads %.100s", way, got)
			}
		})
	}
}

// duplicateID shows that a property that the application sets for the broker keeps its effect.
func (p nativePair) duplicateID(t *testing.T) {
	q := p.own(t, "")
	for _, id := range []string{"a", "a", "b"} {
		m := p.withText(id)
		require.NoError(t, p.writer().SetProperty(m, "_AMQ_DUPL_ID", id))
		p.send(t, p.producer(q), m)
	}
	for _, id := range []string{"a", "b"} {
		assert.Equal(t, jms(id), p.app.receive(t, q.jms).Body)
	}
}

func (p nativePair) scheduledAgain(t *testing.T) {
	q := p.own(t, "")
	p.app.send(t, q.jms, message{Properties: []property{{"AMQ_SCHEDULED_DELAY", jms(int64(1))}}})
	r := p.open(t, q)
	m := r.next(t)
	p.assertRemoved(t, m, "scheduledJobId")
	assertWaits(t, func() {
		p.send(t, p.delaying(q), m.Message)
		r.next(t)
	})
}

// repeated shows that a copy of a message that the scheduler repeats does not ask for repeats itself.
func (p nativePair) repeated(t *testing.T) {
	const repeat = "x-opt-delivery-repeat"
	q, m := p.own(t, ""), p.withText("x")
	m.Annotations[repeat], m.Annotations["x-opt-delivery-period"] = int32(1), int64(1)
	r := p.open(t, q)
	p.send(t, p.producer(q), m)
	r.next(t)
	second := r.next(t)
	require.Contains(t, second.Annotations, repeat)
	for way, again := range p.copies(t, second, q) {
		assert.NotContains(t, again.Annotations, repeat, way)
	}
}

func (p nativePair) firstOfGroup(t *testing.T) {
	q := p.own(t, "")
	p.app.send(t, q.jms, message{Properties: []property{{"JMSXGroupID", jms("g")}}})
	p.assertRemoved(t, p.receive(t, q), "JMSXGroupFirstForConsumer")
}

// assertRemoved asserts that the broker has set a property, and that no copy has it.
func (p nativePair) assertRemoved(t *testing.T, m received, name string) {
	t.Helper()
	require.Contains(t, m.ApplicationProperties, name)
	for way, again := range p.copies(t, m, p.own(t, "")) {
		assert.NotContains(t, again.ApplicationProperties, name, way)
	}
}

func (p nativePair) schedulerMovesExpiration(t *testing.T) {
	q := p.own(t, "")
	producer := p.delaying(q)
	producer.TimeToLive = time.Minute
	stamp := p.send(t, producer, p.withText("x"))
	assert.Greater(t, must(p.receive(t, q).view.Expiration())-stamp.Expiration, nativeDelay.Milliseconds()/2)
}

// zeroTimeResent resends and forwards a message whose expiry is Go's zero time. That means never, but a core client takes it for a past time.
func (p nativePair) zeroTimeResent(t *testing.T) {
	from, to := p.own(t, "-from"), p.own(t, "-to")
	p.transmit(t, from.destination, &amqp.Message{Value: "x", Properties: &amqp.MessageProperties{AbsoluteExpiryTime: new(time.Time)}})
	v := p.receive(t, from).view
	require.Negative(t, must(v.Expiration()))
	c := p.service(t)
	require.NoError(t, c.Resend(patiently(t), to.destination, v, nil))
	require.NoError(t, c.Forward(patiently(t), to.destination, v))
	for range 2 {
		got := p.app.receive(t, to.jms)
		assert.Equal(t, `string "x"`, got.Body.String())
		assert.Equal(t, "long 0", got.JMSExpiration.String())
	}
}
