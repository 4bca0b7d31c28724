//go:build interop

package interop

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
)

// javaCases returns the messages of TestJavaCensus, each once. They are the same in every run.
func javaCases() []sample {
	all := sentCases()
	for _, s := range slices.Concat(specimens(), kindSpecimens(), nestedSpecimens(), lengthSpecimens(), coreNameSpecimens()) {
		if s.only == "" || s.only == artemis().product || s.only == activeMQ().product {
			d := plainDraft()
			s.change(d)
			message, _ := d.encode()
			all = append(all, sample{strings.TrimSpace(s.name), message})
		}
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(s sample) bool {
		repeated := seen[string(s.value)]
		seen[string(s.value)] = true
		return repeated
	})
}

// plainDraft returns a persistent text message with nothing else.
func plainDraft() *draft {
	return &draft{header: [5][]byte{encBool(true)}, body: valueSection(encString("text")), compact: true}
}

// sentCases are written as Send writes them for each broker: everyday messages, and ordinary calls that do harm.
func sentCases() (all []sample) {
	type dict = map[string]any
	past, future := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	send := func(name string, p amqpjms.Producer, now time.Time, m amqpjms.Message) {
		for _, b := range []broker{artemis(), activeMQ()} {
			p.Peer, p.Destination = b.peer, amqpjms.Queue.Named("orders")
			stamp := must(p.Stamp(now, must(amqpjms.IDFrom("ID:1"))))
			all = append(all, sample{name + ", for " + b.product, must(amqpjms.Editor{Peer: b.peer}.Append(nil, stamp, &m))})
		}
	}
	body := func(name string, b amqpjms.Body) { send(name, amqpjms.Producer{}, past, amqpjms.Message{Body: b}) }
	values := []any{nil, true, int8(-1), int16(-2), int32(-3), int64(-4), float32(1.5), 2.5, "é"}
	entries := dict{"bytes": []byte{1}}
	full := amqpjms.Message{Body: must(amqpjms.TextBody(`{"order": 1}`)), CorrelationID: must(amqpjms.IDFrom("c")), ReplyTo: amqpjms.Queue.Named("replies"),
		Type: amqpjms.Some("order"), GroupID: amqpjms.Some("g"), GroupSeq: amqpjms.Some[int32](1)}
	for i, v := range values {
		name := fmt.Sprint("v", i)
		entries[name] = v
		full.Properties = append(full.Properties, amqpjms.Entry{Name: name, Value: v})
	}
	send("everyday: fields and properties", amqpjms.Producer{}, past, full)
	send("everyday: non-persistent", amqpjms.Producer{Mode: amqpjms.NonPersistent}, past, full)
	send("everyday: time to live", amqpjms.Producer{TimeToLive: time.Hour}, future, full)
	send("everyday: delayed and due", amqpjms.Producer{DeliveryDelay: time.Second}, past, full)
	body("everyday: empty", amqpjms.Body{})
	body("everyday: no body", amqpjms.PlainBody())
	body("everyday: null text", amqpjms.NullTextBody())
	body("everyday: text", must(amqpjms.TextBody("é😀")))
	body("everyday: large text", must(amqpjms.TextBody(strings.Repeat("t", 200_000))))
	body("everyday: bytes", amqpjms.BytesBody([]byte{0, 0xff}))
	body("everyday: map", must(amqpjms.MapBody(entries)))
	body("everyday: stream", must(amqpjms.StreamBody(values)))
	body("everyday: Java object", amqpjms.JavaObjectBody(unhex("aced0005 74 0001 73")))

	body("StreamBody: bytes", must(amqpjms.StreamBody([]any{[]byte{1}})))
	body("ObjectBody: int64", must(amqpjms.ObjectBody(int64(-1))))
	body("ObjectBody: time", must(amqpjms.ObjectBody(past)))
	body("ObjectBody: []string", must(amqpjms.ObjectBody([]string{"a"})))
	body("ObjectBody: map of []any of string", must(amqpjms.ObjectBody(dict{"a": []any{"b"}})))
	body("ObjectBody: map of []any of time", must(amqpjms.ObjectBody(dict{"v": []any{past}})))
	body("ObjectBody: map of []any of float64", must(amqpjms.ObjectBody(dict{"a": []any{1.5}})))
	body("ObjectBody: map of []float64", must(amqpjms.ObjectBody(dict{"a": []float64{1.5}})))
	return all
}

