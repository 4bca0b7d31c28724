package amqpjms

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file has the tests of the rule for fatal values that need more than a row in TestOutgoingRules.

func peersWithFaults() []Peer {
	return []Peer{Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ(), RabbitMQ3()}
}

// hasFatalPart reports whether a search of the whole table finds a fatal part.
func hasFatalPart(m *RawMessage, p Peer) bool {
	return slices.ContainsFunc(m.findings(&p, sent), func(f finding) bool { return f.harm == harmFatal })
}

// writersFor returns the calls that need no Client, for a message that go-amqp has written. Each returns its result's bytes.
func writersFor(t *testing.T, p Peer, m *amqp.Message, encoded []byte) map[string]func() ([]byte, error) {
	producer := Producer{Peer: p, Destination: Queue.Named("q")}
	v := Consumer{}.ViewRaw(parseRaw(t, encoded), sentAt())
	marshaled := func(m *amqp.Message, err error) ([]byte, error) {
		if err != nil {
			return nil, err
		}
		return m.MarshalBinary()
	}
	return map[string]func() ([]byte, error){
		"Prepare":           func() ([]byte, error) { m := *m; return marshaled(&m, errOf(producer.Prepare(&m, sentAt()))) },
		"Complete":          func() ([]byte, error) { m := *m; return marshaled(&m, errOf(producer.Complete(&m, sentAt()))) },
		"Forwarder.Forward": func() ([]byte, error) { return marshaled(Forwarder{To: p}.Forward(m, sentAt())) },
		"Forwarder.Append":  func() ([]byte, error) { return Forwarder{To: p}.Append(nil, encoded, sentAt()) },
		"AppendResend":      func() ([]byte, error) { return v.AppendResend(nil, p, producer.Destination, nil, sentAt()) },
		"Editor.Append": func() ([]byte, error) {
			_, parts, err := v.Parts()
			if err != nil {
				return nil, err
			}
			return Editor{}.Append(nil, must(producer.Stamp(sentAt(), NewID())), &parts)
		},
	}
}

// The test of names, types and sizes must never let a message pass for which the table has a fatal row.
func TestPlainMessagesAreNotFatal(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("\x00", 1<<15) // twice as long in Classic's store
	names := []string{"a", "x-a", "", "JMSXGroupID", "JMSType", "x-" + strings.Repeat("n", 1<<16)}
	for _, p := range peersWithFaults() {
		for _, f := range p.faults().rows {
			if f.harm == harmFatal && f.name != "" {
				names = append(names, f.name)
			}
		}
	}
	var messages []*amqp.Message
	for _, value := range []any{amqp.Null{}, true, int32(-1), uint64(300), 1.5, "text", long, []byte(long), amqp.Symbol("s"), sentAt(),
		[]any{amqp.Symbol("s")}, map[string]any{"k": uint8(1)}, []string{"a"}} {
		for _, name := range names {
			a := amqp.Annotations{name: value}
			messages = append(messages, &amqp.Message{ApplicationProperties: map[string]any{name: value}},
				&amqp.Message{Annotations: a}, &amqp.Message{DeliveryAnnotations: a}, &amqp.Message{Footer: a})
		}
	}
	for _, fields := range []amqp.MessageProperties{{MessageID: long}, {MessageID: []byte(long)}, {CorrelationID: long}, {CorrelationID: []byte(long)},
		{UserID: []byte(long)}, {Subject: &long}, {ReplyTo: new("r" + long)}, {GroupID: &long}, {ReplyToGroupID: &long}} {
		messages = append(messages, &amqp.Message{Properties: &fields})
	}
	messages = append(messages, &amqp.Message{Annotations: amqp.Annotations{int64(5): true}}, &amqp.Message{DeliveryAnnotations: amqp.Annotations{}},
		&amqp.Message{Annotations: amqp.Annotations{"x-a": true, amqp.Symbol("x-a"): true}})

	for _, p := range peersWithFaults() {
		refused := 0
		for i, m := range messages {
			m.Header, m.Value = &amqp.MessageHeader{Durable: true}, "text"
			for way, write := range writersFor(t, p, m, must(m.MarshalBinary())) {
				written, err := write()
				if err == nil {
					require.False(t, hasFatalPart(parseRaw(t, written), p), "%s for %s passes message %d: %v", way, p.Product, i, Check(written, p))
				} else if strings.Contains(err.Error(), "at "+p.Product+", ") {
					refused++
				}
			}
		}
		assert.NotZero(t, refused, p.Product)
	}
}

// A relay passes on every recorded message unless the table calls it fatal, and each message can become a dead letter.
func TestRelayOfRecordedMessages(t *testing.T) {
	t.Parallel()
	relayed := 0
	eachWire(t, func(c golden.Case, encoded []byte) {
		for _, p := range peersWithFaults() {
			letter, err := Consumer{Peer: p, Destination: Queue.Named("q")}.AppendDeadLetter(nil, encoded, Queue.Named("dead"), errors.New("why"), sentAt())
			require.NoError(t, err, c.At())
			require.False(t, hasFatalPart(parseRaw(t, letter), p), "%s: the letter for %s", c.At(), p.Product)

			copied, err := Forwarder{To: p, Served: true}.Append(nil, encoded, sentAt())
			if err == nil {
				relayed++
				require.False(t, hasFatalPart(parseRaw(t, copied), p), "%s: the copy for %s", c.At(), p.Product)
			} else if errOf(Forwarder{Served: true}.Append(nil, encoded, sentAt())) == nil {
				require.True(t, hasFatalPart(parseRaw(t, encoded), p), "%s: %v", c.At(), err)
			}
		}
	})
	require.Greater(t, relayed, 1000)
}

