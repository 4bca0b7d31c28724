package amqpjms

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/bench"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/require"
)

// selectorCases returns the fixtures of testdata/selectors.
func selectorCases(t testing.TB) []golden.Case {
	t.Helper()
	cs := golden.Read(t, "testdata/selectors/*.txt", golden.SelectorKeys()...)
	require.Len(t, cs, 4343)
	return cs
}

func selectorText(t testing.TB, c golden.Case) string {
	t.Helper()
	v, ok := c.Value("selector")
	require.True(t, ok, c.At())
	return v.V.(string)
}

// truth formats a result like the fixtures.
func truth(v Opt[bool]) string {
	if b, ok := v.Get(); ok {
		return fmt.Sprint(b)
	}
	return "unknown"
}

// Each case gives the position of a syntax error, or the same result for the encoded message, for
// go-amqp's decoded one, and for values by name.
func TestSelectorCases(t *testing.T) {
	undecoded := 0
	for _, c := range selectorCases(t) {
		text, want := selectorText(t, c), c.Text("expected")
		s, err := ParseSelector(text)
		if at, wrong := strings.CutPrefix(want, "parse-error at "); wrong {
			var e *WireError
			require.ErrorAs(t, err, &e, "%s: %q", c.At(), text)
			if at != fmt.Sprint(e.Offset) || s != (Selector{}) {
				t.Errorf("%s: %q: got %v, want byte %s", c.At(), text, err, at)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %q: got %v, want %s", c.At(), text, err, want)
			continue
		}
		check := func(of string, matches bool, got Opt[bool], err error) {
			if err != nil || truth(got) != want || matches != (want == "true") {
				t.Errorf("%s: %q: of %s: got %v, %v (%v), want %s", c.At(), text, of, matches, truth(got), err, want)
			}
		}
		raw := Consumer{}.ViewRaw(parseRaw(t, c.Wire()), time.Time{})
		got, err := s.Evaluate(raw)
		check("the bytes", s.Matches(raw), got, err)
		got, err = s.EvaluateFunc(raw.Property)
		check("values by name", got.Or(false), got, err)

		m := new(amqp.Message)
		if err := m.UnmarshalBinary(c.Wire()); err != nil {
			require.True(t, undecodable(c), "%s: go-amqp: %v", c.At(), err)
			undecoded++
			continue
		}
		decoded := View{Message: m}
		got, err = s.Evaluate(decoded)
		check("go-amqp's message", s.Matches(decoded), got, err)
	}
	require.NotZero(t, undecoded)
}

// undecodable reports whether a case has a value that go-amqp cannot decode.
func undecodable(c golden.Case) bool {
	for _, p := range c.All("application-property") {
		if p.Value.Type == "char" || strings.HasPrefix(p.Value.Type, "decimal") {
			return true
		}
	}
	return false
}

// The node's default applies if the header has no durable. go-amqp's decoded header does not show
// that.
func TestSelectorNodeDefault(t *testing.T) {
	const body = "\x00\x53\x77\xa1\x01x"
	persistent := parseSelector(t, "JMSDeliveryMode = 'PERSISTENT'")
	for _, row := range []struct {
		rule        string
		encoded     string
		nodeDefault DeliveryMode
		raw, goAMQP bool
	}{
		{"no header, no default", body, ModeUnset, false, false},
		{"no header", body, Persistent, true, true},
		{"durable unset", "\x00\x53\x70\xc0\x04\x02\x40\x50\x04" + body, Persistent, true, false},
		{"durable false", "\x00\x53\x70\xc0\x02\x01\x42" + body, Persistent, false, false},
		{"durable true", "\x00\x53\x70\xc0\x02\x01\x41" + body, NonPersistent, true, true},
	} {
		c := Consumer{NodeDefault: row.nodeDefault}
		require.Equal(t, row.raw, persistent.Matches(c.ViewRaw(parseRaw(t, []byte(row.encoded)), time.Time{})), row.rule)
		m := new(amqp.Message)
		require.NoError(t, m.UnmarshalBinary([]byte(row.encoded)))
		require.Equal(t, row.goAMQP, persistent.Matches(c.View(m, time.Time{})), row.rule)
	}
}

func TestParseSelector(t *testing.T) {
	for _, text := range []string{"", " \t\f\r\n"} {
		s := parseSelector(t, text)
		require.Equal(t, Selector{}, s)
		require.Equal(t, "", s.String())
	}
	require.Equal(t, " color='red' ", parseSelector(t, " color='red' ").String())
	require.True(t, parseSelector(t, "color IS NULL AND JMSMessageID IS NULL AND JMSPriority = 4").Matches(View{}))
	all := Selector{}
	require.True(t, all.Matches(View{Message: &amqp.Message{}}))
	got, err := all.Evaluate(View{Message: &amqp.Message{}})
	require.NoError(t, err)
	require.Equal(t, Some(true), got)
	require.True(t, parseSelector(t, "a IS NULL AND JMSType IS NULL").Matches(View{})) // an empty message
	got, err = all.EvaluateFunc(nil)
	require.NoError(t, err)
	require.Equal(t, Some(true), got)

	for text, want := range map[string]string{
		"color = = 'red'":            `amqpjms: selector "color = = 'red'" at byte 8: unexpected "="`,
		"a = 1 AND color LIKE":       `amqpjms: selector "a = 1 AND color LIKE" at byte 20: unexpected end`,
		"a IN ('x') AND b LIKE LIKE": `amqpjms: selector "a IN ('x') AND b LIKE LIKE" at byte 22: unexpected keyword LIKE`,
		"JMSExpiration > 0":          `amqpjms: selector "JMSExpiration > 0" at byte 0: ` + "JMSExpiration cannot be selected on",
		strings.Repeat("(", 300):     `amqpjms: selector "` + strings.Repeat("(", 64) + `"… (300 bytes) at byte 256: more than 256 brackets, NOT and signs inside one another`,
	} {
		s, err := ParseSelector(text)
		wantWireError(t, err, want)
		require.Zero(t, s)
	}
}

// An unreadable field or property is an error with its name, unless the result does not depend on
// it.
func TestSelectorBroken(t *testing.T) {
	properties := func(fields ...string) string {
		s := strings.Join(fields, "")
		return "\x00\x53\x73\xc0" + string(rune(len(s)+1)) + string(rune(len(fields))) + s
	}
	application := func(pairs int, s string) string {
		return "\x00\x53\x74\xc1" + string(rune(len(s)+1)) + string(rune(2*pairs)) + s
	}
	const null = "\x40"
	for _, row := range []struct {
		rule, selector, encoded, want string
	}{
		{"message-id", "JMSMessageID = 'a'", properties("\x50\x01"), "amqpjms: message-id at byte 6: got ubyte, want string, ulong, uuid or binary"},
		{"message-id, not UTF-8", "JMSMessageID = 'a'", properties("\xa1\x01\xff"), "amqpjms: message-id at byte 8: string is not valid UTF-8"},
		{"correlation-id", "JMSCorrelationID IS NULL", properties(null, null, null, null, null, "\x41"), "amqpjms: correlation-id at byte 11: got boolean, want string, ulong, uuid or binary"},
		{"correlation-id after a malformed field", "JMSCorrelationID IS NULL", properties(null, null, null, null, "\x01", null), "amqpjms: correlation-id at byte 10: invalid format code 0x01"},
		{"user-id", "JMSXUserID = 'a'", properties(null, "\xa0\x01\xff"), `amqpjms: user id "\xff": not valid UTF-8`},
		{"user-id, not binary", "JMSXUserID = 'a'", properties(null, "\xa1\x01a"), "amqpjms: user-id at byte 7: got string, want binary"},
		{"subject", "JMSType = 'a'", properties(null, null, null, "\x50\x01"), "amqpjms: subject at byte 9: got ubyte, want string"},
		{"creation-time", "JMSTimestamp = 0", properties(null, null, null, null, null, null, null, null, null, "\xa1\x00"), `amqpjms: creation-time string: want a timestamp`},
		{"group-id", "JMSXGroupID = 'a'", properties(null, null, null, null, null, null, null, null, null, null, "\x41"), "amqpjms: group-id at byte 16: got boolean, want string"},
		{"group-sequence", "JMSXGroupSeq = 0", properties(null, null, null, null, null, null, null, null, null, null, null, "\x54\x01"), "amqpjms: group-sequence at byte 17: got int, want uint"},
		{"reply-to-group-id", "JMS_AMQP_REPLY_TO_GROUP_ID = 'a'", properties(null, null, null, null, null, null, null, null, null, null, null, null, "\x41"), "amqpjms: reply-to-group-id at byte 18: got boolean, want string"},
		{"content-type", "JMS_AMQP_CONTENT_TYPE = 'a'", properties(null, null, null, null, null, null, "\x41"), "amqpjms: content-type at byte 12: got boolean, want string"},
		{"content-encoding", "JMS_AMQP_CONTENT_ENCODING = 'a'", properties(null, null, null, null, null, null, null, "\x41"), "amqpjms: content-encoding at byte 13: got boolean, want string"},
		{"property, not UTF-8", "a = 'a'", application(1, "\xa1\x01a\xa1\x01\xff"), `amqpjms: property "a" string: string is not valid UTF-8`},
		{"truncated property before the name", "b = 1", application(2, "\xa1\x01a\x54\x01"), `amqpjms: application-properties "b" at byte 11: unexpected EOF`},
		{"key not a string before the name", "b = 1", application(2, "\x54\x07\x54\x01\xa1\x01b\x54\x01"), `amqpjms: application-properties "b" at byte 6: key is not a string`},
		{"more values than bytes", "a = 1", application(3, "\xa1\x01a\x54\x01"), `amqpjms: application-properties "a" at byte 5: count too large for 5 bytes: unexpected EOF`},
		{"NOT of a malformed field", "NOT b = 1", application(2, "\xa1\x01a\x54\x01"), `amqpjms: application-properties "b" at byte 11: unexpected EOF`},
		{"right operand, needed", "a = 1 AND b = 1", application(2, "\xa1\x01a\x54\x01"), `amqpjms: application-properties "b" at byte 11: unexpected EOF`},

		{"right operand, not needed", "a = 1 OR b = 1", application(2, "\xa1\x01a\x54\x01"), ""},
		{"malformed field after the name", "a = 1", application(2, "\xa1\x01a\x54\x01"), ""},
		{"descriptor as a long ulong", "a = 1", string(encoded(t, `00 80 0000000000000074 c1 06 02 a1 01 "a" 54 01`)), ""},
		{"descriptor as a symbol", "a = 1", string(encoded(t, `00 a3 1f "amqp:application-properties:map" c1 06 02 a1 01 "a" 54 01`)), ""},
		{"other field", "JMSType IS NULL", properties("\x50\x01"), ""},
	} {
		s := parseSelector(t, row.selector)
		v := Consumer{}.ViewRaw(parseRaw(t, []byte(row.encoded)), time.Time{})
		got, err := s.Evaluate(v)
		if row.want == "" {
			require.NoError(t, err, row.rule)
			require.Equal(t, Some(true), got, row.rule)
			require.True(t, s.Matches(v), row.rule)
			continue
		}
		require.EqualError(t, err, row.want, row.rule)
		require.Equal(t, Opt[bool]{}, got, row.rule)
		require.False(t, s.Matches(v), row.rule)
		got, err = s.EvaluateFunc(v.Property)
		require.EqualError(t, err, row.want, row.rule)
		require.Equal(t, Opt[bool]{}, got, row.rule)
	}
	m := &amqp.Message{ApplicationProperties: map[string]any{"a": "\xff"}, Properties: &amqp.MessageProperties{MessageID: 7}}
	for selector, want := range map[string]string{
		"a = 'x'":              `amqpjms: property "a" "\xff": not valid UTF-8`,
		"JMSMessageID IS NULL": `amqpjms: message-id of type int: want string, uint64, amqp.UUID, uuid.UUID or []byte`,
	} {
		_, err := parseSelector(t, selector).Evaluate(View{Message: m})
		wantValueError(t, err, want)
		require.False(t, parseSelector(t, selector).Matches(View{Message: m}))
	}
}

// EvaluateFunc asks for each needed name once.
func TestSelectorEvaluateFunc(t *testing.T) {
	s := parseSelector(t, "JMSPriority > 4 AND color IN ('red', 'blue') OR weight > 2500 AND weight < 5000 AND never = 1")
	var asked []string
	values := map[string]any{"JMSPriority": int32(7), "color": "green", "weight": RawValue("\x55\x07")}
	got, err := s.EvaluateFunc(func(name string) Value {
		asked = append(asked, name)
		return ValueOf(name, values[name])
	})
	require.NoError(t, err)
	require.Equal(t, Some(false), got)
	require.Equal(t, []string{"JMSPriority", "color", "weight"}, asked)

	for _, row := range []struct {
		rule, selector string
		value          Value
		want           string
	}{
		{"null", "a IS NULL", Value{}, "true"},
		{"nil", "a IS NULL", ValueOf("a", nil), "true"},
		{"unsupported type", "a IS NOT NULL", ValueOf("a", struct{}{}), "true"},
		{"unsupported type equals nothing", "a <> 1", ValueOf("a", struct{}{}), "false"},
		{"a binary", "a = 'x'", ValueOf("a", []byte("x")), "false"},
		{"a list", "a IN ('x')", ValueOf("a", []any{"x"}), "unknown"},
		{"a uuid", "a = '0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0'", ValueOf("a", amqp.UUID{0x0f, 0x1e, 0x2d, 0x3c, 0x4b, 0x5a, 0x69, 0x78, 0x87, 0x96, 0xa5, 0xb4, 0xc3, 0xd2, 0xe1, 0xf0}), "true"},
		{"encoded char", "a LIKE '_'", ValueOf("a", RawValue("\x73\x00\x01\xf6\x00")), "true"},
		{"float", "a = 0.1f", ValueOf("a", float32(0.1)), "true"},
		{"float differs from double", "a = 0.1", ValueOf("a", float32(0.1)), "false"},
		{"ulong 2^63", "a > 0", ValueOf("a", uint64(1)<<63), "false"},
		{"ulong 1", "a > 0", ValueOf("a", uint64(1)), "true"},
		{"a time", "a = 1764547200000", ValueOf("a", time.UnixMilli(1764547200000)), "true"},
		{"nothing", "a", ValueOf("a", true), "true"},
	} {
		got, err := parseSelector(t, row.selector).EvaluateFunc(func(string) Value { return row.value })
		require.NoError(t, err, row.rule)
		require.Equal(t, row.want, truth(got), row.rule)
	}
}

// spelledIDs returns a message whose ids are different in JMS, one of them longer than the initial
// buffer.
func spelledIDs(t testing.TB) *RawMessage {
	t.Helper()
	m := amqp.Message{Properties: &amqp.MessageProperties{MessageID: strings.Repeat("order ", 100), CorrelationID: amqp.UUID{15: 1}}}
	encoded, err := m.MarshalBinary()
	require.NoError(t, err)
	return parseRaw(t, encoded)
}

// Selecting encoded messages does not allocate.
func TestSelectorAllocates(t *testing.T) {
	typical, withID := parseRaw(t, bench.SelectedMessage(t)), spelledIDs(t)
	texts := []string{
		"JMSDeliveryMode = 'PERSISTENT' OR JMSPriority > 8 OR JMSTimestamp > 1 OR JMSXGroupID = 'x' OR JMSXGroupSeq = 1 OR JMSXUserID = 'x' OR JMSXDeliveryCount > 5",
		"JMS_AMQP_CONTENT_TYPE = 'x' OR JMS_AMQP_CONTENT_ENCODING = 'x' OR JMS_AMQP_REPLY_TO_GROUP_ID = 'x' OR JMS_AMQP_TTL = 1 OR missing = 1",
		"JMSMessageID LIKE 'ID:AMQP_NO_PREFIX:order%' AND JMSCorrelationID IS NOT NULL",
		"a = 1 OR b = 1 OR c = 1 OR d = 1 OR e = 1 OR f = 1 OR g = 1 OR h = 1 OR i = 1 OR j = 1 OR k = 1",
	}
	for _, row := range bench.Selectors() {
		texts = append(texts, row.Text)
		require.Equal(t, row.Selects, parseSelector(t, row.Text).Matches(Consumer{}.ViewRaw(typical, time.Time{})), row.Text)
	}
	for _, text := range texts {
		s := parseSelector(t, text)
		for _, raw := range []*RawMessage{typical, withID} {
			v := Consumer{}.ViewRaw(raw, time.Time{})
			// Measured apart: with -race, what sync.Pool drops in two calls averages one allocation.
			n := testing.AllocsPerRun(200, func() { s.Matches(v) }) +
				testing.AllocsPerRun(200, func() { s.Matches(Consumer{}.ViewRaw(raw, time.Time{})) })
			if raceEnabled() && raw == withID { // needs pooled scratch space
				continue
			}
			require.Zero(t, n, text)
		}
	}
	require.True(t, parseSelector(t, "JMSMessageID LIKE 'ID:AMQP_NO_PREFIX:order %order '").Matches(Consumer{}.ViewRaw(withID, time.Time{})))
}

// Two ids in a selector, both different in JMS.
func TestSelectorComparesIDs(t *testing.T) {
	same := parseSelector(t, "JMSMessageID = JMSCorrelationID")
	for _, row := range []struct {
		messageID, correlationID any
		want                     Opt[bool]
	}{
		{uint64(42), uint64(42), Some(true)},
		{uint64(42), uint64(43), Some(false)},
		{"x", "ID:AMQP_NO_PREFIX:x", Some(false)}, // JMS has ID:AMQP_STRING:ID:AMQP_NO_PREFIX:x
		{"x", "x", Some(false)},
		{"ID:x", "ID:x", Some(true)},
		{[]byte{1}, []byte{1}, Some(true)},
		{[]byte{}, []byte{1}, Some(false)},
		{nil, uint64(42), Opt[bool]{}},
	} {
		m := amqp.Message{Properties: &amqp.MessageProperties{MessageID: row.messageID, CorrelationID: row.correlationID}}
		encoded, err := m.MarshalBinary()
		require.NoError(t, err)
		for _, v := range []View{{Message: &m}, Consumer{}.ViewRaw(parseRaw(t, encoded), time.Time{})} {
			got, err := same.Evaluate(v)
			require.NoError(t, err)
			require.Equal(t, row.want, got, "%v, %v", row.messageID, row.correlationID)
		}
	}
}

// Selectors are safe for concurrent use.
func TestSelectorConcurrently(t *testing.T) {
	s := parseSelector(t, "JMSMessageID LIKE 'ID:AMQP_NO_PREFIX:%' AND JMSCorrelationID LIKE 'ID:AMQP_UUID:%1' OR b = 1 OR c = 1 OR d = 1 OR e = 1 OR f = 1 OR g = 1 OR h IS NULL")
	v := Consumer{}.ViewRaw(spelledIDs(t), time.Time{})
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 200 {
				if !s.Matches(v) {
					t.Error("does not match")
				}
			}
		})
	}
	wg.Wait()
}

