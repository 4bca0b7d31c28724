package amqpjms

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// A Setting reads and writes a value as words, for [flag.TextVar] and configuration files:
//
//	DeliveryMode     persistent, non-persistent
//	DestinationKind  queue, topic, temporary-queue, temporary-topic
//	Destination      a kind, "://" and a name, such as topic://news
//	Peer             artemis, activemq, broker-j, rabbitmq, rabbitmq3, service-bus, or their Product
//
// Case, hyphens, underscores and spaces matter only in the name of a destination. An empty text is
// the zero value. Modes and kinds can also be given as their numbers.
type Setting[T DeliveryMode | DestinationKind | Destination | Peer] struct {
	Value T
}

// MarshalText returns the words for the value. The error, a *[ValueError], is for a value that has
// none, such as a modified Peer or a Destination with an Address.
func (s Setting[T]) MarshalText() ([]byte, error) {
	var text string
	switch v := any(s.Value).(type) {
	case DeliveryMode:
		text = modeWords().format(v)
	case DestinationKind:
		text = kindWords().format(v)
	case Peer:
		text = peerWords().format(v)
	case Destination:
		if !v.IsZero() {
			text = kindWords().format(v.Kind) + "://" + v.Name
		}
	}
	var read Setting[T]
	if read.UnmarshalText([]byte(text)) != nil || read != s {
		return nil, invalid("setting", quote(fmt.Sprint(s.Value)), "cannot be written as words; use JSON")
	}
	return []byte(text), nil
}

// UnmarshalText reads the words for a value. On error, a *[ValueError], it leaves s unchanged.
func (s *Setting[T]) UnmarshalText(text []byte) (err error) {
	var value T
	switch v := any(&value).(type) {
	case *DeliveryMode:
		*v, err = modeWords().parse("delivery mode", string(text))
	case *DestinationKind:
		*v, err = kindWords().parse("kind of destination", string(text))
	case *Peer:
		*v, err = peerWords().parse("peer", string(text))
	case *Destination:
		*v, err = parseDestination(string(text))
	}
	if err == nil {
		s.Value = value
	}
	return err
}

// MarshalJSON returns the words for the value or, if it has none, the JSON of T.
func (s Setting[T]) MarshalJSON() ([]byte, error) {
	if text, err := s.MarshalText(); err == nil {
		return json.Marshal(string(text))
	}
	return json.Marshal(s.Value)
}

// UnmarshalJSON reads words, or the JSON of T, so that a field of type T can become a Setting.
func (s *Setting[T]) UnmarshalJSON(data []byte) error {
	if !bytes.HasPrefix(data, []byte(`"`)) {
		value := s.Value
		err := json.Unmarshal(data, &value)
		if err == nil {
			s.Value = value
		}
		return err
	}
	var text string
	if err := json.Unmarshal(data, &text); err != nil {
		return err
	}
	return s.UnmarshalText([]byte(text))
}

func parseDestination(text string) (Destination, error) {
	if text == "" {
		return Destination{}, nil
	}
	scheme, name, _ := strings.Cut(text, "://")
	kind, _ := kindWords().parse("", scheme)
	if !kind.valid() || name == "" {
		return Destination{}, invalid("destination", quote(text), "want queue://NAME or topic://NAME")
	}
	return kind.Named(name), checkText("destination", name)
}

// A vocabulary lists the words for each value of T. The first word of a value is the one written.
type vocabulary[T comparable] []struct {
	value T
	words []string
}

func modeWords() vocabulary[DeliveryMode] {
	return vocabulary[DeliveryMode]{
		{ModeUnset, []string{"", "unset", "0"}},
		{NonPersistent, []string{"non-persistent", "1"}},
		{Persistent, []string{"persistent", "2"}},
	}
}

func kindWords() vocabulary[DestinationKind] {
	return vocabulary[DestinationKind]{
		{UnknownKind, []string{"", "unknown", "0"}},
		{Queue, []string{"queue", "1"}},
		{Topic, []string{"topic", "2"}},
		{TemporaryQueue, []string{"temporary-queue", "3"}},
		{TemporaryTopic, []string{"temporary-topic", "4"}},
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

// format returns the word for a value, or "".
func (v vocabulary[T]) format(value T) string {
	for _, row := range v {
		if row.value == value {
			return row.words[0]
		}
	}
	return ""
}

// parse returns the value for a word, or an error that lists the choices.
func (v vocabulary[T]) parse(what, text string) (zero T, _ error) {
	plain := strings.NewReplacer("-", "", "_", "", " ", "").Replace
	given := strings.TrimSpace(text)
	if !strings.HasPrefix(given, "-") { // -1 is not 1
		given = plain(given)
	}
	var choices []string
	for _, row := range v {
		for _, word := range row.words {
			if strings.EqualFold(given, plain(word)) {
				return row.value, nil
			}
		}
		if row.value != zero {
			choices = append(choices, row.words[0])
		}
	}
	return zero, invalid(what, quote(text), "want one of "+strings.Join(choices, ", "))
}
