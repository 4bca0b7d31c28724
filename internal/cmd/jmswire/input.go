package main

import (
	"fmt"
	"slices"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/cmd/jmswire/pasted"
)

// An input is a message and its origin.
type input struct {
	file string
	line int // where its text starts, or 0 for binary input or a single message
	msg  []byte
	err  error // error of the text
}

// where returns the input's origin for error messages.
func (in input) where() string {
	if in.line > 0 {
		return fmt.Sprintf("%s: line %d", oneLine(in.file), in.line)
	}
	return oneLine(in.file)
}

// parse parses the message.
func (in input) parse() (m amqpjms.RawMessage, err error) {
	if in.err != nil {
		return m, in.err
	}
	err = m.Parse(in.msg)
	return m, err
}

// A layout is the way in which lines form messages.
type layout int

const (
	guess layout = iota
	onePerLine
	allOne
)

// A reading says how files are read.
//
// If every line is a complete message, each is read separately, unless -lines says otherwise. Text that fits no form is read
// as hex, and incomplete or ambiguous input is an error. An xxd dump is safest, with all rows and no network packet headers.
type reading struct {
	form   pasted.Form
	layout layout
}

// messages returns the messages in the contents of a file.
func (r reading) messages(file string, data []byte) []input {
	whole, lines := r.read(file, data, pasted.Piece.Messages)
	if len(lines) > 0 && (r.layout == onePerLine || r.layout == guess && areMessages(lines, whole)) {
		return lines
	}
	return whole
}

// attaches returns the attaches in the contents of a file.
func (r reading) attaches(file string, data []byte) []input {
	whole, lines := r.read(file, data, pasted.Piece.Attaches)
	if len(lines) > 0 && (r.layout == onePerLine || r.layout == guess && areAttaches(lines, whole)) {
		return lines
	}
	return whole
}

// read returns both results of pasted.Read, taken out of their frames.
func (r reading) read(file string, data []byte, unframe func(pasted.Piece) []pasted.Piece) (whole, lines []input) {
	inputs := func(pieces []pasted.Piece) (all []input) {
		for _, framed := range pieces {
			for _, p := range unframe(framed) {
				all = append(all, input{file, p.Line, p.Bytes, p.Err})
			}
		}
		return all
	}
	w, l := pasted.Read(data, r.form)
	return inputs(w), inputs(l)
}

// areMessages guesses whether each line is a message, and not only all together.
func areMessages(lines, whole []input) bool {
	switch {
	case len(lines) == 1:
		return false
	case every(lines, input.hasBody): // messages with only data would also form one together
		return true
	case every(whole, input.isMessage):
		return false
	}
	return slices.ContainsFunc(lines, input.isMessage) || every(lines, input.startsDescribed)
}

// areAttaches guesses whether each line is an attach.
func areAttaches(lines, whole []input) bool {
	if len(lines) == 1 || whole[0].err != nil {
		return true
	}
	return !every(whole, input.isAttach) && (slices.ContainsFunc(lines, input.isAttach) || every(lines, input.startsDescribed))
}

func every(inputs []input, is func(input) bool) bool {
	return !slices.ContainsFunc(inputs, func(in input) bool { return !is(in) })
}

// isMessage reports whether the input is a complete message.
func (in input) isMessage() bool {
	m, err := in.parse()
	if err == nil {
		_, err = sectionsOf(&m)
	}
	return err == nil
}

// hasBody reports whether the input is a complete message with a body.
func (in input) hasBody() bool {
	m, _ := in.parse()
	return len(m.Body) > 0 && in.isMessage()
}

func (in input) isAttach() bool {
	_, err := amqpjms.ParseAttach(in.msg)
	return in.err == nil && err == nil
}

func (in input) startsDescribed() bool { return len(in.msg) > 0 && in.msg[0] == 0 } // [amqp 1.2]