// Each message differs from a valid one in a byte, so that every kind of malformed part occurs.
func TestForwarderPassesNoDamagedMessageThatIsFatal(t *testing.T) {
	t.Parallel()
	valid := ordinaryForTable(t).msg
	for i := range valid {
		for _, b := range []byte{0x00, 0x01, 0x40, 0x45, 0xa0, 0xa1, 0xa3, 0xc0, 0xff} {
			damaged := bytes.Clone(valid)
			damaged[i] = b
			for _, p := range peersWithFaults() {
				if copied, err := (Forwarder{To: p}).Append(nil, damaged, sentAt()); err == nil {
					require.False(t, hasFatalPart(parseRaw(t, copied), p), "for %s, with %#x at byte %d", p.Product, b, i)
				}
			}
		}
	}
	twice := encoded(t, `00 53 74 c1 09 04 a1 01 "p" 41 a1 01 "p" 42 00 53 77 40`)
	assert.ErrorContains(t, errOf(Forwarder{To: BrokerJ()}.Append(nil, twice, sentAt())), "a duplicate key")
}

func TestAppendJudgesOnlyTheBodyThatItHas(t *testing.T) {
	s := must(Producer{Peer: BrokerJ()}.Stamp(sentAt(), NewID()))
	continued := &Message{Body: BytesBody([]byte("start")), More: 1000, Properties: []Entry{{"p", ValueOf("p", "a")}}}
	assert.NoError(t, errOf(Editor{}.Append(nil, s, continued)))
	malformed := &Message{Body: Body{Value: []any{RawValue("\xc0\x02\x01\x3f")}}}
	assert.ErrorContains(t, errOf(Editor{}.Append(nil, s, malformed)), "at Qpid Broker-J, a malformed value")
}

func TestRefusalOfAFatalValueChangesNothing(t *testing.T) {
	p := Producer{Peer: RabbitMQ(), Destination: Queue.Named("q")}
	made := func() *amqp.Message { return &amqp.Message{Annotations: amqp.Annotations{"note": "a"}, Value: "text"} }
	m, stored := made(), must(made().MarshalBinary())
	original := bytes.Clone(stored)
	inPlace := append(make([]byte, 0, 1000), stored...)
	b, errAppend := Forwarder{To: p.Peer}.Append(inPlace[:0], inPlace, sentAt())
	for _, err := range []error{errOf(p.Prepare(m, sentAt())), errOf(p.Complete(m, sentAt())), errAppend} {
		require.IsType(t, new(ValueError), err)
		assert.ErrorContains(t, err, `annotation "note": at RabbitMQ, a key that does not start with x-`)
	}
	assert.Equal(t, made(), m)
	assert.Empty(t, b)
	assert.Equal(t, original, inPlace)
}

// costOfWriters returns the calls that write a message for a peer, without the work of a test around them.
func costOfWriters(t *testing.T, p Peer, m *amqp.Message) map[string]func() {
	producer, encoded := Producer{Peer: p, Destination: Queue.Named("q")}, must(m.MarshalBinary())
	stamp, buffer := must(producer.Stamp(sentAt(), NewID())), make([]byte, 0, len(encoded)+1000)
	_, parts, err := Consumer{}.ViewRaw(parseRaw(t, encoded), sentAt()).Parts()
	require.NoError(t, err)
	return map[string]func(){
		"Prepare":           func() { m := *m; must(producer.Prepare(&m, sentAt())) },
		"Complete":          func() { m := *m; must(producer.Complete(&m, sentAt())) },
		"Forwarder.Forward": func() { must(Forwarder{To: p}.Forward(m, sentAt())) },
		"Forwarder.Append":  func() { must(Forwarder{To: p}.Append(buffer, encoded, sentAt())) },
		"Editor.Append":     func() { must(Editor{}.Append(buffer, stamp, &parts)) },
	}
}

// The same Peer without its Product has no table, and so shows the cost without the rule.
func TestRuleForFatalValuesAllocatesNothing(t *testing.T) {
	for _, body := range []any{"text", []byte{1}, map[string]any{"a": int64(1)}} {
		m := &amqp.Message{Value: body, Annotations: amqp.Annotations{"x-opt-partition-key": "k", amqp.Symbol("x-n"): int32(1)},
			Properties:            &amqp.MessageProperties{MessageID: "ID:1", CorrelationID: amqp.UUID{1}, GroupID: new("g"), Subject: new("type")},
			ApplicationProperties: map[string]any{"customer": "c-1042", "amount": int64(1999), "urgent": true, "none": nil}}
		for _, p := range peersWithFaults() {
			unknown := p
			unknown.Product = ""
			without := costOfWriters(t, unknown, m)
			for way, write := range costOfWriters(t, p, m) {
				want := testing.AllocsPerRun(20, without[way])
				if strings.HasSuffix(way, "Append") && fmt.Sprint(body) == "text" {
					require.Zero(t, want, way)
				}
				assert.LessOrEqual(t, testing.AllocsPerRun(20, write), want, "%s of a %T for %s", way, body, p.Product)
			}
		}
	}
}

// The property makes each call search the table, which must not copy or encode the body.
func TestRuleForFatalValuesLeavesALongBodyAlone(t *testing.T) {
	const size = 1 << 20
	for _, m := range []*amqp.Message{{Data: [][]byte{make([]byte, size)}}, {Value: strings.Repeat("a", size)}} {
		m.ApplicationProperties = map[string]any{"JMS_AMQP_NATIVE": true}
		for way, write := range costOfWriters(t, ActiveMQ(), m) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			write()
			runtime.ReadMemStats(&after)
			assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(size/8), way)
		}
	}
}
