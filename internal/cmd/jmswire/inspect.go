package main

import (
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// inspect runs jmswire inspect.
func inspect(s streams, args []string) int {
	flags := s.flags("inspect")
	p := printerFlags(s, flags)
	reading := readingFlags(flags)
	to := receiver{received: time.Now()}
	flags.Func("received", "when the messages were received, in `milliseconds` since 1970; an expiration from a ttl counts from then (default: now)", func(v string) error {
		ms, err := strconv.ParseInt(v, 10, 64)
		to.received = time.UnixMilli(ms)
		return err
	})
	flags.Func("destination", "where the messages were received from, as `kind:name` or kind://name, with kind queue, topic, temporary-queue or temporary-topic; replaces a missing kind or destination (default: queue, no destination)", func(v string) (err error) {
		to.Destination, err = parseDestination(v)
		return err
	})
	peerFlag(flags, &to.Peer, "that sent or receives the messages")
	queuePrefix := flags.String("queue-prefix", "", "prefix of queue addresses (default: the peer's)")
	topicPrefix := flags.String("topic-prefix", "", "prefix of topic addresses (default: the peer's)")
	code, ok := parse(flags, args)
	if !ok {
		return code
	}
	flags.Visit(func(f *flag.Flag) { // the last flag counts
		switch f.Name {
		case "queue-prefix":
			to.Peer.QueuePrefix = *queuePrefix
		case "topic-prefix":
			to.Peer.TopicPrefix = *topicPrefix
		}
	})
	for in, m := range s.messages(flags.Args(), *reading, &p.code) {
		if err := p.show(in, m, to); err != nil {
			return s.fail(exitInput, err)
		}
	}
	return p.code
}

// A printer prints messages for inspect and browse.
//
// An invalid message produces one line on standard error, and the other messages are still printed. If only its body is
// invalid, the rest of it is printed too. Control characters are escaped in all output.
type printer struct {
	streams
	asJSON    bool
	separator string // before the next text
	code      int    // exitInput after an invalid message
}

// printerFlags adds the flag -json.
func printerFlags(s streams, flags *flag.FlagSet) *printer {
	p := &printer{streams: s}
	flags.BoolVar(&p.asJSON, "json", false, "print one JSON object per message, on one line")
	return p
}

// show prints a message. It returns an error only if it cannot write.
func (p *printer) show(in input, m *amqpjms.RawMessage, to receiver) error {
	sections, err := sectionsOf(m)
	if err != nil {
		p.invalid(in, err)
	}
	v := view{in, m, sections, jmsOf(m, sections, to), amqpjms.Check(in.msg, to.Peer)}
	if p.asJSON {
		_, err = p.stdout.Write(showJSON(v))
		return err
	}
	_, err = fmt.Fprintf(p.stdout, "%s%s", p.separator, showText(v))
	p.separator = "\n"
	return err
}

func (p *printer) invalid(in input, err error) {
	p.errorf("%s: %v", in.where(), err)
	p.code = exitInput
}

// parseDestination parses kind://name, kind:name or a kind alone.
func parseDestination(s string) (amqpjms.Destination, error) {
	var d amqpjms.Destination
	if d.Set(s) == nil && !d.IsZero() {
		return d, nil
	}
	word, name, _ := strings.Cut(strings.TrimRight(s, "\r\n"), ":")
	if d.Kind.Set(word) == nil && d.Kind != amqpjms.UnknownKind {
		return d.Kind.Named(name), nil
	}
	return amqpjms.Destination{}, errors.New("want queue, topic, temporary-queue or temporary-topic, and a name")
}

// A section is a section of a message, with methods to show it.
type section amqpjms.Section

// sectionsOf returns all sections of a message in order, up to an error.
func sectionsOf(m *amqpjms.RawMessage) ([]section, error) {
	var all []section
	for s, err := range m.Sections() {
		if err != nil {
			return all, err
		}
		all = append(all, section(s))
	}
	return all, nil
}

// An entry is a field, annotation, property or body.
type entry struct {
	name  value // plain text for a field, "" for a body
	value value
}

func field(name string, v value) entry { return entry{text("text", name), v} }

// entries returns the content of a section up to an error. A single invalid value is an entry with
// its error.
func (s section) entries(m *amqpjms.RawMessage) ([]entry, error) {
	r := wire.NewReader(s.Value)
	switch s.Kind {
	case amqpjms.SectionHeader:
		return headerFields(m.Header), nil
	case amqpjms.SectionProperties:
		return s.propertiesFields(&r)
	case amqpjms.SectionData, amqpjms.SectionAMQPSequence, amqpjms.SectionAMQPValue:
		return []entry{field("", decode(s.Value, s.valueOffset()))}, nil
	}
	return s.pairs(&r)
}

func (s section) isBody() bool {
	return s.Kind >= amqpjms.SectionData && s.Kind <= amqpjms.SectionAMQPValue
}

// valueOffset returns the offset of the section's value in the message.
func (s section) valueOffset() int { return s.Offset + len(s.Bytes) - len(s.Value) }

// headerFields returns the fields present in a header.
func headerFields(h amqpjms.Header) []entry {
	durable := null()
	if h.Mode != amqpjms.ModeUnset {
		durable = booleanValue(h.Mode == amqpjms.Persistent)
	}
	return []entry{
		field("durable", durable),
		field("priority", orNull(h.Priority, func(v uint8) value { return value{Type: "ubyte", V: uint64(v)} })),
		field("ttl", orNull(h.TTL, func(v uint32) value { return value{Type: "uint", V: uint64(v)} })),
		field("first-acquirer", orNull(h.FirstAcquirer, booleanValue)),
		field("delivery-count", orNull(h.DeliveryCount, func(v uint32) value { return value{Type: "uint", V: uint64(v)} })),
	}
}

// orNull returns the value of a field, or null if it is unset.
func orNull[T comparable](o amqpjms.Opt[T], as func(T) value) value {
	if v, ok := o.Get(); ok {
		return as(v)
	}
	return null()
}

// propertiesFields returns the fields present in the properties.
func (s section) propertiesFields(r *wire.Reader) (fields []entry, err error) {
	outer, n := r.List()
	for f := range amqpjms.PropertiesField(n) { // Parse has checked their number
		at := s.valueOffset() + r.Offset()
		if r.Null() {
			continue
		}
		v := r.Value()
		if r.Err() != nil {
			return fields, fmt.Errorf("%v %w", f, s.at(r))
		}
		fields = append(fields, field(f.String(), decode(v, at)))
	}
	r.Leave(outer)
	return fields, s.at(r)
}

// pairs returns the entries of a map section.
func (s section) pairs(r *wire.Reader) (pairs []entry, err error) {
	outer, n := r.Map()
	for range n {
		at := s.valueOffset() + r.Offset()
		k, v := r.Value(), r.Value()
		if r.Err() != nil {
			break
		}
		pairs = append(pairs, entry{decode(k, at), decode(v, at+len(k))})
	}
	r.Leave(outer)
	return pairs, s.at(r)
}

// at returns the error of a reader of the section's value, or nil.
func (s section) at(r *wire.Reader) error {
	if err := r.Err(); err != nil {
		return errorAt(s.valueOffset(), err)
	}
	return nil
}
