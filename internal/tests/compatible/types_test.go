package compatible

import (
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
)

// Receiver is the name under which some stored values hold a Consumer.
type Receiver = amqpjms.Consumer

// embedders returns, for each type that a program can store, a struct that embeds it. Own is the
// field that a promoted method would hide from an encoder.
func embedders() []any {
	return []any{
		struct {
			amqpjms.Answer
			Own int
		}{},
		struct {
			amqpjms.Body
			Own int
		}{},
		struct {
			amqpjms.Change
			Own int
		}{},
		struct {
			amqpjms.CharRewriter
			Own int
		}{},
		struct {
			amqpjms.ConsumeOptions
			Own int
		}{},
		struct {
			amqpjms.Consumer
			Own int
		}{},
		struct {
			amqpjms.ConsumerStatus
			Own int
		}{},
		struct {
			amqpjms.Correlation
			Own int
		}{},
		struct {
			amqpjms.DelayForm
			Own int
		}{},
		struct {
			amqpjms.DelayRequest
			Own int
		}{},
		struct {
			amqpjms.DeliveryMode
			Own int
		}{},
		struct {
			amqpjms.Described
			Own int
		}{},
		struct {
			amqpjms.Destination
			Own int
		}{},
		struct {
			amqpjms.DestinationKind
			Own int
		}{},
		struct {
			amqpjms.Editor
			Own int
		}{},
		struct {
			amqpjms.Entry
			Own int
		}{},
		struct {
			amqpjms.Forwarder
			Own int
		}{},
		struct {
			amqpjms.GroupArguments
			Own int
		}{},
		struct {
			amqpjms.GroupCounts
			Own int
		}{},
		struct {
			amqpjms.GroupKey
			Own int
		}{},
		struct {
			amqpjms.GroupOptions[int]
			Own int
		}{},
		struct {
			amqpjms.Header
			Own int
		}{},
		struct {
			amqpjms.ID
			Own int
		}{},
		struct {
			amqpjms.IDForm
			Own int
		}{},
		struct {
			amqpjms.JavaObject
			Own int
		}{},
		struct {
			amqpjms.Letter
			Own int
		}{},
		struct {
			amqpjms.Link
			Own int
		}{},
		struct {
			amqpjms.Message
			Own int
		}{},
		struct {
			amqpjms.MessageKind
			Own int
		}{},
		struct {
			amqpjms.Opt[int]
			Own int
		}{},
		struct {
			amqpjms.Outcome
			Own int
		}{},
		struct {
			amqpjms.Peer
			Own int
		}{},
		struct {
			amqpjms.Problem
			Own int
		}{},
		struct {
			amqpjms.Producer
			Own int
		}{},
		struct {
			amqpjms.PropertiesField
			Own int
		}{},
		struct {
			amqpjms.RawMessage
			Own int
		}{},
		struct {
			amqpjms.RawValue
			Own int
		}{},
		struct {
			Receiver
			Own int
		}{},
		struct {
			amqpjms.Section
			Own int
		}{},
		struct {
			amqpjms.SectionKind
			Own int
		}{},
		struct {
			amqpjms.ResendOptions
			Own int
		}{},
		struct {
			amqpjms.Selector
			Own int
		}{},
		struct {
			amqpjms.SendResult
			Own int
		}{},
		struct {
			amqpjms.Stamp
			Own int
		}{},
		struct {
			amqpjms.Status
			Own int
		}{},
		struct {
			amqpjms.Value
			Own int
		}{},
		struct {
			amqpjmstest.Broker
			Own int
		}{},
	}
}