// Selectors do not affect each other on one View, in any order and concurrently.
func TestSelectorsShareView(t *testing.T) {
	text := func(s string) string { return "\xa1" + string([]byte{byte(len(s))}) + s }
	properties := func(values int, s string) []byte {
		return []byte("\x00\x53\x73\xc0\x09\x04\xa1\x01m\x40\x40\xa1\x01x" + "\x00\x53\x74\xd1\x00\x00" +
			string([]byte{byte((len(s) + 4) >> 8), byte(len(s) + 4), 0, 0, 0, byte(values)}) + s)
	}
	const five, long, same = "\x54\x05", "aRegion1b", "bRegion1a" // a cache finds both by the same key
	numbered := ""
	for i := range 20 {
		numbered += text(fmt.Sprintf("n%d", i)) + "\x54" + string([]byte{byte(i)})
	}
	messages := map[string][]byte{
		"valid":             properties(12, text("a")+five+text(long)+text("x")+text("größe")+text("groß")+text("b")+"\x40"+text("c")+"\x41"+text(same)+text("y")),
		"other types":       properties(8, text("a")+"\x82\x40\x14\x00\x00\x00\x00\x00\x00"+text("b")+"\xa3\x01x"+text("c")+"\x73\x00\x00\x00x"+text(long)+"\x45"),
		"duplicate names":   properties(8, text("a")+five+text("a")+text("x")+text(long)+text("x")+text(long)+five),
		"many properties":   properties(40, numbered),
		"malformed value":   properties(6, text("a")+"\xa1\x01\xff"+text("b")+text("x")+text(long)+text("x")),
		"malformed name":    properties(6, text("a")+five+text("\xff")+five+text("b")+text("x")),
		"truncated":         properties(6, text("a")+five+text("b")+"\xa1\x09x"),
		"none":              []byte("\x00\x53\x77\x40"),
		"malformed subject": []byte("\x00\x53\x73\xc0\x06\x04\x40\x40\x40\x50\x01"),
	}
	var selectors []Selector
	for _, s := range []string{"a = 5", "a > 4.5 AND b IS NULL", "b = 'x' OR a = 5", "a = 5 OR b = 'x'", "b = 'x'", long + " = 'x'", same + " = 'y'", same + " IS NULL",
		"größe LIKE '%ß'", "c", "c = 'x'", "JMSType = 'x'", "JMSType = 'x' AND c", "a = 5 AND JMSType = 'x'", "missing IS NULL", "NOT a = missing",
		"n0 = 0 AND n19 = 19", "n1 + n2 + n3 + n4 + n5 + n6 = 21", "n7 + n8 = 15 AND n9 IN ('9')", "n10 BETWEEN n9 AND n11", "JMSMessageID = 'ID:AMQP_NO_PREFIX:m' AND JMSXDeliveryCount = 1"} {
		selectors = append(selectors, parseSelector(t, s))
	}
	other := spelledIDs(t)
	for name, encoded := range messages {
		raw := parseRaw(t, encoded)
		result := func(s Selector, v View) string {
			s.Matches(Consumer{}.ViewRaw(other, time.Time{}))
			got, err := s.Evaluate(v)
			return fmt.Sprint(truth(got), s.Matches(v), err)
		}
		want := map[string]string{}
		for _, s := range selectors {
			want[s.String()] = result(s, Consumer{}.ViewRaw(raw, time.Time{}))
		}
		for seed := range uint64(50) {
			v := Consumer{}.ViewRaw(raw, time.Time{})
			var wg sync.WaitGroup
			for i := range 1 + seed%4 {
				wg.Go(func() {
					r := rand.New(rand.NewPCG(seed, i))
					for _, n := range append(r.Perm(len(selectors)), r.Perm(len(selectors))...) {
						if got := result(selectors[n], v); got != want[selectors[n].String()] {
							t.Errorf("%s: %v: got %s, want %s", name, selectors[n], got, want[selectors[n].String()])
						}
					}
				})
			}
			wg.Wait()
		}
	}
}

