//go:build interop

// This file replays each kind of message, for each client as its sender and as the reader in which it fails.

package interop

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The clients of a letterSite. The Java ones are named like the schemes of their URLs.
const (
	byGo           = "Go" // as a reader, it has no options
	byGoDeadLetter = "Go with DeadLetter"
	byQpid         = "amqp"
	byCore         = "core"
	byOpenWire     = "openwire"
)

// A letterSite is a broker with a service and a JMS application, which takes one command at a time.
type letterSite struct {
	*site
	service  service
	openWire string // host and port
}

// become connects the application with a Java client, which gives up on a message at its first failure.
func (s letterSite) become(t *testing.T, client string) {
	t.Helper()
	s.app.connect(t, map[string]string{
		byQpid:     "amqp://" + s.hostPort + "?jms.redeliveryPolicy.maxRedeliveries=0&jms.redeliveryPolicy.outcome=REJECTED",
		byCore:     "core://" + s.hostPort + "?consumerWindowSize=0",
		byOpenWire: "openwire://" + s.openWire + "?jms.redeliveryPolicy.maximumRedeliveries=0&jms.watchTopicAdvisories=false",
	}[client])
}

// A replayCase is a message with one kind of body, and every field that a sender can set.
type replayCase struct {
	name      string
	kind      string // for the JMS application
	body      any
	isRequest bool
	mode      amqpjms.DeliveryMode
	more      []amqpjms.Entry // further properties
}

// replayCases has no stream with a byte[], which neither broker can convert to AMQP; see TestUnconvertedMessage.
func replayCases() []replayCase {
	return []replayCase{
		{name: "text", kind: "text", body: "Grüße"},
		{name: "null text", kind: "text"},
		{name: "bytes", kind: "bytes", body: []byte{0, 1, 0xff}},
		{name: "map", kind: "map", body: map[string]any{"byte": int8(1), "int": int32(2), "text": "x", "bytes": []byte{3}}},
		{name: "stream", kind: "stream", body: []any{true, int16(1), int64(2), float32(1.5), "x"}},
		{name: "object", kind: "object", body: "serialized"},
		{name: "none", kind: "message"},
		{name: "large", kind: "bytes", body: bytes.Repeat([]byte("large"), 25_000)},
		{name: "request", kind: "text", body: "question", isRequest: true},
	}
}

func orderCase() replayCase { return replayCase{name: "order", kind: "text", body: "order"} }

func nonPersistentCase() replayCase {
	return replayCase{name: "non-persistent", kind: "text", body: "fleeting", mode: amqpjms.NonPersistent}
}

func (s letterSite) send(t *testing.T, sender string, to node, cases ...replayCase) {
	t.Helper()
	if sender != byGo {
		s.become(t, sender)
	}
	for _, c := range cases {
		s.sendCase(t, sender, to, c)
	}
}

func (s letterSite) sendCase(t *testing.T, sender string, to node, m replayCase) {
	t.Helper()
	const priority = 7
	replies := s.queue(t, "replies")
	properties := []amqpjms.Entry{
		{Name: "name", Value: m.name}, {Name: "retries", Value: int32(2)}, {Name: "flag", Value: true}, {Name: "tiny", Value: int8(-1)},
		{Name: "small", Value: int16(2)}, {Name: "wide", Value: int64(3)}, {Name: "single", Value: float32(1.5)}, {Name: "twice", Value: 2.5},
	}
	properties = append(properties, m.more...)
	if sender == byGo {
		out := &amqpjms.Message{CorrelationID: must(amqpjms.ParseID("order-7")), Type: amqpjms.Some("order"), GroupID: amqpjms.Some("g"),
			GroupSeq: amqpjms.Some[int32](3), Properties: properties, Body: m.goBody()}
		if m.isRequest {
			out.ReplyTo = replies.destination
		}
		s.service.send(t, amqpjms.Producer{Destination: to.destination, Mode: m.mode, Priority: amqpjms.Some[uint8](priority)}, out)
		return
	}
	out := message{Kind: m.kind, Priority: new(priority), DeliveryMode: int(m.mode),
		Headers:    map[string]value{"JMSCorrelationID": jms("order-7"), "JMSType": jms("order")},
		Properties: []property{{"JMSXGroupID", jms("g")}, {"JMSXGroupSeq", jms(int32(3))}}}
	for _, p := range properties {
		out.Properties = append(out.Properties, property{p.Name, jms(p.Value)})
	}
	if m.body != nil {
		out.Body = new(jms(m.body))
	}
	if m.isRequest {
		out.Headers["JMSReplyTo"] = replies.jms
	}
	s.app.send(t, to.jms, out)
}