// shallowSamples are the samples of each type, without those that probe the limits on nesting.
func shallowSamples() []sample {
	return slices.DeleteFunc(typeSamples(), func(s sample) bool { return strings.HasSuffix(s.name, " deep") })
}

// kindSpecimens have each type in the bodies of MapBody, StreamBody and ObjectBody, with the annotation for the kind.
func kindSpecimens() (all []specimen) {
	add := func(name string, kind amqpjms.MessageKind, body []byte) {
		all = append(all, specimen{name: name, change: func(d *draft) {
			d.annotate(amqpjms.AnnotationMessageKind, []byte{0x51, byte(kind)})
			d.body = body
		}})
	}
	key := encString("k")
	for _, s := range shallowSamples() {
		add("map: "+s.name, amqpjms.MapMessage, valueSection(encMap(key, s.value)))
		add("stream: "+s.name, amqpjms.StreamMessage, encDescribed(uint64(amqpjms.SectionAMQPSequence), encList(s.value)))
		add("object: "+s.name, amqpjms.ObjectMessage, valueSection(s.value))
		add("object, in a list: "+s.name, amqpjms.ObjectMessage, valueSection(encList(s.value)))
		add("object, in a list in a map: "+s.name, amqpjms.ObjectMessage, valueSection(encMap(key, encList(s.value))))
	}
	timestamp, array := unhex("83 0000019000000000"), unhex("e0 06 01 71 00000001")
	for _, s := range []sample{
		{"nested timestamp beside a timestamp", encMap(key, encList(timestamp), encString("o"), timestamp)},
		{"nested timestamp beside a binary", encMap(key, encList(timestamp), encString("o"), encBinary("b"))},
		{"nested timestamp with an empty key", encMap(encString(""), encList(timestamp))},
		{"map with empty key", encMap(encString(""), encLong(1))},
		{"map with array key", encMap(array, encLong(1))},
		{"array of array", unhex("e0 09 01 e0 06 01 71 00000001")},
	} {
		add("object: "+s.name, amqpjms.ObjectMessage, valueSection(s.value))
	}
	return all
}

// nestedSpecimens have each type in a map in an annotation.
func nestedSpecimens() (all []specimen) {
	for _, s := range shallowSamples() {
		all = append(all, specimen{name: "annotation, in a map: " + s.name, change: func(d *draft) { d.annotate("x-opt-a", encMap(encString("k"), s.value)) }})
	}
	return all
}

// lengthSpecimens have the longest text that fits a field of OpenWire, and one byte more.
func lengthSpecimens() (all []specimen) {
	for _, n := range []int{math.MaxInt16 - 1, math.MaxInt16} {
		text := strings.Repeat("t", n)
		add := func(place string, change func(*draft)) {
			all = append(all, specimen{name: fmt.Sprintf("%s: %d bytes", place, n), change: change})
		}
		for _, f := range []amqpjms.PropertiesField{amqpjms.FieldMessageID, amqpjms.FieldTo, amqpjms.FieldSubject, amqpjms.FieldReplyTo,
			amqpjms.FieldCorrelationID, amqpjms.FieldGroupID, amqpjms.FieldReplyToGroupID} {
			add(f.String(), func(d *draft) { d.fields[f] = encString(text) })
		}
		add("user-id", func(d *draft) { d.fields[amqpjms.FieldUserID] = encBinary(text) })
		add("correlation-id, with a NUL that counts twice", func(d *draft) { d.fields[amqpjms.FieldCorrelationID] = encString("\x00" + text[2:]) })
	}
	for _, f := range []amqpjms.PropertiesField{amqpjms.FieldMessageID, amqpjms.FieldCorrelationID} {
		for _, n := range []int{16_000, 17_000} { // Classic writes a binary id in hexadecimal
			id := encBinary(strings.Repeat("b", n))
			all = append(all, specimen{name: fmt.Sprintf("%v: binary of %d bytes", f, n), change: func(d *draft) { d.fields[f] = id }})
		}
	}
	return all
}

// coreNameSpecimens have a property that Artemis reads when it converts a message. nameSpecimens has the JMS headers.
func coreNameSpecimens() (all []specimen) {
	for _, s := range plainValues() {
		const name = "_AMQ_GROUP_SEQUENCE"
		all = append(all, specimen{name: name + ": " + s.name, change: func(d *draft) { d.properties = [][]byte{encString(name), s.value} }})
	}
	return all
}