// ReplySelector spells the id of a request for each peer.
func TestReplySelector(t *testing.T) {
	u := amqp.UUID{0x0f, 0x1e, 0x2d, 0x3c, 0x4b, 0x5a, 0x69, 0x78, 0x87, 0x96, 0xa5, 0xb4, 0xc3, 0xd2, 0xe1, 0xf0}
	const uuid = "0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"
	other := Peer{Selects: true}
	const none, unset = "the peer's selectors have no spelling of a binary", "the peer's spelling of such an id is not set (Peer.CorrelationIDs)"
	for _, row := range []struct {
		peer Peer
		id   any
		want string // prefix "!" for an error
	}{
		{Artemis(), "ID:abc", "ID:abc"}, {ActiveMQ(), "ID:abc", "ID:abc"}, {BrokerJ(), "ID:abc", "ID:abc"}, {other, "ID:abc", "ID:abc"},
		{Artemis(), "it's", "it''s"}, {other, "", ""},
		{Artemis(), uint64(42), "ID:AMQP_ULONG:42"}, {ActiveMQ(), uint64(42), "AMQP_ULONG:42"}, {BrokerJ(), uint64(42), "42"},
		{Artemis(), u, "ID:AMQP_UUID:" + uuid}, {ActiveMQ(), u, "AMQP_UUID:" + uuid}, {BrokerJ(), u, uuid},
		{ActiveMQ(), []byte{0xab, 0xcd}, "AMQP_BINARY:ABCD"}, {Artemis(), []byte{1}, "!" + none}, {BrokerJ(), []byte{1}, "!" + none},
		{Artemis(), "ID:AMQP_ULONG:42", "ID:AMQP_STRING:ID:AMQP_ULONG:42"}, {ActiveMQ(), "ID:AMQP_ULONG:42", "ID:AMQP_ULONG:42"}, {BrokerJ(), "ID:AMQP_ULONG:42", "ID:AMQP_ULONG:42"},
		{Artemis(), "AMQP_ULONG:42", "AMQP_ULONG:42"}, {ActiveMQ(), "AMQP_ULONG:42", "AMQP_STRING:AMQP_ULONG:42"}, {BrokerJ(), "AMQP_ULONG:42", "AMQP_ULONG:42"},
		{ActiveMQ(), "AMQP_NO_PREFIX:x", "AMQP_NO_PREFIX:x"}, {ActiveMQ(), "ID:AMQP_NO_PREFIX:x", "ID:AMQP_NO_PREFIX:x"},
		{other, uint64(42), "!" + unset}, {other, u, "!" + unset}, {other, []byte{1}, "!" + unset}, {other, "ID:AMQP_ULONG:42", "!" + unset}, {other, "AMQP_ULONG:42", "!" + unset},
		{RabbitMQ(), "ID:abc", "!the peer is not known to obey selectors (Peer.Selects)"},
		{Artemis(), nil, "!want the id of a request"},
		{Peer{Selects: true, CorrelationIDs: 9}, "x", "!invalid spelling of ids 9 (Peer.CorrelationIDs)"},
	} {
		id, err := IDFrom(row.id)
		require.NoError(t, err)
		got, err := row.peer.ReplySelector(id)
		if why, wrong := strings.CutPrefix(row.want, "!"); wrong {
			wantValueError(t, err, "amqpjms: id "+quote(id.String())+": "+why)
			require.Empty(t, got)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "JMSCorrelationID = '"+row.want+"'", got)
		_, err = Consumer{Peer: row.peer, Destination: Destination{Kind: Queue, Name: "q"}, Selector: got}.Link(1)
		require.NoError(t, err)
	}
}

