package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/golden"
)

// A view has the parts of a message that are shown.
type view struct {
	in       input
	raw      *amqpjms.RawMessage
	sections []section // up to an error in the body
	jms      jmsMessage
	problems []amqpjms.Problem
}

// showText returns the text output.
func showText(v view) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s: message of %d bytes\n", v.in.where(), len(v.in.msg))
	w := columns(&b)
	if v.raw.HeaderSection == nil {
		fmt.Fprint(w, "header\tnone\n")
	}
	for _, s := range v.sections {
		writeSection(w, v.raw, s, false)
	}
	fmt.Fprint(w, "JMS\n")
	writeJMS(w, v.jms)
	w.Flush() // writing to b cannot fail
	if len(v.problems) > 0 {
		fmt.Fprint(&b, "Problems\n")
		w = columns(&b)
		writeProblems(w, v.problems)
		w.Flush()
	}
	return b.Bytes()
}

// columns returns a writer that aligns two columns, the first wide enough for most names.
func columns(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 28, 0, 2, ' ', 0) }

func writeSection(w io.Writer, m *amqpjms.RawMessage, s section, withBytes bool) {
	fmt.Fprintf(w, "%v\tat %d, %d bytes\n", s.Kind, s.Offset, len(s.Bytes))
	if withBytes {
		for row := range slices.Chunk(s.Bytes, 16) {
			fmt.Fprintf(w, "\t% x\n", row)
		}
	}
	entries, err := s.entries(m)
	for _, e := range entries {
		v := show(e.value)
		if e.value.Type == "null" && s.Kind == amqpjms.SectionHeader {
			v = "unset"
		}
		fmt.Fprintf(w, "  %s\t%s\n", s.nameOf(e), v)
	}
	if err != nil {
		fmt.Fprintf(w, "  \t%s\n", show(errorValue(err)))
	}
}

// nameOf returns the name of an entry. It omits the type of a key if it is the expected one.
func (s section) nameOf(e entry) string {
	want := "symbol" // [amqp 3.2.10]
	if s.Kind == amqpjms.SectionApplicationProperties {
		want = "string" // [amqp 3.2.5]
	}
	return nameText(e.name, want)
}

// nameText returns a name, without its type if expected and without unnecessary quotes.
func nameText(v value, want string) string {
	name, _ := v.V.(string)
	if v.Type != "text" && (v.Type != want || name == "" || len(name) > most || strings.ContainsFunc(name, odd)) {
		return show(v)
	}
	return name
}

// odd reports whether a name with r needs quotes.
func odd(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.:/$@", r)
}

// writeJMS writes a message as JMS reads it, without properties that are absent.
func writeJMS(w io.Writer, j jmsMessage) {
	kind := show(j.kind)
	if j.kind.Type != "error" {
		kind, _ = j.kind.V.(string)
	}
	fmt.Fprintf(w, "  type\t%s\n", kind)
	for _, f := range j.fields {
		note := ""
		if f.note != "" {
			note = " (" + f.note + ")"
		}
		fmt.Fprintf(w, "  %s\t%s%s\n", f.name, show(f.value), note)
	}
	for _, f := range j.special {
		if f.exists.V != false {
			fmt.Fprintf(w, "  %s\t%s\n", f.name, show(f.value))
		}
	}
	if len(j.properties) > 0 || j.namesErr != nil {
		fmt.Fprint(w, "  properties\n")
	}
	for _, p := range j.properties {
		fmt.Fprintf(w, "    %s\t%v\n", nameText(text("string", p.name), "string"), p)
	}
	if j.namesErr != nil {
		fmt.Fprintf(w, "    \t%s\n", show(errorValue(j.namesErr)))
	}
	fmt.Fprintf(w, "  body\t%s\n", show(j.body))
}

// String returns the value of a property, and in parentheses the results of other getters.
func (p property) String() string {
	var as []string
	for _, v := range []value{p.asString, p.asLong} {
		if v.Type != p.value.Type && v.Type != "error" && v.Type != "null" {
			as = append(as, show(v))
		}
	}
	if len(as) == 0 {
		return show(p.value)
	}
	return show(p.value) + " (" + strings.Join(as, ", ") + ")"
}

