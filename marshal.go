package amqpjms

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"strconv"
	"strings"
)

// These types read words but have no MarshalText, which would change the JSON that they write.

// Set reads "persistent" or "non-persistent" in any case, for flag.Var. "" is ModeUnset. On error, a
// *[ValueError], m does not change.
func (m *DeliveryMode) Set(text string) error { return modeWords().set(m, "delivery mode", text) }

// Set reads "queue", "topic", "temporary-queue" or "temporary-topic", like [DeliveryMode.Set].
func (k *DestinationKind) Set(text string) error {
	return kindWords().set(k, "kind of destination", text)
}

// Set reads "artemis", "activemq", "broker-j", "rabbitmq", "rabbitmq3", "service-bus" or their
// Product, like [DeliveryMode.Set] but for flag.Func.
func (p *Peer) Set(text string) error { return peerWords().set(p, "peer", text) }

// Set reads a kind, "://" and a name, such as "topic://news", like [DeliveryMode.Set].
func (d *Destination) Set(text string) error {
	scheme, name, _ := strings.Cut(text, "://")
	var kind DestinationKind
	if text != "" && (kind.Set(scheme) != nil || !kind.valid() || name == "") {
		return invalid("destination", quote(text), "want queue://NAME or topic://NAME")
	}
	if err := checkText("destination", name); err != nil {
		return err
	}
	*d = kind.Named(name)
	return nil
}

// UnmarshalText reads the text of [DeliveryMode.Set], or any number, as in the key of a map.
func (m *DeliveryMode) UnmarshalText(text []byte) error {
	return readNumberOrWords(text, m.Set, (*uint8)(m))
}

// UnmarshalJSON reads a number, or a string for [DeliveryMode.Set].
func (m *DeliveryMode) UnmarshalJSON(data []byte) error {
	return readJSON(data, m.UnmarshalText, (*uint8)(m))
}

// UnmarshalText reads the text of [DestinationKind.Set], or any number, as in the key of a map.
func (k *DestinationKind) UnmarshalText(text []byte) error {
	return readNumberOrWords(text, k.Set, (*uint8)(k))
}

// UnmarshalJSON reads a number, or a string for [DestinationKind.Set].
func (k *DestinationKind) UnmarshalJSON(data []byte) error {
	return readJSON(data, k.UnmarshalText, (*uint8)(k))
}

// UnmarshalText reads the text of [Destination.Set].
func (d *Destination) UnmarshalText(text []byte) error { return d.Set(string(text)) }

// UnmarshalJSON reads an object without unknown fields, or a string for [Destination.Set].
func (d *Destination) UnmarshalJSON(data []byte) error {
	return readJSON(data, d.UnmarshalText, (*plainDestination)(d))
}

// UnmarshalXML reads the fields, which encoding/xml would skip in favor of UnmarshalText.
func (d *Destination) UnmarshalXML(from *xml.Decoder, start xml.StartElement) error {
	return from.DecodeElement(&struct {
		*plainDestination
		Unknown unknownElement `xml:",any"`
	}{plainDestination: (*plainDestination)(d)}, &start)
}

// UnmarshalText reads the text of [Peer.Set].
func (p *Peer) UnmarshalText(text []byte) error { return p.Set(string(text)) }

// UnmarshalJSON reads an object without unknown fields, or a string for [Peer.Set].
func (p *Peer) UnmarshalJSON(data []byte) error {
	return readJSON(data, p.UnmarshalText, (*plainPeer)(p))
}

// UnmarshalXML reads the fields, which encoding/xml would skip in favor of UnmarshalText.
func (p *Peer) UnmarshalXML(from *xml.Decoder, start xml.StartElement) error {
	return from.DecodeElement(&struct {
		*plainPeer
		Unknown unknownElement `xml:",any"`
	}{plainPeer: (*plainPeer)(p)}, &start)
}

// These types have the fields without the methods.
type (
	plainDestination Destination
	plainPeer        Peer
)

// An unknownElement refuses XML, for the reason that readJSON gives.
type unknownElement struct{}

func (unknownElement) UnmarshalXML(_ *xml.Decoder, start xml.StartElement) error {
	return invalid("XML element", quote(start.Name.Local), "unknown in a destination or peer (for an embedded one, see docs/upgrading.md)")
}

// readNumberOrWords reads a number into plain, and passes other text to words.
func readNumberOrWords(text []byte, words func(string) error, plain *uint8) error {
	n, err := strconv.ParseUint(string(text), 10, 8)
	if err != nil {
		return words(string(text))
	}
	*plain = uint8(n)
	return nil
}

// readJSON reads an object into plain, and passes other JSON to words. Unknown fields are an error, as
// they may be those of a struct that embeds the type, and would be lost.
func readJSON[T uint8 | plainDestination | plainPeer](data []byte, words func([]byte) error, plain *T) error {
	var text string
	if bytes.HasPrefix(data, []byte(`"`)) && json.Unmarshal(data, &text) == nil {
		return words([]byte(text))
	}
	if start := bytes.TrimSpace(data); !bytes.HasPrefix(start, []byte("{")) && string(start) != "null" {
		return words(start) // a number, or an error that lists the words
	}
	read, decoder := *plain, json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&read); err != nil {
		return &ValueError{What: "JSON", Value: "of a mode, destination or peer", Err: fmt.Errorf("%w (for an embedded one, see docs/upgrading.md)", err)}
	}
	*plain = read
	return nil
}

// A vocabulary lists the words for each value of T. The first word of a value is the one that errors show.
type vocabulary[T comparable] []struct {
	value T
	words []string
}

func modeWords() vocabulary[DeliveryMode] {
	return vocabulary[DeliveryMode]{
		{ModeUnset, []string{"", "unset"}},
		{NonPersistent, []string{"non-persistent"}},
		{Persistent, []string{"persistent"}},
	}
}

func kindWords() vocabulary[DestinationKind] {
	return vocabulary[DestinationKind]{
		{UnknownKind, []string{"", "unknown"}},
		{Queue, []string{"queue"}},
		{Topic, []string{"topic"}},
		{TemporaryQueue, []string{"temporary-queue"}},
		{TemporaryTopic, []string{"temporary-topic"}},
	}
}

func peerWords() vocabulary[Peer] {
	return vocabulary[Peer]{
		{Peer{}, []string{""}},
		{Artemis(), []string{"artemis", productArtemis}},
		{ActiveMQ(), []string{"activemq", "classic", productActiveMQ}},
		{BrokerJ(), []string{"broker-j", productBrokerJ}},
		{RabbitMQ(), []string{"rabbitmq", "rabbitmq4"}},
		{RabbitMQ3(), []string{"rabbitmq3"}},
		{ServiceBus(), []string{"service-bus", productServiceBus}},
	}
}

// set sets the value for a word, or returns an error that lists the choices.
func (v vocabulary[T]) set(to *T, what, text string) error {
	var zero T
	plain := strings.NewReplacer("-", "", "_", "", " ", "").Replace
	given := cmp.Or(plain(strings.TrimSpace(text)), text)
	var choices []string
	for _, row := range v {
		for _, word := range row.words {
			if strings.EqualFold(given, plain(word)) {
				*to = row.value
				return nil
			}
		}
		if row.value != zero {
			choices = append(choices, row.words[0])
		}
	}
	return invalid(what, quote(text), "want one of "+strings.Join(choices, ", "))
}
