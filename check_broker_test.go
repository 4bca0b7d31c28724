package amqpjms

import (
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// The census in internal/interop compares the table with the brokers. These rows pin the words and the limits.
func TestFindings(t *testing.T) {
	const body = `00 53 77 a1 01 "a"`
	for _, row := range []struct {
		rule string
		peer Peer
		msg  string
		want string // the place and the start of the effect, or "" for none
	}{
		{"ulong key", Artemis(), `00 53 72 c1 04 02 53 07 41` + body, "annotation with a key of type ulong: a key that is not a symbol"},
		{"ulong key in a footer", Artemis(), body + `00 53 78 c1 04 02 53 07 41`, ""},
		{"symbol as subject", Artemis(), `00 53 73 c0 07 04 40 40 40 a3 01 "s"` + body, "field subject: a field of the wrong type"},
		{"timestamp", ActiveMQ(), `00 53 74 c1 0d 02 a1 01 "p" 83 0000000000000001` + body, `property "p": a timestamp`},
		{"timestamp in a footer", ActiveMQ(), body + `00 53 78 c1 0d 02 a3 01 "p" 83 0000000000000001`, `footer "p": a timestamp`},
		{"timestamp as a delivery annotation", ActiveMQ(), `00 53 71 c1 0d 02 a3 01 "p" 83 0000000000000001` + body, ""},
		{"count as digits", ActiveMQ(), `00 53 74 c1 17 02 a1 11 "JMSXDeliveryCount" a1 01 "2"` + body, ""},
		{"count as a word", ActiveMQ(), `00 53 74 c1 17 02 a1 11 "JMSXDeliveryCount" a1 01 "x"` + body, `property "JMSXDeliveryCount": a value that does not suit`},
		{"list of long", ActiveMQ(), `00 53 74 c1 09 02 a1 01 "p" c0 03 01 55 01` + body, ""},
		{"list of ulong", ActiveMQ(), `00 53 74 c1 09 02 a1 01 "p" c0 03 01 53 01` + body, `property "p": a list or map with more`},
		{"list", BrokerJ(), `00 53 74 c1 05 02 a1 01 "p" 45` + body, `property "p": a list`},
		{"duplicate key", BrokerJ(), `00 53 74 c1 09 04 a1 01 "p" 41 a1 01 "p" 42` + body, "property keys: a duplicate key"},
		{"reserved key", RabbitMQ(), `00 53 72 c1 05 02 a3 01 "k" 41` + body, `annotation "k": a key that does not start with x-`},
		{"reserved key", RabbitMQ3(), `00 53 72 c1 05 02 a3 01 "k" 41` + body, ""},
		{"null", RabbitMQ(), `00 53 72 c1 07 02 a3 03 "x-k" 40` + body, `annotation "x-k": null`},
	} {
		found := parseRaw(t, encoded(t, row.msg)).findings(&row.peer, 1)
		if row.want == "" {
			require.Empty(t, found, row.rule)
			continue
		}
		require.Len(t, found, 1, row.rule)
		what, name := found[0].place()
		require.Contains(t, what+" "+name+": "+found[0].effect, row.want, row.rule)
	}
}

// Classic takes these entries, so a refusal would stop a schedule that works.
func TestValidCronEntriesHaveNoFinding(t *testing.T) {
	classic := ActiveMQ()
	for _, entry := range []string{"* * * * *", "0 12 ? * 1-5", "*/15 0,12 1 1-12/2 0", " 60 24 32 12 6 "} {
		m := &amqp.Message{Value: "a", ApplicationProperties: map[string]any{"AMQ_SCHEDULED_CRON": entry}}
		require.Empty(t, parseRaw(t, must(m.MarshalBinary())).findings(&classic, 1), entry)
	}
}

// ordinaryForTable returns an encoded message that every broker takes.
func ordinaryForTable(t testing.TB) *RawMessage {
	m := &Message{Body: Body{Value: map[string]any{"a": "b", "n": int64(1)}}, ReplyTo: Queue.Named("replies"), GroupID: Some("group"),
		Properties:  []Entry{{"customer", "c-1042"}, {"amount", int64(1999)}, {"urgent", true}, {"region", "eu-west"}},
		Annotations: []Entry{{"x-opt-partition-key", "k"}}}
	s := must(Producer{Peer: ActiveMQ(), Destination: Queue.Named("orders"), TimeToLive: time.Hour}.Stamp(sentAt(), NewID()))
	return parseRaw(t, must(Editor{}.Append(nil, s, m)))
}

func TestOrdinaryMessageIsCheckedWithoutAllocation(t *testing.T) {
	encoded := ordinaryForTable(t).msg
	for _, peer := range []Peer{Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ()} {
		k := &connection{counterpart: counterpart{detected: peer}, options: new(ClientOptions)}
		allocs(t, 0, peer.Product, func() {
			if err := k.check(t.Context(), encoded, sending{to: Queue.Named("orders"), now: sentAt()}); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func BenchmarkFindings(b *testing.B) {
	m := ordinaryForTable(b)
	for _, peer := range []Peer{Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ()} {
		b.Run(peer.Product, func(b *testing.B) {
			for b.Loop() {
				m.findings(&peer, 1)
			}
		})
	}
}