func (m replayCase) goBody() amqpjms.Body {
	switch body := m.body.(type) {
	case []byte:
		return amqpjms.BytesBody(body)
	case map[string]any:
		return must(amqpjms.MapBody(body))
	case []any:
		return must(amqpjms.StreamBody(body))
	case string:
		if m.kind == "object" {
			return amqpjms.JavaObjectBody(fmt.Appendf(nil, "\xac\xed\x00\x05t\x00%c%s", len(body), body)) // a serialized String
		}
		return must(amqpjms.TextBody(body))
	}
	if m.kind == "text" {
		return amqpjms.NullTextBody()
	}
	return amqpjms.PlainBody()
}

// A reading has what a handler sees of a message, by the name of each field or property.
type reading map[string]string

func (r reading) note(name string, values ...any) {
	r[name] = strings.TrimPrefix(fmt.Sprintf("%#v", values), "[]interface {}")
	if len(r[name]) > 500 {
		r[name] = fmt.Sprintf("SHA-256 %x", sha256.Sum256([]byte(r[name])))
	}
}

func goReading(v amqpjms.View) reading {
	r := reading{}
	note := func(name string) func(any, error) {
		return func(value any, err error) { r.note(name, value, fmt.Sprint(err)) }
	}
	note("kind")(v.Kind())
	note("text")(v.Text())
	note("bytes")(v.Bytes())
	note("object")(v.Object())
	note("content type")(v.ContentType())
	note("JMSMessageID")(v.MessageID())
	note("JMSCorrelationID")(v.CorrelationID())
	note("JMSTimestamp")(v.Timestamp())
	note("JMSReplyTo")(v.ReplyTo())
	note("JMSType")(v.Type())
	note("JMSXGroupID")(v.GroupID())
	note("JMSXGroupSeq")(v.GroupSeq())
	to, err := v.Destination()
	r.note("JMSDestination", to.Kind, to.Name, err)
	r.note("JMSPriority", v.Priority())
	r.note("JMSDeliveryMode", v.DeliveryMode())
	for name, p := range v.ApplicationProperties() {
		raw, err := p.Raw()
		r.note("property "+name, fmt.Sprintf("%T", raw), raw, err)
	}
	return r
}

func javaReading(v *view) reading {
	r := reading{"kind": v.Type}
	for name, field := range map[string]value{
		"body": v.Body, "JMSMessageID": v.JMSMessageID, "JMSCorrelationID": v.JMSCorrelationID, "JMSTimestamp": v.JMSTimestamp,
		"JMSReplyTo": v.JMSReplyTo, "JMSType": v.JMSType, "JMSDestination": v.JMSDestination, "JMSPriority": v.JMSPriority,
		"JMSDeliveryMode": v.JMSDeliveryMode, "JMSXGroupID": v.Special["JMSXGroupID"].Value, "JMSXGroupSeq": v.Special["JMSXGroupSeq"].Value,
	} {
		r.note(name, field.String())
	}
	for name, p := range v.Properties {
		r.note("property "+name, p.String())
	}
	return r
}

