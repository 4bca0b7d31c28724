package main

import (
	"context"
	"log/slog"
	"slices"
	"sync"
)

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
		w.to.errorf("warning: %s", r.Message)
	}
	return nil
}
