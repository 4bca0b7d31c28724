package main

import (
	"cmp"
	"context"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// The library's errors and warnings end with advice for Go programs, in parentheses or after a colon.
const goName = `\b(?:Producer|Consumer|ClientOptions|ConsumeOptions|Peer|Editor|View)\.[A-Z]\w*`

var (
	quotedOrGoName = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|` + goName + `(?:\.[A-Z]\w*)?`)
	goAdvice       = regexp.MustCompile(`(?: \([^()"]*` + goName + `[^()"]*\)|: (?:set|use|leave|if) [^:"]*` + goName + `[^:"]*)$`)
)

// inFlagTerms replaces the names of Go fields by their flags, and removes advice that no flag can follow.
// Quoted text stays as it is.
func inFlagTerms(text string) string {
	flags := map[string]string{
		"Producer.TimeToLive":         "-ttl",
		"Producer.DeliveryDelay":      "-delay",
		"Producer.Mode":               "-mode",
		"Producer.Peer":               "-peer",
		"ClientOptions.Peer":          "-peer",
		"ClientOptions.Conn.HostName": "-vhost",
		"Consumer.AnySelector":        "-any-selector",
		"Consumer.Selector":           "-selector",
	}
	text = quotedOrGoName.ReplaceAllStringFunc(text, func(name string) string { return cmp.Or(flags[name], name) })
	return goAdvice.ReplaceAllString(text, "")
}

// warnings is a log that prints each distinct warning of a Client once, without its attributes.
type warnings struct {
	to      streams
	mu      sync.Mutex
	printed []string
}

func (w *warnings) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (w *warnings) WithAttrs([]slog.Attr) slog.Handler           { return w }
func (w *warnings) WithGroup(string) slog.Handler                { return w }

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.printed, r.Message) {
		w.printed = append(w.printed, r.Message)
		w.to.errorf("warning: %s", inFlagTerms(strings.TrimPrefix(r.Message, "amqpjms: ")))
	}
	return nil
}
