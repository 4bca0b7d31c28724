//go:build interop

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// selectable lists the settings of messages for selectors.
var selectable = []struct {
	jmsType    string
	priority   uint8
	properties map[string]any
}{
	1: {"car", 4, map[string]any{"color": "blue", "weight": int64(2600), "n": int32(1), "d": 1.5}},
	2: {"car", 9, map[string]any{"color": "red", "weight": int64(2400), "n": int32(7), "d": -0.25}},
	3: {"van", 0, map[string]any{"color": "blue", "weight": int64(3000), "b": int8(5), "flag": true}},
	4: {"", 4, map[string]any{"Country": "UK", "age": int32(17), "name": "order-17", "region": "EMEA"}},
	5: {"", 4, map[string]any{"Country": "Peru", "price": 123.5, "quantity": int32(12), "name": "order_17"}},
	6: {"", 4, map[string]any{"name": "50% off", "flag": false, "f": float32(0.1)}},
	7: {"", 4, nil},
}

// alike lists selectors for which a JMS consumer gets what Selector matches.
var alike = []string{
	"JMSType = 'car' AND color = 'blue' AND weight > 2500",
	"color = 'red'",
	"Country IN ('UK', 'US', 'France')",
	"Country NOT IN ('UK', 'US', 'France')",
	"age BETWEEN 15 AND 19 OR price * quantity > 1000.0",
	"name LIKE 'order-%' AND region IS NOT NULL",
	"name LIKE 'order!_17' ESCAPE '!'",
	"name NOT LIKE 'order%'",
	"name LIKE '50!% %' ESCAPE '!'",
	"flag",
	"NOT flag",
	"flag = FALSE OR color = 'red'",
	"(color IS NULL)",
	"n + 1 = 8 OR n * 2 = 2",
	"d > 1 OR d < 0",
	"weight BETWEEN 2500 AND 3e3",
	"n = 1 OR NOT (n <> 7)",
	"JMSPriority > 4",
	"JMSPriority = 0 OR JMSType IS NULL AND name IS NOT NULL",
	"JMSType LIKE '_an'",
	"JMSTimestamp > 0 AND JMSMessageID LIKE 'ID:%' AND n = 1",
	"JMSCorrelationID = 'order''s 2'",
	"a = 1 OR color = 'blue'",
	"n = 1 AND (a = 1 OR TRUE)",
	"0x7 = n",
}

// otherwise lists selectors with different results in brokers, by the deviation's slug.
var otherwise = []struct{ slug, selector string }{
	{"not-binds-tighter", "n IS NOT NULL AND NOT n = 1"},
	{"division", "n / 2 = 3"},
	{"unlike-types-differ", "color IS NOT NULL AND color <> 1"},
	{"null-equals", "missing <> 1"},
	{"and-or-of-unknown", "NOT (missing LIKE 'x' OR FALSE)"},
	{"order-of-strings", "color < name OR color > JMSType"},
	{"narrow-types", "6 > b"},
	{"float-suffix", "f = 0.1f"},
	{"header-names", "JMSExpiration = 0"},
	{"comments", "n = 1 /* one */"},
	{"jmsx-names", "JMSXGroupID = 'g3'"},
}

func selectorsLiveFeatures() []feature {
	fs := []feature{{
		name: fmt.Sprintf("%d selectors: JMS gets what Selector matches", len(alike)),
		run: func(t *testing.T, s *site) (d diff) {
			if s.refusesSelectors(&d) {
				return d
			}
			for i, selector := range alike {
				s.selects(t, &d, i, selector)
			}
			return d
		},
	}}
	for _, c := range otherwise {
		fs = append(fs, feature{
			name: "selector, " + c.slug + ": JMS gets what Selector matches",
			run: func(t *testing.T, s *site) (d diff) {
				if !s.refusesSelectors(&d) {
					s.selects(t, &d, 0, c.selector)
				}
				return d
			},
		})
	}
	for _, c := range []struct {
		what string
		ids  []any
	}{
		{"of ids that are strings", []any{"ID:1", "it's 2", "", "ID:AMQP_ULONG:42", "AMQP_ULONG:42", "AMQP_STRING:x", "AMQP_NO_PREFIX:x", "ID:AMQP_NO_PREFIX:x"}},
		{"of a ulong and a uuid", []any{uint64(42), uuid.MustParse("0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0")}},
		{"of a binary", []any{[]byte{0xca, 0xfe}}},
	} {
		fs = append(fs, feature{
			name: "ReplySelector " + c.what + ": JMS gets the reply",
			run: func(t *testing.T, s *site) (d diff) {
				if s.refusesSelectors(&d) {
					return d
				}
				for i, id := range c.ids {
					s.selectsReply(t, &d, i, id)
				}
				return d
			},
		})
	}
	return fs
}

// refusesSelectors notes the refusal of a selector if the peer ignores them.
func (s *site) refusesSelectors(d *diff) bool {
	if s.broker.peer.Selects {
		return false
	}
	c := amqpjms.Consumer{Peer: s.broker.peer, Destination: amqpjms.Destination{Kind: amqpjms.Queue, Name: "q"}, Selector: "n = 1"}
	if _, err := c.Link(1); err == nil {
		d.note("the selector is taken")
	} else {
		d.note("refused before an attach")
	}
	return true
}

