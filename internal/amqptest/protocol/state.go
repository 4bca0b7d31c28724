package protocol

import "github.com/amqpjms/amqpjms/internal/wire"

// An Outcome is the descriptor of a delivery's outcome [amqp 3.4] [amqp 4.5.5], or 0 for none.
type Outcome uint64

// The outcomes. Declared answers a declare.
const (
	Accepted Outcome = 0x24
	Rejected Outcome = 0x25
	Released Outcome = 0x26
	Modified Outcome = 0x27
	Declared Outcome = 0x33

	received Outcome = 0x23 // a state that is not yet an outcome
)

const (
	describesError       = 0x1d
	describesDeclare     = 0x31
	describesTransaction = 0x34
)

func (o Outcome) String() string {
	return map[Outcome]string{0: "no outcome", Accepted: "accepted", Rejected: "rejected", Released: "released", Modified: "modified", Declared: "declared"}[o]
}

// A State is a delivery state.
type State struct {
	Outcome
	Transaction               string // the id of the one that the outcome is in, or that is declared
	Condition, Description    string // of a rejection; without a Condition it has no error
	Failed, UndeliverableHere bool   // of modified
}

// ParseState reads an encoded state, without the error of a rejection.
func ParseState(b []byte) State {
	fields, _ := fieldsOf(b)
	switch code := descriptorOf(b); code {
	case describesTransaction:
		s := ParseState(at(fields, 1))
		s.Transaction = binaryOf(at(fields, 0))
		return s
	default:
		return State{Outcome: Outcome(code), Failed: isTrue(at(fields, 0)), UndeliverableHere: isTrue(at(fields, 1))}
	}
}

// Encode returns the encoded state, or nil for the zero State.
func (s State) Encode() (b []byte) {
	switch {
	case s.Outcome == Declared:
		return composite(uint64(Declared), wire.AppendBinary(nil, s.Transaction))
	case s.Outcome == Rejected && s.Condition != "":
		var description []byte
		if s.Description != "" {
			description = wire.AppendString(nil, s.Description)
		}
		b = composite(uint64(Rejected), composite(describesError, wire.AppendSymbol(nil, s.Condition), description))
	case s.Failed || s.UndeliverableHere:
		b = composite(uint64(Modified), wire.AppendBoolean(nil, s.Failed), wire.AppendBoolean(nil, s.UndeliverableHere))
	case s.Outcome != 0:
		b = append(wire.AppendDescriptor(nil, uint64(s.Outcome)), emptyList)
	}
	if s.Transaction != "" {
		return InTransaction(s.Transaction, b)
	}
	return b
}

// InTransaction returns the transactional state [amqp 4.5.6] with an encoded outcome, which may be nil.
func InTransaction(id string, outcome []byte) []byte {
	return composite(describesTransaction, wire.AppendBinary(nil, id), outcome)
}

// Failure returns an encoded error. The values of info are encoded.
func Failure(condition string, info map[string][]byte) []byte {
	return composite(describesError, wire.AppendSymbol(nil, condition), nil, Fields(info))
}

// Explained returns an encoded error with a description.
func Explained(condition, description string) []byte {
	return composite(describesError, wire.AppendSymbol(nil, condition), wire.AppendString(nil, description))
}

// A Control is a message to a coordinator: a declare, or else a discharge [amqp 4.5].
type Control struct {
	Declare     bool
	Transaction string
	Fail        bool // roll back
}

// ParseControl reads a message to a coordinator.
func ParseControl(message []byte) Control {
	r := wire.NewReader(message)
	r.Descriptor() // amqp-value
	fields, _ := fieldsOf(r.Remaining())
	return Control{descriptorOf(r.Remaining()) == describesDeclare, binaryOf(at(fields, 0)), isTrue(at(fields, 1))}
}