// For any selector and bytes, nothing panics, the three ways agree, and errors are those of an
// unreadable name.
func FuzzSelectorMatches(f *testing.F) {
	for i, c := range selectorCases(f) {
		if text := selectorText(f, c); i%29 == 0 && len(text) < 200 {
			f.Add(text, c.Wire())
		}
	}
	f.Fuzz(func(t *testing.T, text string, encoded []byte) {
		var raw RawMessage
		s, err := ParseSelector(text)
		if err != nil || raw.Parse(encoded) != nil {
			return
		}
		require.Equal(t, blankSelector(text), s == Selector{})
		v := Consumer{NodeDefault: Persistent}.ViewRaw(&raw, time.Time{})
		got, err := s.Evaluate(v)
		require.Equal(t, got.Or(false), s.Matches(v))
		byName, nameErr := s.EvaluateFunc(v.Property)
		require.Equal(t, got, byName, "%v, %v", err, nameErr)
		require.Equal(t, err == nil, nameErr == nil, "%v, %v", err, nameErr)
	})
}

// Evaluate gives the result and the error of EvaluateFunc(v.Property), for every peer and both kinds of
// View, whatever other selectors have read before.
func TestEvaluateAgreesWithProperty(t *testing.T) {
	properties := []string{"a", "b", "longer_than_eight", "größe", "JMSXOwn", "JMSType", "JMS_AMQP_TYPED_ENCODING", "AMQ_SCHEDULED_DELAY"}
	names := slices.Repeat(properties, 2)
	for _, f := range jmsFields {
		if _, err := ParseSelector(f.name); err == nil {
			names = append(names, f.name)
		}
	}
	w := wireMaker{rand.New(rand.NewPCG(3, 4))}
	selectors := make([]Selector, 300)
	for i := range selectors {
		conditions := make([]string, 1+w.IntN(2)*w.IntN(12))
		for j := range conditions {
			conditions[j] = w.pick(names...) + w.pick("", " IS NULL", " = 1", " < 0", " > 0.0", " + 2147483647 > 0", " = 'x'",
				" IN ('', 'ID:x')", " LIKE '%0_'", " <> "+w.pick(names...))
		}
		selectors[i] = parseSelector(t, strings.Join(conditions, w.pick(" OR ", " AND NOT ")))
	}
	peers := []Peer{{}, Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ(), RabbitMQ3(), ServiceBus(), {Delay: DelayProperty}}
	outcomes := map[string]bool{}
	for i := range testsize.Pick(2000, 300_000) {
		msg, c := w.message(properties...), Consumer{Peer: peers[i%len(peers)]}
		var raw RawMessage
		if raw.Parse(msg) != nil {
			continue
		}
		views := []View{c.ViewRaw(&raw, time.Time{})}
		if m := new(amqp.Message); goAMQPDecodes(msg) && m.UnmarshalBinary(msg) == nil {
			views = append(views, c.View(m, time.Time{}))
		}
		for _, v := range slices.Repeat(views, 12) {
			s := selectors[w.IntN(len(selectors))]
			got, err := s.Evaluate(v)
			want, wantErr := s.EvaluateFunc(v.Property)
			if got != want || fmt.Sprint(err) != fmt.Sprint(wantErr) || s.Matches(v) != want.Or(false) {
				t.Fatalf("%q of %x (encoded: %v): got %v, %v, want %v, %v", s, msg, v.raw != nil, got, err, want, wantErr)
			}
			outcomes[fmt.Sprint(truth(got), err != nil)] = true
		}
	}
	require.Len(t, outcomes, 4, "want true, false, unknown and an error")
}