// read returns what a reader sees of a queue's next n messages, by the name of their case. If fails is set, it gives up on each.
func (s letterSite) read(t *testing.T, reader string, q, dead node, n int, fails bool) map[string]reading {
	t.Helper()
	seen := map[string]reading{}
	switch {
	case n == 0:
	case reader == byGo, reader == byGoDeadLetter:
		o := &amqpjms.ConsumeOptions{Limit: n}
		if reader == byGoDeadLetter {
			o.DeadLetter = dead.destination
		}
		require.NoError(t, s.service.Consume(patiently(t), q.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
			seen[caseOf(v)] = goReading(v)
			if fails {
				return refuseAll(ctx, v)
			}
			return nil
		}))
	default:
		s.become(t, reader)
		ack, then := "transacted", "rollback"
		if reader == byQpid {
			ack, then = "client", "recover"
		}
		if !fails {
			then = ""
		}
		s.app.must(t, command{Op: "subscribe", Consumer: "reader", Destination: &q.jms, Ack: ack})
		for range n {
			v := s.app.must(t, command{Op: "receive", Consumer: "reader", Then: then}).Message
			require.NotNil(t, v, "after %v", slices.Sorted(maps.Keys(seen)))
			seen[unquote(v.Properties["name"].V)] = javaReading(v)
		}
		if fails && reader == byQpid { // it rejects a recovered message when it is about to deliver that again
			require.Nil(t, s.app.must(t, command{Op: "receive", Consumer: "reader", Timeout: new(int64(1))}).Message)
		}
		s.app.must(t, command{Op: "unsubscribe", Consumer: "reader"})
	}
	require.Len(t, seen, n)
	return seen
}

func caseOf(v amqpjms.View) string {
	name, _ := v.Property("name").Text()
	return name.Or("")
}

// awaitLetters returns a queue's letters as soon as there are n.
func (s service) awaitLetters(t *testing.T, dead node, n int) (letters []amqpjms.Letter) {
	t.Helper()
	soon(t, func() error {
		letters = s.letters(t, dead)
		if len(letters) != n {
			return fmt.Errorf("%d letters, want %d", len(letters), n)
		}
		return nil
	})
	return letters
}

// replayAllTo names the queue for every letter.
func (s service) replayAllTo(ctx context.Context, dead, q node) (int, error) {
	return s.Replay(ctx, dead.destination, func(amqpjms.Letter) amqpjms.Destination { return q.destination })
}

// fail sends messages to a queue, and returns what a reader has seen of them before it gave up.
func (s letterSite) fail(t *testing.T, sender, reader string, q, dead node, cases ...replayCase) map[string]reading {
	t.Helper()
	s.send(t, sender, q, cases...)
	return s.read(t, reader, q, dead, len(cases), true)
}

// replayByDefault requires that exactly the letters with these cautions stay. It returns how many have moved.
func (s letterSite) replayByDefault(t *testing.T, dead node, n int, cautions map[string]string) int {
	t.Helper()
	for _, l := range s.service.awaitLetters(t, dead, n) {
		if want := cautions[caseOf(l.View)]; want == "" {
			assert.Empty(t, l.Caution, caseOf(l.View))
		} else {
			assert.Contains(t, l.Caution, want, caseOf(l.View))
		}
	}
	moved, err := s.service.Replay(patiently(t), dead.destination, nil)
	if len(cautions) == 0 {
		require.NoError(t, err)
	} else {
		require.ErrorContains(t, err, fmt.Sprintf("left %d with a caution", len(cautions)))
	}
	require.Equal(t, n-len(cautions), moved)
	return moved
}

