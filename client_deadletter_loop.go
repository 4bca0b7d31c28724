package amqpjms

import (
	"slices"

	"github.com/amqpjms/amqpjms/internal/selector"
)

// A letterLoop is a consumer's source, and a dead-letter queue whose messages reach that source.
type letterLoop struct{ from, dead Destination }

// warnOfOwnLetters warns, once per connection and pair of names, if the consumer will receive its own dead letters. It
// cannot refuse, because such a program works until it gives up on a message, and a broker's wildcards can be configured.
func (s *consumption) warnOfOwnLetters() {
	loop := letterLoop{s.from.Destination, s.options.DeadLetter}
	closesLoop := func(p *Peer) bool { return p.reaches(loop.dead, loop.from) }
	if loop.dead.IsZero() || !s.conn.has(closesLoop) || loop.isBrokenBy(s.from.Selector) {
		return
	}
	_, warned := s.conn.warned.LoadOrStore(loop, nil)
	if !warned {
		s.conn.log.Warn("amqpjms: the consumer also receives its own dead letters, so they can loop forever: "+
			"choose a dead-letter queue that the consumer does not receive from (ConsumeOptions.DeadLetter); see docs/wildcards.md",
			"from", loop.from.brief(), "to", loop.dead.brief())
	}
}

// isBrokenBy reports whether a selector excludes the letters. It has selected the originals, so it must test something
// in which a letter differs. A selector that does so in a broker's own syntax gets the benefit of the doubt.
func (l letterLoop) isBrokenBy(text string) bool {
	inLetter := func(name string) Value {
		switch name {
		case propertyDeadLetterReason, propertyDeadLetterSentTo:
			return ValueOf(name, "some text")
		case propertyDeadLetterSource:
			return ValueOf(name, l.from.written())
		case "AMQAddress", "JMSDestination":
			return ValueOf(name, l.dead.written())
		}
		return Value{}
	}
	if !slices.ContainsFunc(selector.OutlineOf(text).Names, func(name string) bool { return inLetter(name).Exists() }) {
		return false
	}
	parsed, err := ParseSelector(text)
	if err != nil {
		return true
	}
	// The original's own properties are not known. If they are absent, a comparison is unknown, but IS NOT NULL is false.
	// A selector that needs particular values, or only some of the properties, can fail both tests, and then gets no warning.
	ifAbsent, _ := parsed.EvaluateFunc(inLetter)
	ifPresent, _ := parsed.EvaluateFunc(func(name string) Value {
		if v := inLetter(name); v.Exists() {
			return v
		}
		return ValueOf(name, "some text")
	})
	return ifAbsent == Some(false) && ifPresent == Some(false)
}
