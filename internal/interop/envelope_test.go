//go:build interop

package interop

import (
	"maps"
	"math"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/recipes"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file runs the Envelope of docs/libraries.md against a library's old version, and against Qpid JMS.

// oldMessage and oldEnvelope are a library before it adopts the Envelope.
func oldMessage(e recipes.Envelope) *amqp.Message {
	m := &amqp.Message{Data: [][]byte{e.Body}, Properties: &amqp.MessageProperties{}, ApplicationProperties: map[string]any{}}
	if e.ContentType != "" {
		m.Properties.ContentType = &e.ContentType
	}
	for name, value := range e.Metadata {
		m.ApplicationProperties[name] = value
	}
	return m
}

func oldEnvelope(m *amqp.Message) recipes.Envelope {
	e := recipes.Envelope{Body: m.GetData(), Metadata: map[string]string{}}
	if m.Properties != nil && m.Properties.ContentType != nil {
		e.ContentType = *m.Properties.ContentType
	}
	for name, value := range m.ApplicationProperties {
		e.Metadata[name], _ = value.(string)
	}
	return e
}

// An envelopeCase is an Envelope, and the body that Qpid JMS must read.
type envelopeCase struct {
	recipes.Envelope
	inJava value
}

func envelopeCases() map[string]envelopeCase {
	of := func(body, contentType string) recipes.Envelope {
		return recipes.Envelope{Body: []byte(body), ContentType: contentType, Metadata: map[string]string{"request-id": "r1", "tenant": "é"}}
	}
	zipped := gzipped("[1]")
	return map[string]envelopeCase{
		"bytes":       {of("\x00\xff", ""), jms([]byte{0, 0xff})},
		"protobuf":    {of("\x08\x01", "application/protobuf"), jms([]byte{8, 1})},
		"JSON":        {of(`"Zürich"`, "application/json"), jms(`"Zürich"`)},
		"emoji":       {of(emojiJSON, "application/json"), jms(emojiJSON)},
		"Latin-1":     {of("caf\xe9", "text/plain; charset=ISO-8859-1"), jms("café")},
		"mislabelled": {of("\x87\x40", "text/plain; charset=Shift_JIS"), jms([]byte{0x87, 0x40})},
		"compressed":  {of(string(zipped), "application/json"), jms(zipped)},
	}
}

// onEnvelopeBrokers runs a test on the installed brokers, and on Classic with the jms transformer.
func onEnvelopeBrokers(t *testing.T, test func(t *testing.T, s *site)) {
	on(t, test, append(installed(), activeMQ())...)
}

func (s *site) publishEnvelope(t *testing.T, sender *amqp.Sender, e recipes.Envelope) {
	t.Helper()
	require.NoError(t, recipes.Publish(patiently(t), s.conn, sender, e, nil))
}

func (s *site) nextEnvelope(t *testing.T, r *amqp.Receiver) recipes.Envelope {
	t.Helper()
	m := takePlain(t, r, patience)
	require.NotNil(t, m, "a message was lost")
	return must(recipes.ReadEnvelope(s.broker.peer, m))
}

func TestEnvelopeRollingUpgrade(t *testing.T) {
	t.Parallel()
	onEnvelopeBrokers(t, func(t *testing.T, s *site) {
		q := s.plainQueue(t, "upgrade")
		sender, r := s.plainSender(t, q.address), s.plainReceiver(t, q.source)
		for name, c := range envelopeCases() {
			require.NoError(t, sender.Send(patiently(t), oldMessage(c.Envelope), nil))
			assert.Equal(t, c.Envelope, s.nextEnvelope(t, r), "%s, old to new", name)
			s.publishEnvelope(t, sender, c.Envelope)
			assert.Equal(t, c.Envelope, s.nextEnvelope(t, r), "%s, new to new", name)

			s.publishEnvelope(t, sender, c.Envelope)
			m := takePlain(t, r, patience)
			require.NotNil(t, m, name)
			old, want := oldEnvelope(m), c.Envelope
			want.Metadata = maps.Clone(want.Metadata)
			want.Metadata["request_HYPHEN_id"] = "r1"
			if name == "emoji" && s.broker.product == activeMQ().product {
				want.ContentType, want.Metadata["_content_type"] = "", c.ContentType
			}
			assert.Equal(t, want, old, "%s, new to old", name)

			old.Metadata["request-id"] = "r2"
			require.NoError(t, sender.Send(patiently(t), oldMessage(old), nil))
			c.Metadata["request-id"] = "r2"
			assert.Equal(t, c.Envelope, s.nextEnvelope(t, r), "%s, through an old relay", name)
		}
	})
}

func TestEnvelopeWithQpidJMS(t *testing.T) {
	t.Parallel()
	onEnvelopeBrokers(t, func(t *testing.T, s *site) {
		s.app = startApp(t, s.url())
		q := s.plainQueue(t, "java")
		sender := s.plainSender(t, q.address)
		for name, c := range envelopeCases() {
			s.publishEnvelope(t, sender, c.Envelope)
			got := s.app.receive(t, q.jms)
			assert.Equal(t, []string{c.inJava.String(), `string "r1"`}, []string{got.Body.String(), got.Properties["request_HYPHEN_id"].String()}, name)
		}

		r := s.plainReceiver(t, q.source)
		for _, row := range []struct {
			kind              string
			body              any
			want, contentType string
		}{
			{"text", emojiText, emojiText, "text/plain; charset=utf-8"},
			{"bytes", []byte{0xff}, "\xff", "application/octet-stream"},
			{"map", map[string]any{"n": int32(1), "x": math.NaN()}, `{"n":1,"x":"NaN"}`, "application/json"},
			{"stream", []any{"a", true}, `["a",true]`, "application/json"},
		} {
			s.app.send(t, q.jms, message{Kind: row.kind, Body: ptr(jms(row.body)), Properties: []property{{"order_HYPHEN_id", jms(int32(7))}}})
			want := recipes.Envelope{Body: []byte(row.want), ContentType: row.contentType, Metadata: map[string]string{"order-id": "7"}}
			got := s.nextEnvelope(t, r)
			assert.Equal(t, want, got)
			s.publishEnvelope(t, sender, got)
			assert.Equal(t, want, s.nextEnvelope(t, r), "sent again")
		}
	})
}

// The old version's copy of these properties is dropped or delayed.
func TestEnvelopeCanBeSentAgain(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		q := s.plainQueue(t, "again")
		sender, r := s.plainSender(t, q.address), s.plainReceiver(t, q.source)
		m := amqp.NewMessage([]byte("hi"))
		m.ApplicationProperties = map[string]any{"_AMQ_DUPL_ID": "1", "AMQ_SCHEDULED_DELAY": "3000"}
		require.NoError(t, sender.Send(patiently(t), m, nil))
		m = takePlain(t, r, patience)
		require.NotNil(t, m)

		old := oldEnvelope(m)
		old.Body = []byte("old")
		require.NoError(t, sender.Send(patiently(t), oldMessage(old), nil))
		s.publishEnvelope(t, sender, must(recipes.ReadEnvelope(s.broker.peer, m)))
		assert.Equal(t, "hi", string(s.nextEnvelope(t, r).Body))
	}, installedArtemis(), schedulingActiveMQ())
}

// The core client adds a null JMSXDeliveryCount, and its compressed bytes arrive truncated.
func (p nativePair) envelopeFromCore(t *testing.T) {
	q := p.own(t, "")
	p.app.send(t, q.jms, message{Body: ptr(jms("hi"))})
	e := must(recipes.ReadEnvelope(p.broker.peer, p.receive(t, q).Message))
	assert.Empty(t, e.Metadata)
	p.transmit(t, q.destination, recipes.ForJMS(nil, e.Message(p.broker.peer)))
	assert.Equal(t, `string "hi"`, p.app.receive(t, q.jms).Body.String())

	p.app.connect(t, p.appURL+"?compressLargeMessage=true")
	p.app.send(t, q.jms, message{Kind: "bytes", Body: ptr(jms(make([]byte, 300_000)))})
	truncated := p.receive(t, q)
	_, parts, err := amqpjms.Consumer{Peer: p.broker.peer}.ViewRaw(truncated.raw, time.Now()).Parts()
	require.NoError(t, err)
	assert.Less(t, len(parts.Body.Data[0]), 300_000)
	_, err = recipes.ReadEnvelope(p.broker.peer, truncated.Message)
	assert.ErrorContains(t, err, "compressed")
}
