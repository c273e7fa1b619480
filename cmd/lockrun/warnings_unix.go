//go:build unix

package main

import (
	"context"
	"log/slog"
)

// warnings is a [slog.Handler] that collects the warnings of a store that is being
// opened.
type warnings struct {
	off      bool
	messages []string
}

func (w *warnings) Enabled(_ context.Context, level slog.Level) bool {
	return !w.off && level >= slog.LevelWarn
}

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	w.messages = append(w.messages, r.Message)
	return nil
}

func (w *warnings) WithAttrs([]slog.Attr) slog.Handler { return w }
func (w *warnings) WithGroup(string) slog.Handler      { return w }

// flush prints the warnings that have not been printed yet.
func (w *warnings) flush(logf func(format string, args ...any)) {
	for _, message := range w.messages {
		logf("warning: %s (--no-warnings hides this)", message)
	}
	w.messages = nil
}