// assertSame compares the readings of replayed messages with the earlier ones, apart from the names with these prefixes.
func assertSame(t *testing.T, before, after map[string]reading, except ...string) {
	t.Helper()
	isExcepted := func(name, _ string) bool {
		return slices.ContainsFunc(except, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}
	for name, got := range after {
		maps.DeleteFunc(before[name], isExcepted)
		maps.DeleteFunc(got, isExcepted)
		assert.Equal(t, before[name], got, name)
	}
}

// artemisLetterSite shares its broker with other tests.
func artemisLetterSite(t *testing.T) (letterSite, artemisAdmin) {
	s := polyglotArtemis().site(t)
	return letterSite{s, s.service(t), s.hostPort}, administerArtemis(t, s.client)
}

// withOwnLetters returns a new queue of Artemis, and another that gets its messages if they fail once or expire.
func (s letterSite) withOwnLetters(t *testing.T, admin artemisAdmin, name string) (q, dead node) {
	name = strings.ReplaceAll(name, " ", "-")
	q, dead = s.node(t, name), s.node(t, name+"-dead")
	admin.configure(q.destination, fmt.Sprintf(`{"deadLetterAddress": %[1]q, "expiryAddress": %[1]q, "maxDeliveryAttempts": 1}`, dead.destination.Name))
	for _, name := range []string{q.destination.Name, dead.destination.Name} {
		admin.createQueue(name+"::"+name, amqpjms.Queue)
	}
	return q, dead
}

func TestReplayedMessagesOnArtemis(t *testing.T) {
	t.Parallel()
	s, admin := artemisLetterSite(t)
	s.app = startApp(t, s.url())
	for _, sender := range []string{byGo, byQpid, byCore, byOpenWire} {
		for _, reader := range []string{byGoDeadLetter, byGo, byQpid, byCore, byOpenWire} {
			t.Run(sender+" to "+reader, func(t *testing.T) {
				q, dead := s.withOwnLetters(t, admin, sender+"-"+reader)
				cases, cautions := append(replayCases(), nonPersistentCase()), map[string]string{}
				if reader != byGoDeadLetter && (sender == byCore || sender == byOpenWire) {
					cautions["none"] = "would get a BytesMessage"
				}
				if reader != byGoDeadLetter && sender == byCore {
					cautions["request"] = "a core responder would get it with another id"
				}
				except := []string{"property _AMQ_LARGE_SIZE"} // as after a Resend
				if reader == byCore || reader == byOpenWire {
					except = append(except, "property JMS_AMQP_", "property NATIVE_MESSAGE_ID", "property __AMQ_CID")
					if sender != byOpenWire || reader != byOpenWire {
						except = append(except, "JMSMessageID")
					}
				}

				before := s.fail(t, sender, reader, q, dead, cases...)
				moved := s.replayByDefault(t, dead, len(cases), cautions)
				assertSame(t, before, s.read(t, reader, q, dead, moved, false), except...)
				if sender == byCore && reader == byCore { // the letters that stay have their kind, and the id that a requester waits for
					assertSame(t, before, s.read(t, reader, dead, dead, len(cautions), false), "property _AMQ_", "JMSDestination")
				}
			})
		}
	}
}

const jmsTransformer = "jms" // the name of a letterSite

// classicLetterSites starts a Classic whose ActiveMQ.DLQ no other test uses. It returns a site for each transformer.
func classicLetterSites(t *testing.T) (byDefault, byJMS letterSite) {
	b, port := activeMQ(), strconv.Itoa(freePort(t))
	b.configure = func(t testing.TB) *server { return embeddedActiveMQ(t, "defaults", "data="+t.TempDir(), "jms="+port) }
	server := b.own(t)
	app := startApp(t, "amqp://"+server.hostPort)
	at := func(name, hostPort string) letterSite {
		s := &site{client: b.dial(t, hostPort), app: app, name: name}
		return letterSite{s, s.service(t), server.openWire}
	}
	return at("default", server.hostPort), at(jmsTransformer, "127.0.0.1:"+port)
}

// testReplayedMessagesOnClassic names the queue for the letters whose origin Classic does not show.
func (s letterSite) testReplayedMessagesOnClassic(t *testing.T, sender, reader string) {
	q, dead := s.node(t, sender+"-"+strings.ReplaceAll(reader, " ", "-")), s.queue(t, "ActiveMQ.DLQ")
	cases, cautions := replayCases(), map[string]string{}
	if reader != byGoDeadLetter && (s.name == jmsTransformer || sender == byOpenWire) {
		for _, c := range cases {
			cautions[c.name] = "Classic does not say in which queue it failed"
		}
	}
	if reader == byGo || reader == byGoDeadLetter { // Classic deletes it, so its letter is the Client's or a safety copy
		cases = append(cases, nonPersistentCase())
	}

	before := s.fail(t, sender, reader, q, dead, cases...)
	assertSame(t, before, s.read(t, reader, q, dead, s.replayByDefault(t, dead, len(cases), cautions), false))
	if len(cautions) == 0 {
		return
	}
	moved, err := s.service.replayAllTo(patiently(t), dead, q)
	isNative := sender == byOpenWire && reader == byOpenWire
	if isNative && s.name != jmsTransformer {
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.Zero(t, moved)
		assertSame(t, before, s.read(t, reader, dead, dead, len(cases), false), "property dlqDeliveryFailureCause", "property originalExpiration", "JMSDestination")
		return
	}
	require.NoError(t, err)
	after := s.read(t, reader, q, dead, len(cautions), false)
	if !isNative {
		assertSame(t, before, after)
		return
	}
	assert.Equal(t, "bytes", after["none"]["kind"])
	delete(after, "none")
	assertSame(t, before, after, "property JMS_AMQP_")
}