// writeProblems writes the problems of a message. Those that differ only in the peer share a line.
func writeProblems(w io.Writer, problems []amqpjms.Problem) {
	for len(problems) > 0 {
		p, n := problems[0], 1
		for n < len(problems) && problems[n].In == p.In && problems[n].What == p.What {
			p.Who += ", " + problems[n].Who
			n++
		}
		problems = problems[n:]
		fmt.Fprintf(w, "  %s\t%s: %s\n", oneLine(p.In), p.Who, oneLine(p.What))
	}
}

// showJSON returns the JSON output: JMS's fields by name, JMS's properties under "special", and the
// rest under lower-case keys.
//
// The member special has the JMS-defined properties, and propertiesAsString and propertiesAsLong have the others as those
// getters return them. input has the file, and the line if the file is read line by line; for browse, file has the queue and
// the message number. Timestamps are milliseconds since 1970. A float is a string as Java prints it, with its bits, a map is
// an array of pairs, and a destination has a kind and a name. An unreadable value is {"t": "error", "message": reason}.
func showJSON(v view) []byte {
	m, j := v.raw, v.jms
	var o object
	if j.kind.Type == "error" {
		o.add("type", j.kind)
	} else {
		o.add("type", j.kind.V)
	}
	for _, f := range j.fields {
		o.add(f.name, f.value)
	}
	special, properties, asString, asLong := object{}, object{}, object{}, object{}
	for _, f := range j.special {
		special.add(f.name, object{{"exists", f.exists}, {"value", f.value}})
	}
	for _, p := range j.properties {
		properties.add(p.name, p.value)
		asString.add(p.name, p.asString)
		asLong.add(p.name, p.asLong)
	}
	o.add("special", special)
	if j.namesErr != nil {
		o.add("propertyNames", errorValue(j.namesErr))
	} else {
		o.add("propertyNames", j.names)
	}
	o.add("properties", properties)
	o.add("propertiesAsString", asString)
	o.add("propertiesAsLong", asLong)
	o.add("body", j.body)
	problems := []object{}
	for _, p := range v.problems {
		problems = append(problems, object{{"in", p.In}, {"who", p.Who}, {"what", p.What}})
	}
	o.add("problems", problems)
	o.add("header", objectOf(headerFields(m.Header)))
	list := []object{}
	for _, s := range v.sections {
		one := object{{"name", s.Kind.String()}, {"offset", s.Offset}, {"size", len(s.Bytes)}}
		entries, err := s.entries(m)
		switch s.Kind {
		case amqpjms.SectionHeader: // shown above
		case amqpjms.SectionProperties:
			one.add("fields", objectOf(entries))
		case amqpjms.SectionData, amqpjms.SectionAMQPSequence, amqpjms.SectionAMQPValue:
			one.add("value", entries[0].value)
		default:
			pairs := []golden.Entry{}
			for _, e := range entries {
				pairs = append(pairs, golden.Entry{Key: e.name, Value: e.value})
			}
			one.add("value", value{Type: "map", V: pairs})
		}
		if err != nil {
			one.add("error", errorValue(err))
		}
		list = append(list, one)
	}
	o.add("sections", list)
	from := object{{"file", v.in.file}}
	if v.in.line > 0 {
		from.add("line", v.in.line)
	}
	o.add("input", from)
	return encodeJSON(o)
}

// An object is a JSON object with ordered members.
type object []member

type member struct {
	name  string
	value any
}

func (o *object) add(name string, v any) { *o = append(*o, member{name, v}) }

func objectOf(entries []entry) object {
	o := object{}
	for _, e := range entries {
		o.add(e.name.V.(string), e.value)
	}
	return o
}

// MarshalJSON encodes the members in order.
func (o object) MarshalJSON() ([]byte, error) {
	b := []byte{'{'}
	for i, m := range o {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, bytes.TrimSpace(encodeJSON(m.name))...)
		b = append(b, ':')
		b = append(b, bytes.TrimSpace(encodeJSON(m.value))...)
	}
	return append(b, '}'), nil
}

// encodeJSON returns v as a line. Its types must be valid in JSON.
func encodeJSON(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // v has only valid types
	}
	return b.Bytes()
}