func TestSelectorsReadLikeProperty(t *testing.T) {
	const delayed = `00 53 74 c1 18 02 a1 13 "AMQ_SCHEDULED_DELAY" 54 01`
	for _, row := range []struct {
		peer          Peer
		selector, msg string
	}{
		{Peer{}, "JMS_AMQP_TYPED_ENCODING = TRUE", `00 53 77 54 01`},
		{Peer{}, "JMS_AMQP_TYPED_ENCODING IS NULL", `00 53 77 a1 00`},
		{Peer{}, "p = 1", `00 53 74 c1 06 02 a3 01 "p" 54 01`},
		{Peer{}, "AMQ_SCHEDULED_DELAY = 1", delayed},
		{Peer{Delay: DelayProperty}, "AMQ_SCHEDULED_DELAY IS NULL", delayed},
	} {
		v := Consumer{Peer: row.peer}.ViewRaw(parseRaw(t, encoded(t, row.msg)), time.Time{})
		require.True(t, parseSelector(t, row.selector).Matches(v), row.selector)
	}
}

func TestSelectorFollowsNewParse(t *testing.T) {
	s, msg := parseSelector(t, "n = 2"), encoded(t, `00 53 74 c1 06 02 a1 01 "n" 54 02`)
	raw := parseRaw(t, msg)
	v := Consumer{}.ViewRaw(raw, time.Time{})
	for n := byte(2); n <= 5; n++ {
		for range 3 {
			require.Equal(t, n == 2, s.Matches(v), "n = %d", n)
		}
		msg[len(msg)-1]++
		require.NoError(t, raw.Parse(msg))
	}
}