// selects notes a difference between a JMS consumer's messages and those that a Selector matches.
func (s *site) selects(t *testing.T, d *diff, i int, selector string) {
	q := s.node(t, fmt.Sprint("queue-", i))
	ours, theirs := []string{}, []string{}
	parsed, err := amqpjms.ParseSelector(selector)
	if err != nil {
		ours = nil
	}
	for i, x := range selectable[1:] {
		name := fmt.Sprint(i + 1)
		m := text(name)
		w := s.writer()
		for property, v := range x.properties {
			require.NoError(t, w.SetProperty(m, property, v))
		}
		require.NoError(t, w.SetProperty(m, "JMSXGroupID", "g"+name))
		if x.jmsType != "" {
			require.NoError(t, w.SetType(m, amqpjms.Some(x.jmsType)))
		}
		id, err := amqpjms.ParseID("order's " + name)
		require.NoError(t, err)
		w.SetCorrelationID(m, id)
		p := s.producer(q)
		p.Priority = amqpjms.Some(x.priority)
		prepare(t, p, m)
		encoded, err := m.MarshalBinary()
		require.NoError(t, err)
		var raw amqpjms.RawMessage
		require.NoError(t, raw.Parse(encoded))
		if ours != nil && parsed.Matches(amqpjms.Consumer{}.ViewRaw(&raw, time.Time{})) {
			ours = append(ours, name)
		}
		s.transmit(t, q.destination, m)
	}
	if _, err := s.do(t, command{Op: "subscribe", Consumer: "c", Destination: &q.jms, Selector: selector}); err != nil {
		theirs = nil
	} else {
		for {
			got := s.must(t, command{Op: "receive", Consumer: "c", Timeout: ptr[int64](0)}).Message
			if got == nil {
				break
			}
			theirs = append(theirs, unquote(got.Body.V))
		}
		slices.Sort(theirs) // some brokers order by priority
		s.must(t, command{Op: "unsubscribe", Consumer: "c"})
	}
	said := func(names []string) string {
		if names == nil {
			return "refused"
		}
		return "[" + strings.Join(names, " ") + "]"
	}
	if said(ours) != said(theirs) {
		d.note("%s: %s, not %s", selector, said(theirs), said(ours))
	}
}

// selectsReply notes a reply that the application does not get with its selector.
func (s *site) selectsReply(t *testing.T, d *diff, i int, v any) {
	q := s.node(t, fmt.Sprint("queue-", i))
	id, err := amqpjms.IDFrom(v)
	require.NoError(t, err)
	selector, err := s.broker.peer.ReplySelector(id)
	if err != nil {
		var e *amqpjms.ValueError
		require.ErrorAs(t, err, &e)
		d.note("refused: %v", e.Err)
		return
	}
	other, err := amqpjms.IDFrom("another")
	require.NoError(t, err)
	for _, x := range []struct {
		body string
		id   amqpjms.ID
	}{{"another", other}, {"reply", id}} {
		m := text(x.body)
		s.writer().SetCorrelationID(m, x.id)
		s.client.send(t, s.producer(q), m)
	}
	got := s.must(t, command{Op: "receive", Destination: &q.jms, Selector: selector, Timeout: ptr[int64](0)}).Message
	if got == nil {
		d.note("%s selects nothing", selector)
	} else {
		d.want("what "+selector+" selects", "reply", unquote(got.Body.V))
	}
}

// The error for a name with a hyphen says how to select on the annotation in which Artemis names a dead letter's queue.
//
// AnySelector allows these extensions. Artemis reads "m.x-opt-ORIG-QUEUE" as an annotation, and hyphenated_props:site-name
// as a property. Artemis, Classic and Broker-J all support n % 2 = 1 and JMSExpiration = 0, but Artemis does not support the
// latter on topics.
func TestSelectorOnAnAnnotationAtArtemis(t *testing.T) {
	t.Parallel()
	s := installedArtemis().site(t)
	c := s.service(t)
	other, _ := s.withDeadLetters(t, s.name+"-other", "")
	orders, dead := s.withDeadLetters(t, s.name, "")
	c.sendAndReject(t, other, "of another queue")
	c.sendAndReject(t, orders, "apples")

	from := dead.consumer()
	from.Selector = "x-opt-ORIG-QUEUE = '" + s.name + "'"
	assert.ErrorContains(t, c.Consume(patiently(t), from, nil, acceptAll), `for an annotation, write "m.x-opt-ORIG-QUEUE"`)

	from.Selector, from.AnySelector = `"m.x-opt-ORIG-QUEUE" = '`+s.name+`'`, true
	c.mailbox(t, from).expect(t, "apples")
	from.Selector = `"m.x-opt-ORIG-QUEUE" = '` + s.name + `-other' AND "x-opt-ORIG-QUEUE" IS NULL` // so the plain name selects nothing
	c.mailbox(t, from).expect(t, "of another queue")
}
