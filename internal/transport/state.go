package transport

import (
	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// plainAccepted is the encoded outcome accepted [amqp 3.4.2].
const plainAccepted = "\x00\x53\x24\x45"

// encodeState has go-amqp encode an outcome, which it does only as the body of a message.
func encodeState(state amqp.DeliveryState) ([]byte, error) {
	b, err := (&amqp.Message{Value: state}).MarshalBinary()
	r := wire.NewReader(b)
	r.Descriptor()
	return r.Remaining(), err
}

// decodeState is the reverse of encodeState. It returns nil for what go-amqp does not know.
func decodeState(b []byte) (state amqp.DeliveryState) {
	r := wire.NewReader(b)
	if code, _ := r.Descriptor(); code == stateAccepted {
		return &amqp.StateAccepted{}
	}
	defer func() { _ = recover() }() // go-amqp panics on some map keys
	var m amqp.Message
	if m.UnmarshalBinary(append(wire.AppendDescriptor(nil, sectionValue), b...)) == nil {
		state, _ = m.Value.(amqp.DeliveryState)
	}
	return state
}
