package main

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/selector"
)

// selects is the command select. It prints which messages a selector matches, and for each
// condition joined by AND, OR and NOT its value and those of its names.
func selects(s streams, args []string) int {
	flags := s.flags("select")
	reading := readingFlags(flags)
	var consumer amqpjms.Consumer
	flags.BoolFunc("persistent", "read messages without durable as PERSISTENT (default: NON_PERSISTENT)", func(v string) error {
		on, err := strconv.ParseBool(v)
		consumer.NodeDefault = amqpjms.NonPersistent
		if on {
			consumer.NodeDefault = amqpjms.Persistent
		}
		return err
	})
	code, ok := parse(flags, args)
	if !ok {
		return code
	}
	if flags.NArg() == 0 {
		s.errorf("select needs a selector")
		return exitUsage
	}
	parsed, err := amqpjms.ParseSelector(flags.Arg(0))
	if err != nil {
		s.aboutSelector(flags.Arg(0)).errorf("%v", err)
		return exitUsage
	}
	conditions, err := conditionsOf(flags.Arg(0))
	if err != nil {
		s.errorf("%v", err)
		return exitUsage
	}
	for in, m := range s.messages(flags.Args()[1:], *reading, &code) {
		text := showSelected(in.where(), parsed, conditions, consumer.ViewRaw(m, time.Time{}))
		if c := s.print("", text); c != exitOK {
			return c
		}
	}
	return code
}

// A condition is a condition joined by AND, OR or NOT.
type condition struct {
	selector amqpjms.Selector
	names    []selector.Name
}

func conditionsOf(text string) ([]condition, error) {
	e, err := selector.Parse(text)
	if err != nil {
		return nil, err
	}
	var conditions []condition
	for _, c := range e.Conditions() {
		one, err := selector.Parse(c)
		if err != nil {
			return nil, err
		}
		parsed, err := amqpjms.ParseSelector(c)
		if err != nil {
			return nil, err
		}
		conditions = append(conditions, condition{parsed, one.Names()})
	}
	return conditions, nil
}

// showSelected returns the result of a selector for a message.
func showSelected(where string, s amqpjms.Selector, conditions []condition, view amqpjms.View) []byte {
	var b bytes.Buffer
	word := "not selected"
	if s.Matches(view) {
		word = "selected"
	}
	fmt.Fprintf(&b, "%s: %s: %s\n", where, word, truthText(s, view))
	w := columns(&b)
	for _, c := range conditions {
		word := truthText(c.selector, view)
		if _, err := c.selector.Evaluate(view); err != nil {
			word = "error" // the name's value is an error
		}
		fmt.Fprintf(w, "  %s\t%s", oneLine(c.selector.String()), word)
		for i, n := range c.names {
			fmt.Fprintf(w, "%s%s = %s", map[bool]string{true: "\t", false: ", "}[i == 0], n.Text, oneLine(namedValue(view, n)))
		}
		fmt.Fprintln(w)
	}
	w.Flush()
	return b.Bytes()
}

// truthText returns the value of a selector, or its error.
func truthText(s amqpjms.Selector, view amqpjms.View) string {
	v, err := s.Evaluate(view)
	if err != nil {
		return "error: " + err.Error()
	}
	if b, ok := v.Get(); ok {
		return strconv.FormatBool(b)
	}
	return "unknown"
}

// namedValue returns the value of a name.
func namedValue(view amqpjms.View, n selector.Name) string {
	p := view.Property(n.Text)
	if n.Field == selector.Property {
		p = view.ApplicationProperty(n.Text)
	}
	raw, err := p.Raw()
	if err != nil {
		return show(errorValue(err))
	}
	return show(valueOf(raw))
}