// equalsLiteral reports whether a property equals a literal.
func equalsLiteral(t *testing.T, property any, literal string) bool {
	got, err := parseSelector(t, "p = "+literal).EvaluateFunc(func(name string) Value { return ValueOf(name, property) })
	require.NoError(t, err)
	return got.Or(false)
}

func TestSelectorLiteral(t *testing.T) {
	for want, value := range map[string]any{
		"''":                                     "",
		"'x'' OR ''a''=''a'":                     "x' OR 'a'='a",
		"'s'":                                    amqp.Symbol("s"),
		"'v'":                                    ValueOf("p", "v"),
		"TRUE":                                   true,
		"FALSE":                                  false,
		"7":                                      7,
		"255":                                    uint8(255),
		"(-9223372036854775808)":                 int64(math.MinInt64),
		"2.0":                                    2.0,
		"(-1e+300)":                              -1e300,
		"0.10000000149011612":                    float32(0.1),
		"1764547200000":                          time.UnixMilli(1764547200000),
		"'00000000-0000-0000-0000-000000000001'": amqp.UUID{15: 1},
	} {
		got, err := SelectorLiteral(value)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.True(t, equalsLiteral(t, value, got), got)
	}
	for _, value := range []any{nil, Value{}, "\xff", math.NaN(), math.Inf(-1), uint64(1 << 63), []byte("x"), Persistent, RawValue("\xa1")} {
		got, err := SelectorLiteral(value)
		require.ErrorAs(t, err, new(*ValueError), "%#v", value)
		require.Empty(t, got)
	}
}

