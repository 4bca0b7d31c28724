package bench

import (
	"context"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A sample is a message as a framework sends it.
type sample struct {
	name       string
	properties []amqpjms.Entry
	body       amqpjms.Body
}

func frameworkSamples() []sample {
	const id, trace = "08dc5a1e-7b3f-4c21-9d0a-6f1e2b3c4d5e", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	xml := strings.Repeat(`<line sku="A-000123"><name>Äpfel aus Südtirol</name><quantity>3</quantity></line>`, 49)
	return []sample{
		{"short text", nil, amqpjms.NewText("3 apples for customer 7").Body},
		{"Spring", entriesOf("_type", "com.example.shop.OrderCreated", "traceparent", trace, "tenant", "north",
			"orderId", int64(20_261_230_001), "schemaVersion", int32(3), "express", true),
			amqpjms.NewText(strings.Repeat(`{"sku":"A-000123","quantity":3,"cents":199},`, 5)[:200]).Body},
		{"Camel", entriesOf("Content_HYPHEN_Type", "application/xml", "Content_HYPHEN_Language", "de", "Accept_HYPHEN_Encoding", "gzip",
			"User_HYPHEN_Agent", "shop/2.4", "X_HYPHEN_Request_HYPHEN_ID", id, "X_HYPHEN_Forwarded_HYPHEN_For", "192.0.2.7",
			"kafka_DOT_TOPIC", "orders", "kafka_DOT_OFFSET", int64(88_120_457), "breadcrumbId", id, "CamelFileName", "orders-0001.xml",
			"CamelFileLength", int64(4067), "CamelFileLastModified", int64(sent), "CamelHttpMethod", "POST", "CamelHttpResponseCode", int32(200),
			"CamelMessageTimestamp", int64(sent), "CamelRedelivered", false, "traceparent", trace, "tenant", "north"),
			amqpjms.NewText(xml).Body},
		{"MassTransit", entriesOf("MT-Activity-Id", trace, "MT-Activity-Correlation-Context", "tenant=north", "MT-Host-MachineName", "shop-7d9f",
			"MT-Host-ProcessName", "Shop.Api", "MT-Host-Assembly", "Shop.Api", "MT-Redelivery-Count", int32(1),
			"MT-MessageType", "urn:message:Shop:OrderCreated", "Content-Type", "application/vnd.masstransit+json", "MessageId", id, "ConversationId", id),
			amqpjms.BytesBody(orderJSON(2000))},
	}
}

// entriesOf takes names and values in turn.
func entriesOf(pairs ...any) (entries []amqpjms.Entry) {
	for pair := range slices.Chunk(pairs, 2) {
		entries = append(entries, amqpjms.Entry{Name: pair[0].(string), Value: pair[1]})
	}
	return entries
}

// message returns the sample as a user of the Client writes it. A name that is not a Java identifier needs ValueOf.
func (s sample) message() *amqpjms.Message {
	m := &amqpjms.Message{Body: s.body, Properties: slices.Clone(s.properties)}
	for i, e := range m.Properties {
		if amqpjms.CheckPropertyName(e.Name) != nil {
			m.Properties[i].Value = amqpjms.ValueOf(e.Name, e.Value)
		}
	}
	return m
}

// A comparison has the same work for amqpjms and for go-amqp.
type comparison struct {
	name         string
	ours, theirs func() error
}

// comparisons returns each way to write and read a sample without a Client. Every writer makes a new id, fills its own slice or
// map from the same values, and allocates its buffer. go-amqp's side writes the same header, fields and annotations.
func (s sample) comparisons(t testing.TB, peer amqpjms.Peer) []comparison {
	now, composed := sentAt(), s.message()
	producer := amqpjms.Producer{Peer: peer, Destination: amqpjms.Queue.Named("orders")}
	appended := func() ([]byte, error) {
		stamp, err := producer.Stamp(now, amqpjms.NewID())
		if err != nil {
			return nil, err
		}
		return amqpjms.Editor{Peer: peer}.Append(nil, stamp, &amqpjms.Message{Body: s.body, Properties: slices.Clone(composed.Properties)})
	}
	// A sender gets its message on the heap, so each side's is there.
	encoding := func(fill func(*amqp.Message) (*amqp.Message, error)) func() ([]byte, error) {
		return func() ([]byte, error) {
			m, err := fill(&amqp.Message{ApplicationProperties: entryMap(s.properties), Value: s.body.Value, Data: s.body.Data})
			if err != nil {
				return nil, err
			}
			return m.MarshalBinary()
		}
	}
	prepared := encoding(func(m *amqp.Message) (*amqp.Message, error) { _, err := producer.Prepare(m, now); return m, err })
	completed := encoding(func(m *amqp.Message) (*amqp.Message, error) { _, err := producer.Complete(m, now); return m, err })
	encoded := must(prepared())
	model := must(unmarshal(encoded))
	kind := model.Annotations[amqpjms.AnnotationMessageKind]
	plain := encoding(func(m *amqp.Message) (*amqp.Message, error) {
		m.Header, m.Properties = new(*model.Header), new(*model.Properties)
		m.Properties.MessageID = amqpjms.NewID().Value()
		m.Annotations = amqp.Annotations{amqpjms.AnnotationDestination: int8(0), amqpjms.AnnotationMessageKind: kind}
		return m, nil
	})
	broker := map[string]any{"product": "apache-activemq-artemis", "version": "2.58.0"}
	adapted := encoding(func(m *amqp.Message) (*amqp.Message, error) { return amqpjms.ForJMS(broker, m), nil })
	withHeaderAndID := encoding(func(m *amqp.Message) (*amqp.Message, error) {
		m.Header, m.Properties = &amqp.MessageHeader{Priority: 4}, &amqp.MessageProperties{MessageID: amqpjms.NewID().Value()}
		return m, nil
	})
	writing := func(name string, ours, theirs func() ([]byte, error)) comparison {
		x, y := must(unmarshal(must(ours()))), must(unmarshal(must(theirs())))
		x.Properties.MessageID, x.Properties.ContentType = y.Properties.MessageID, y.Properties.ContentType
		require.Equal(t, y, x, name)
		return comparison{name, func() error { _, err := ours(); return err }, func() error { _, err := theirs(); return err }}
	}
	var raw amqpjms.RawMessage
	from := amqpjms.Consumer{Peer: peer}
	decode := func() error { return new(amqp.Message).UnmarshalBinary(encoded) }
	return []comparison{
		writing("Append", appended, plain),
		writing("Prepare", prepared, plain),
		writing("Complete", completed, plain),
		writing("ForJMS", adapted, withHeaderAndID),
		{"Parts", func() error {
			if err := raw.Parse(encoded); err != nil {
				return err
			}
			_, _, err := from.ViewRaw(&raw, now).Parts()
			return err
		}, decode},
		{"ReadBody", func() error {
			m, err := unmarshal(encoded)
			if err == nil {
				_, err = amqpjms.ReadBody(peer, m)
			}
			return err
		}, decode},
	}
}

// BenchmarkFrameworks writes and reads the messages of Spring, Camel and MassTransit, whose property names have underscores,
// escapes and hyphens. The rows for an *amqp.Message include go-amqp's encoder or decoder.
func BenchmarkFrameworks(b *testing.B) {
	for _, s := range frameworkSamples() {
		for _, c := range s.comparisons(b, amqpjms.Artemis()) {
			BesideGoAMQP(b, path.Join(c.name, s.name), Calling(c.ours), Calling(c.theirs))
		}
	}
}

// BenchmarkFrameworksOnClient sends and consumes the same messages. The broker is in this process, so its time is in each row.
func BenchmarkFrameworksOnClient(b *testing.B) {
	for _, s := range frameworkSamples() {
		m := s.message()
		withClient := func(op string, loop func(*testing.B, *amqpjms.Client)) {
			Measure(b, path.Join(op, s.name), "amqpjms", func(b *testing.B) { loop(b, dialTestBroker(b, nil)) })
		}
		withClient("Send", sending(m))
		withClient("Consume", consuming(m, 5000, func(_ context.Context, v amqpjms.View) error {
			_, _, err := v.Parts()
			return err
		}))
	}
}
