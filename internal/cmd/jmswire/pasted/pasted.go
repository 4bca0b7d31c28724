// Package pasted reads AMQP bytes in the forms in which programs print them and people save them.
// docs/jmswire.md lists the forms.
//
// The same text can be valid in several forms: 53 is a decimal and a hex number, and the offsets of a
// dump are hex digits. The right form is the one in which the bytes start like AMQP.
//
// # Details and limits
//
// Quotes around the bytes are ignored, and so are Markdown fences and lines that start with ";", "#", "// " or "$ ".
// Text must be UTF-8, or UTF-16 with a byte order mark, and can have any line ends.
//
// jmswire joins a message that spans several frames, and skips frames of other kinds. An empty message needs its
// transfer frame. If a trace truncates the payload, browse the queue instead.
//
// Several dumps in a file must each start at offset 0. These cannot be read: od -a, several formats of od at once, rows
// of more than 4,096 characters, and * lines that expand beyond 16 MiB. With od -c, keep the offsets, or a row can be skipped.
//
// Text in any other encoding is unsupported, because jmswire does not guess at encodings.
package pasted

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// A Form is a way of writing bytes. The zero Form means that it is detected.
//
// Hex can also be written 00-53-77, and a comment runs from ; to the end of its line. A dump can have * lines or
// little-endian words. A list can be Java's new byte[] {0, 83, (byte) 0xa1}, or the output of xxd -i. Base64 can use either
// alphabet, with or without padding. Of a trace, only the transfers are read. Node.js output can also be a Uint8Array, an
// ArrayBuffer, or a Buffer's JSON with its keys in either order.
type Form string

// The forms.
const (
	Binary  Form = "binary"
	Hex     Form = "hex"
	Dump    Form = "dump"
	List    Form = "list"
	Base64  Form = "base64"
	Escaped Form = "escaped"
	Trace   Form = "trace"
	Node    Form = "node"
)

// Forms returns all forms.
func Forms() []Form { return []Form{Binary, Hex, Dump, List, Base64, Escaped, Trace, Node} }

// A Piece is a run of bytes from a file, or the reason why it cannot be read.
type Piece struct {
	Line  int // where it starts, or 0 if it is the whole file
	Bytes []byte
	Err   error
}

// Read returns the pieces of a file, at least one. In forms that do not say where a piece ends, whole
// has all lines as one piece, and lines has the alternative: a piece for each line.
func Read(data []byte, form Form) (whole, lines []Piece) {
	if len(data) > 0 && (form == Binary || form == "" && startsAMQP(data)) {
		return []Piece{{Bytes: data}}, nil
	}
	text, err := Text(data)
	if err != nil {
		return []Piece{{Err: fmt.Errorf("%w; for raw bytes, use -form binary", err)}}, nil
	}
	all := contentLines(text)
	if len(all) == 0 {
		return []Piece{{Err: errors.New("empty input")}}, nil
	}
	b, err := decode(all, form)
	undecided := form == "" && (err != nil || !startsAMQP(b))
	switch {
	case form == Trace || undecided && isTrace(all):
		return readTrace(all), nil
	case form == Dump || undecided && isDump(all):
		return readDumps(all), nil
	case form == Node || undecided && isNode(all):
		return readNode(all)
	case undecided && err != nil && isJSONObject(all):
		return []Piece{{Err: errors.New(`got JSON without a Buffer: want {"type":"Buffer","data":[...]}, or take the bytes out with jq -r`)}}, nil
	}
	for _, l := range all {
		b, err := decode([]line{{text: l.text}}, form)
		lines = append(lines, Piece{l.number, b, err})
	}
	return []Piece{{Bytes: b, Err: err}}, lines
}

// isJSONObject reports whether the lines start with a JSON object.
func isJSONObject(lines []line) bool {
	var text bytes.Buffer
	for _, l := range lines {
		text.WriteString(l.text)
	}
	var object map[string]json.RawMessage
	return json.NewDecoder(&text).Decode(&object) == nil && object != nil
}

// decode reads lines in a form without offsets. Each decoder returns the bytes before its error, so
// that the error can be that of the form that fits best. Text that fits no form counts as hex.
func decode(lines []line, form Form) (best []byte, bestErr error) {
	first := true
	for _, d := range []struct {
		form   Form
		decode func([]line) ([]byte, error)
	}{{Hex, decodeHex}, {Base64, decodeBase64}, {Escaped, decodeEscaped}, {List, decodeList}} {
		if form != "" && form != d.form {
			continue
		}
		b, err := d.decode(lines)
		fits := startsAMQP(b)
		if fits && err == nil {
			return b, nil
		}
		if first || fits && (!startsAMQP(best) || len(b) > len(best)) {
			best, bestErr, first = b, err, false
		}
	}
	if !startsAMQP(best) && startsWithDoubledEscape.MatchString(lines[0].text) {
		return nil, errors.New("the backslashes are doubled, as in a JSON log: take the text out with jq -r, or halve them")
	}
	if bestErr != nil {
		return nil, bestErr
	}
	if len(best) == 0 {
		return nil, errors.New("empty input")
	}
	return best, nil
}

// contentLines returns the lines that are not blank, comments, shell prompts or Markdown fences.
func contentLines(text string) (lines []line) {
next:
	for i, l := range strings.Split(text, "\n") {
		trimmed := strings.TrimFunc(l, isSpace)
		for _, mark := range []string{";", "#", "// ", "$ ", "```"} { // base64 can start with //
			if trimmed == "" || strings.HasPrefix(trimmed, mark) {
				continue next
			}
		}
		lines = append(lines, line{i + 1, l})
	}
	return lines
}