func TestSelectorLiteralMatchesOneString(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"'", "''", `"`, `\`, `\u0027`, "%", "_", " OR TRUE", "--", "/*", "\n", "\x00", " ", "ö", "😀", "\ufffd"}
	text := func() (s string) {
		for range r.IntN(5) {
			s += pieces[r.IntN(len(pieces))]
		}
		return s
	}
	for range testsize.Pick(1000, 100_000) {
		s := text()
		literal, err := SelectorLiteral(s)
		require.NoError(t, err)
		for _, p := range []string{s, s + text(), text()} {
			require.Equal(t, p == s, equalsLiteral(t, p, literal), "%q = %q", p, literal)
		}
	}
}

func TestSelectorJSON(t *testing.T) {
	for want, text := range map[string]string{`"a = 'x'"`: "a = 'x'", `""`: ""} {
		data, err := json.Marshal(parseSelector(t, text))
		require.NoError(t, err)
		require.Equal(t, want, string(data))
		s := parseSelector(t, "before")
		require.NoError(t, json.Unmarshal(data, &s))
		require.Equal(t, text, s.String())
	}
	for data, ok := range map[string]bool{`{}`: true, `null`: true, `"a ="`: false, `7`: false, `{"text": "a"}`: false} {
		s := parseSelector(t, "before")
		require.Equal(t, ok, json.Unmarshal([]byte(data), &s) == nil, data)
		require.Equal(t, "before", s.String(), data)
	}
}
