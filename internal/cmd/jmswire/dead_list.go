package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/amqpjms/amqpjms"
)

// deadList prints the letters of a dead-letter queue, and removes none.
func deadList(s streams, args []string) int {
	r := newDeadRun(s, "dead list", "print one JSON object per letter, on one line, with the whole message")
	if code, ok := r.parse(args); !ok {
		return code
	}
	shown := 0
	err := r.use(r.lettersRead, func(ctx context.Context, c *amqpjms.Client) error {
		from := amqpjms.Consumer{Peer: c.Peer(), Destination: r.queue.destination}
		return c.DeadLetters(ctx, from.Destination, func(l amqpjms.Letter) (err error) {
			n := r.read.Add(1)
			if !r.selected.match(l) {
				return nil
			}
			shown++
			if r.asJSON {
				in := input{file: fmt.Sprintf("%v #%d", from.Destination, n), msg: l.Encoded()}
				_, err = s.stdout.Write(letterJSON(l, in, receiver{from, time.Now()}))
			} else {
				_, err = s.stdout.Write(letterLine(l))
			}
			return err
		})
	})
	switch read := int(r.read.Load()); {
	case err != nil && read > 0:
		err = fmt.Errorf("the list may be incomplete: %w", err)
	case err != nil:
	case r.selected.isEmpty():
		s.errorf("%v: %s, none removed", r.queue.destination, letters(read))
	default:
		s.errorf("%v: %d of %s selected, none removed", r.queue.destination, shown, letters(read))
	}
	return r.finish(err)
}

const letterTime = "2006-01-02T15:04:05.000Z"

// letterLine returns a letter's id, followed by what is known of it.
//
// The line starts with the letter's id, and omits what the letter does not say. It has origin if a replay would use another
// name than source, and the start of the body if that is text. Ids and sources are percent-encoded where a shell could
// misread them, and a letter without a message id gets one that starts with hash:. In JSON, what is unknown is null.
func letterLine(l amqpjms.Letter) []byte {
	line := []byte(letterID(l))
	if !l.Time.IsZero() {
		line = fmt.Appendf(line, " time=%s", l.Time.UTC().Format(letterTime))
	}
	if l.Source != "" {
		line = fmt.Appendf(line, " source=%s", asWord(l.Source))
	}
	switch {
	case l.Origin.IsZero():
		line = append(line, " (no known origin)"...)
	case l.Origin.Name != l.Source:
		line = fmt.Appendf(line, " origin=%s", asWord(l.Origin.Name))
	}
	if l.Reason != "" {
		line = fmt.Appendf(line, " reason=%q", l.Reason)
	}
	if l.Caution != "" {
		line = fmt.Appendf(line, " caution=%q", l.Caution)
	}
	if _, err := (input{msg: l.Encoded()}).parse(); err != nil {
		line = fmt.Appendf(line, " malformed=%q", err)
	} else if body, err := l.Payload(); err == nil && utf8.Valid(body) {
		line = fmt.Appendf(line, " body=%s", quote(string(body)))
	}
	return append(line, '\n')
}

// letterJSON returns what is known of a letter, with its message as browse prints it.
func letterJSON(l amqpjms.Letter, in input, to receiver) []byte {
	orNull := func(text string, isKnown bool) any {
		if !isKnown {
			return nil
		}
		return text
	}
	o := object{
		{"id", letterID(l)},
		{"time", orNull(l.Time.UTC().Format(letterTime), !l.Time.IsZero())},
		{"source", orNull(l.Source, l.Source != "")},
		{"origin", orNull(l.Origin.Name, !l.Origin.IsZero())},
		{"reason", orNull(l.Reason, l.Reason != "")},
		{"caution", orNull(l.Caution, l.Caution != "")},
	}
	m, err := in.parse()
	if err != nil {
		return encodeJSON(append(o, member{"message", errorValue(err)}))
	}
	sections, _ := sectionsOf(&m) // the body and the problems show that error
	message := showJSON(view{in, &m, sections, jmsOf(&m, sections, to), amqpjms.Check(in.msg, to.Peer)})
	return encodeJSON(append(o, member{"message", json.RawMessage(message)}))
}
