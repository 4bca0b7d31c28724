package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// shortTrace is the number of events that a failure prints.
const shortTrace = 40

// A trace holds the events of a run.
type trace struct {
	verbose bool // note frames too, and print everything
	events  []event

	// A short trace also has the events of these.
	alsoAbout   *message
	transaction string
}

// An event is formatted only if it is printed, so its arguments must not change.
type event struct {
	at      time.Duration
	subject string // a label, a transaction, or "" if it concerns all
	format  string
	args    []any
}

func (w *world) event(subject, format string, args ...any) {
	w.trace.events = append(w.trace.events, event{w.now(), subject, format, args})
}

func (w *world) traceFrame(socket, direction string, f protocol.Frame) {
	if w.trace.verbose && f.Name() != "" {
		w.event("", "    %s %s %s on channel %d, %d bytes", socket, direction, f.Name(), f.Channel(), len(f))
	}
}

// leadingTo returns the last events before a finding that concern all, or its message.
func (t *trace) leadingTo(f finding) string {
	if t.verbose {
		return format(t.events)
	}
	subjects := []string{"", t.transaction}
	for _, m := range []*message{f.about, t.alsoAbout} {
		if m != nil {
			label, _, _ := strings.Cut(m.label, ".")
			subjects = append(subjects, label)
		}
	}
	events := slices.DeleteFunc(slices.Clone(t.events[:f.events]), func(e event) bool {
		label, _, _ := strings.Cut(e.subject, ".") // of the input, for an output
		return !slices.Contains(subjects, label)
	})
	if len(events) > shortTrace {
		return format(events[:shortTrace/4]) + "...\n" + format(events[len(events)-shortTrace*3/4:])
	}
	return format(events)
}

func format(events []event) string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "%10.4f %s\n", e.at.Seconds(), strings.ReplaceAll(fmt.Sprintf(e.format, e.args...), "\n", "; "))
	}
	return b.String()
}

// A logTracer adds a Client's log to the trace, without the failures that the scenario has planned. The judge also learns
// from it of refused names and failed questions.
type logTracer struct{ client *client }

func (logTracer) Enabled(context.Context, slog.Level) bool { return true }
func (l logTracer) WithAttrs([]slog.Attr) slog.Handler     { return l }
func (l logTracer) WithGroup(string) slog.Handler          { return l }

func (l logTracer) Handle(_ context.Context, r slog.Record) error {
	var why string
	for a := range r.Attrs {
		if a.Key == "error" {
			why = a.Value.String()
		}
	}
	if c := l.client; why != planned && why != poisoned && !strings.Contains(r.Message, "ClientOptions.Observe has failed") {
		c.locked(func() {
			c.event("", "%s logs %q %s", c.name, r.Message, why)
			c.noteError(why)
			if strings.Contains(r.Message, "cannot ask Artemis's management") {
				c.judgeFailedQuestion(why)
			}
		})
	}
	return nil
}
