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

// decodeState is the reverse of encodeState. It returns nil for what go-amqp does not know, or must not
// decode. A rejection that is nested too deep loses only its info.
func decodeState(b []byte) (state amqp.DeliveryState) {
	r := wire.NewReader(b)
	if code, _ := r.Descriptor(); code == stateAccepted {
		return &amqp.StateAccepted{}
	}
	if checkDepth(b, len(b)) != nil {
		b = withoutInfo(b)
		if checkDepth(b, len(b)) != nil {
			return nil
		}
	}
	defer func() { _ = recover() }() // go-amqp panics on some map keys
	var m amqp.Message
	if m.UnmarshalBinary(append(wire.AppendDescriptor(nil, sectionValue), b...)) == nil {
		state, _ = m.Value.(amqp.DeliveryState)
	}
	return state
}

// withoutInfo returns a rejection with only the condition and description of its error. It returns any
// other state unchanged.
func withoutInfo(state []byte) []byte {
	r := wire.NewReader(state)
	code, _ := r.Descriptor()
	r.List()
	errorCode, _ := r.Descriptor()
	r.List()
	condition, description := r.Value(), r.Value()
	if code != stateRejected || r.Err() != nil {
		return state
	}
	return appendComposite(nil, code, appendComposite(nil, errorCode, condition, description))
}

// checkDepth returns an error if a value of the peer may be nested too deep for go-amqp, which decodes any
// depth, and prints it in quadratic time. go-amqp ignores some wrong sizes, so a malformed value passes only
// if it is small. size counts all the bytes that go-amqp gets with the value.
func checkDepth(value []byte, size int) error {
	r := wire.NewReader(value)
	r.Walk()
	if err := r.Err(); err != nil && (err.Err == wire.ErrTooDeep || size > MinFrame) {
		return err.Err
	}
	return nil
}
